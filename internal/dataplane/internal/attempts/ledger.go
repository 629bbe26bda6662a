package attempts

import (
	"slices"
	"time"
)

const (
	// Limit is how many failures that count make a job a dead letter.
	Limit = 10

	// passAfter is how many failures count without proof that the pool works.
	passAfter = 3

	// aloneAfter is at how many crashes a worker must have held a job before it goes out alone. One
	// crash is an ordinary event, and must slow nothing.
	aloneAfter = 2

	// shortWait leaves a new worker time to get other jobs from the broker.
	shortWait = time.Second
	longWait  = 5 * time.Second

	// waitPerDoubt allows about 20 attempts a second during an outage, however many jobs fail.
	waitPerDoubt = 50 * time.Millisecond
)

// entry is what has happened to one job at one pool.
type entry struct {
	job  uint64
	pool string

	failures  int
	counted   int  // counted <= failures
	isPassed  bool // the pool has done a later job since the first failure
	lastCrash bool // the latest failure was a crash
	crashes   int  // the crashes of workers that held the job, whether they count against it or not

	failedAt time.Duration // of the latest failure
	readyAt  time.Duration // the end of its wait before the next routing, or 0 if it does not wait
	turnAt   time.Duration // its turn among the waiting jobs in doubt, or 0 if it needs none
}

func (e *entry) isInDoubt() bool      { return e.failures > 0 && !e.isPassed }
func (e *entry) letsOthersPass() bool { return e.failures >= passAfter }

// Ledger lists the unsettled jobs that have failed or met a crash. Its zero value is empty.
type Ledger struct {
	entries []*entry // in the order of their latest failures
}

// IsEmpty reports whether no job has failed or met a crash.
func (l *Ledger) IsEmpty() bool { return len(l.entries) == 0 }

// Fail records a failed attempt of a job at a pool.
func (l *Ledger) Fail(job uint64, pool string, isCrash bool, now time.Duration) {
	e := l.ensure(job, pool)
	l.entries = append(slices.DeleteFunc(l.entries, func(other *entry) bool { return other == e }), e)
	e.failures++
	e.lastCrash = isCrash
	e.failedAt = now
	if e.counted < passAfter || l.works(pool) {
		e.counted++
	}
}

// NoteCrash records that a worker of a pool has crashed while it held a job.
func (l *Ledger) NoteCrash(job uint64, pool string) { l.ensure(job, pool).crashes++ }

// NoteDone records that a pool has done a job, which ends the doubt about its earlier jobs.
func (l *Ledger) NoteDone(job uint64, pool string) {
	l.entries = slices.DeleteFunc(l.entries, func(e *entry) bool { return e.job == job && e.pool == pool })
	for _, e := range l.entries {
		if e.pool == pool {
			e.isPassed = e.isPassed || (e.job < job && e.failures > 0)
			e.turnAt = 0 // The outage may be over.
		}
	}
}

// Forget removes a job that has left the source.
func (l *Ledger) Forget(job uint64) {
	l.entries = slices.DeleteFunc(l.entries, func(e *entry) bool { return e.job == job })
}

// IsSpent reports whether a job has used up its attempts at a pool that works.
func (l *Ledger) IsSpent(job uint64, pool string) bool {
	e := l.find(job, func(e *entry) bool { return e.pool == pool })
	return e != nil && e.counted >= Limit && l.works(pool)
}

// LetsOthersPass reports whether later jobs go ahead of a job.
func (l *Ledger) LetsOthersPass(job uint64) bool { return l.find(job, (*entry).letsOthersPass) != nil }

// GoesAlone reports whether a worker must hold no other job beside this one, so that its next crash
// blames the right job.
func (l *Ledger) GoesAlone(job uint64) bool {
	return l.find(job, func(e *entry) bool { return e.crashes >= aloneAfter }) != nil
}

// Wait is called whenever a job could be routed. It returns when to ask again, or 0 if the job may go now.
// A job that lets others pass waits before each routing, or it would be each new worker's first job.
func (l *Ledger) Wait(job uint64, now time.Duration) (until time.Duration) {
	e := l.find(job, (*entry).letsOthersPass)
	if e == nil {
		return 0
	}
	if e.readyAt == 0 {
		l.beginWait(e, now)
	}
	switch {
	case now < e.readyAt:
		return e.readyAt
	case now < e.turnAt:
		return min(e.turnAt, now+shortWait) // NoteDone may bring its turn forward.
	case l.isBehindOther(e, now):
		return now
	}
	e.endWait()
	return 0
}

// CancelWait is called in place of Wait while a job has no receiver. Its wait begins anew when it has one.
func (l *Ledger) CancelWait(job uint64) {
	if e := l.find(job, (*entry).letsOthersPass); e != nil {
		e.endWait()
	}
}

func (l *Ledger) beginWait(e *entry, now time.Duration) {
	e.readyAt = now + shortWait
	// While another job is in doubt, a further crash would cost a worker, and would not count.
	isFutile := e.lastCrash && e.isPassed && !l.works(e.pool)
	if e.failures >= Limit || isFutile {
		e.readyAt = max(e.readyAt, e.failedAt+longWait)
	}
	if !e.isInDoubt() {
		return
	}
	turn := e.readyAt
	for _, other := range l.entries {
		if other.pool == e.pool {
			turn = max(turn, other.turnAt+waitPerDoubt)
		}
	}
	e.turnAt = turn
}

func (e *entry) endWait() {
	e.readyAt = 0
	e.turnAt = 0
}

// isBehindOther reports whether a job of the same pool that failed earlier still waits. Otherwise a deadly
// job could always go first, and the other would never show that it is good.
func (l *Ledger) isBehindOther(e *entry, now time.Duration) bool {
	return slices.ContainsFunc(l.entries[:slices.Index(l.entries, e)], func(other *entry) bool {
		return other.pool == e.pool && other.readyAt != 0 && now < max(other.readyAt, other.turnAt)+longWait
	})
}

// works reports whether a pool has done a later job for each of its failing ones.
func (l *Ledger) works(pool string) bool {
	return !slices.ContainsFunc(l.entries, func(e *entry) bool { return e.isInDoubt() && e.pool == pool })
}

func (l *Ledger) find(job uint64, matches func(*entry) bool) *entry {
	for _, e := range l.entries {
		if e.job == job && matches(e) {
			return e
		}
	}
	return nil
}

func (l *Ledger) ensure(job uint64, pool string) *entry {
	e := l.find(job, func(e *entry) bool { return e.pool == pool })
	if e == nil {
		e = &entry{job: job, pool: pool}
		l.entries = append(l.entries, e)
	}
	return e
}
