package forwarder

import (
	"cmp"
	"strings"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// letterForMessage returns the dead letter of a message that has failed as a whole, or nil if it has
// none. The caller holds the lock of d.conn.
func (d *delivery) letterForMessage(why cause.Cause, o Outcome) *deadLetter {
	c, l, rule := d.conn, d.link, why.Rule()
	switch {
	case l == nil || !l.rules().hasLetters:
		return nil
	case rule.Letter == cause.NoLetter, d.isDeadLetter():
		return nil
	case why.IsLoop() && c.peerID != "" && l.rules().isPushed: // Only the first router knows whether another copy makes the loop harmless.
		return nil
	}
	p := d.plan
	if len(d.copies) == 0 { // It may have failed before its lookup, and before it was authorised.
		if l.kind == sourceLink && l.hasTarget {
			l.routeBy(d, l.target)
		}
		p = c.n.findPlan(l, &d.Message)
	}
	name := c.n.deadLetterName(p.deadLetter)
	if name == "" || len(d.copies) == 0 && !c.mayUse(l, d, p) || d.hasUncheckedNames() {
		return nil
	}
	x := &deadLetter{name: name, cause: why, address: p.askedFor(l, d), original: o}
	x.problem = cmp.Or(errorText(o), cause.Unselected.Rule().LetterText)
	for cp := range d.countedCopies {
		x.hop = cmp.Or(x.hop, cp.Hop().Text)
	}
	return x
}

// letterForCopy returns the dead letter of a copy that was not accepted and is not sent again, or nil
// if it has none. The caller holds the lock of d.conn.
func (d *delivery) letterForCopy(c *Copy) *deadLetter {
	t, l := c.plannedTarget(), d.link
	name := t.deadLetter
	if !t.optional || c.counts() { // An optional copy has one only if its route asks for that.
		name = d.conn.n.deadLetterName(name)
	}
	switch {
	case name == "", l == nil, !l.rules().isTraffic, l.inlet.quiet, !l.rules().hasLetters && !d.Settled && !c.isAttempt():
		return nil
	case c.isRetriedByOutbox():
		return nil
	case l.kind == sourceLink && !d.Settled && c.counts() && c.isOutage(): // The source or its broker keeps the message.
		return nil
	case d.isPulled() && c.counts() && c.cause == cause.BackPressure: // So does the source of an earlier router.
		return nil
	case d.Settled && (c.queue == nil || c.state == copySent): // The payload was not kept.
		return nil
	}
	rule := c.cause.Rule()
	switch {
	case rule.Letter == cause.NoLetter, d.isDeadLetter(), d.hasUncheckedNames():
		return nil
	case c.cause == cause.LoopAhead: // The message has one, if all its copies loop.
		return nil
	case c.cause == cause.Released && d.conn.n.draining.Load(): // Its retries were cut short.
		return nil
	}
	problem := cmp.Or(errorText(c.outcome), rule.LetterText)
	if c.cause == cause.Late {
		problem += " within " + t.timeout.String()
	}
	return &deadLetter{name: name, cause: c.cause, address: d.plan.addressOf(&d.Message), hop: t.hop.Text, problem: problem, original: c.outcome}
}

// errorText returns the error of a rejection as "condition: description", or "".
func errorText(o Outcome) string {
	if o.Kind != wire.Rejected || o.State.Error == nil || o.State.Error.Condition == "" {
		return ""
	}
	return strings.TrimSuffix(string(o.State.Error.Condition)+": "+o.State.Error.Description, ": ")
}
