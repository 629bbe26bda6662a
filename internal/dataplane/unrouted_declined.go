package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// declinedSuffix ends the rejection text for a message that matches no predicate.
const declinedSuffix = ": its routes have a selector or a when that does not hold"

// A message is declined if its address has routes, but no route's predicate matches it. It does not
// wait for a route, since that would hold up later messages that do have a route.
//
// For example, orders has one receiver, with the selector region = 'uk', and a message has the region
// fr. Whether that is a failure depends on the kind of receiver: see declinedOutcome.

// reasonDeclined is the reason shown for a declined message in the list of unrouted addresses.
const reasonDeclined = "no selector matches"

// decline ends a declined message, and reports whether it added copies for taps to b.
func (c *conn) decline(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	l.restoreCredit()
	if p.hasOnlyTaps() || d.isUnreadableFor(p) {
		return c.dispatch(l, d, p, b)
	}
	c.countLookup(p)
	c.countDeclined(l, d)
	d.plan = p // A source that pauses for this message reads the plan to report why, and so does noteAccepted.
	switch why, state := d.declinedOutcome(p); {
	case why == cause.Accepted:
		d.accept()
	case why == cause.Unselected && c.isOfSite() && d.keeper() == keptBySender: // The site would retry a plain release.
		d.fail(cause.ReceiverLeft, &wire.State{Kind: wire.Released, Error: &wire.Error{Condition: wire.CondNotFound, Description: why.Rule().Text}})
	default:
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
// it. A message that needs delivery, such as a queue's job, is released where another would be accepted.
func (d *delivery) declinedOutcome(p *plan) (cause.Cause, *wire.State) {
	switch {
	case d.isUnreadableFor(p): // No predicate has declined the message.
		return cause.Unroutable, d.unreadableOutcome()
	case p.declined&routetable.SelectiveCompeting != 0, d.extras().unrouted.wasOrphaned():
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
	return cause.Unroutable, cause.Rejection(wire.CondNotFound, d.link.noRouteText(d, &plan{})+declinedSuffix)
}
