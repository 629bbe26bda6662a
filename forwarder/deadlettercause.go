package forwarder

import (
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// deadReason says why a message became a dead letter.
type deadReason uint8

const (
	deadNoRoute deadReason = iota
	deadExpired
	deadRejected
	deadTimeout
	deadReasons
)

func (r deadReason) String() string {
	return [deadReasons]string{"no-route", "expired", "rejected", "timeout"}[r]
}

// letterForMessage returns the dead letter of a message that has failed as a whole, or nil if it has
// none. The caller holds the lock of d.conn.
func (d *delivery) letterForMessage(why failure, o Outcome) *deadLetter {
	c, l := d.conn, d.link
	if l == nil || l.kind == managementLink || l.kind == inletLink || l.kind == memberLink { // An adapter or a member has its own answer.
		return nil
	}
	reason, ok := d.reasonOfMessage(why, o)
	if !ok {
		return nil
	}
	p := d.plan
	if why != failCopies { // It may have failed before its lookup, and before it was authorised.
		if l.kind == sourceLink && l.hasTarget {
			l.routeBy(d, l.target)
		}
		p = c.n.findPlan(l, &d.Message)
	}
	name := c.n.deadLetterName(p.deadLetter)
	if name == "" || d.isDeadLetter() || why != failCopies && !c.mayUse(l, d, p) {
		return nil
	}
	x := &deadLetter{name: name, reason: reason, address: p.askedFor(l, d), problem: errorText(o), original: o}
	if x.problem == "" {
		x.problem = string(wire.CondNotFound) + ": no receiver takes the message"
	}
	for i := range d.copies {
		if cp := &d.copies[i]; !cp.tap && conditionOf(cp.outcome) == condLoop {
			x.hop = cp.Hop().Text
			break
		}
	}
	return x
}

// reasonOfMessage returns the reason for a dead letter of the whole message. A failure of copies
// mostly has none, since each has had its own letter.
func (d *delivery) reasonOfMessage(why failure, o Outcome) (reason deadReason, ok bool) {
	switch {
	case why == failNoRoute:
		return deadNoRoute, true
	case why == failExpired:
		return deadExpired, true
	case why == failCopies && d.plan != nil && d.plan.tapsOnly:
		return deadNoRoute, d.plan.declined == 0 || d.declinedOutcome(d.plan).Kind != wire.Accepted
	case why == failLoop, why == failCopies && conditionOf(o) == condLoop:
		// Only the first router knows whether another copy was accepted, which makes a loop harmless.
		return deadRejected, !d.link.isPushedByRouter()
	}
	return 0, false
}

// isPushedByRouter reports whether another router sends on the link because of its routes.
func (l *inboundLink) isPushedByRouter() bool {
	return l.c.peerID != "" && (l.kind == senderLink || l.kind == replyLink || l.kind == neighbourLink)
}

// letterForCopy returns the dead letter of a copy that was not accepted and is not sent again, or nil
// if it has none. The caller holds the lock of d.conn.
func (d *delivery) letterForCopy(c *Copy) *deadLetter {
	t, l := c.plannedTarget(), d.link
	name := t.deadLetter
	if !t.optional || !c.tap { // An optional copy has one only if its route asks for that.
		name = d.conn.n.deadLetterName(name)
	}
	switch {
	case name == "", l == nil, l.kind == managementLink, l.kind == memberLink && !d.Settled: // The member is told, and has the routes.
		return nil
	case l.kind == inletLink && (!d.Settled || l.inlet.quiet): // The caller of a request needs the failure.
		return nil
	case l.kind == sourceLink && !d.Settled && !c.tap && c.isOutage(): // The source or its broker keeps the message.
		return nil
	case d.isPulled() && !c.tap && isBackPressure(c.outcome): // So does the source of an earlier router.
		return nil
	case d.Settled && (c.queue == nil || c.state == copySent): // The payload was not kept.
		return nil
	}
	reason, problem, ok := c.reasonOfCopy()
	if !ok || d.isDeadLetter() {
		return nil
	}
	return &deadLetter{name: name, reason: reason, address: d.plan.addressOf(&d.Message), hop: t.hop.Text, problem: problem, original: c.outcome}
}

// reasonOfCopy returns the reason and the error for a dead letter of the copy. ok is false where the
// sender may simply try again: the hop is busy or gone, has said modified, or the node is stopping.
func (c *Copy) reasonOfCopy() (reason deadReason, problem string, ok bool) {
	switch o := c.outcome; {
	case conditionOf(o) == condLoop: // See reasonOfMessage.
	case conditionOf(o) == condExpired:
		return deadExpired, errorText(o), true
	case o.Kind == wire.Rejected && errorText(o) == "":
		return deadRejected, "the receiver gave no error", true
	case o.Kind == wire.Rejected:
		return deadRejected, errorText(o), true
	case o.Kind == wire.Modified && c.inDoubt:
		return deadTimeout, "the link to the hop broke before the outcome, so the hop may have the message", true
	case c.reason == endedOverdue:
		return deadTimeout, "the receiver did not settle the message in time, and may have it", true
	case c.reason == endedLate:
		return deadTimeout, fmt.Sprintf("the hop did not take the message within %v", c.plannedTarget().timeout), true
	case c.wasReleased() && !c.in.conn.n.draining.Load():
		return deadTimeout, "the receiver released the message, and no time or retry is left", true
	}
	return 0, "", false
}

// conditionOf returns the error condition of a rejection, or "".
func conditionOf(o Outcome) wire.Symbol {
	if o.Kind != wire.Rejected || o.State == nil || o.State.Error == nil {
		return ""
	}
	return o.State.Error.Condition
}

// errorText returns the error of a rejection as "condition: description", or "".
func errorText(o Outcome) string {
	if conditionOf(o) == "" {
		return ""
	}
	return strings.TrimSuffix(string(o.State.Error.Condition)+": "+o.State.Error.Description, ": ")
}
