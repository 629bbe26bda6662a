package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/health"

// A send queue stores facts about its link, and package health derives the queue's state from them.
// The queue publishes the state in one atomic, which other connections read without the queue's
// lock. For example, a receiver gives no more credit while its senders go on:
//
//	the queue has been full for 100 ms     Slow     pre-settled copies are demoted (hop_slow.go)
//	no waiting copy was sent for 1 s       Stuck    a sender's link may have only a share of copies here
//	a dialled hop has held it up for 5 s   Blocked  its route counts as down (hop_blocked.go)

// state returns the hop's state as last published. Any goroutine may call it.
func (q *sendQueue) state() health.State { return health.State(q.health.Load()) }

// is reports whether the published state has any of the given flags.
func (q *sendQueue) is(some health.State) bool { return q.state().Is(some) }

// setState publishes one part of the state. The caller holds the lock.
func (q *sendQueue) setState(part, to health.State) {
	if was := q.state(); was&part != to&part { // Other cores share this cache line.
		q.health.Add(uint32(to&part - was&part)) // A Store could undo markDrained, which lacks the lock.
	}
}

// factsNow returns the stored facts, completed by the queue's counts. The caller holds the lock.
func (q *sendQueue) factsNow() health.Facts {
	f := q.facts
	f.Queued = q.waiting.count
	if q.sent != q.sentAtTick {
		f.WaitingSince = 0
	}
	if q.peer != nil {
		f.HopBlockedAt = q.peer.intake.blockedAt
	}
	return f
}

// observeProgress records at a tick whether copies have waited while none was sent. The clock does
// this so that sending a copy need not read the time.
func (q *sendQueue) observeProgress(at int64) {
	if q.sent != q.sentAtTick || q.waiting.count == 0 {
		q.sentAtTick = q.sent
		q.facts.WaitingSince = 0
	} else if q.facts.WaitingSince == 0 {
		q.facts.WaitingSince = at
	}
}

// updateHealth publishes the state that follows from the facts, except for Blocked, which
// peer.checkBlocked decides for all links together. If the hop has just become slow, it returns the
// queued copies that may be demoted. The caller holds the lock.
func (q *sendQueue) updateHealth(at int64) (demote []copyRef) {
	was := q.state()
	is := health.Of(q.factsNow(), at)
	if !is.Is(health.Stuck) {
		q.shares = nil
	} else if q.isClientReceiver() {
		q.facts.StuckAt = at
		is |= health.Dormant
	}
	q.setState(^(health.Blocked | health.OfSilence | health.Drained | health.HandedBack), is)
	switch {
	case was.Is(health.Slow): // Its copies were demoted then.
	case is.Is(health.Slow):
		return q.becomeSlow()
	case q.facts.FullSince != 0 && q.waiting.count > 0: // The next tick would be too late.
		q.setAlarm(q.facts.FullSince + int64(health.SlowAfter))
	}
	return nil
}

// noteCredit records that a receiver has credit. The caller holds the lock.
func (q *sendQueue) noteCredit() {
	if q.is(health.Dormant) {
		q.facts.StuckAt = 0
		q.setState(health.Dormant, 0)
	}
}
