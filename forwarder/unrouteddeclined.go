package forwarder

import (
	"fmt"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message is declined if its address has routes, but no route's predicate matches it. It does not
// wait for a route, since that would hold up later messages that do have a route.

// reasonDeclined is the reason shown for a declined message in the list of unrouted addresses.
const reasonDeclined = "no selector matches"

// decline ends a declined message, and reports whether it added copies for taps to b.
func (c *conn) decline(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	l.restoreCredit()
	if p.tapsOnly || d.isUnreadableFor(p) {
		return c.dispatch(l, d, p, b)
	}
	c.countLookup(p)
	c.countDeclined(l, d)
	if why, state := d.declinedOutcome(p); why == cause.Accepted {
		d.accept()
	} else {
		d.plan = p // A source that pauses for this message reads the plan to report why.
		d.fail(why, state)
	}
	return false
}

func (c *conn) countDeclined(l *inboundLink, d *delivery) {
	c.node.stats.count.unrouted.Add(1)
	c.node.stats.count.unselected.Add(1)
	c.node.stats.noteUnrouted(l, d, reasonDeclined)
}

// declinedOutcome returns the sender's outcome, which depends on who declined the message:
//
//	competing consumers     released: it is work that somebody has to do
//	receivers of copies     accepted: they asked not to get it
//	only other routes       rejected
//
// A message that was queued for a receiver that has left is released, since that receiver did want
// it. A pulled message with a failed copy is released where it would otherwise be accepted.
func (d *delivery) declinedOutcome(p *plan) (cause.Cause, *wire.State) {
	switch {
	case d.isUnreadableFor(p): // No predicate has declined the message.
		return cause.Unroutable, d.unreadableOutcome()
	case p.declined&routetable.SelectiveCompeting != 0, d.extras().orphanedAt != 0:
		return cause.Unselected, nil
	case d.isRoutedAsDeadLetter(): // The dead letter's sender must learn that no receiver got it.
		return cause.Unroutable, cause.Rejection(wire.CondNotFound, reasonDeclined)
	case p.declined&routetable.SelectiveCopy != 0, d.link != nil && d.link.allowsNoSubscriber(d):
		if d.extras().need == needDelivery {
			return cause.Unselected, nil
		}
		return cause.Accepted, nil
	case d.link == nil:
		return cause.Unroutable, cause.Rejection(wire.CondNotFound, reasonDeclined)
	}
	return cause.Unroutable, cause.Rejection(wire.CondNotFound, d.link.noRouteText(d, &plan{})+cause.DeclinedSuffix)
}

// A predicate that cannot read a message has neither chosen nor declined it. Any guess would lose the
// message for a receiver that wants it, or send it down a route that is meant for others. So there is
// one rule: a message that a predicate of a required route cannot read is rejected, and gets no copy.
//
// A stream begins only after its properties have arrived, so a large message is as readable as a
// small one.

// reasonUnreadable is the reason shown for an unreadable message in the list of unrouted addresses.
const reasonUnreadable = "a selector cannot read it"

// isUnreadableFor reports whether a predicate of a required route could not read the message when
// its plan was looked up.
func (d *delivery) isUnreadableFor(p *plan) bool { return p.selective && d.extras().unreadable }

func (c *conn) rejectUnreadable(l *inboundLink, d *delivery, p *plan) {
	c.countLookup(p)
	c.node.stats.count.unrouted.Add(1)
	c.node.stats.noteUnrouted(l, d, reasonUnreadable)
	d.fail(cause.Unroutable, d.unreadableOutcome())
}

func (d *delivery) unreadableOutcome() *wire.State {
	const text = "a route or a receiver of this address has a selector or a when, which cannot read this message: "
	if d.isOpaque() {
		return cause.Rejection(wire.CondNotImplemented, fmt.Sprintf("%sits message-format is %#x; send messages of format 0, and not as a batch",
			text, d.Format))
	}
	return cause.Rejection(wire.CondDecodeError, text+"its properties are malformed")
}
