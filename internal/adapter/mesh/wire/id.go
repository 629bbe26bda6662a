package wire

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	mathrand "math/rand/v2"
)

// MaxIDSize is the longest id: one of 128 bits, as rembus.js has it.
const MaxIDSize = 16

// ID is a message's id, opaque: it goes back as it came. How it was written matters in JSON only.
type ID struct {
	n    uint8
	Form IDForm
	b    [MaxIDSize]byte
}

type IDForm uint8

const (
	IDBytes  IDForm = iota // CBOR
	IDNumber               // a JSON number: eight bytes, little-endian
	IDDigits               // a JSON string of that number
	IDText                 // another JSON string, its bytes
)

// MakeID makes an id of at most 16 bytes.
func MakeID(b []byte) (id ID, ok bool) {
	if len(b) > MaxIDSize {
		return id, false
	}
	id.n = uint8(copy(id.b[:], b))
	return id, true
}

// Bytes are those of the id.
func (id *ID) Bytes() []byte { return id.b[:id.n] }

// Bare is the id without how it was written, to be compared.
func (id ID) Bare() ID { id.Form = IDBytes; return id }

func (id ID) String() string { return hex.EncodeToString(id.Bytes()) }

// Len returns the length of the id in bytes.
func (id *ID) Len() int { return int(id.n) }

// IsZero reports whether all bytes of the id are zero.
func (id *ID) IsZero() bool { return id.b == [MaxIDSize]byte{} }

// ShortIDSize is how long ids are in Rembus.jl and rembus.python, which can answer to no others.
const ShortIDSize = 8

// Short is the id cut, or filled with zeros, to the usual length.
func (id ID) Short() ID {
	id.n, id.Form = ShortIDSize, IDBytes
	clear(id.b[ShortIDSize:])
	return id
}

// Unique is the id with random bytes behind it, which usual takes off again. Routers tell publishes apart by their ids, and those of clients do not serve for
// that: rembus.python gives all of one slot the same, and clients of JSON count from 1.
func (id ID) Unique() ID {
	if id.n == MaxIDSize && id.Form == IDBytes { // a UUID
		return id
	}
	tail := NewFastID()
	id.n, id.Form = MaxIDSize, IDBytes
	copy(id.b[ShortIDSize:], tail.Bytes())
	return id
}

// NewID makes an id of eight random bytes.
func NewID() ID {
	var id ID
	id.n = 8
	rand.Read(id.b[:8])
	return id
}

// NewFastID is an id for a publish between routers: it tells publishes apart, and is no secret.
func NewFastID() ID {
	var id ID
	id.n = 8
	binary.LittleEndian.PutUint64(id.b[:8], mathrand.Uint64())
	return id
}

// NewLongID returns an id of 16 random bytes, which cannot be guessed.
func NewLongID() ID {
	id := ID{n: MaxIDSize}
	rand.Read(id.b[:])
	return id
}
