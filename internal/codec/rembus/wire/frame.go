package wire

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// Type is the type of a Rembus message: the low four bits of its first element.
type Type uint8

// These types are used over WebSocket and TCP. The parser refuses all others, including ZeroMQ's.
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

// These flags are the high four bits of the first element of a publish.
const (
	FlagQoS1     = 0x10 // the receiver sends an ack
	FlagQoS2     = 0x30 // the sender answers the ack with an ack2
	FlagSlot     = 0x40 // the id contains a time slot
	FlagReplayed = 0x80 // between native peers: the receiver may have seen the publish long ago
	QoSMask      = 0x30
)

// Status is the result code of a response.
type Status uint64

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

// Frame is a message, parsed as far as routing requires. Its slices refer to the parsed bytes.
type Frame struct {
	Type   Type
	Flags  byte // set only in a publish
	ID     ID
	HasID  bool   // false for a publish without flags
	Name   []byte // the topic, or the component's name in a login frame
	Target []byte // the component that must run a request; nil means any
	Status Status // set only in a response

	// Data is one well-formed CBOR item, or nil: a payload, arguments, a result, the map of a
	// command or, in an identity or attestation, the map of listening ports.
	Data []byte

	Pin     []byte // the PIN of a register frame
	Key     []byte // register: the public key; attestation: the proof
	KeyType uint64 // register: 1 RSA, 2 ECDSA
}

// QoS returns the quality of service of a publish: 0, FlagQoS1 or FlagQoS2.
func (f *Frame) QoS() byte { return f.Flags & QoSMask }

// FrameError describes a malformed message. It ends the connection.
type FrameError struct {
	Offset int
	What   string
}

func (e *FrameError) Error() string {
	return fmt.Sprintf("rembus: byte %d: %s", e.Offset, e.What)
}

// parser reads the elements of a frame in order, and keeps the first error.
type parser struct {
	data []byte
	at   int
	left int // the number of unread elements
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
	v, n, err := read(p.data[p.at:])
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
	f.ID = id
	f.HasID = true
}

// optional returns the next item, or nil if there is none.
func (p *parser) optional(what string) []byte {
	if p.left == 0 {
		return nil
	}
	return p.item(what)
}

// ParseFrame parses b as one CBOR message, without allocating. A message is an array of definite
// length: type and flags, then the elements that parser.body reads. Further elements are skipped,
// because rembus.js adds one to unregister. The error is a *FrameError.
func ParseFrame(b []byte, f *Frame) error {
	*f = Frame{}
	h, err := ReadHead(b)
	if err != nil || h.Major != MajorArray || h.Indefinite() || h.Arg > 23 {
		return &FrameError{0, "a message is an array of known length, at most 23"}
	}
	p := parser{data: b, at: h.Size, left: int(h.Arg)}
	kind := p.number("the type")
	if kind > 0xff {
		p.fail(errors.New("the type is larger than a byte"))
	}
	f.Type = Type(kind & 15)
	f.Flags = byte(kind & 0xf0)
	p.body(f)
	for p.err == nil && p.left > 0 {
		p.item("an element")
	}
	if p.err == nil && p.at != len(b) {
		p.fail(errors.New("trailing bytes after the message"))
	}
	return p.err
}

// body reads the elements that follow the type.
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
		p.fail(fmt.Errorf("%s is not supported", f.Type))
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
		f.Name = p.text("the name")
		f.Pin = p.pin()
		f.Key = p.bytes("the key")
		f.KeyType = p.number("the type of the key")
	case Attestation:
		f.Name = p.text("the name")
		f.Key = p.bytes("the proof")
		f.Data = p.optional("the map of ports")
	}
}

func (p *parser) textOrNull(what string) []byte {
	if p.err == nil && p.left > 0 && p.at < len(p.data) && (p.data[p.at] == cborNull || p.data[p.at] == cborUndef) {
		p.item(what)
		return nil
	}
	return p.text(what)
}

// pin reads the PIN of a register frame, which clients send as text, as a hash or not at all.
func (p *parser) pin() []byte {
	if p.at < len(p.data) && p.data[p.at]>>5 == MajorBytes {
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

// AppendFrame appends a message as CBOR. It copies Data unchanged, and writes null for nil.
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

// MaxMessage is the largest message: what an inlet accepts, less space for the envelope.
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
	p := parser{data: b, left: 3}
	if h, err := ReadHead(b); err == nil {
		p.at = h.Size
	}
	f.Flags = byte(p.number("the type") & 0xf0)
	if f.Flags != 0 {
		p.id(&f)
	}
	return f, p.err
}
