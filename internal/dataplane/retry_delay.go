package dataplane

import (
	"slices"
	"time"
)

// A copy that its hop has released, and that has no other route, is sent to the same hop again. It
// first waits in sendQueue.delayed, so later messages overtake it. With a timeout of 2 s and a hop that
// releases at once:
//
//	released at     0 ms    100    300    700    1500
//	resent at     100 ms    300    700   1500    never: 2500 is past the timeout, so the copy ends
//
// The timeout runs from the first release. The route's retry option may end the copy sooner. The
// queue's alarm (sendalarm.go) ends each delay.

// The delay before a released copy goes to the same hop again doubles between these.
const (
	firstBackOff = 100 * time.Millisecond
	lastBackOff  = time.Second
)

// resendDelay is a copy's progress through those delays. It is part of copyExtras.
type resendDelay struct {
	due      int64  // when the copy is resent; 0 unless it is delayed
	releases uint32 // how often it was sent again after a release
}

// setNextDue begins the next delay.
func (x *resendDelay) setNextDue(at int64) {
	x.due = at + int64(min(firstBackOff<<min(x.releases, 10), lastBackOff))
}

// retry prepares a released copy to go to the same hop again, and reports whether it may. The caller
// holds the lock of d.conn.
func (d *delivery) retry(c *Copy) bool {
	t := c.plannedTarget()
	at := now()
	x := c.ensureExtras()
	if x.releases == 0 {
		c.expires = d.expiry(at, t)
	}
	isAtLimit := t.hasRetryLimit() && int(x.releases) >= t.retry
	if isAtLimit || d.conn.node.draining.Load() {
		return false
	}
	x.setNextDue(at)
	// If the message's time to live ends before the timeout, the copy waits, and is rejected as expired.
	endsByTTL := c.expires == d.expiresAt
	if x.due >= c.expires && !endsByTTL {
		return false
	}
	x.releases++
	x.acquired = true
	c.state = copyQueued
	return true
}

// delay holds a released copy until it is due. The caller holds the lock.
func (q *sendQueue) delay(cp *Copy) {
	i, _ := slices.BinarySearchFunc(q.delayed, cp, func(x, y *Copy) int {
		if x.extras().due <= y.extras().due { // Copies with equal times keep their order.
			return -1
		}
		return 1
	})
	q.delayed = slices.Insert(q.delayed, i, cp)
	q.setAlarm(q.delayed[0].extras().due)
}

// queueDue moves the delayed copies that are due to the waiting ones. The caller holds the lock.
func (q *sendQueue) queueDue(at int64) {
	i := 0
	for ; i < len(q.delayed) && q.delayed[i].extras().due <= at; i++ {
		cp := q.delayed[i]
		cp.extra.due = 0
		q.push(cp)
	}
	q.delayed = slices.Delete(q.delayed, 0, i)
	if len(q.delayed) > 0 {
		q.setAlarm(q.delayed[0].extras().due)
	}
}
