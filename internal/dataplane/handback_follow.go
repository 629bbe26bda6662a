package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A copy that is on its way back from the next router cannot follow an edit yet (retry_follow.go). The copies behind
// it then stay too, and their links' later messages wait (retry_order.go).
//
// A site's default route also takes its own messages while their receiver restarts, and the hub hands those back.
// They go to that receiver once it has attached.

// comeBackTime bounds how long later messages wait for a copy of which no hand-back has come so far. It may be at a
// slow receiver.
const comeBackTime = 2 * time.Second

// standsInForReceiver reports whether the copy is for a router, and would go to a receiver that attaches here if it
// came back. It has taken a default route, or the previous router would offer its message again.
func (c *Copy) standsInForReceiver() bool {
	p := c.plan()
	return !p.hasOwnReceivers && c.leadsToRouter() && (p.hasFallback || p.hasDefaultHop || p.hops.hub || c.mayGoBack())
}

// isAwaitedHere reports whether a receiver has attached at this router, while the next one has none for the copy, or
// has not seen it and may only lead back. The caller has the copy.
func (c *Copy) isAwaitedHere() bool {
	if !c.outlook().gainsReceiver || !c.isDialled() {
		return false
	}
	if c.queue.peer.mayBeUnknown() {
		return c.delivery.link.handBack.takesBack || c.plan().hasFallback || c.plan().hasDefaultHop || c.plan().hops.hub
	}
	return c.standsInForReceiver() && (c.state != copySent || c.queue.is(health.HandedBack))
}

// mayComeBackFirst reports whether a sent copy may yet be handed back, for a receiver that has attached here. The
// caller holds the queue's lock.
func (c *Copy) mayComeBackFirst(at int64) bool {
	isAwaited := c.state == copySent && c.outlook().gainsReceiver && c.standsInForReceiver()
	return isAwaited && at-c.extra.displacedAt < int64(comeBackTime)+c.queue.peer.timeThroughHub(len(c.delivery.Payload))
}

// awaitedBeforeLeaving reports whether the waiting copies have to stay, since earlier ones may be handed back. It then
// returns the copies for which later messages wait. The caller holds the lock.
func (q *sendQueue) awaitedBeforeLeaving(at int64) (awaited []copyRef, mustStay bool) {
	if q.peer == nil || q.link == nil || !q.peer.isRouter.Load() {
		return nil, false
	}
	x := q.offers
	mustStay = x != nil && (x.step == collecting || (x.step == offering && at < x.stepEnds))
	note := func(c *Copy) {
		if c.hasBetterPlace() || c.mayComeBackFirst(at) {
			awaited = append(awaited, refTo(c))
		}
	}
	q.link.Unsettled(func(sent *engine.OutDelivery) {
		if c, ok := sent.Context.(*Copy); ok {
			mustStay = mustStay || c.mayComeBackFirst(at)
			note(c)
		}
	})
	if !mustStay {
		return nil, false
	}
	for i := range q.waiting.count {
		note(q.waiting.at(i))
	}
	if x != nil {
		for _, c := range x.returned {
			note(c)
		}
	}
	return awaited, true
}
