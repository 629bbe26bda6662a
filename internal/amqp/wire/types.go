package wire

import (
	"time"
	"uuid"
)

// These are the Go types of AMQP values (AMQP 1.0 part 1, 1.6). The remaining AMQP types map to
// built-in Go types: nil, bool, uint8 to uint64, int8 to int64, float32, float64, string and
// []byte.
type (
	Symbol     string   // ASCII
	Timestamp  int64    // milliseconds since the Unix epoch
	UUID       [16]byte // RFC 4122
	Char       rune
	Decimal32  [4]byte // IEEE 754-2008, as on the wire
	Decimal64  [8]byte
	Decimal128 [16]byte
	List       []any
)

// Map is an AMQP map. It preserves order, and does not check for duplicate keys.
type Map []KV

// KV is one entry of a Map.
type KV struct{ Key, Value any }

// Get returns the value of the first entry whose key is a symbol or string equal to key.
func (m Map) Get(key string) (v any, ok bool) {
	for _, kv := range m {
		switch k := kv.Key.(type) {
		case Symbol:
			ok = string(k) == key
		case string:
			ok = k == key
		}
		if ok {
			return kv.Value, true
		}
	}
	return nil, false
}

// Described is a value with a descriptor (AMQP 1.0 part 1, 1.2). Descriptors that the specification
// reserves get no special treatment.
type Described struct{ Descriptor, Value any }

// Array is an AMQP array, whose elements all have one type. Code is the format code of the element
// constructor, and determines the type of Elems. If Code is 0, the type of the first element is
// used. Descriptors holds the constructor's descriptors, outermost first, and is empty for plain
// elements. The values in Elems do not repeat them. Elements of a compound type are written in the
// 32-bit form.
type Array struct {
	Code        byte
	Descriptors []any
	Elems       []any
}

// Time returns t as a time in UTC.
func (t Timestamp) Time() time.Time { return time.UnixMilli(int64(t)).UTC() }

// TimestampOf returns t as a timestamp, truncated to milliseconds.
func TimestampOf(t time.Time) Timestamp { return Timestamp(t.UnixMilli()) }

// String returns the UUID in the usual 8-4-4-4-12 form.
func (u UUID) String() string { return uuid.UUID(u).String() }

// These bound the memory that a decoded value may use.
const (
	maxDepth     = 32       // levels of nesting, including descriptors
	maxZeroWidth = 64 << 10 // zero-width elements in all arrays together; the input's size bounds the others
)
