package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Some failures of a copy are kept from its sender, and the message is routed again. Copy.sequel says which:
//
//	the copy                                               the sender
//	is withdrawn, because an edit leads elsewhere          any
//	is a job or alone, and its receiver has left unseen    any that has a target, and awaits the outcome
//	was at a router's source when their line broke         any that awaits the outcome: see source_router.go
//	meets an outage                                        one with a store
//
// That happens when the message's other copies have ended, and the hops that have accepted it get no second
// copy (retry_served.go). It returns to the held list of its link (held.go). If no receiver has a route by
// then, it waits for one (unrouted.go).
//
// A delivery that is routed again must have no copies, but a tap may still have one. So the message moves to
// a new delivery:
//
//	before    delivery 1: the sender, a copy for the receiver, a copy for the tap
//	after     delivery 1: the tap's copy alone; it ends with that copy
//	          delivery 2: the sender, and no copy; it is routed without optional routes (optional.go)

// routeAgain holds a message whose failed copies are all to be routed again, or accepts it if
// nobody has missed it. It reports whether it did either. If so, the caller must no longer use d.
// The caller holds the lock.
func (d *delivery) routeAgain() bool {
	isAbandoned := d.keeper() == keptByStore && !d.senderWaits() // Its sender will send it again.
	if isAbandoned || d.plan.declined != 0 {
		return false
	}
	h := heldMessage{why: heldInOrder}
	isInDoubt := d.leavesOutCopyInDoubt()
	var failed *Copy
	lacksOnlySubscribers := !d.plan.hasNames // They have left a site, perhaps before the message came.
	for c := range d.countedCopies {
		if c.outcome.Kind == wire.Accepted {
			continue
		}
		sequel := c.sequel()
		if !sequel.routesAgain() {
			return false
		}
		if sequel == sequelRouteLater {
			h = heldMessage{why: heldForRetry, due: now() + int64(lastBackOff)}
		}
		isInDoubt = isInDoubt || c.mayHaveArrived()
		lacksOnlySubscribers = lacksOnlySubscribers && c.leadsToSite() && !c.queue.competes && c.cause == cause.NoReceiver
		failed = c
	}
	isOrphaned := failed.mayAwaitReceiver()
	history := cmp.Or(d.extras().pull.history, &pullHistory{}) // The queue of a demoted copy may be reading d.extra.
	history.noteCopies(d)
	if lacksOnlySubscribers && history.taken {
		d.accept()
		return true
	}
	if failed.leadsToSite() { // The receiver may have left before the message came, which then fares like a new one.
		isOrphaned = isOrphaned && d.link.waitsInTurn() && (failed.queue.competes || !history.taken)
	}
	if isInDoubt {
		history.doubts++
	}
	d.forgetServed()
	h.delivery = d.leaveCopies()
	h.delivery.extra.pull.history = history
	if isOrphaned {
		h.delivery.extra.unrouted.orphanedAt = now()
	}
	h.delivery.link.hold(h)
	return true
}

// mayHaveArrived reports whether a receiver may have a copy that has failed. A router lists its own copies if
// their outcomes differ.
func (c *Copy) mayHaveArrived() bool {
	if e := c.outcome.State.Error; e != nil && c.outcome.Kind != wire.Modified {
		_, isMixed := e.Info.Get("copies")
		return isMixed || c.extras().inDoubt
	}
	return c.outcome.Kind == wire.Modified || c.extras().inDoubt
}

// countDoubts returns how many earlier attempts may have delivered the message.
func (d *delivery) countDoubts() int {
	if h := d.extras().pull.history; h != nil {
		return h.doubts
	}
	return 0
}

// markResent gives the new copies of a message a higher delivery-count, since a hop may have it.
func (d *delivery) markResent() {
	for i := range d.copies {
		x := d.copies[i].ensureExtras()
		x.acquired = true
		x.attempts = uint32(d.countDoubts())
	}
}

