package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A router accepts some messages that nobody gets: those of a topic without subscribers, and those
// that receivers of copies decline. A pulled message would then leave its queue, so it has a need. The
// need travels to the next router in a delivery annotation, by the rules of a given name (routeby.go).

// need is what it takes for a message to be accepted. Each includes those before it.
type need uint8

const (
	needNothing  need = iota
	needReceiver      // its address has a receiver, whose selector may decline it
	needDelivery      // somebody takes it; an earlier copy has failed, and its receiver may return
)

// needKey is the delivery annotation that holds the need.
const needKey = "x-opt-fingerpost-needs"

func (n need) String() string { return [...]string{"", "receiver", "delivery"}[n] }

// needsReceiver reports whether the message must fail if its topic has no subscriber.
func (m *Message) needsReceiver() bool { return m.extras().need >= needReceiver }

// readNeed applies the need that the router at the other end has given a message, if any.
func (l *inboundLink) readNeed(d *delivery) {
	section := d.scan.DeliveryAnnotations.Of(d.Payload)
	if len(section) == 0 || l.c.peerID == "" || !l.rules().takesNeeds {
		return
	}
	if raw, ok, err := wire.LookupAnnotation(section, needKey); ok && err == nil {
		x := d.ensureExtras()
		if text, _ := textOf(raw); string(text) == needDelivery.String() {
			x.need = needDelivery
		} else {
			x.need = needReceiver
		}
	}
}

// withNeed returns delivery annotations that state a need, and no other. A changed section is built
// in buffer, which may be nil.
func withNeed(buffer, section []byte, n need) []byte {
	if n != needNothing {
		var value [16]byte
		return appendWith(buffer, section, wire.CodeDeliveryAnnotations, needKey, wire.AppendString(value[:0], bytesOf(n.String())))
	}
	if hasAnnotation(section, needKey) {
		return appendWith(buffer, section, wire.CodeDeliveryAnnotations, needKey, nil)
	}
	return section
}

// hasFailedBefore reports whether the copy was sent before, or has come back from another route.
func (c *Copy) hasFailedBefore() bool {
	return c.acquired || !c.extras().tried.IsEmpty() || len(c.extras().triedAround) > 0
}

// headAfterFailure returns what precedes the bare message when a router gets a copy that has failed
// before, of a message that needs a receiver. The caller holds the lock.
func (q *sendQueue) headAfterFailure(c *Copy) []byte {
	m := &c.in.Message
	var head []byte
	if at := q.c.clock(); c.needsNewHeader(at) {
		head = m.appendHeader(head, c, at)
	} else {
		head = append(head, m.scan.Header.Of(m.Payload)...)
	}
	head = append(head, withNeed(nil, m.appendToward(nil, true), needDelivery)...)
	return m.appendPass(head, q.n.id)
}
