package dataplane

import "github.com/fingerpost/fingerpost/internal/amqp/wire"

// A router accepts some messages that no receiver gets: messages for a topic without subscribers,
// and messages that receivers of copies decline. A message that the router has pulled from a
// broker's queue would then be lost, so it carries a requirement, called its need. The need travels to
// the next router in a delivery annotation, by the same rules as a given name (routeby.go).

// need is the requirement for accepting a message. Each value includes the values before it.
type need uint8

const (
	needNothing  need = iota
	needReceiver      // the topic has a subscriber, whose selector may decline the message
	needDelivery      // a receiver takes it: it is a queue's job, or an earlier copy has failed
)

// needKey is the delivery annotation that holds the need.
const needKey = "x-opt-fingerpost-needs"

func (n need) String() string { return [...]string{"", "receiver", "delivery"}[n] }

func (n *need) raise(atLeast need) { *n = max(*n, atLeast) }

// needsReceiver reports whether the message must fail if its topic has no subscriber.
func (m *Message) needsReceiver() bool { return m.extra != nil && m.extra.need >= needReceiver }

// readNeed applies the need that the router at the other end has given a message, if any.
func (l *inboundLink) readNeed(d *delivery) {
	section := d.scan.DeliveryAnnotations.Of(d.Payload)
	if len(section) == 0 || !l.conn.claimsRouter() || !l.rules().takesNeeds {
		return
	}
	if given := needIn(section); given != needNothing {
		x := d.ensureExtras()
		x.keeper = keptByEarlierSource
		x.need = given
	}
}

// needIn returns the need that some delivery annotations state.
func needIn(section []byte) need {
	raw, ok, err := wire.LookupAnnotation(section, needKey)
	if !ok || err != nil {
		return needNothing
	}
	if text, _ := textOf(raw); string(text) == needDelivery.String() {
		return needDelivery
	}
	return needReceiver
}

// relaxNeed lets the subscribers at later routers decline a job, if one of its required copies goes to a
// hop that surely takes what it accepts. The caller holds the lock, and no outlet has the copies yet.
func (d *delivery) relaxNeed() {
	for i := range d.copies {
		c := &d.copies[i]
		mayBeRouter := c.isDialled() && (!c.queue.peer.up.Load() || c.leadsToRouter())
		if c.counts() && !mayBeRouter {
			d.extra.need = needReceiver
		}
	}
}

// hasFailedBefore reports whether the copy was sent before, or has come back from another route.
func (c *Copy) hasFailedBefore() bool {
	return c.extras().acquired || c.extras().hasMoved
}

// onwardOf returns the delivery annotations that a dialled router gets with a copy.
func (q *sendQueue) onwardOf(c *Copy) onward {
	d := c.delivery
	t := c.plannedTarget()
	isOrdinary := d.extra == nil && d.link != nil && !d.link.hasStore && !t.givesName && !t.isDefaultHop
	if isOrdinary { // This spares most messages the tests below.
		return onward{pass: c.passKind(), resumes: q.resumes()}
	}
	x := d.extras()
	o := onward{
		pass: c.passKind(), name: x.naming.onward, need: x.need, ticket: c.ticket(),
		resumes: q.resumes(), isExcused: c.isExcused(), isKept: c.isKeptForRetries(),
	}
	if t.givesName && (o.name != "" || d.scan.HasTo) { // Otherwise the link's target is its only name.
		o.name = t.hop.Name
	}
	switch {
	case t.optional: // The message does not wait in its queue for this copy.
		o.need = min(x.need, needReceiver)
	case x.need >= needReceiver && c.hasFailedBefore():
		o.need = needDelivery
	}
	return o
}
