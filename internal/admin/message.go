package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// decodeRequest reads a request from its message. After an error the request still has the reply
// address and the id, if the message had them.
func decodeRequest(message []byte) (request, error) {
	var m wire.Message
	var q request
	budget := BodyBudget()
	err := m.ParseWithin(message, &budget)
	if p := m.Properties; p != nil {
		if p.HasReplyTo {
			q.replyTo = p.ReplyTo
		}
		q.id = p.CorrelationID
		if q.id == nil {
			q.id = p.MessageID
		}
	}
	if err := CheckBudget(budget); err != nil {
		return q, err
	}
	if err != nil {
		return q, refuse(StatusBadRequest, "the request is not an AMQP message: %v", err)
	}
	q.properties = args{}
	for _, kv := range m.ApplicationProperties {
		if key, ok := textOf(kv.Key); ok {
			q.properties[key] = fromWire(kv.Value)
		}
	}
	switch {
	case m.HasValue:
		q.body = fromWire(m.Value)
	case len(m.Data) > 0:
		q.body = slices.Concat(m.Data...)
		if len(q.body.([]byte)) == 0 {
			q.body = nil
		}
	case len(m.Sequence) == 1:
		q.body = fromWire(m.Sequence[0])
	}
	for _, field := range []struct {
		name string
		to   *string
	}{{"operation", &q.operation}, {"type", &q.kind}, {"name", &q.name}, {"identity", &q.identity}} {
		if *field.to, err = q.properties.Text(field.name); err != nil {
			return q, err
		}
	}
	q.operation = strings.ToUpper(strings.TrimSpace(q.operation))
	isNode := q.kind == "" || q.kind == managementType
	q.kind = shortType(strings.TrimSpace(q.kind))
	if isNode && q.name == "self" {
		q.name = ""
	}
	return q, nil
}

// encodeAnswer makes the message of an answer.
func encodeAnswer(q request, a answer) []byte {
	text := a.text
	if text == "" {
		text = statusText(a.status)
	}
	m := wire.Message{
		Properties: &wire.Properties{To: q.replyTo, HasTo: true, CorrelationID: q.id},
		ApplicationProperties: wire.Map{
			{Key: "statusCode", Value: int32(a.status)},
			{Key: "statusDescription", Value: validText(text)},
		},
		HasValue: true,
	}
	for _, name := range slices.Sorted(maps.Keys(a.properties)) {
		m.ApplicationProperties = append(m.ApplicationProperties, wire.KV{Key: name, Value: toWire(a.properties[name])})
	}
	body := a.body
	if body == nil {
		body = map[string]any{}
	}
	m.Value = toWire(body)
	b, err := m.Append(nil)
	if err != nil {
		// An unencodable value is a bug in the router, but the caller is still waiting for an
		// answer.
		m.ApplicationProperties = wire.Map{
			{Key: "statusCode", Value: int32(StatusInternal)},
			{Key: "statusDescription", Value: "internal error"},
		}
		m.Value = wire.Map{}
		b, err = m.Append(nil)
		if err != nil {
			m.Properties.CorrelationID = nil
			b, _ = m.Append(nil)
		}
	}
	return b
}

func statusText(status int) string {
	switch status {
	case StatusOK:
		return "OK"
	case StatusCreated:
		return "Created"
	case StatusNoContent:
		return "No Content"
	}
	return "Refused"
}

// fromWire turns a decoded value into plain Go: map[string]any, []any, string, []byte, numbers,
// bool or nil. Map keys become strings, and an entry whose key is not a scalar is left out.
func fromWire(v any) any {
	switch v := v.(type) {
	case wire.Symbol:
		return string(v)
	case wire.Map:
		m := make(map[string]any, len(v))
		for _, kv := range v {
			if key, ok := scalarText(kv.Key); ok {
				m[key] = fromWire(kv.Value)
			}
		}
		return m
	case wire.List:
		return fromWireList(v)
	case []any:
		return fromWireList(v)
	case wire.Array:
		return fromWireList(v.Elems)
	case *wire.Array:
		return fromWireList(v.Elems)
	case wire.Described:
		return fromWire(v.Value)
	case *wire.Described:
		return fromWire(v.Value)
	case wire.Timestamp:
		return int64(v)
	case wire.UUID:
		return v.String()
	case wire.Char:
		return string(rune(v))
	}
	return v
}

func fromWireList(list []any) []any {
	out := make([]any, len(list))
	for i, v := range list {
		out[i] = fromWire(v)
	}
	return out
}

// toWire turns plain Go into values of the codec. Maps are sorted by key, so that equal answers
// have equal bytes. A string that is not UTF-8 is sent as binary, since a pattern may have any
// bytes.
func toWire(value any) any {
	if isWireValue(value) {
		return value
	}
	switch v := value.(type) {
	case string:
		return []byte(v)
	case map[string]any:
		keys := slices.AppendSeq(make([]string, 0, 8), maps.Keys(v))
		slices.Sort(keys)
		m := make(wire.Map, 0, len(v))
		for _, k := range keys {
			m = append(m, wire.KV{Key: validText(k), Value: toWire(v[k])})
		}
		return m
	case Entity:
		return toWire(map[string]any(v))
	case []any:
		if !slices.ContainsFunc(v, func(e any) bool { return !isWireValue(e) }) { // as in most rows of a QUERY
			return wire.List(v)
		}
		list := make(wire.List, len(v))
		for i, e := range v {
			list[i] = toWire(e)
		}
		return list
	case []string:
		list := make(wire.List, len(v))
		for i, e := range v {
			list[i] = toWire(e)
		}
		return list
	case int:
		return int64(v)
	case uint:
		return uint64(v)
	}
	return fmt.Sprint(value)
}

// isWireValue reports whether the codec takes a value as it is.
func isWireValue(value any) bool {
	switch v := value.(type) {
	case string:
		return utf8.ValidString(v)
	case nil, bool, []byte, int8, int16, int32, int64, uint8, uint16, uint32, uint64, float32, float64,
		wire.Symbol, wire.Timestamp, wire.UUID, wire.Map, wire.List:
		return true
	}
	return false
}

func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
