package mesh

import (
	"bytes"
	"encoding/binary"
	"errors"

	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/convert"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// envelope is the AMQP message in which a Rembus publish or request crosses the node:
//
//	message-id               the id, as binary
//	to                       topic:T, rpc:T or node:N
//	subject                  the method of a direct request
//	reply-to, correlation-id set in a request to another protocol
//	content-type             application/cbor, or absent if the body is raw
//	rembus-flags             an application property (ubyte), if there are flags
//	data                     the payload, verbatim
//
// A payload that is an array of one byte string, in the shortest encoding, travels as the raw
// bytes, which is what AMQP clients send and expect. The layout is fixed, so open needs no parser.
type envelope struct {
	to          []byte
	subject     []byte
	id          []byte
	hasID       bool
	flags       byte
	replyTo     string
	correlation []byte
	raw         bool // data is the content of the only argument, not CBOR
	data        []byte

	sender string // the publisher's name, sent to other members; not encoded
}

// envelopeOverhead bounds what an envelope adds to the topic and payload of a publish.
const envelopeOverhead = 128

const (
	contentCBOR   = convert.ContentCBOR
	flagsProperty = "rembus-flags"
)

// These are the AMQP format codes that an envelope uses (AMQP 1.0 part 1, 1.6).
const (
	fmtDescribed  = 0x00
	fmtNull       = 0x40
	fmtUbyte      = 0x50
	fmtSmallUlong = 0x53
	fmtBin8       = 0xa0
	fmtStr8       = 0xa1
	fmtSym8       = 0xa3
	fmtBin32      = 0xb0
	fmtStr32      = 0xb1
	fmtMap8       = 0xc1
	fmtList32     = 0xd0
)

// A section begins with fmtDescribed, fmtSmallUlong and its code. Then comes its value's format
// code, and then its size.
const (
	sectionCodeAt  = 2
	sectionSizeAt  = 4
	propertiesHead = sectionSizeAt + 4 + 4 // the size and the count of a list32
	dataHead       = sectionSizeAt + 4     // the size of a bin32
	propertyCount  = 7                     // message-id to content-type
)

// oneByteString returns the content of a payload that can travel raw.
func oneByteString(payload []byte) (content []byte, ok bool) {
	if len(payload) < 2 || payload[0] != wire.MajorArray<<5|1 {
		return nil, false
	}
	h, err := wire.ReadHead(payload[1:])
	if err != nil || h.Major != wire.MajorBytes || h.Indefinite() {
		return nil, false
	}
	content = payload[1+h.Size:]
	var scratch [9]byte
	shortest := len(wire.AppendHead(scratch[:0], wire.MajorBytes, h.Arg)) == h.Size
	return content, shortest && uint64(len(content)) == h.Arg
}

// appendEnvelope encodes e with the address scheme+name. It ignores e.to and e.raw.
func appendEnvelope(b []byte, scheme string, name []byte, e *envelope) []byte {
	data, raw := oneByteString(e.data)
	if !raw {
		data = e.data
	}
	b = e.appendProperties(b, scheme, name, raw)
	if e.flags != 0 {
		const size = 1 + 2 + len(flagsProperty) + 2 // the count, the key and the value
		b = append(b, fmtDescribed, fmtSmallUlong, amqpwire.CodeApplicationProperties, fmtMap8, byte(size), 2)
		b = appendShort(b, fmtStr8, flagsProperty)
		b = append(b, fmtUbyte, e.flags)
	}
	b = append(b, fmtDescribed, fmtSmallUlong, amqpwire.CodeData, fmtBin32)
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	return append(b, data...)
}

func (e *envelope) appendProperties(b []byte, scheme string, name []byte, raw bool) []byte {
	sizeAt := len(b) + sectionSizeAt
	b = append(b, fmtDescribed, fmtSmallUlong, amqpwire.CodeProperties, fmtList32, 0, 0, 0, 0, 0, 0, 0, propertyCount)
	if e.hasID {
		b = appendShort(b, fmtBin8, e.id)
	} else {
		b = append(b, fmtNull)
	}
	b = append(b, fmtNull) // user-id
	b = appendStr(b, scheme, name)
	if e.subject == nil {
		b = append(b, fmtNull)
	} else {
		b = appendStr(b, "", e.subject)
	}
	if e.replyTo == "" {
		b = append(b, fmtNull, fmtNull) // reply-to, correlation-id
	} else {
		b = appendStr(b, "", []byte(e.replyTo))
		b = appendShort(b, fmtBin8, e.correlation)
	}
	if raw {
		b = append(b, fmtNull)
	} else {
		b = appendShort(b, fmtSym8, contentCBOR)
	}
	binary.BigEndian.PutUint32(b[sizeAt:], uint32(len(b)-sizeAt-4))
	return b
}

// appendShort appends a value whose size takes one byte.
func appendShort[T string | []byte](b []byte, format byte, value T) []byte {
	b = append(b, format, byte(len(value)))
	return append(b, value...)
}

// appendStr appends the string prefix+rest.
func appendStr(b []byte, prefix string, rest []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, fmtStr32), uint32(len(prefix)+len(rest)))
	return append(append(b, prefix...), rest...)
}

