package dataplane

import (
	"hash/maphash"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// This file has what an adapter for another system needs to act as an Outlet. An adapter sends
// through an Inlet, and changes routes with the commands admin.Subscribe and admin.Withdraw.

// Handle registers s for the hops of a scheme, such as "relay-conn" for the hop "relay-conn:7". For
// a scheme of names, such as "event", the node does not look the names up. It passes their messages
// to s, which consults the table itself. Call Handle before the node listens.
//
// A table knows a fixed set of schemes, and reads "webhook:orders" as a host and a port. An embedded
// node has no mesh, so a program can use "peer" for its own hops.
func (n *Node) Handle(scheme string, s Scheme) {
	n.schemes[scheme] = s
	if awaiter, ok := s.(subscriberAwaiter); ok {
		n.awaiter = awaiter
	}
}

// AddTraffic counts messages that an adapter has accepted and routed without the node, and the copies
// that it has sent of them. It takes no lock.
func (n *Node) AddTraffic(messages, copies uint64) {
	n.stats.count.by.received[linkInlet].Add(messages)
	n.stats.count.by.copies[linkInlet].Add(copies)
	n.stats.count.outcomes[acceptedIndex].Add(messages)
}

// acceptedIndex is the position of wire.Accepted among the counters of outcomes.
const acceptedIndex = 0

// isForAdapterClient reports whether a copy leaves the router through an adapter. An outlet for names
// routes its copies again.
func (c *Copy) isForAdapterClient() bool {
	t := c.plannedTarget()
	return c.plan().hops.foreign && t.queue == nil && !t.isNull && !t.hop.IsName()
}

// Source returns the InletOptions.Source of the message's inlet, or nil if it came over AMQP.
func (m *Message) Source() any { return m.extras().origin.source }

// Tag returns the inlet's Tag at the time the message was sent, or 0 if it came over AMQP.
func (m *Message) Tag() int64 { return m.extras().origin.tag }

// Stamp returns the id that identifies the message at every router of the mesh. It is zero if the
// message does not travel between routers.
func (m *Message) Stamp() [16]byte { return m.extras().identity.stamp }

// Keep makes the message's payload outlive the call of Deliver. An outlet that queues a copy calls
// it.
func (c *Copy) Keep() { c.delivery.copyPayload() }

// Expired returns the outcome of a copy whose time to live ended before it was sent.
func Expired() Outcome { return outcomeOf(cause.Expired, nil) }

// Rejected returns the outcome of a copy that its hop refuses, with an AMQP error condition and a
// description.
func Rejected(condition wire.Symbol, text string) Outcome {
	return outcomeOf(cause.Rejected, cause.Rejection(condition, text))
}

// Property returns an application property as text, or else the standard property of that name
// ("reply-to", "correlation-id"). ok is false if there is none, or if it has no text form.
//
// Property can be passed to a table lookup, since it also resolves the typed names that selectors
// use.
func (m *Message) Property(name string) (text string, ok bool) {
	if !strings.HasPrefix(name, wire.TypedPrefix) {
		return m.property(name)
	}
	var r wire.PropertyReader
	if !m.isOpaque() {
		r.Reset(m.Payload, nil)
	}
	text, ok = r.Get(name)
	return strings.Clone(text), ok
}

// Data returns the body and the content-type of a message whose body is one data section. ok is
// false for any other message, such as one with a string body. The result aliases the payload.
func (m *Message) Data() (data []byte, contentType string, ok bool) {
	s := m.scan
	if s.Properties.Present() { // The body usually follows the properties, which saves a second scan.
		data, ok = wire.OneData(m.Payload[s.Properties.End:])
	}
	if !ok {
		if wire.ScanMessage(m.Payload, &s) != nil {
			return nil, "", false
		}
		data, ok = wire.OneData(s.Body.Of(m.Payload))
		if !ok {
			return nil, "", false
		}
	}
	if p := s.Properties; p.End > p.Start {
		contentType, _, _ = wire.StandardProperty(p.Of(m.Payload), "content-type")
	}
	return data, contentType, true
}

// SettleAll gives all copies the same outcome, and is cheaper than calling [Copy.Settle] for each.
// It overwrites the slice.
func SettleAll(copies []*Copy, o Outcome) {
	if len(copies) == 0 {
		return
	}
	for _, c := range copies {
		c.endByOutlet(o)
	}
	settleFromOutlet(copies)
}

// Serial returns a number that all copies of one message share and other messages do not. An outlet
// may derive a message id from it.
func (c *Copy) Serial() uint64 {
	return maphash.Comparable(planSeed, struct {
		link      *inboundLink
		seq, born uint64
	}{c.delivery.link, c.delivery.seq, uint64(c.delivery.receivedAt)})
}
