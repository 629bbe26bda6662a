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
	for i := range d.copies {
		switch c := &d.copies[i]; {
		case c.counts() && c.mayGoTo((*planTarget).isDurable) && !c.mayGoTo(r.hasGoneTo):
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
	d.extra.onOutcome.clear() // The receipt does not wait for the other subscribers.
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
	x.origin.setTag(d.extra.origin.tag)
	x.identity.setStamp(d.extra.identity.stamp)
	x.mesh.setPublish(d.extra.mesh.Publish)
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
	}
	a.copies = append(a.copies, *c)
	c = &a.copies[0]
	c.delivery = a
	a.awaitCopy(c.role)
	if p.hops.member {
		a.noteMemberCopies(a.conn.clock())
	}
	t := c.plannedTarget()
	r.beginAttempt(t.hopName())
	x.onOutcome.set(func(o Outcome) {
		if x.failure.cause != cause.BackPressure && a.rescue(t, o) {
			o = outcomeOf(cause.Accepted, nil)
		}
		if r.endAttempt(t, p, x.durable.isHandover(), x.failure.cause, o) && a.traced {
			x.trace.noteHeld()
		}
	})
	return c
}

// newDelivery returns a delivery of the message that shares its payload. The caller holds the lock of l.
func (r *Receipt) newDelivery(l *inboundLink) *delivery {
	d := newDelivery(l.conn, l, nil)
	d.receivedAt = r.receivedAt
	d.setPayload(r.payload)
	d.readHeader()
	x := d.ensureExtras()
	x.durable.setReceipt(r)
	x.origin.setSource(l.inlet.source)
	x.naming.lookUpAs(r.address)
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
	d.extra.durable.makeResend()
	p := c.node.plans.find(l, &d.Message)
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

// isAttempt reports whether the copy is the unsettled copy of a durable message.
func (c *Copy) isAttempt() bool { return c.delivery.extras().durable.isAttempt() }

// isRetriedByOutbox reports whether the outbox handles the copy's failure, so that the copy gets no
// dead letter. A rejection by the next router for lack of a route does get a dead letter.
func (c *Copy) isRetriedByOutbox() bool {
	role := &c.delivery.extras().durable
	switch {
	case !role.isAttempt():
		return false
	case c.cause == cause.BackPressure:
		return true // Every kind of Retry covers this, also for a handover that was postponed.
	case role.isHandover():
		return false // The hop that takes over does the retries, so its failure is final.
	}
	return role.receipt.retry >= RetryOutages && c.outcome.Kind != wire.Rejected
}

// isRetriedAfterTimeout reports whether the outbox would send the copy again if it timed out.
func (c *Copy) isRetriedAfterTimeout() bool {
	return c.isAttempt() && c.delivery.extra.durable.receipt.retry >= RetryOutages
}

// hasLostRoute reports whether the copy's route has left the table, or leads elsewhere. An attempt keeps its
// plan, so a new lookup would not show that.
func (c *Copy) hasLostRoute() bool {
	t := c.plannedTarget()
	r := c.delivery.conn.node.table.Snapshot().Row(t.route.id)
	return r == nil || r.Address != t.hop.Text
}
