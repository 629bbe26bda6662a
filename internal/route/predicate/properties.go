package predicate

import (
	"reflect"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// TypedProperty returns the name under which a selector asks for a property or a JMS header with its
// type. A property function that knows types answers with the AMQP encoding of the value, or of null
// if there is none. It gives a uuid or a char as a string. PropertiesOf makes such a function.
func TypedProperty(name string) string { return wire.TypedPrefix + name }

// readValue returns the property whose typed name is key.
func readValue(property func(string) (string, bool), key string) value {
	if encoded, ok := property(key); ok {
		return wire.ParseScalar(encoded)
	}
	if text, ok := property(key[len(wire.TypedPrefix):]); ok {
		return textValue(text)
	}
	return value{}
}

// PropertiesOf returns a property function for when predicates and selectors, which answers from a
// copy of values. A value is a string, a []byte, a bool, a number, a time.Time, a [16]byte (a uuid) or
// nil. A value of another type is present but equals nothing.
//
// A JMS header is looked up by its own name ("JMSType"), then by the name of its AMQP field
// ("subject"), and otherwise has its default. The function is safe for concurrent use.
func PropertiesOf(values map[string]any) func(string) (string, bool) {
	texts := make(map[string]string, len(values))
	typed := make(map[string]string, len(values))
	for name, v := range values {
		encoded := encode(v)
		text, ok := wire.AppendText(nil, encoded)
		if ok {
			texts[name] = string(text)
		}
		if ok && wire.ParseScalar(string(encoded)).Kind == wire.ScalarOther { // a uuid or a char
			encoded = encode(text)
		}
		if v != nil {
			typed[name] = string(encoded)
		}
	}
	return func(name string) (string, bool) {
		name, isTyped := strings.CutPrefix(name, wire.TypedPrefix)
		if !isTyped {
			text, ok := texts[name]
			return text, ok
		}
		if encoded, ok := typed[name]; ok {
			return encoded, true
		}
		field, absent, isHeader := wire.JMSHeader(name)
		if !isHeader {
			return wire.EncodedNull, true
		}
		if encoded, ok := typed[field]; ok && field != "" {
			return encoded, true
		}
		return absent, true
	}
}

// encode returns the AMQP encoding of a Go value. A value that has none becomes an empty list, which
// is present and equals nothing.
func encode(v any) []byte {
	if t, ok := v.(time.Time); ok {
		v = wire.TimestampOf(t)
	}
	if encoded, err := wire.AppendValue(nil, v); err == nil {
		return encoded
	}
	switch r := reflect.ValueOf(v); {
	case r.Kind() == reflect.String:
		return encode([]byte(r.String())) // A Go string need not be UTF-8.
	case r.Kind() == reflect.Bool:
		return encode(r.Bool())
	case r.CanInt():
		return encode(r.Int())
	case r.CanUint():
		return encode(r.Uint())
	case r.CanFloat():
		return encode(r.Float())
	case r.Kind() == reflect.Array && r.CanConvert(reflect.TypeFor[wire.UUID]()):
		return encode(r.Convert(reflect.TypeFor[wire.UUID]()).Interface())
	}
	return encode(wire.List{})
}
