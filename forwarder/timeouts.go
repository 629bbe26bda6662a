package forwarder

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// check applies the timeouts and limits of a send queue at a tick of the clock. The caller holds no
// lock.
func (q *sendQueue) check(at int64) {
	q.mu.Lock()
	var over []*Copy
	if q.waiting.n > 0 && at >= q.earliest {
		over = q.removeIf(over, func(cp *Copy) bool {
			if cp.expires > at || q.isBehindStream(cp, at) && !cp.in.isExpired(at) {
				return false
			}
			cp.timeOut(at)
			return true
		})
	}
	over = q.expireDelayed(at, over)
	over = q.checkSuspects(at, over)
	over = q.checkStuck(at, over)
	over = q.checkHardLimit(over)
	over = q.yield(over)
	over = q.leaveDrained(over)
	q.passSettled()
	q.checkOverdue(at)
	q.forgetGone()
	unanswered := q.unanswered(at)
	over = q.mergeShard(over)
	refused := q.peer != nil && q.refused.Load()
	if refused {
		q.retryRefused(at)
	}
	q.unlock()
	q.n.settle(over)
	releaseCredit(unanswered)
	if refused {
		q.failOver(false)
	}
}

// isBehindStream reports whether a large message is why a copy is still unsent. The copy's timeout
// begins when that has left.
func (q *sendQueue) isBehindStream(cp *Copy, at int64) bool {
	return q.sending != nil || at-q.streamEndedAt < int64(cp.plannedTarget().timeout)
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
	q.n.alarms.set(q, q.delayed[0].extras().due)
}

// expireDelayed moves the delayed copies that have timed out to over.
func (q *sendQueue) expireDelayed(at int64, over []*Copy) []*Copy {
	q.delayed = slices.DeleteFunc(q.delayed, func(cp *Copy) bool {
		if cp.expires > at {
			return false
		}
		q.decBusy()
		cp.timeOut(at)
		over = append(over, cp)
		return true
	})
	return over
}

// handleAlarm queues the delayed copies that are due, ends those that a hop has released or cannot
// take, and checks whether the hop is slow.
func (q *sendQueue) handleAlarm(at int64) {
	q.mu.Lock()
	if q.behind && q.l != nil {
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
		q.n.alarms.set(q, q.delayed[0].extras().due)
	}
	var over []*Copy
	if q.peer != nil {
		q.passReleased(at)
		over = q.endMalformed(nil)
	}
	refs := q.checkSlow(at)
	if q.l != nil {
		q.sendWaiting()
	}
	q.unlock()
	q.n.settle(over)
	q.n.demoteQueued(refs, q, at)
}

// checkOverdue ends the timed copies that the receiver has not settled in time. The caller holds the
// lock.
func (q *sendQueue) checkOverdue(at int64) {
	if q.overdueAt == 0 || at < q.overdueAt || q.l == nil {
		return
	}
	var overdue []*Copy
	q.overdueAt = 0
	q.l.Unsettled(func(d *engine.OutDelivery) {
		switch cp, ok := d.Context.(*Copy); {
		case !ok || !cp.timed:
		case cp.extras().reader != nil && cp.extra.reader.sending():
			q.overdueAt = at // The receiver does not have all of it yet.
		case at >= cp.answerBy:
			overdue = append(overdue, cp)
		case q.overdueAt == 0 || cp.answerBy < q.overdueAt:
			q.overdueAt = cp.answerBy
		}
	})
	q.abandon(overdue)
}

// forgetGone drops references to links that are gone, since a queue may stay full indefinitely. The
// caller holds the lock.
func (q *sendQueue) forgetGone() {
	maps.DeleteFunc(q.stall.shares, func(_ *inboundLink, copies int) bool { return copies == 0 })
	if q.level.hasBlocked.Load() {
		q.level.mu.Lock()
		defer q.level.mu.Unlock()
		maps.DeleteFunc(q.level.blocked, func(l *inboundLink, _ struct{}) bool { return l.gone.Load() })
	}
}

// abandon settles copies without their receiver's answer. The caller holds the lock.
func (q *sendQueue) abandon(copies []*Copy) {
	for _, cp := range copies {
		cp.out.Settle()
		q.finish(cp, cause.Overdue, nil)
	}
}
