package wire

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// Type is what a message of Rembus is: the low four bits of its first element (rembus.md, 2).
type Type uint8

// The types that come over WebSocket and TCP. Those of ZeroMQ, and the unassigned, are refused.
const (
	Identity    Type = 0
	Publish     Type = 1
	Request     Type = 2
	Admin       Type = 3
	Response    Type = 4
	Ack         Type = 5
	Ack2        Type = 6
	Unregister  Type = 9
	Register    Type = 10
	Attestation Type = 11
)

var typeNames = map[Type]string{
	Identity: "identity", Publish: "publish", Request: "rpc", Admin: "admin", Response: "response", Ack: "ack", Ack2: "ack2",
	Unregister: "unregister", Register: "register", Attestation: "attestation",
}

func (t Type) String() string {
	if name := typeNames[t]; name != "" {
		return name
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// The flags of a publish.
const (
	FlagQoS1     = 0x10 // it is acknowledged
	FlagQoS2     = 0x30 // and the acknowledgement too
	FlagSlot     = 0x40 // the id has a time bucket of the sender's
	FlagReplayed = 0x80 // between routers of our kind: it may have been here long ago
	QoSMask      = 0x30
)

// Status is that of a response.
type Status uint64

// The statuses (rembus.md, 2).
const (
	StatusOK                Status = 0
	StatusError             Status = 10
	StatusChallenge         Status = 11
	StatusException         Status = 40
	StatusNoMethod          Status = 42
	StatusMethodUnavailable Status = 43
	StatusLoopback          Status = 44
	StatusNoTarget          Status = 45
	StatusTargetDown        Status = 46
	StatusUnknownCommand    Status = 47
	StatusNameTaken         Status = 60
)

// Frame is one message, parsed as far as a router has to know it. Its slices are those of what was parsed.
type Frame struct {
	Type   Type
	Flags  byte // of a publish
	ID     ID
	HasID  bool   // a publish without flags has none
	Name   []byte // the topic; of identity, register and attestation the component's name
	Target []byte // of a request: whose method is meant; nil is anybody's
	Status Status // of a response

	// Data is one well-formed CBOR item, as it came: what is published, arguments, a result; the map of an admin message. Of an identity and
	// an attestation it is the map of listening ports. Nil where there was none.
	Data []byte

	Pin     []byte // register
	Key     []byte // register: the public key; attestation: the proof
	KeyType uint64 // register: 1 RSA, 2 ECDSA
}

// QoS is the quality of service of a publish: 0, flagQoS1 or flagQoS2.
func (f *Frame) QoS() byte { return f.Flags & QoSMask }

// FrameError says why bytes are no message. The connection ends.
type FrameError struct {
	Offset int
	What   string
}

func (e *FrameError) Error() string {
	return fmt.Sprintf("rembus: byte %d: %s", e.Offset, e.What)
}

// parser reads the elements of a frame one after the other.
type parser struct {
	b    []byte
	at   int
	left int // elements
	err  error
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.err = &FrameError{p.at, err.Error()}
	}
}

// element reads the next element with read. After an error it returns the zero value.
func element[T any](p *parser, what string, read func([]byte) (T, int, error)) (zero T) {
	if p.err != nil {
		return zero
	}
	if p.left == 0 {
		p.fail(errors.New(what + " is missing"))
		return zero
	}
	p.left--
	v, n, err := read(p.b[p.at:])
	if err != nil {
		p.fail(fmt.Errorf("%s: %w", what, err))
		return zero
	}
	p.at += n
	return v
}

func (p *parser) text(what string) []byte   { return element(p, what, ReadText) }
func (p *parser) bytes(what string) []byte  { return element(p, what, ReadBytes) }
func (p *parser) number(what string) uint64 { return element(p, what, readUint) }
func (p *parser) item(what string) []byte   { return element(p, what, readItem) }

func (p *parser) id(f *Frame) {
	id, ok := MakeID(p.bytes("the id"))
	if !ok {
		p.fail(fmt.Errorf("an id is longer than %d bytes", MaxIDSize))
	}
	f.ID, f.HasID = id, true
}

// optional is the item that may follow, nil where there is none.
func (p *parser) optional(what string) []byte {
	if p.left == 0 {
		return nil
	}
	return p.item(what)
}

// ParseFrame reads one message of CBOR, all of b, into f. It allocates nothing.
//
//	[type | flags<<4, …]     an array of known length, its elements as rembus.md, 2, has them
//
// Elements behind those that are known are skipped, as the one that rembus.js adds to unregister. The error is a *FrameError.
func ParseFrame(b []byte, f *Frame) error {
	*f = Frame{}
	h, err := ReadHead(b)
	if err != nil || h.Major != MajorArray || h.Indefinite() || h.Arg > 23 {
		return &FrameError{0, "a message is an array of known length, at most 23"}
	}
	p := parser{b: b, at: h.Size, left: int(h.Arg)}
	kind := p.number("the type")
	if kind > 0xff {
		p.fail(errors.New("the type is larger than a byte"))
	}
	f.Type, f.Flags = Type(kind&15), byte(kind&0xf0)
	p.body(f)
	for p.err == nil && p.left > 0 {
		p.item("an element")
	}
	if p.err == nil && p.at != len(b) {
		p.fail(errors.New("there is more than the message"))
	}
	return p.err
}

// body reads what follows the type.
func (p *parser) body(f *Frame) {
	switch f.Type {
	case Publish:
		if f.Flags != 0 {
			p.id(f)
		}
		f.Name = p.text("the topic")
		f.Data = p.item("the data")
		return
	case Identity, Request, Admin, Response, Ack, Ack2, Unregister, Register, Attestation:
		p.id(f)
	default:
		p.fail(fmt.Errorf("%s is not known here", f.Type))
	}
	switch f.Type {
	case Identity:
		f.Name = p.text("the name")
		f.Data = p.optional("the map of ports")
	case Request:
		f.Name = p.text("the topic")
		f.Target = p.textOrNull("the target")
		f.Data = p.item("the data")
	case Admin:
		f.Name = p.text("the topic")
		f.Data = p.adminMap()
	case Response:
		f.Status = Status(p.number("the status"))
		f.Data = p.optional("the data")
	case Register:
		f.Name, f.Pin, f.Key = p.text("the name"), p.pin(), p.bytes("the key")
		f.KeyType = p.number("the type of the key")
	case Attestation:
		f.Name, f.Key = p.text("the name"), p.bytes("the proof")
		f.Data = p.optional("the map of ports")
	}
}

// textOrNull reads a text or null.
func (p *parser) textOrNull(what string) []byte {
	if p.err == nil && p.left > 0 && p.at < len(p.b) && (p.b[p.at] == cborNull || p.b[p.at] == cborUndef) {
		p.item(what)
		return nil
	}
	return p.text(what)
}

// pin reads what a register has in the place of the pin (hasPin).
func (p *parser) pin() []byte {
	if p.at < len(p.b) && p.b[p.at]>>5 == MajorBytes {
		return p.bytes("the pin")
	}
	return p.textOrNull("the pin")
}

func (p *parser) adminMap() []byte {
	b := p.item("the map of the command")
	if p.err == nil && b[0]>>5 != MajorMap {
		p.fail(errors.New("an admin message has a map"))
	}
	return b
}

func appendType(b []byte, elements int, t Type, flags byte) []byte {
	return AppendHead(AppendHead(b, MajorArray, uint64(elements)), MajorUint, uint64(flags)|uint64(t))
}

// AppendFrame appends the message as CBOR, data as it is (null where there is none).
func AppendFrame(b []byte, f *Frame) []byte {
	data := f.Data
	if data == nil {
		data = nullItem
	}
	id := f.ID.Bytes()
	switch f.Type {
	case Publish:
		return append(AppendText(AppendPublishHeader(b, f), f.Name), data...)
	case Request:
		b = AppendText(AppendBytes(appendType(b, 5, Request, 0), id), f.Name)
		if f.Target == nil {
			b = append(b, cborNull)
		} else {
			b = AppendText(b, f.Target)
		}
		return append(b, data...)
	case Admin:
		return append(AppendText(AppendBytes(appendType(b, 4, Admin, 0), id), f.Name), data...)
	case Response:
		b = AppendBytes(appendType(b, 4, Response, 0), id)
		return append(AppendHead(b, MajorUint, uint64(f.Status)), data...)
	case Identity:
		n := 3
		if f.Data != nil {
			n++
		}
		return append(AppendText(AppendBytes(appendType(b, n, Identity, 0), id), f.Name), f.Data...)
	case Attestation:
		n := 4
		if f.Data != nil {
			n++
		}
		b = AppendText(AppendBytes(appendType(b, n, Attestation, 0), id), f.Name)
		return append(AppendBytes(b, f.Key), f.Data...)
	case Register:
		b = AppendText(AppendBytes(appendType(b, 6, Register, 0), id), f.Name)
		if utf8.Valid(f.Pin) {
			b = AppendText(b, f.Pin)
		} else {
			b = AppendBytes(b, f.Pin)
		}
		return AppendHead(AppendBytes(b, f.Key), MajorUint, f.KeyType)
	}
	return AppendBytes(appendType(b, 2, f.Type, 0), id) // ack, ack2, unregister
}

var nullItem = []byte{cborNull}

// MaxMessage is a little less than what an inlet takes, for the envelope.
const MaxMessage = 16<<20 - 16<<10

// AppendPublishHeader appends the part of a publish that precedes its topic and data.
func AppendPublishHeader(b []byte, f *Frame) []byte {
	if f.Flags == 0 {
		return appendType(b, 3, Publish, 0)
	}
	return AppendBytes(appendType(b, 4, Publish, f.Flags), f.ID.Bytes())
}

// MaxPublishHeader is the greatest length of what AppendPublishHeader appends.
const MaxPublishHeader = 2 + 2 + 2 + MaxIDSize

// ParsePublishHeader reads the flags and the id from the first bytes of a publish.
func ParsePublishHeader(b []byte) (f Frame, err error) {
	p := parser{b: b, left: 3}
	if h, err := ReadHead(b); err == nil {
		p.at = h.Size
	}
	if f.Flags = byte(p.number("the type") & 0xf0); f.Flags != 0 {
		p.id(&f)
	}
	return f, p.err
}
