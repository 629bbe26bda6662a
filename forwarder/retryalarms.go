package forwarder

import (
	"slices"
	"time"
)

// alarm calls a send queue back between the ticks of the node's clock. The queue's lock guards it.
type alarm struct {
	at    int64       // the earliest time that the queue has asked for, or 0
	timer *time.Timer // nil until the first alarm
}

// setAlarm has the clock call handleAlarm at a time, or earlier. The caller holds the lock.
func (q *sendQueue) setAlarm(at int64) {
	a := &q.alarm
	if a.at != 0 && a.at <= at {
		return
	}
	a.at = at
	if wait := time.Duration(at - now()); a.timer == nil {
		a.timer = time.AfterFunc(wait, func() { q.n.runOnClock(q.handleAlarm) })
	} else {
		a.timer.Reset(wait)
	}
}

// handleAlarm queues the delayed copies that are due, ends those that a hop has released or cannot
// take, and checks whether the hop is slow.
func (q *sendQueue) handleAlarm() {
	q.mu.Lock()
	at := now()
	q.alarm.at = 0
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
		q.setAlarm(q.delayed[0].extras().due)
	}
	var over []*Copy
	if q.peer != nil {
		q.passReleased(at)
		over = q.endMalformed(nil)
	}
	refs := q.updateHealth(at)
	if q.l != nil {
		q.sendWaiting()
	}
	if q.drainUntil != 0 {
		q.resume()
	}
	q.unlock()
	q.n.settle(over)
	q.n.demoteQueued(refs, q, at)
}
