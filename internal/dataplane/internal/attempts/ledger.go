package attempts

import (
	"slices"
	"time"
)

const (
	// Limit is how many failures that count are the end of a job.
	Limit = 10

	// passAfter is how many failures count without proof that the pool works.
	passAfter = 3

	// aloneAfter is at how many crashes a worker must have held a job before it goes out alone. One
	// crash is an ordinary event, and must slow nothing.
	aloneAfter = 2
)

// entry is what has happened to one job at one pool.
type entry struct {
	ledger *Ledger
	job    Job
	pool   *pool

	failures  int
	counted   int  // counted <= failures
	isPassed  bool // the pool has done a later job since the first failure
	lastCrash bool // the latest failure was a crash
	crashes   int  // the crashes of workers that held the job, whether they count against it or not
	doublings int  // its crashes from the tenth failure on that did not count; begins anew when it is passed

	// These describe the latest failure.
	failedAt   time.Duration
	serial     uint64 // Pools.serial
	doneBefore uint64 // pool.done

	readyAt time.Duration // the end of its wait before the next routing, or 0 if it does not wait
	turnAt  time.Duration // its turn among the waiting jobs in doubt, or 0 if it needs none
}

func (e *entry) isInDoubt() bool      { return e.failures > 0 && !e.isPassed }
func (e *entry) letsOthersPass() bool { return e.failures >= passAfter }

// change applies an edit of failures or isPassed, and keeps the pool's doubts and the ledger's totals in step.
func (e *entry) change(edit func()) {
	wasInDoubt := e.isInDoubt()
	e.ledger.total(e.job.Seq, -1)
	edit()
	e.ledger.total(e.job.Seq, +1)
	switch {
	case e.isInDoubt() && !wasInDoubt:
		e.pool.doubts.add(e, compareJobs)
	case wasInDoubt && !e.isInDoubt():
		e.pool.doubts.remove(e, compareJobs)
	}
}

// record is what a ledger knows of one job.
type record struct {
	entries []*entry // one for each pool
	isAside bool
}

// Ledger lists a source's unsettled jobs that have failed, have met a crash, or are set aside. A job is
// named by its Job.Seq. Its owner makes one call at a time.
type Ledger struct {
	pools *Pools
	jobs  map[uint64]record // written only by the owner, under the lock of pools

	totals        Summary
	doubtFailures int  // the failures of the jobs in doubt
	lastCrash     bool // the latest of those was a crash
}

// NewLedger returns an empty ledger. [Ledger.Clear] must end its use.
func NewLedger(pools *Pools) *Ledger { return &Ledger{pools: pools, jobs: map[uint64]record{}} }

func (l *Ledger) lock() (unlock func()) {
	l.pools.mu.Lock()
	return l.pools.mu.Unlock
}

// IsEmpty reports whether the ledger lists no job.
func (l *Ledger) IsEmpty() bool { return len(l.jobs) == 0 }

// Fail records a failed attempt of a job at a pool.
func (l *Ledger) Fail(job Job, pool Pool, isCrash bool, now time.Duration) {
	defer l.lock()()
	e := l.ensure(job, pool)
	e.endWait()
	e.change(func() { e.failures++ })
	l.pools.serial++
	e.serial = l.pools.serial
	e.failedAt = now
	e.doneBefore = e.pool.done
	e.lastCrash = isCrash
	if e.isInDoubt() {
		l.lastCrash = isCrash
	}
	if e.counted < passAfter || e.pool.works() {
		e.counted++
	} else if isCrash && e.failures >= Limit {
		e.doublings++
	}
}

// NoteCrash records that a worker of a pool has crashed while it held a job.
func (l *Ledger) NoteCrash(job Job, pool Pool) {
	defer l.lock()()
	l.ensure(job, pool).crashes++
}

// ForgetAt removes a job's failures at a pool that has done it.
func (l *Ledger) ForgetAt(job uint64, pool Pool) {
	l.edit(job, func(r *record) { r.drop(func(e *entry) bool { return e.pool.key == pool }) })
}

// Forget removes a job that has left the source.
func (l *Ledger) Forget(job uint64) {
	if _, isListed := l.jobs[job]; isListed {
		l.edit(job, func(r *record) {
			r.drop(func(*entry) bool { return true })
			r.isAside = false
		})
	}
}

// Clear removes all jobs.
func (l *Ledger) Clear() {
	for job := range l.jobs {
		l.Forget(job)
	}
}

// SetAside records that a job gets no attempt until TakeUp. It then casts no doubt on any pool.
func (l *Ledger) SetAside(job uint64) {
	l.edit(job, func(r *record) {
		r.drop((*entry).isInDoubt)
		r.isAside = true
	})
}

// TakeUp undoes SetAside, if that was called. A job that was spent gets one more attempt.
func (l *Ledger) TakeUp(job uint64) {
	if !l.jobs[job].isAside {
		return
	}
	l.edit(job, func(r *record) {
		r.isAside = false
		for _, e := range r.entries {
			e.counted = min(e.counted, Limit-1)
		}
	})
}

// IsSpent reports whether a job has used up its attempts at a pool that works.
func (l *Ledger) IsSpent(job uint64, pool Pool) bool {
	defer l.lock()()
	e := l.find(job, func(e *entry) bool { return e.pool.key == pool })
	return e != nil && e.counted >= Limit && e.pool.works()
}

// LetsOthersPass reports whether later jobs go ahead of a job. Like GoesAlone, it needs no lock, since it reads
// what only the owner writes.
func (l *Ledger) LetsOthersPass(job uint64) bool { return l.find(job, (*entry).letsOthersPass) != nil }

// GoesAlone reports whether a worker must hold no other job beside this one, so that its next crash
// blames the right job.
func (l *Ledger) GoesAlone(job uint64) bool {
	return l.find(job, func(e *entry) bool { return e.crashes >= aloneAfter }) != nil
}

func (l *Ledger) find(job uint64, matches func(*entry) bool) *entry {
	for _, e := range l.jobs[job].entries {
		if matches(e) {
			return e
		}
	}
	return nil
}

// ensure returns a job's entry at a pool, which may be new. The caller holds the lock.
func (l *Ledger) ensure(job Job, pool Pool) *entry {
	e := l.find(job.Seq, func(e *entry) bool { return e.pool.key == pool })
	if e == nil {
		e = &entry{ledger: l, job: job, pool: l.pools.join(pool)}
		r := l.jobs[job.Seq]
		r.entries = append(r.entries, e)
		l.jobs[job.Seq] = r
	}
	return e
}

// edit changes a job's record, and keeps the totals in step.
func (l *Ledger) edit(job uint64, change func(*record)) {
	defer l.lock()()
	l.total(job, -1)
	r := l.jobs[job]
	change(&r)
	if len(r.entries) == 0 && !r.isAside {
		delete(l.jobs, job)
		return
	}
	l.jobs[job] = r
	l.total(job, +1)
}

// drop removes some entries from the record, and from their pools.
func (r *record) drop(matches func(*entry) bool) {
	r.entries = slices.DeleteFunc(r.entries, func(e *entry) bool {
		if !matches(e) {
			return false
		}
		e.endWait()
		if e.isInDoubt() {
			e.pool.doubts.remove(e, compareJobs)
		}
		e.ledger.pools.leave(e.pool)
		return true
	})
}