var errEnvelope = errors.New("no envelope")

// open is the inverse of appendEnvelope. It trusts its input, which must come from a mesh inlet.
func (e *envelope) open(b []byte) error {
	*e = envelope{}
	if len(b) > sectionCodeAt && b[sectionCodeAt] == amqpwire.CodeHeader { // The node has marked it as durable.
		b, _ = new(amqpwire.Header).Parse(b)
	}
	if len(b) < propertiesHead+2 || b[sectionCodeAt] != amqpwire.CodeProperties {
		return errEnvelope
	}
	b = b[propertiesHead:]
	e.hasID = b[0] == fmtBin8
	e.id, b = cutValue(b)
	_, b = cutValue(b) // user-id
	e.to, b = cutValue(b)
	e.subject, b = cutValue(b)
	replyTo, b := cutValue(b)
	e.replyTo = string(replyTo)
	e.correlation, b = cutValue(b)
	e.raw = b[0] == fmtNull
	_, b = cutValue(b) // content-type
	if b[sectionCodeAt] == amqpwire.CodeApplicationProperties {
		end := sectionSizeAt + 1 + int(b[sectionSizeAt])
		e.flags = b[end-1]
		b = b[end:]
	}
	e.data = b[dataHead:]
	return nil
}

// cutValue splits off one property that appendProperties has written. The value of a null is nil.
func cutValue(b []byte) (value, rest []byte) {
	switch b[0] {
	case fmtNull:
		return nil, b[1:]
	case fmtStr32:
		end := 5 + int(binary.BigEndian.Uint32(b[1:]))
		return b[5:end], b[end:]
	}
	end := 2 + int(b[1])
	return b[2:end], b[end:]
}

// appendPayload appends the payload as CBOR.
func (e *envelope) appendPayload(b []byte) []byte {
	if e.raw {
		return wire.AppendBytes(append(b, wire.MajorArray<<5|1), e.data)
	}
	return append(b, e.data...)
}

// appendPatternPayload appends what a pattern's subscriber gets: the topic, then the arguments.
func (e *envelope) appendPatternPayload(b []byte, topic string) []byte {
	if e.raw {
		return wire.AppendBytes(wire.AppendText(append(b, wire.MajorArray<<5|2), topic), e.data)
	}
	h, err := wire.ReadHead(e.data)
	switch {
	case err != nil || h.Major != wire.MajorArray:
		return append(wire.AppendText(append(b, wire.MajorArray<<5|2), topic), e.data...)
	case h.Indefinite():
		return append(wire.AppendText(append(b, e.data[0]), topic), e.data[h.Size:]...)
	}
	return append(wire.AppendText(wire.AppendHead(b, wire.MajorArray, h.Arg+1), topic), e.data[h.Size:]...)
}

// isFor reports whether the publish was sent to the topic itself, and not redirected there by a
// route.
func (e *envelope) isFor(topic string) bool { return string(e.name()) == topic }

// name returns the address without its scheme.
func (e *envelope) name() []byte { return e.to[bytes.IndexByte(e.to, ':')+1:] }

// openMessage decodes a message into e and returns its publisher, which is nil for other protocols.
func (e *envelope) openMessage(m *dataplane.Message) (from *session, bad string) {
	if src, ok := m.Source().(*source); ok {
		if e.open(m.Payload) != nil {
			return src.session, "the message cannot be read"
		}
		return src.session, ""
	}
	data, kind, ok := m.Data()
	if !ok {
		v, err := convert.Body(m.Payload)
		if err == nil {
			e.data, err = convert.AppendCBOR(nil, convert.Arguments(v))
		}
		if err != nil {
			return nil, "the message cannot be converted for Rembus: " + err.Error()
		}
		return nil, ""
	}
	e.data = data
	e.raw = kind != contentCBOR
	if !e.raw && !isOneItem(data) {
		return nil, "the data is not one item of CBOR, as its content-type says"
	}
	return nil, ""
}
