package forwarder

import (
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// What the clock does with a line: copies whose time is over, copies to be tried again, hops that are slow or take nothing.

// check looks at the line at a tick of the node's clock. Called without the lock.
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
	q.passSettled()
	q.checkOverdue(at)
	q.forgetGone()
	unanswered := q.unanswered(at)
	over = q.mergeShard(over)
	refused := q.peer != nil && q.refused.Load()
	if refused { // no copy comes that would ask for its link
		q.attach()
	}
	q.unlock()
	q.n.settle(over)
	releaseCredit(unanswered)
	if refused {
		q.failOver(false)
	}
}

// isBehindStream tells whether a large message is why a copy is not sent yet: its timeout begins when that has left.
func (q *sendQueue) isBehindStream(cp *Copy, at int64) bool {
	return q.sending != nil || at-q.streamEndedAt < int64(cp.plannedTarget().timeout)
}

// delay puts a copy among those to be tried again. Called under the lock.
func (q *sendQueue) delay(cp *Copy) {
	i, _ := slices.BinarySearchFunc(q.delayed, cp, func(x, y *Copy) int {
		if x.extras().due <= y.extras().due { // behind those of the same time
			return -1
		}
		return 1
	})
	q.delayed = slices.Insert(q.delayed, i, cp)
	q.n.alarms.set(q, q.delayed[0].extras().due)
}

// expireDelayed takes those whose time is over out of the copies to be tried again. They come back released, as the receiver said.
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

// handleAlarm is called when what the line waits for may be due: copies to be tried again, or the judgement that its hop is slow.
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
	refs := q.checkSlow(at)
	if q.l != nil {
		q.sendWaiting()
	}
	q.unlock()
	q.n.demoteQueued(refs, q, at)
}

// checkOverdue ends the copies that a receiver has had for too long. Called under the lock.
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
			q.overdueAt = at // it has not all of it
		case at >= cp.answerBy:
			overdue = append(overdue, cp)
		case q.overdueAt == 0 || cp.answerBy < q.overdueAt:
			q.overdueAt = cp.answerBy
		}
	})
	q.abandon(overdue)
}

// forgetGone lets go of links that are gone: a line may be full for as long as its receiver likes. Called under the lock.
func (q *sendQueue) forgetGone() {
	maps.DeleteFunc(q.stall.shares, func(_ *inboundLink, copies int) bool { return copies == 0 })
	if q.level.hasBlocked.Load() {
		q.level.mu.Lock()
		defer q.level.mu.Unlock()
		maps.DeleteFunc(q.level.blocked, func(l *inboundLink, _ struct{}) bool { return l.gone.Load() })
	}
}

// abandon settles copies whose receiver has not answered. Called under the lock.
func (q *sendQueue) abandon(copies []*Copy) {
	for _, cp := range copies {
		cp.out.Settle()
		cp.reason = endedOverdue
		q.finish(cp, modifiedFailed())
	}
}
