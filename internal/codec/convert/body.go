package convert

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	rembus "github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// ContentCBOR is the content type of a data section that holds Rembus arguments.
const ContentCBOR = "application/cbor"

// ErrorProperty is the application property that marks a reply which replaces an unconvertible
// response. Its value is the reason.
const ErrorProperty = "fingerpost-error"

// ErrNoValue means that a message's body is of a kind that is not converted.
var ErrNoValue = errors.New("the body must be an amqp-value or one data section")

// maxDepth is how deep package wire lets values nest.
const maxDepth = 32

var errDepth = fmt.Errorf("values nest deeper than %d", maxDepth)

// Body returns the value that a message holds: its amqp-value, or the arguments of Rembus in a data
// section of CBOR. For any other body the error is ErrNoValue.
func Body(payload []byte) (any, error) {
	var s wire.Sections
	if err := wire.ScanMessage(payload, &s); err != nil {
		return nil, err
	}
	body := s.Body.Of(payload)
	if code, encoded, err := wire.PeekDescriptor(body); err == nil && code == wire.CodeValue {
		v, _, err := wire.ParseValue(encoded)
		return v, err
	}
	data, ok := wire.OneData(body)
	if !ok || !s.Properties.Present() {
		return nil, ErrNoValue
	}
	if kind, _, _ := wire.StandardProperty(s.Properties.Of(payload), "content-type"); kind != ContentCBOR {
		return nil, ErrNoValue
	}
	if n, err := rembus.SkipItem(data); err != nil || n != len(data) {
		return nil, ErrNoValue
	}
	v, err := FromCBOR(data)
	return fromArguments(v), err
}

// Arguments converts a value to Rembus arguments. A list is the argument list, null means no
// arguments, and any other value is the only argument.
func Arguments(v any) any {
	switch v.(type) {
	case nil:
		return wire.List{}
	case wire.List, wire.Array:
		return v
	}
	return wire.List{v}
}

// fromArguments is the inverse of Arguments.
func fromArguments(v any) any {
	list, ok := v.(wire.List)
	switch {
	case !ok || len(list) > 1:
		return v
	case len(list) == 0:
		return nil
	}
	if _, isList := list[0].(wire.List); isList || list[0] == nil {
		return v
	}
	return list[0]
}

// AppendReply appends m with an answer as its amqp-value. parse is FromJSON or FromCBOR.
func AppendReply(dst []byte, m wire.Message, answer []byte, parse func([]byte) (any, error)) (_ []byte, err error) {
	if m.Value, err = parse(answer); err != nil {
		return dst, err
	}
	m.HasValue = true
	return m.Append(dst)
}

// Failure returns the reply that tells a caller why its answer cannot be converted. The reply is m,
// with the reason both in ErrorProperty and as the amqp-value.
func Failure(m wire.Message, cause error) []byte {
	reason := "the answer cannot be converted: " + cause.Error()
	m.ApplicationProperties = append(slices.Clip(m.ApplicationProperties), wire.KV{Key: ErrorProperty, Value: reason})
	m.Value = reason
	payload, _ := m.Append(nil) // The rest of m was read from the request, so it can be encoded.
	return payload
}

// date is a timestamp in RFC 3339.
type date string

// reduce returns v as one of nil, bool, int64, uint64, float32, float64, string, date, []byte, wire.List
// and wire.Map. It does not look inside lists and maps.
func reduce(v any) (any, error) {
	switch x := v.(type) {
	case nil, bool, int64, uint64, float32, float64, string, []byte, wire.List, wire.Map:
		return v, nil
	case int8:
		return int64(x), nil
	case int16:
		return int64(x), nil
	case int32:
		return int64(x), nil
	case uint8:
		return uint64(x), nil
	case uint16:
		return uint64(x), nil
	case uint32:
		return uint64(x), nil
	case wire.Symbol:
		return string(x), nil
	case wire.Char:
		return string(rune(x)), nil
	case wire.UUID:
		return x.String(), nil
	case wire.Timestamp:
		if year := x.Time().Year(); year < 1 || year > 9999 {
			return nil, errors.New("a timestamp is outside the years 1 to 9999")
		}
		return date(x.Time().Format(time.RFC3339Nano)), nil
	case wire.Array:
		if len(x.Descriptors) == 0 {
			return wire.List(x.Elems), nil
		}
	case wire.Decimal32, wire.Decimal64, wire.Decimal128:
		return nil, errors.New("a decimal is not converted: send a double or a string")
	}
	return nil, errors.New("a described value is not converted: send it without its descriptor")
}
