package attempts

import "time"

const (
	// shortWait leaves a new worker time to get other jobs from the broker.
	shortWait = time.Second
	longWait  = 5 * time.Second

	// LongestWait bounds the doubling, and so the time in which a mended pool may get no job.
	LongestWait = 5 * time.Minute

	// waitPerDoubt allows about 20 attempts a second during an outage, however many jobs fail.
	waitPerDoubt = 50 * time.Millisecond
)

// Wait is called whenever a job could be routed. It returns when to ask again, or 0 if the job may go now.
// A job that lets others pass waits before each routing, or it would be each new worker's first job.
func (l *Ledger) Wait(job uint64, now time.Duration) (until time.Duration) {
	e := l.find(job, (*entry).letsOthersPass)
	if e == nil {
		return 0
	}
	defer l.lock()()
	if e.readyAt == 0 {
		if e.sparesWorkers(now) { // It has no turn meanwhile, and no job is behind it.
			return now + shortWait
		}
		e.beginWait(now)
	}
	switch {
	case now < e.readyAt:
		return e.readyAt
	case now < e.turnAt:
		return min(e.turnAt, now+shortWait) // NoteDone may bring its turn forward.
	case e.isBehindOther(now):
		return now
	}
	e.endWait()
	return 0
}

// CancelWait is called in place of Wait while a job has no receiver. Its wait begins anew when it has one.
func (l *Ledger) CancelWait(job uint64) {
	if e := l.find(job, (*entry).letsOthersPass); e != nil {
		defer l.lock()()
		e.endWait()
	}
}

// sparesWorkers reports whether a job is in the doubled wait after a crash that did not count. Another
// attempt would probably cost a worker and prove nothing, until the pool has done some job.
func (e *entry) sparesWorkers(now time.Duration) bool {
	isUnproven := e.lastCrash && e.doublings > 0 && !e.pool.works() && e.pool.done == e.doneBefore
	return isUnproven && now+shortWait < e.failedAt+min(longWait<<min(e.doublings, 10), LongestWait)
}

func (e *entry) beginWait(now time.Duration) {
	p := e.pool
	e.readyAt = now + shortWait
	// While another job is in doubt, a further crash would cost a worker, and would not count.
	isFutile := e.lastCrash && e.isPassed && !p.works()
	if e.failures >= Limit || isFutile {
		e.readyAt = max(e.readyAt, e.failedAt+longWait)
	}
	p.waiting.add(e, compareFailures)
	if !e.isInDoubt() {
		return
	}
	e.turnAt = e.readyAt
	if n := len(p.turns); n > 0 {
		e.turnAt = max(e.turnAt, p.turns[n-1].turnAt+waitPerDoubt)
	}
	p.turns.add(e, compareTurns)
}

func (e *entry) endWait() {
	if e.readyAt != 0 {
		e.pool.waiting.remove(e, compareFailures)
	}
	if e.turnAt != 0 {
		e.pool.turns.remove(e, compareTurns)
	}
	e.readyAt = 0
	e.turnAt = 0
}

// isBehindOther reports whether a job of the same pool that failed earlier still waits. Otherwise a deadly
// job could always go first, and the other would never show that it is good.
func (e *entry) isBehindOther(now time.Duration) bool {
	for _, other := range e.pool.waiting {
		if other == e {
			break
		}
		if now < max(other.readyAt, other.turnAt)+longWait {
			return true
		}
	}
	return false
}