// mayBeDelivered reports whether a hop may have the message from before it was routed again. A source and
// the outbox keep account of that themselves, unless a router gets the outcome.
func (d *delivery) mayBeDelivered() bool {
	h := d.extras().pull.history
	if h != nil && d.isAwaitedByRouter() {
		return h.mayBeSeen
	}
	return h != nil && d.link.source() == nil && d.keeper() != keptByOutbox && (h.doubts > 0 || h.taken)
}

// outcomeForStore returns what a sender with a store is told in place of a rejection, which it would discard.
// Only a refusal stays one, and the end of a wait that the listener has set.
func (d *delivery) outcomeForStore(why cause.Cause, rejection Outcome) Outcome {
	hasOwnWait := d.link.routeWait() != forever
	if !why.Rule().Outage || (hasOwnWait && why != cause.BackPressure) {
		return rejection
	}
	o := outcomeOf(cause.Released, nil)
	for c := range d.countedCopies {
		switch {
		case c.outcome.Kind == wire.Rejected && !c.cause.Rule().Outage:
			return rejection
		case c.outcome.Kind == wire.Accepted, c.mayHaveArrived():
			o = outcomeOf(cause.InDoubt, nil)
		}
	}
	return o
}

// isOnlyRequired reports whether all other copies of the message are optional, or were left out as loops. The caller
// holds the lock.
func (d *delivery) isOnlyRequired(c *Copy) bool {
	for i := range d.copies {
		other := &d.copies[i]
		isLeftOut := other.ended && other.cause == cause.LoopAhead && d.stream == nil
		if other != c && other.role != roleOptional && other.role != roleFailed && !isLeftOut {
			return false
		}
	}
	return true
}

// rerouteState marks the two deliveries of a message that is routed again: see leaveCopies.
type rerouteState struct {
	hasOptionalCopies bool // an earlier delivery has made the optional copies
	isSuperseded      bool // a later delivery has taken over the sender and the stream
}

// leaveCopies moves a message that is to be routed again to a new delivery, and returns the
// new delivery. The optional copies keep d, which ends with the last of them. The caller holds the
// lock.
func (d *delivery) leaveCopies() *delivery {
	next := d.passSenderOn()
	d.answered = true

	// The message's place on the link, its credit and its memory move to the new delivery.
	next.seq = d.seq
	next.uncredited = d.uncredited
	d.uncredited = false
	next.relieved = d.relieved
	d.relieveSender()
	next.charge(deliveryBytes + d.bufferBytes())

	next.share(&d.Message)
	next.Settled = d.Settled
	next.settledBy.Store(d.settledBy.Load())
	for i := range d.copies {
		next.extra.reroute.hasOptionalCopies = next.extra.reroute.hasOptionalCopies || d.copies[i].servesOptional()
	}
	d.traced = false
	if d.stream != nil {
		d.extra.reroute.isSuperseded = true
		d.stream.delivery = next
	}
	if d.pending == 0 {
		d.recycle()
	}
	return next
}

// servesOptional reports whether the copy is optional, or a member has accepted it for optional
// receivers too.
func (c *Copy) servesOptional() bool {
	if to := c.plannedTarget().member; to != nil && c.counts() && c.outcome.Kind == wire.Accepted {
		for _, e := range to.entries {
			if e.Optional {
				return true
			}
		}
	}
	return !c.counts()
}

// share makes m the same message as from, whose payload must be owned. Either may outlive the
// other, so the payload's buffer is not reused.
func (m *Message) share(from *Message) {
	from.buf = nil
	m.Payload = from.Payload
	m.owned = true
	m.Format = from.Format
	m.stream = from.stream
	m.scan = from.scan
	m.annotated = from.annotated
	m.onlyAnnotated = from.onlyAnnotated
	m.traced = from.traced
	m.receivedAt = from.receivedAt
	m.expiresAt = from.expiresAt
	m.ttl = from.ttl
	m.priority = from.priority
	m.resent = from.resent
	x := m.ensureExtras()
	*x = *from.extras()
	x.mesh.unshare()
}
