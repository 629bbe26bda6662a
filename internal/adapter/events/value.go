package events

import (
	"errors"
	"fmt"
	"hash/maphash"
	"uuid"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/codec/convert"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// This file converts AMQP values and Rembus publishes to events, and responses to AMQP values.

// bodyForm says how a message holds its event.
type bodyForm uint8

const (
	// JSON in a data section; also an event that did not come as a message
	formJSON  bodyForm = iota
	formValue          // an amqp-value
	formCBOR           // the arguments of a Rembus publish
)

// maxConverted bounds the JSON that a value becomes, as the node bounds a data section.
const maxConverted = 1 << 20

// eventJSON returns the JSON object of the event in a message.
func eventJSON(m *dataplane.Message, response bool) (text []byte, form bodyForm, err error) {
	data, kind, isData := m.Data()
	if isData && kind != convert.ContentCBOR {
		return data, formJSON, nil
	}
	v, err := convert.Body(m.Payload)
	switch {
	case isData && errors.Is(err, convert.ErrNoValue):
		return data, formJSON, nil
	case err != nil:
		return nil, 0, err
	}
	form = formValue
	if isData {
		form = formCBOR
	}
	if text, err = convert.AppendJSON(nil, asEvent(v, response)); len(text) > maxConverted {
		err = fmt.Errorf("the event is longer than %d bytes as JSON", maxConverted)
	}
	return text, form, err
}

// asEvent converts a value to an event. A value that already has the form of an event is unchanged.
// Any other value becomes the data of a request, or of a successful response.
func asEvent(v any, response bool) any {
	if m, ok := v.(wire.Map); ok && isEvent(m, response) {
		return v
	}
	data := wire.KV{Key: "data", Value: v}
	if response {
		return wire.Map{{Key: "response", Value: wire.Map{{Key: "status", Value: "OK"}, data}}}
	}
	return wire.Map{data}
}

// isEvent reports whether a map already has the form of an event. It must have only keys that
// events have, and one key must be "response", or "data" in the case of a request.
func isEvent(m wire.Map, response bool) bool {
	count := func(names ...string) (n int) {
		for _, name := range names {
			if _, ok := m.Get(name); ok {
				n++
			}
		}
		return n
	}
	hasContent := count("response") > 0 || (!response && count("data") > 0)
	return hasContent && count("data", "response", "id", "type", "context", "time", "replay") == len(m)
}

// idOfMessage returns the id for an event whose body has none. A response that is a value names its
// request by correlation-id, as AMQP services do.
func idOfMessage(m *dataplane.Message, form bodyForm, response bool) string {
	if form == formValue && response {
		if id, ok := m.Property("correlation-id"); ok {
			return id
		}
	}
	if id, ok := m.Property("message-id"); ok && form != formCBOR { // The ids of Rembus are not unique.
		return id
	}
	return uuid.NewV4().String()
}

// valueRequests remembers the latest requests that came as an amqp-value, by a hash of type and id.
// Router.mu guards it. The zero value is empty.
type valueRequests struct {
	seed maphash.Seed
	keys dedup.Map[uint64, bool]
}

// maxValueRequests is how many requests are remembered at least.
const maxValueRequests = 1 << 16

func (x *valueRequests) key(e *event) uint64 {
	id, _ := jsonscan.Text(e.id)
	return maphash.Comparable(x.seed, [2]uint64{maphash.Bytes(x.seed, e.typ), maphash.Bytes(x.seed, id)})
}

// note records the form of a request.
func (x *valueRequests) note(e *event) {
	if e.response || (e.form != formValue && !x.has(e)) {
		return
	}
	if x.keys.Size == 0 {
		x.seed = maphash.MakeSeed()
		x.keys.Size = maxValueRequests
	}
	x.keys.Put(x.key(e), e.form == formValue)
}

// has reports whether the latest request with the type and id of e came as an amqp-value.
func (x *valueRequests) has(e *event) bool {
	if x.keys.Size == 0 {
		return false
	}
	isValue, _ := x.keys.Get(x.key(e))
	return isValue
}

// withValueBody converts a message that appendMessage built. Its JSON body becomes an amqp-value,
// and the event's id becomes its correlation-id. An event that cannot be converted stays JSON, so
// that its many receivers do not all lose it.
func withValueBody(payload []byte) []byte {
	var m wire.Message
	if m.Parse(payload) != nil {
		return payload
	}
	text := m.Data[0]
	m.Data = nil
	m.Properties.ContentType = ""
	m.Properties.CorrelationID = m.Properties.MessageID
	if converted, err := convert.AppendReply(nil, m, text, convert.FromJSON); err == nil {
		return converted
	}
	return payload
}
