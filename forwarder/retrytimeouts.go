package forwarder

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// check applies the timeouts and limits of a send queue at a tick of the clock. It walks the sent
// copies once, and the waiting ones at most once. The caller holds no lock.
func (q *sendQueue) check(at int64) {
	q.mu.Lock()
	q.passSettled()
	var over []*Copy
	q.delayed, over = q.expire(q.delayed, at, 0, over)
	over = q.checkSuspects(at, over)
	verdict, needsStandby := q.judge(at)
	q.observeOutput(at)
	q.arrangeTurns(at)
	q.observeProgress(at)
	demote := q.updateHealth(at)
	over = q.sweepWaiting(at, over)
	q.announceBacklog(at)
	unanswered := q.sweepSent(at)
	q.forgetGone()
	if q.competes { // Copies may have left the queue without a flow frame.
		q.publishCredit()
	}
	over = q.mergeShard(over)
	refused := q.peer != nil && q.refused.Load()
	if refused {
		q.retryRefused(at)
	}
	// Another route may have come up, and the next dial of this hop may take long to fail.
	awaitsDownHop := q.waiting.count > 0 && q.peer != nil && q.peer.isUnreachable()
	q.unlock()
	q.node.settle(over)
	demoteQueued(demote, q, at)
	eachLive(unanswered, func(d *delivery, c *Copy) {
		if c.counts() {
			d.releaseCredit()
		}
	})
	if awaitsDownHop {
		q.failOver(hopIsUnreachable)
	} else if refused {
		q.failOver(hopIsInterrupted)
	}
	if needsStandby {
		q.avoid(verdict)
	}
}

// sweepWaiting applies health.Judge to each waiting copy, and appends the copies that end to over.
func (q *sendQueue) sweepWaiting(at int64, over []*Copy) []*Copy {
	state := q.state()
	drained := q.isDrained()
	left := q.hardLimit()
	stuck := state.Is(health.Stuck)
	overLimit := q.isLagging() && (q.waiting.count > left.Copies || q.bytes > left.Bytes)
	mayEndEarly := stuck || overLimit || drained
	if q.waiting.count == 0 || (at < q.earliest && !mayEndEarly) {
		return over
	}
	// shares is counted once, when the hop becomes stuck. After that, admits enforces it.
	var shares map[*inboundLink]int
	if stuck && q.shares == nil {
		shares = map[*inboundLink]int{}
		defer func() { q.shares = shares }()
	}
	toYield := 0
	elsewhere := false
	if stuck && q.isClientReceiver() {
		toYield = (q.waiting.count + 1) / 2
		elsewhere = q.hasRivalElsewhere()
	}
	freeSince := q.streamEndedAt // A copy's timeout begins when the large message before it has left.
	if q.sending != nil {
		freeSince = math.MaxInt64
	}
	return q.removeIf(over, func(cp *Copy) bool {
		switch health.Judge(state, health.Copy{
			Size:      len(cp.delivery.Payload),
			Late:      cp.isLate(at, freeSince) && !cp.extendWait(at),
			OverShare: cp.isOverShare(shares),
			Uncovered: overLimit && cp.isUncovered(),
			Entrusted: !cp.droppable && cp.delivery.wantsNoOutcome(),
			HasRival:  toYield > 0 && cp.canYield(elsewhere),
			CanLeave:  drained && cp.hasAlternative(),
			Held:      q.holds(cp),
			InDoubt:   cp.inDoubt,
		}, &left) {
		case health.Stay:
			if shares != nil {
				shares[cp.delivery.link]++
			}
			return false
		case health.TimeOut:
			q.noteTimeOut(cp, at)
			cp.timeOut(at)
		case health.Refuse:
			cp.markRefused(ErrBusy)
		case health.Yield:
			toYield--
			cp.end(cause.Yielded, nil)
		case health.Reroute:
			cp.end(cause.Returned, nil)
		}
		return true
	})
}

// sweepSent settles, without their receiver's answer, the sent copies that are overdue or beyond
// the hard limit. It returns the remaining copies that have held a link's shared credit for too
// long.
func (q *sendQueue) sweepSent(at int64) (unanswered []copyRef) {
	var abandoned []*Copy
	left := q.hardLimit()
	oldest := at
	unsettled := 0
	if q.link != nil {
		q.link.Unsettled(func(d *engine.OutDelivery) {
			cp, ok := d.Context.(*Copy)
			if !ok {
				return
			}
			unsettled++
			if (cp.isUncovered() && q.link.Whole(d) && !left.Take(len(cp.delivery.Payload))) || cp.isOverdue(at) {
				abandoned = append(abandoned, cp)
				return
			}
			q.reportTaken(cp)
			oldest = min(oldest, cp.delivery.receivedAt)
			if cp.holdsSharedCredit(at) {
				unanswered = append(unanswered, refTo(cp))
			}
		})
	}
	q.observeAnswers(at, unsettled, len(abandoned))
	q.abandon(abandoned)
	q.facts.UnsettledFor = at - oldest
	q.setState(health.SlowToSettle, health.Of(q.facts, at))
	return unanswered
}

// forgetGone drops references to links that are gone, since a queue may stay full indefinitely.
func (q *sendQueue) forgetGone() {
	maps.DeleteFunc(q.shares, func(_ *inboundLink, copies int) bool { return copies == 0 })
	if q.level.hasBlocked.Load() {
		q.level.mu.Lock()
		defer q.level.mu.Unlock()
		maps.DeleteFunc(q.level.blocked, func(l *inboundLink, _ struct{}) bool { return l.gone.Load() })
	}
}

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
