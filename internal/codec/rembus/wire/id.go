package wire

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	mathrand "math/rand/v2"
)

// MaxIDSize is the length of the longest id, which rembus.js uses.
const MaxIDSize = 16

// ID is the opaque id of a message. Form records its JSON spelling, which a response must repeat.
type ID struct {
	length uint8
	Form   IDForm
	data   [MaxIDSize]byte
}

type IDForm uint8

const (
	IDBytes  IDForm = iota // CBOR
	IDNumber               // a JSON number: eight bytes, little-endian
	IDDigits               // a JSON string of that number
	IDText                 // another JSON string, its bytes
)

// MakeID returns b as an id, or false if b is too long.
func MakeID(b []byte) (id ID, ok bool) {
	if len(b) > MaxIDSize {
		return id, false
	}
	id.length = uint8(copy(id.data[:], b))
	return id, true
}

// Bytes returns a slice that refers to the id.
func (id *ID) Bytes() []byte { return id.data[:id.length] }

// Bare returns the id without its Form, for comparison.
func (id ID) Bare() ID { id.Form = IDBytes; return id }

func (id ID) String() string { return hex.EncodeToString(id.Bytes()) }

// Len returns the length of the id in bytes.
func (id *ID) Len() int { return int(id.length) }

// IsZero reports whether all bytes of the id are zero.
func (id *ID) IsZero() bool { return id.data == [MaxIDSize]byte{} }

// ShortIDSize is the only id length that Rembus.jl and rembus.python can answer.
const ShortIDSize = 8

// Short returns the id truncated or zero-padded to ShortIDSize.
func (id ID) Short() ID {
	id.length = ShortIDSize
	id.Form = IDBytes
	clear(id.data[ShortIDSize:])
	return id
}

// Unique extends the id with random bytes, which Short removes again. Routers de-duplicate by id,
// and clients repeat ids: rembus.python uses one per slot, and JSON clients count from 1.
func (id ID) Unique() ID {
	if id.length == MaxIDSize && id.Form == IDBytes { // a UUID
		return id
	}
	tail := NewFastID()
	id.length = MaxIDSize
	id.Form = IDBytes
	copy(id.data[ShortIDSize:], tail.Bytes())
	return id
}

// NewID returns an id of eight random bytes.
func NewID() ID {
	var id ID
	id.length = 8
	rand.Read(id.data[:8])
	return id
}

// NewFastID is a cheaper NewID for ids that need not be secret.
func NewFastID() ID {
	var id ID
	id.length = 8
	binary.LittleEndian.PutUint64(id.data[:8], mathrand.Uint64())
	return id
}

// NewLongID returns an id of 16 random bytes, which cannot be guessed.
func NewLongID() ID {
	id := ID{length: MaxIDSize}
	rand.Read(id.data[:])
	return id
}
