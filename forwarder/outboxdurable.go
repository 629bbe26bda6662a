package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A message that an adapter acknowledges to its sender must not be lost on its way to a broker, and
// a slow broker must not delay the other subscribers. The message is therefore routed once,
// pre-settled, and each copy for an amqp: hop then moves to its own unsettled delivery, called an
// attempt. The outbox (outbox.go) holds the message until the attempts have ended, and routes it
// again for each attempt that fails.
//
// The guarantee also covers hops that look the message up again (an adapter or a neighbouring
// router), since they may lead to a broker. The copy for such a hop is an attempt too, and is
// called a handover (outboxhandover.go).

// Retry says which failures of a durable message the node retries, instead of reporting them to the
// sender.
type Retry uint8

const (
	// RetryBackPressure is for a sender that still has the message. The node retries only a hop that is
	// full, and only for the delivery timeout. It never stores the message.
	RetryBackPressure Retry = iota

	// RetryOutages also retries a hop that is down or slow, without a time limit. A rejection is
	// reported to the sender. With an outbox on disk, it acts as RetryAll.
	RetryOutages

	// RetryAll is for a sender that cannot be told of a failure. A rejected message without a dead letter
	// is retried too.
	RetryAll
)

// durableRole is a delivery's role in sending a durable message. It is zero for other messages, and
// does not change while outlets have copies.
type durableRole struct {
	receipt   *Receipt
	isAttempt bool // the delivery has one hop's copy; otherwise it chooses the copies
	isResend  bool // the other subscribers have had their copies

	isHandover bool // this attempt goes to an adapter or a neighbour, never straight to a broker

	// plan is set for a retained message, and is used even if the table has changed since. The
	// message was stored (see Node.Deposit) for the routers that this plan does not reach. Under a
	// newer plan, a router could get neither a copy nor the stored message.
	plan *plan
}

func (x *durableRole) set(role durableRole) { *x = role }

func (x *durableRole) setReceipt(r *Receipt) { x.receipt = r }

func (x *durableRole) setPlan(p *plan) { x.plan = p }

func (x *durableRole) makeResend() { x.isResend = true }

func (x *durableRole) makeAttempt(isHandover bool) {
	x.isAttempt = true
	x.isHandover = isHandover
}

// SendDurable is like [Inlet.SendAs] for a pre-settled message, except that some copies are sent
// unsettled and durable, and are retried. These are the copies for amqp: hops, and for hops that
// may lead to an amqp: hop. The receipt is nil if there is no such hop. [Node.SetResendOptions]
// must have been called for the address's scheme.
func (in *Inlet) SendDurable(address string, payload []byte, retry Retry) (*Receipt, error) {
	return in.sendDurable(address, payload, retry, false)
}

// RepeatDurable is like [Inlet.SendDurable] with [RetryAll], for a message that the other
// subscribers have already had. It makes only the durable copies.
func (in *Inlet) RepeatDurable(address string, payload []byte) (*Receipt, error) {
	return in.sendDurable(address, payload, RetryAll, true)
}

func (in *Inlet) sendDurable(address string, payload []byte, retry Retry, isRepeat bool) (r *Receipt, err error) {
	var id stamp
	var deposits []*Receipt
	p, table := in.planOf(address, payload)
	role := durableRole{isResend: isRepeat}
	if p != nil {
		if names := in.link.retainedNames(address, p); len(names) > 0 {
			id, deposits = in.logForMesh(names, payload, retry, table)
			role.plan = p
		}
	}
	hasAttempts := p != nil && p.hasTarget((*planTarget).isDurable)
	if hasAttempts || len(deposits) > 0 {
		r = in.conn.node.outbox.add(address, withDurableHeader(payload), retry, p.hasTarget((*planTarget).isBroker))
		r.await(deposits)
	}
	if hasAttempts {
		role.receipt = r
		return r, in.send(address, payload, nil, role, id)
	}
	if r != nil {
		r.endRouting(true)
	}
	if !isRepeat {
		err = in.send(address, payload, nil, role, stamp{})
	}
	return r, err
}

// MustWait reports whether the adapter has to make the sender of a durable message wait. That is
// the case if the outbox is full for one of the message's hops, or if the message is for a cluster
// that has removed this router. It is true only while the cheaper [Node.MayHaveToWait] is true.
func (in *Inlet) MustWait(address string, payload []byte) bool {
	if x := &in.conn.node.cluster; x.isRemoved.Load() && x.isShared(address) {
		return true
	}
	p, _ := in.planOf(address, payload)
	return p != nil && in.link.isOutboxFull(address, p)
}

