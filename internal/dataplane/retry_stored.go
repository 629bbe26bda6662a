package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A sender with a store of its own, such as a shovel, copes badly with a failure: it leaves the message
// unacknowledged, or counts an attempt towards its dead-letter queue. So the router keeps a message that
// nobody has refused. Its copies wait without the default timeout (package patience), and if one comes back
// all the same, the message is routed again:
//
//	the copy                                     the message is routed again
//	has a better place, or is late at a member   at once, in its old order
//	is released, or finds no route at a router   after a second, behind later messages
//	is left unsettled by a hop that has gone     likewise, but at most maxDoubts times
//
// That happens when its other copies have ended, and the hops that have accepted it get no second copy.

// maxDoubts is how often a message is routed again although a hop may have it. A job that kills its workers
// then goes back to its sender.
const maxDoubts = 10

// isStored reports whether the copy is a required one whose sender has a store of its own, and awaits the
// outcome. Any holder of the copy may call it.
func (c *Copy) isStored() bool {
	d := c.delivery
	return d.link != nil && d.link.hasStore && !c.droppable && !d.wantsNoOutcome() && !d.extras().letter.isLetter
}

// isRoutedAgain reports whether the failure of a copy is kept from a sender with a store. The caller holds
// the lock of the sender's connection.
func (c *Copy) isRoutedAgain() bool {
	d := c.delivery
	t := c.plannedTarget()
	switch {
	case !c.isStored(), d.stream != nil:
		return false
	case !t.hasNodesTimeout:
		return c.cause == cause.Late && now() < c.expires // It has left for an edit.
	}
	switch c.cause {
	case cause.Modified, cause.BackPressure:
		return false // The receiver has refused it, and only the sender limits its attempts.
	case cause.Released:
		return !t.hasRetryLimit()
	case cause.Lost, cause.Crashed, cause.InDoubt:
		return !t.hasRetryLimit() && d.countDoubts() < maxDoubts
	case cause.NoRouteAhead:
		return time.Duration(now()-d.receivedAt) < d.link.routeWait()
	case cause.Busy:
		return d.link.hasTarget // The other addresses of an anonymous link need its credit.
	}
	return c.cause.Rule().Outage
}

// routeStoredAgain holds a message whose failed copies are all to be routed again, and reports whether it
// did. If so, the caller must no longer use d. The caller holds the lock.
func (d *delivery) routeStoredAgain() bool {
	if !d.senderWaits() || !d.link.hasStore || d.plan.declined != 0 {
		return false
	}
	h := heldMessage{why: heldInOrder}
	for c := range d.countedCopies {
		switch {
		case c.outcome.Kind == wire.Accepted:
		case !c.isRoutedAgain():
			return false
		case c.cause != cause.Late:
			h = heldMessage{why: heldForRetry, due: now() + int64(lastBackOff)}
		}
	}
	history := d.ensureHistory()
	history.noteCopies(d)
	if wasAcquired, _ := d.judgeAttempt(); wasAcquired || d.leavesOutCopyInDoubt() {
		history.doubts++
	}
	d.forgetServed()
	h.delivery = d.leaveOptionalCopies()
	h.delivery.link.hold(h)
	return true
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

// mayBeDelivered reports whether a hop may have the message from before it was routed again.
func (d *delivery) mayBeDelivered() bool {
	h := d.extras().pull.history
	return h != nil && d.link.hasStore && (h.doubts > 0 || len(h.hops) > 0)
}
