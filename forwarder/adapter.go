package forwarder

import (
	"hash/maphash"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// What the adapters of other protocols see of the node: the outlets of their schemes (Handle, Scheme, Outlet, Copy), and the way in for
// what their connections send (Inlet). Their connections ask for rows by commands (admin.Subscribe, admin.Withdraw).

// Handle has the hops of a scheme reached by s, as "relay-conn:7" by that of "relay-conn". Where the scheme is one of names ("event"), messages to its
// names go to s as they are, and s does what the table says of them. Call it before the node listens.
func (n *Node) Handle(scheme string, s Scheme) { n.schemes[scheme] = s }

// Source is what the inlet that the message came by was made with; nil for one that came over AMQP.
func (m *Message) Source() any { return m.extras().source }

// Tag is what the inlet had as its Tag when the message was sent; 0 for one that came over AMQP.
func (m *Message) Tag() int64 { return m.extras().tag }

// Keep makes the copy's message one that outlives Deliver: what an outlet keeps until later.
func (c *Copy) Keep() { c.in.retainPayload() }

// Expires is when a copy that was not sent is given back (Released), and whether it is the message's life that ends then (Expired).
func (c *Copy) Expires() (at time.Time, life bool) {
	return time.Unix(0, c.expires), c.in.isExpired(c.expires)
}

// Expired is the outcome of a copy whose message's life was over before it was sent.
func Expired() Outcome { return expiredOutcome() }

// Rejected is the outcome of a copy that its hop cannot take, and why.
func Rejected(condition wire.Symbol, text string) Outcome { return rejected(condition, text) }

// Property gives a property of the message as text: an application property, else a standard one by its name in the specification ("reply-to",
// "correlation-id"). ok is false where there is none, or one without a text.
func (m *Message) Property(name string) (text string, ok bool) { return m.property(name) }

// Data gives the body of a message whose body is one data section, aliasing the payload, and its content-type.
func (m *Message) Data() (data []byte, contentType string, ok bool) {
	var s wire.Sections
	if wire.ScanMessage(m.Payload, &s) != nil {
		return nil, "", false
	}
	if data, ok = wire.OneData(s.Body.Of(m.Payload)); !ok {
		return nil, "", false
	}
	if p := s.Properties; p.End > p.Start {
		contentType, _, _ = wire.StandardProperty(p.Of(m.Payload), "content-type")
	}
	return data, contentType, true
}

// SettleAll gives copies one outcome: as Settle of each, for less. The slice is the node's scratch until it returns.
func SettleAll(copies []*Copy, o Outcome) {
	if len(copies) == 0 {
		return
	}
	for _, c := range copies {
		c.outcome = o
	}
	copies[0].in.conn.node().settle(copies)
}

// Serial tells copies of different messages apart, and not those of one: an outlet may draw an id from it that all hops of the message share.
func (c *Copy) Serial() uint64 {
	return maphash.Comparable(planSeed, struct {
		link      *inboundLink
		seq, born uint64
	}{c.in.link, c.in.seq, uint64(c.in.receivedAt)})
}
