package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// Not every failure gets a dead letter. The cause must call for one (cause.Rule.Letter), the message
// must not be a dead letter itself, and a name must apply:
//
//	what has failed        the name of its dead letter
//	a required copy        that of its route, or else the node's
//	an optional copy       that of its route; the node's does not apply
//	the whole message      the first among its required routes, or else the node's
//
// So a rejected copy for a mirror gets no letter, unless the mirror's route names one. A message whose
// copies have failed gets no further letter as a whole, whatever became of theirs. The exception is a
// message all of whose copies have looped.
//
// There is no letter either if the message's keeper will try again: see Copy.sequel.
//
// A dead letter that failed again and again could spin between a queue and its source. So only a job that
// has returned to its own source, as from a delay queue, gets another letter: see mayRepeatLetter.

// deadLetterName returns a route's dead-letter name or, if that is empty, the node's.
func (n *Node) deadLetterName(ofRoute string) string { return cmp.Or(ofRoute, *n.deadLetter.Load()) }

// letterForMessage returns the dead letter of a message that has failed as a whole, or nil if it has
// none. The caller holds the lock of d.conn.
func (d *delivery) letterForMessage(why cause.Cause, o Outcome) *deadLetter {
	c := d.conn
	l := d.link
	switch {
	case l == nil, !l.rules().hasLetters:
		return nil // The node, a member or an adapter handles the failure itself.
	case d.isCarried():
		return nil // A carrier leaves the message in its queue.
	case why.Rule().Letter == cause.NoLetter, d.isDeadLetter():
		return nil
	case why.IsLoop() && c.claimsRouter() && l.rules().isPushed:
		return nil // Only the first router knows whether another copy was delivered, which makes the loop harmless.
	}

	// A message without copies may have failed before it was looked up and authorised.
	p := d.plan
	hasNoCopies := len(d.copies) == 0
	if hasNoCopies {
		if l.kind == sourceLink && l.hasTarget {
			l.routeBy(d, l.target)
		}
		l.putTargetFirst(d)
		p = c.node.plans.find(l, &d.Message)
	}
	name := c.node.deadLetterName(p.deadLetter)
	if awaited := d.extras().fanOut.awaited(); len(awaited) > 0 { // It has expired while it waited for that route.
		name = c.node.deadLetterName(awaited[0].deadLetter)
	}
	switch {
	case name == "":
		return nil
	case d.isPulled() && why.Rule().Outage && p.declined&routetable.SelectiveCompeting == 0:
		return nil // It only waits for a receiver, as it would at its source: see waitsForSelector.
	case hasNoCopies && !c.mayUse(l, d, p), d.hasUncheckedNames():
		return nil // The letter would take the message where its sender may not send.
	}

	x := &deadLetter{name: name, cause: why, address: p.askedFor(l, d), router: c.node.name, original: o}
	x.problem = cmp.Or(errorText(o), cause.Unselected.Rule().LetterText)
	for cp := range d.countedCopies {
		x.hop = cmp.Or(x.hop, cp.Hop().Text)
	}
	return x
}

// letterForCopy returns the dead letter of a copy that was not accepted and is not sent again, or nil
// if it has none. The caller holds the lock of d.conn.
func (d *delivery) letterForCopy(c *Copy) *deadLetter {
	t := c.plannedTarget()
	name := t.deadLetter
	if !t.optional || c.counts() {
		name = d.conn.node.deadLetterName(name)
	}
	if name == "" || c.sequel() != sequelFailure || !d.mayBecomeLetter(c) {
		return nil
	}
	if d.isDeadLetter() && !d.mayRepeatLetter(c, name) {
		return nil
	}
	return &deadLetter{
		name:     name,
		cause:    c.cause,
		address:  d.plan.addressOf(&d.Message),
		hop:      t.hop.Text,
		problem:  cmp.Or(errorText(c.outcome), c.cause.Rule().LetterText),
		router:   c.failedAt(),
		original: c.outcome,
	}
}

// mayBecomeLetter reports whether the message and the copy's cause allow a dead letter.
func (d *delivery) mayBecomeLetter(c *Copy) bool {
	switch {
	case d.Settled && (c.queue == nil || c.state == copySent):
		return false // The payload was not kept.
	case c.cause.Rule().Letter == cause.NoLetter, d.hasUncheckedNames():
		return false
	case c.cause == cause.LoopAhead:
		return false // The whole message gets a letter if all its copies loop.
	case c.cause == cause.Released && d.conn.node.draining.Load():
		return false // The shutdown has cut the copy's retries short.
	}
	return true
}

// mayRepeatLetter reports whether a failed copy of a dead letter may go to the dead letter name. The caller
// holds the lock of d.conn.
func (d *delivery) mayRepeatLetter(c *Copy, name string) bool {
	s := d.link.source()
	switch {
	case s == nil, !d.isPulled(), !c.counts():
		return false
	case d.annotationText(deadletter.SourceKey) != s.config.Name:
		return false // The source replays the letters of others, and may know their queue by any address.
	case d.ensureHistory().hasLetter:
		return false // Each letter returns to the whole fan-out, so two would double the job at each round.
	}
	return !d.conn.leadsToQueue(name, s)
}

// leadsToQueue reports whether a dead-letter name may lead straight into a source's queue. Only the queues'
// addresses are compared, since a broker has many host names. The caller holds the lock.
func (c *conn) leadsToQueue(name string, s *source) bool {
	p := c.node.plans.find(c.deadLetterLookup(name), &s.blank)
	for _, t := range p.targets {
		if t.queue != nil && t.queue.peer != nil && cmp.Or(t.hop.Name, name) == s.peer.endpoint.Name {
			return true
		}
	}
	return p.selective // The blank message does not show where a predicate leads the letter.
}
