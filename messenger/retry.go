package messenger

import (
	"time"
)

// A copy that was sent is sent again only if its route sets retry, and never if it was pre-settled.
// With retry=2:
//
//	its hop releases it     it moves to its group's next route (choose.go), and never returns to this hop;
//	                        without a group that picks, it is sent to the same hop up to twice more
//	its link is lost        it waits at the front of the same queue, up to twice, and may arrive twice
//
// The callers of the functions here hold the lock of the copy's send queue.

// The pause before a released copy goes to the same hop again doubles between these.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = time.Second
)

// mayRetry reports whether a copy that was sent falls under its route's retry.
func (c *outCopy) mayRetry() bool {
	switch {
	case c.to.retry < 0:
		return false // No route on its way sets retry.
	case c.settled:
		return false
	case c.tracker.messenger.ctx.Err() != nil:
		return false // The messenger has closed.
	}
	return !c.tracker.isWithdrawn.Load()
}

// prepareRetry readies a copy that was sent for another attempt. The delivery timeout of all
// retries begins with the first.
func (c *outCopy) prepareRetry(hasFailed bool) {
	if c.retries == 0 {
		c.expires = c.expiry(time.Now())
	}
	c.encoded = c.encoded.redelivered(hasFailed)
}

// retryReleased sends a released copy to the next route of its group, or without such a group to
// the same hop after a pause. It reports whether it did.
func (q *sendQueue) retryReleased(c *outCopy) bool {
	if !c.mayRetry() {
		return false
	}
	c.prepareRetry(false)
	if c.to.isPicked() {
		return q.moveForGood(c)
	}
	pause := min(firstPause<<min(c.retries, 10), lastPause)
	if c.retries >= c.to.retry || time.Until(c.expires) <= pause {
		return false
	}
	c.retries++
	c.markUnsent()
	q.count(c, -1)
	time.AfterFunc(pause, func() { q.messenger.give(c) })
	return true
}

// retryDropped returns the copies that were in flight on a lost link to the front of the queue. It
// ends those that have no retry left.
func (q *sendQueue) retryDropped(cause error) {
	var again []*outCopy
	for _, c := range q.dropped {
		c.doubt = causedBy(ErrInDoubt, cause)
		if !c.mayRetry() || c.retries >= c.to.retry {
			q.finish(c, Outcome{State: Modified, DeliveryFailed: true, Err: c.doubt})
			continue
		}
		q.removeInFlight(c)
		c.prepareRetry(true)
		c.retries++
		c.markUnsent()
		q.watch(c.expires)
		again = append(again, c)
	}
	q.dropped = nil
	q.waiting = fifo[*outCopy]{items: append(again, q.waiting.rest()...)}
}