// isOutboxFull reports whether the outbox is full for a hop of a plan, or for an unreachable router
// for which the message would be stored.
func (l *inboundLink) isOutboxFull(address string, p *plan) bool {
	o := l.conn.node.outbox
	return p.hasTarget(o.isFull) || slices.ContainsFunc(l.retainedNames(address, p), func(name string) bool { return o.retainer.IsFull(name) })
}

// planOf is planAndTable for a payload. The plan is nil if the payload is malformed or too large.
func (in *Inlet) planOf(address string, payload []byte) (*plan, *routetable.Snapshot) {
	c := in.conn
	c.lock()
	defer c.release()
	d := newDelivery(c, in.link, nil)
	defer d.recycle()
	x := d.ensureExtras()
	d.Payload = payload
	x.origin.setSource(in.link.inlet.source)
	x.naming.lookUpAs(address)
	if len(payload) > in.most || wire.ScanHead(payload, &d.scan) != nil {
		return nil, nil
	}
	return in.link.planAndTable(&d.Message)
}

// withDurableHeader returns a copy of a well-formed message whose header says durable.
func withDurableHeader(payload []byte) []byte {
	var s wire.Sections
	wire.ScanHead(payload, &s)
	var h wire.Header
	if s.Header.Present() {
		if _, err := h.Parse(s.Header.Of(payload)); err != nil {
			return slices.Clone(payload) // The hop rejects it.
		}
	}
	h.Durable = true
	return slices.Concat(h.Append(nil), payload[s.Header.End:])
}

// isDurable reports whether a durable message has to reach the target.
func (t *planTarget) isDurable() bool { return t.isBroker() || t.takesOver() }

// isBroker reports whether the target is a required amqp: hop.
func (t *planTarget) isBroker() bool {
	return t.queue != nil && !t.optional && (t.hop.Scheme == "amqp" || t.hop.Scheme == "amqps")
}

// hopName identifies the target's hop in the outbox.
func (t *planTarget) hopName() string { return masked(t.hop.Text) }

// hasTarget reports whether f holds for any target of the plan.
func (p *plan) hasTarget(f func(*planTarget) bool) bool {
	for _, t := range p.targets {
		if f(t) {
			return true
		}
	}
	return false
}

// leadsTo reports whether f holds for a target, or for any target that its name leads to.
func (p *plan) leadsTo(t *planTarget, f func(*planTarget) bool) bool {
	for _, gi := range t.inner {
		for i := range p.groups[gi].targets {
			if p.leadsTo(&p.groups[gi].targets[i], f) {
				return true
			}
		}
	}
	return f(t)
}

// mayGoTo reports whether f holds for the copy's target, or for any target that could be picked in
// its place.
func (c *Copy) mayGoTo(f func(*planTarget) bool) bool {
	p := c.delivery.plan
	for gi := range c.enclosingGroups() {
		g := &p.groups[gi]
		for i := 0; !g.rule.All() && i < len(g.targets); i++ {
			if p.leadsTo(&g.targets[i], f) {
				return true
			}
		}
	}
	return f(c.plannedTarget())
}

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
		case role.isResend:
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
		if r.endAttempt(t, p, x.durable.isHandover, x.failure.cause, o) && a.traced {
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
	case len(p.lookup.nulls) > 0:
		c.node.stats.count.discarded.Add(1)
		r.endRouting(false)
	default:
		r.awaitRoute(p)
	}
	d.accept()
}

// isAttempt reports whether the copy is the unsettled copy of a durable message.
func (c *Copy) isAttempt() bool { return c.delivery.extras().durable.isAttempt }

// isRetriedByOutbox reports whether the outbox handles the copy's failure, so that the copy gets no
// dead letter. A rejection by the next router for lack of a route does get a dead letter.
func (c *Copy) isRetriedByOutbox() bool {
	role := &c.delivery.extras().durable
	if !role.isAttempt {
		return false
	}
	if c.cause == cause.BackPressure {
		return true
	}
	return !role.isHandover && role.receipt.retry >= RetryOutages && c.outcome.Kind != wire.Rejected
}

// extendWait renews the timeout of a waiting attempt, and reports whether it did. It does so if a
// timeout would only make the outbox send the copy to the same hop again, behind later messages.
// The caller holds the lock of the copy's queue.
func (c *Copy) extendWait(at int64) bool {
	if !c.isAttempt() || c.delivery.extra.durable.receipt.retry < RetryOutages || c.delivery.isExpired(at) || c.hasAlternative() {
		return false
	}
	n := c.queue.node
	t := c.plannedTarget()
	if s := n.table.Snapshot(); !c.delivery.plan.hasSameRoutes(n, s) { // A subscriber may have come or gone.
		if r := s.Row(t.route.id); r == nil || r.Address != t.hop.Text {
			return false
		}
	}
	c.expires = c.delivery.expiry(at, t)
	return true
}
