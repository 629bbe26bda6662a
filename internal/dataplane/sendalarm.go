package dataplane

import "time"

// Some waits of a send queue are shorter than a tick of the node's clock, such as the 100 ms before a
// released copy is resent. The queue has one timer for all of them, which is set to the earliest. When
// it rings, the queue checks everything that may be due, and each check sets the alarm again if needed.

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
	q.queueDue(at)
	var over []*Copy
	if q.peer != nil {
		q.passReleased(at)
		over = q.collect(at, q.endMalformed(nil))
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
