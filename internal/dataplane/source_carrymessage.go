package dataplane

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// A carried message should behave in its new queue as it would have in the old one. Some of what a
// broker leaves in a message would be acted on a second time, or misread, by the next broker:
//
//	a ttl that RabbitMQ has applied already  is ignored
//	RabbitMQ's further routing keys          are dropped
//	Artemis's routing type                   is set to that of the new queue

// hasSpentTTL reports whether a carried message has a ttl that RabbitMQ no longer applies.
func (m *Message) hasSpentTTL() bool { return m.extras().pull.attempt.hasSpentTTL }

// isTTLSpent reports whether RabbitMQ has dead-lettered a message with the ttl that it has now.
// RabbitMQ ignores that ttl from then on, but leaves it in the header, where the next queue would
// apply it again. If the message was last dead-lettered from the carried queue, a consumer has
// republished it there, and its ttl still applies.
func (s *source) isTTLSpent(m *Message) bool {
	deaths := m.deaths()
	if len(deaths) == 0 {
		return false
	}
	var header wire.Header
	if _, err := header.Parse(m.scan.Header.Of(m.Payload)); err != nil || !header.HasTTL {
		return false
	}
	carried, _ := survey.RabbitMQQueue(s.peer.endpoint.Name)
	if queue, _ := fieldOf(deaths[0], "queue").(string); survey.RabbitMQAddress(queue) == carried {
		return false
	}
	return slices.ContainsFunc(deaths, func(death any) bool { return fieldOf(death, "ttl") == header.TTL })
}

// deaths returns RabbitMQ's records of where the message was dead-lettered, the newest first.
func (m *Message) deaths() []any {
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	if !hasAnnotation(annotations, deathsKey) {
		return nil
	}
	raw, _, _ := wire.LookupAnnotation(annotations, deathsKey)
	value, _, _ := wire.ParseValue(raw)
	if array, ok := value.(wire.Array); ok {
		return array.Elems
	}
	list, _ := value.(wire.List) // A client that republishes the message may encode them as a list.
	return list
}

func fieldOf(death any, key string) any {
	fields, _ := death.(wire.Map)
	value, _ := fields.Get(key)
	return value
}

// These are message annotations of RabbitMQ.
const (
	deathsKey = "x-opt-deaths"

	// ccKey is the annotation that lists further routing keys. A carrier drops it, since the old
	// broker has already made the copies for those keys.
	ccKey = "x-cc"
)

// routingTypeKey is the message annotation by which Artemis chooses among the queues of an address.
// Without it, Artemis uses the type of the message's original JMS destination, and drops the
// message if there is no queue of that type.
const routingTypeKey = product.RoutingTypeKey

// These are the values of routingTypeKey, encoded as an AMQP byte.
const (
	multicast = "\x51\x00"
	anycast   = "\x51\x01"
)

// appendCarried appends the annotations of a carried message at this queue's broker. The caller holds the lock.
func (q *sendQueue) appendCarried(dst []byte, m *Message) []byte {
	dst = m.appendDeliveryAnnotations(dst, onward{}, "", false)
	annotations := m.scan.MessageAnnotations.Of(m.Payload)
	if hasAnnotation(annotations, ccKey) {
		annotations = appendWith(nil, annotations, wire.CodeMessageAnnotations, ccKey, nil)
	}
	if !q.peer.isArtemis.Load() {
		return append(dst, annotations...)
	}
	routingType := anycast
	for capability := range strings.SplitSeq(q.capabilities, ",") {
		if wire.Symbol(capability) == capTopic {
			routingType = multicast
		}
	}
	return appendWith(dst, annotations, wire.CodeMessageAnnotations, routingTypeKey, bytesOf(routingType))
}
