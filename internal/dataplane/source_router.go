package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Between two routers, it does not matter who has dialled. A router has no queue that would discard a failed job: the
// job's sender waits there. So a source that pulls from a router tells it each failure, and neither pauses nor sets a job
// aside. It still holds a job through an outage, as when a worker restarts.
//
// The router that is pulled from treats the source as a hop. If their line breaks, it routes the copies in flight again.
//
// A link route may pass the source's link to a broker at any time, and the source cannot see that. So the router marks
// each message whose outcome it awaits itself.

const (
	// capTellsFailures is the link capability by which a source asks a router for awaitedKey.
	capTellsFailures = wire.Symbol("fingerpost:tells-failures")

	// awaitedKey is the delivery annotation of a message whose outcome goes to a router, and not to a broker.
	awaitedKey = "x-opt-fingerpost-awaited"
)

// tellsFailures reports whether the queue's receiver has asked for awaitedKey. The caller holds the lock.
func (q *sendQueue) tellsFailures() bool {
	r, ok := q.link.Context.(*receiver)
	return ok && r.wantsAwaitedKey
}

// readAwaited applies awaitedKey, given the message's delivery annotations. Such a message is a queue's job only if
// that router says so. The caller holds the lock.
func (s *source) readAwaited(d *delivery, section []byte) {
	if !d.conn.claimsRouter() || !hasAnnotation(section, awaitedKey) {
		return
	}
	x := d.ensureExtras()
	x.pull.attempt.isAwaited = true
	if x.pull.attempt.needsOneTaker && needIn(section) != needDelivery {
		x.pull.attempt.needsOneTaker = false
		x.need = needReceiver
	}
}

// isAwaitedByRouter reports whether a source has pulled the message from a router that takes any outcome.
func (d *delivery) isAwaitedByRouter() bool { return d.extras().pull.attempt.isAwaited }

// isFailureForRouter reports whether the source gives a message's failure to the router that it has pulled it from.
func (d *delivery) isFailureForRouter() bool {
	if !d.isAwaitedByRouter() {
		return false
	}
	switch why := d.extra.failure.cause; why {
	case cause.Modified, cause.Crashed:
		return true
	case cause.Released: // A worker that stops in order releases each job once.
		return d.stream != nil || d.ensureHistory().releases > 0
	case cause.Unselected:
		return d.plan != nil && d.plan.declined != 0
	default:
		return d.stream != nil || !why.Rule().Outage
	}
}

func (d *delivery) hasCopyForWorkers() bool {
	for c := range d.countedCopies {
		if c.plannedTarget().consumersPattern() != "" {
			return true
		}
	}
	return false
}

// isCutOff reports whether another router's source held the copy when its line broke, and it may be sent again. The
// caller holds the lock of the sender's connection.
func (c *Copy) isCutOff() bool {
	if c.cause != cause.Lost || !cause.IsLineBroken(c.outcome.State) {
		return false
	}
	limit := c.plannedTarget().routesRetry()
	if limit < 0 {
		limit = maxDoubts
	}
	return c.delivery.countDoubts() < limit
}
