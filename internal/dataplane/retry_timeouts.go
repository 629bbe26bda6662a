package dataplane

import (
	"maps"
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// A copy must not wait for ever for a receiver that takes nothing, or answers nothing. At each tick, the
// node's clock checks every send queue that has work:
//
//	a copy that is    ends if                                           as
//	not yet sent      patience.MayWait ends its wait                    Late: released
//	                  its message's time to live has passed             Expired: rejected
//	                  the hop is stuck, drained or at its hard limit    health.Judge decides
//	sent              it is timed, and FanOutTimeout has passed         Overdue: modified
//	                  no credit covers it, beyond the hard limit        Overdue: modified
//
// So the only required copy of a message has no timeout once it is sent, and its receiver may take as
// long as it needs. dispatch_classify.go says which copies are timed. A required competing consumer has no
// such limit either, and source_wait.go has the rules for a source's messages.

// check applies the timeouts and limits of a send queue at a tick of the clock. It walks the sent
// copies once, and the waiting ones at most once. The caller holds no lock.
func (q *sendQueue) check(at int64, idle *idleConsumers) {
	q.mu.Lock()
	found := q.inspect(at, idle)
	q.unlock()

	// The rest needs the locks of the copies' senders, or of other hops.
	q.node.settle(found.over)
	demoteQueued(found.toDemote, q, at)
	found.outage.send()
	eachLive(found.unanswered, func(d *delivery, c *Copy) {
		if c.counts() {
			d.releaseCredit()
		}
	})
	if len(q.node.sources.all()) > 0 && (q.isPulledFor.Load() || q.mayWaitAhead()) {
		q.withdrawCopies(at)
	}
	switch {
	case found.awaitsDownHop: // Another route may have come up, and the next dial may take long to fail.
		q.failOver(hopIsUnreachable)
	case found.isRefused:
		q.failOver(hopIsInterrupted)
	}
	if found.needsStandby {
		q.avoid(found.verdict)
	}
}

// tickFindings is the work that a tick leaves for after the queue's lock is released.
type tickFindings struct {
	over       []*Copy   // the copies that have left the queue with an outcome
	toDemote   []copyRef // the copies to demote, because the hop is slow
	unanswered []copyRef // the sent copies whose senders need their credit back
	outage     outageNotice

	awaitsDownHop bool // copies wait for a hop that cannot be reached
	isRefused     bool // the hop has refused the link
	needsStandby  bool // the peer does not answer: see silent.go
	verdict       silence.Verdict
}

// inspect is the part of check that runs under the queue's lock.
func (q *sendQueue) inspect(at int64, idle *idleConsumers) (found tickFindings) {
	// First come the copies that are neither waiting nor owed an answer.
	q.passSettled()
	q.delayed, found.over = q.expire(q.delayed, at, 0, nil)
	found.over = q.checkSuspects(at, found.over)
	if q.is(health.HandedBack) {
		q.setAlarm(at) // An awaited copy may have left without an answer.
	}

	// The hop's health must be current before the sweeps, which depend on it.
	found.verdict, found.needsStandby = q.judge(at)
	q.observeOutput(at)
	q.arrangeTurns(at)
	q.observeProgress(at)
	found.toDemote = q.updateHealth(at)

	found.over = q.sweepWaiting(at, idle, found.over)
	q.announceBacklog(at)
	found.unanswered = q.sweepSent(at)
	q.checkIsolation(at)
	q.forgetGone()
	if q.competes { // Copies may have left the queue without a flow frame.
		q.publishCredit()
	}

	found.over = q.mergeShard(found.over)
	found.isRefused = q.peer != nil && q.refused.Load()
	if found.isRefused {
		q.retryRefused(at)
	}
	found.outage = q.findOutage(at)
	found.awaitsDownHop = q.waiting.count > 0 && q.peer != nil && q.peer.isUnreachable()
	return found
}

// sweepWaiting applies health.Judge to each waiting copy, and appends the copies that end to over.
func (q *sendQueue) sweepWaiting(at int64, idle *idleConsumers, over []*Copy) []*Copy {
	if q.waiting.count == 0 {
		return over
	}
	state := q.state()
	drained := q.isDrained()
	left := q.hardLimit()
	stuck := state.Is(health.Stuck)
	overLimit := q.isLagging() && (q.waiting.count > left.Copies || q.bytes > left.Bytes)
	moves := q.planReassignment(at, idle)
	mayEndEarly := stuck || overLimit || drained || moves.left > 0
	if at < q.earliest && !mayEndEarly {
		return over
	}
	// shares is counted once, when the hop becomes stuck. After that, admits enforces it.
	var shares map[*inboundLink]int
	if stuck && q.shares == nil {
		shares = map[*inboundLink]int{}
		defer func() { q.shares = shares }()
	}
	freeSince := q.streamEndedAt // A copy's timeout begins when the large message before it has left.
	if q.sending != nil {
		freeSince = math.MaxInt64
	}
	if state.Is(health.HandedBack) { // As at one router, the wait begins anew when the receiver has left.
		freeSince = max(freeSince, q.offers.since)
	}
	work := q.describeWork(at)
	return q.removeIf(over, func(cp *Copy) bool {
		if cp.isDue(at, freeSince) {
			q.noteDue(cp, at, work)
		}
		switch health.Judge(state, health.Copy{
			Size:          len(cp.delivery.Payload),
			Late:          q.isLate(cp, at, freeSince, work),
			OverShare:     cp.isOverShare(shares),
			Uncovered:     overLimit && cp.isUncovered(),
			Entrusted:     !cp.droppable && cp.delivery.wantsNoOutcome(),
			HasCompetitor: moves.takes(cp, at),
			IsSooner:      moves.why == cause.ConsumerSlow,
			CanLeave:      drained && cp.hasAlternative(),
			Held:          q.holds(cp),
			InDoubt:       cp.extras().inDoubt,
		}, &left) {
		case health.Stay:
			if shares != nil {
				shares[cp.delivery.link]++
			}
			return false
		case health.TimeOut:
			q.noteTimeOut(cp, at)
			q.timeOut(cp, at)
		case health.Refuse:
			cp.markRefused(ErrBusy)
		case health.Reassign:
			moves.left--
			cp.end(moves.why, nil)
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
			if cp.timed && !q.link.Whole(d) && q.pace.tookAt == at { // A slow line is not the receiver's fault.
				cp.answerBy = (at + int64(q.node.options.FanOutTimeout)) &^ isSampled
			}
			isBeyondLimit := cp.isUncovered() && q.link.Whole(d) && !left.Take(len(cp.delivery.Payload))
			if isBeyondLimit || cp.isOverdue(at) {
				abandoned = append(abandoned, cp)
				return
			}
			if q.mayWaitAhead() && (cp.mustLeaveMember(at) || q.isDrainedSite()) {
				d.Recall()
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

// expiry returns when an unsent copy times out.
func (d *delivery) expiry(from int64, t *planTarget) int64 {
	at := from + int64(t.timeout)
	if d.isAcceptedReply() { // Its sender cannot send it again, and its caller may receive late.
		at = d.receivedAt + int64(forever)
	}
	if d.expiresAt != 0 && d.expiresAt < at {
		at = d.expiresAt
	}
	return at
}

// isOverdue reports whether a copy with a deadline for its outcome (Copy.timed) has been sent
// completely, and its receiver has missed that deadline. The caller holds the lock of its queue.
func (c *Copy) isOverdue(at int64) bool {
	switch {
	case !c.timed || at < c.answerBy:
		return false
	case !c.droppable && c.plannedTarget().consumersPattern() != "":
		return false // Another consumer would do the job while this one is still at it.
	case c.outlook().isDisplaced:
	case c.isJob(), c.keeper() == keptByStore, c.outlastsOutages(), c.keeper() > keptByStore && c.leadsToRouter():
		return false
	}
	return c.reader() == nil || !c.extra.reader.sending()
}

// expire moves the late copies from list to over, and returns both slices. list holds copies of
// this queue that are not in q.waiting.
func (q *sendQueue) expire(list []*Copy, at, since int64, over []*Copy) (_, _ []*Copy) {
	return q.removeAsideIf(list, over, func(cp *Copy) bool {
		if !q.isLateAside(cp, at, since) {
			return false
		}
		q.timeOut(cp, at)
		return true
	})
}

// removeAsideIf is removeIf for a list of the queue's copies that are not in q.waiting.
func (q *sendQueue) removeAsideIf(list, out []*Copy, f func(*Copy) bool) (_, _ []*Copy) {
	list = slices.DeleteFunc(list, func(cp *Copy) bool {
		if !f(cp) {
			return false
		}
		q.decBusy()
		out = append(out, cp)
		return true
	})
	return list, out
}

// abandon settles copies without their receiver's answer. The caller holds the lock.
func (q *sendQueue) abandon(copies []*Copy) {
	for _, cp := range copies {
		cp.out.Settle()
		q.finish(cp, cause.Overdue, nil)
	}
}
