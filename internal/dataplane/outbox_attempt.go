package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// The copies of one delivery share its sender's wait, so a broker's copy must not stay with those of
// the other subscribers. It becomes an attempt: an unsettled delivery with that one copy, whose
// outcome goes to the message's Receipt.
//
// For example, a message has a subscriber s and the brokers x and y, and y is full at first:
//
//	routing  s            x                    y
//	first    gets a copy  attempt, accepted    attempt, fails: the outbox holds the message
//	resend   left out     left out, as served  attempt, accepted: the receipt ends
//
// A resend is looked up afresh, so it follows a route that was changed meanwhile.

// splitDurable moves each new copy that may go to an amqp: hop to an attempt, which it adds to b.
// It returns how many copies it removed from the delivery. The caller holds the lock.
func (d *delivery) splitDurable(b *batch) (removed int) {
	role := d.extra.durable
	before := len(d.copies)
	kept := 0
	r := role.receipt
	hasOthers := false
	if len(d.plan.picking) > 0 {
		r.notePicks(d)
	}
	for i := range d.copies {
		c := &d.copies[i]
		// A standby that has the message by another route has not served this copy's group.
		hasServedGroup := func(t *planTarget) bool {
			return r.hasGoneTo(t) && (t.outlet == c.outlet() || !d.plan.isFixed(t.outlet))
		}
		switch {
		case c.counts() && c.mayGoTo((*planTarget).isDurable) && !c.mayGoTo(hasServedGroup):
			b.add(d.beginAttempt(c))
		case role.isResend(): // An earlier routing has made this copy.
			c.end(cause.Accepted, nil)
			d.conn.countEnded(c)
		default:
			hasOthers = hasOthers || c.counts()
			d.copies[kept] = *c
			kept++
		}
	}
	clear(d.copies[kept:])
	d.copies = d.copies[:kept]
	d.extra.onOutcome.f = nil // The receipt does not wait for the other subscribers.
	r.endRouting(hasOthers)
	return before - kept
}

// beginAttempt makes an unsettled delivery of a durable message, and returns that delivery's
// equivalent of c.
func (d *delivery) beginAttempt(c *Copy) *Copy {
	r := d.extra.durable.receipt
	p := d.plan
	a := r.newDelivery(d.link)
	a.plan = p
	a.seq = d.seq
	x := a.extra
	x.origin.tag = d.extra.origin.tag
	x.identity.stamp = d.extra.identity.stamp
	x.mesh.Publish = d.extra.mesh.Publish
	x.keeper = keptByOutbox
	x.durable.makeAttempt(!c.mayGoTo((*planTarget).isBroker))
	if p.hops.neighbour {
		a.stampForNeighbours()
	}
	if c.mayGoTo((*planTarget).isNeighbour) {
		a.setPayload(withHandoverKey(a.Payload, []byte(encodedTrue)))
	}
	if d.traced {
		a.joinTrace(d.extra.trace)
	}
	if len(p.picking) > 0 { // Another route may need several copies.
		a.copies = make([]Copy, 0, p.maxCopies)
		a.ensureHistory().served = c.servedBeside()
	}
	d.link.held.backlog.hasAttempts = true
	a.copies = append(a.copies, *c)
	c = &a.copies[0]
	c.delivery = a
	a.awaitCopy(c.role)
	if p.hops.member {
		a.noteMemberCopies(a.conn.clock())
	}
	x.durable.target = c.plannedTarget()
	r.beginAttempt(x.durable.target.hopName())
	x.onOutcome.set(func(o Outcome) {
		t := x.durable.target
		if x.failure.cause != cause.BackPressure && a.rescue(t, o) {
			o = outcomeOf(cause.Accepted, nil)
		}
		if r.endAttempt(t, p, x.durable.isHandover(), x.failure.cause, o) && a.traced {
			x.trace.noteHeld()
		}
	})
	return c
}

// notePicks keeps the picks behind which a delivery has several copies. Each becomes an attempt of its own, so a
// resend must take the same side for the one that has failed.
func (r *Receipt) notePicks(d *delivery) {
	picks := &served{}
	for i := range d.copies {
		if c := &d.copies[i]; c.counts() {
			picks.keepSides(c)
		}
	}
	if len(picks.picks) > 0 {
		r.picks.Store(picks)
	}
}

// newDelivery returns a delivery of the message that shares its payload. The caller holds the lock of l.
func (r *Receipt) newDelivery(l *inboundLink) *delivery {
	d := newDelivery(l.conn, l, nil)
	d.receivedAt = r.receivedAt
	d.setPayload(r.payload)
	d.readHeader()
	x := d.ensureExtras()
	x.durable.receipt = r
	x.origin.source = l.inlet.source
	x.naming.lookupAs = r.address
	l.credit.inFlight++
	d.charge(deliveryBytes)
	return d
}

// setPayload gives the message a payload that is well-formed, and never changes.
func (m *Message) setPayload(payload []byte) {
	m.Payload = payload
	m.owned = true
	wire.ScanHead(payload, &m.scan)
	m.readMarks()
}

// resend routes a durable message again, for the hops that lack it. The copies leave with Flush.
func (in *Inlet) resend(r *Receipt) {
	c := in.conn
	l := in.link
	c.mu.Lock()
	defer c.mu.Unlock()
	d := r.newDelivery(l)
	l.seq++
	d.seq = l.seq
	d.Settled = true
	d.extra.durable.step = laterRouting
	if picks := r.picks.Load(); picks != nil {
		d.ensureHistory().add(picks)
	}
	p := c.node.plans.find(l, &d.Message)
	if !p.hasTarget(r.mayNeed) && p.hasTarget(func(t *planTarget) bool { return t.isAnnounced }) {
		p = l.planForHub(d, p.addressOf(&d.Message))
	}
	switch {
	case p.hasTarget(r.mayNeed) && !p.isRefused() && c.mayUse(l, d, p):
		if c.node.traces.Any() {
			l.beginTrace(d)
			if d.traced {
				d.traceRoutes(p)
			}
		}
		c.node.makeCopies(d, p, &c.reader.batch)
		return
	case len(p.lookup.nulls) > 0: // An operator has routed the address to null.
		c.node.stats.count.discarded.Add(1)
		r.endRouting(false)
	default:
		r.awaitRoute(p)
	}
	d.accept()
}

// mayGoTo reports whether f holds for the copy's target, or for any target that could be picked in
// its place.
func (c *Copy) mayGoTo(f func(*planTarget) bool) bool {
	p := c.delivery.plan
	for at := range c.enclosingGroups() {
		g := &p.groups[at.group]
		for i := 0; !g.rule.All() && i < len(g.targets); i++ {
			if p.leadsTo(&g.targets[i], f) {
				return true
			}
		}
	}
	return f(c.plannedTarget())
}

// sequelOf is Copy.sequel for an attempt. A rejection by the next router for lack of a route does get a dead
// letter.
func (x *durableRole) sequelOf(c *Copy) sequel {
	// A hop that takes over does the retries, so its failure is final unless it is only full.
	isFinal := x.isHandover() && c.cause != cause.BackPressure
	if !isFinal && min(x.receipt.retry, RetryOutages).covers(c.cause, c.outcome) {
		return sequelKeeper
	}
	return sequelFailure
}

// redirect lets an attempt count for the hop that has taken the place of its own.
func (x *durableRole) redirect(to *planTarget) {
	x.receipt.redirect(x.target.hopName(), to.hopName())
	x.target = to
}
