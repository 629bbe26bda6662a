package forwarder

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// isLate reports whether an unsent copy has timed out. Its timeout begins no earlier than since,
// but its time to live runs regardless.
func (c *Copy) isLate(at, since int64) bool {
	return c.expires <= at && (c.delivery.isExpired(at) || at-since >= int64(c.plannedTarget().timeout))
}

// isOverdue reports whether a copy with a deadline for its outcome (Copy.timed) has been sent
// completely, and its receiver has missed that deadline.
func (c *Copy) isOverdue(at int64) bool {
	return c.timed && at >= c.answerBy && (c.extras().reader == nil || !c.extra.reader.sending())
}

// expire moves the late copies from list to over, and returns both slices. list holds copies of
// this queue that are not in q.waiting.
func (q *sendQueue) expire(list []*Copy, at, since int64, over []*Copy) (_, _ []*Copy) {
	list = slices.DeleteFunc(list, func(cp *Copy) bool {
		if !cp.isLate(at, since) {
			return false
		}
		q.decBusy()
		cp.timeOut(at)
		over = append(over, cp)
		return true
	})
	return list, over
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

// abandon settles copies without their receiver's answer. The caller holds the lock.
func (q *sendQueue) abandon(copies []*Copy) {
	for _, cp := range copies {
		cp.out.Settle()
		q.finish(cp, cause.Overdue, nil)
	}
}

// alarm calls a send queue back between the ticks of the node's clock. The queue's lock guards it.
type alarm struct {
	at    int64       // the earliest time that the queue has asked for, or 0
	timer *time.Timer // nil until the first alarm
}

// setAlarm schedules handleAlarm to run no later than at. The caller holds the lock.
func (q *sendQueue) setAlarm(at int64) {
	a := &q.alarm
	if a.at != 0 && a.at <= at {
		return
	}
	a.at = at
	if wait := time.Duration(at - now()); a.timer == nil {
		a.timer = time.AfterFunc(wait, func() { q.node.clock.schedule(q.handleAlarm) })
	} else {
		a.timer.Reset(wait)
	}
}

// handleAlarm queues the delayed copies that are due, ends the copies that a hop has released or
// cannot accept, and checks whether the hop is slow.
func (q *sendQueue) handleAlarm() {
	q.mu.Lock()
	at := now()
	q.alarm.at = 0
	if q.behind && q.link != nil {
		q.detachBehind()
	}
	i := 0
	for ; i < len(q.delayed) && q.delayed[i].extras().due <= at; i++ {
		cp := q.delayed[i]
		cp.clearDelay()
		q.push(cp)
	}
	q.delayed = slices.Delete(q.delayed, 0, i)
	if len(q.delayed) > 0 {
		q.setAlarm(q.delayed[0].extras().due)
	}
	var over []*Copy
	if q.peer != nil {
		q.passReleased(at)
		over = q.endMalformed(nil)
	}
	refs := q.updateHealth(at)
	if q.link != nil {
		q.sendWaiting()
	}
	if q.drainUntil != 0 {
		q.resume()
	}
	q.unlock()
	q.node.settle(over)
	demoteQueued(refs, q, at)
}
