package attempts

import (
	"slices"
	"time"
)

// Summary counts a ledger's jobs.
type Summary struct {
	// A job that fails at two pools counts twice in these.
	InDoubt int // their pools have done no later job
	Bad     int // they let the others pass, are not in doubt, and are not set aside

	Passing int // they let the others pass, and are not set aside
	Stuck   int // they have failed Limit times, counted or not, and are not set aside
	Aside   int
}

// Summary returns the present counts.
func (l *Ledger) Summary() Summary {
	if l.IsEmpty() {
		return Summary{}
	}
	defer l.lock()()
	return l.totals
}

// total adds a job to the ledger's totals, or subtracts it if sign is -1. The caller holds the lock.
func (l *Ledger) total(job uint64, sign int) {
	r := l.jobs[job]
	if r.isAside {
		l.totals.Aside += sign
		return
	}
	for _, e := range r.entries {
		if e.isInDoubt() {
			l.totals.InDoubt += sign
			l.doubtFailures += sign * e.failures
		} else if e.letsOthersPass() {
			l.totals.Bad += sign
		}
	}
	if slices.ContainsFunc(r.entries, (*entry).letsOthersPass) {
		l.totals.Passing += sign
	}
	if slices.ContainsFunc(r.entries, func(e *entry) bool { return e.failures >= Limit }) {
		l.totals.Stuck += sign
	}
}

// ProbeEvery returns how often a full source takes one more job. Only a later job can end the doubt.
func (s Summary) ProbeEvery() time.Duration {
	return min(time.Duration(s.InDoubt)*waitPerDoubt, longWait)
}

// Kind is what a ledger's failures look like.
type Kind string

// These are the kinds of trouble.
const (
	None    Kind = ""
	Outage  Kind = "outage"   // several jobs are in doubt
	LoneJob Kind = "lone-job" // one job is in doubt, so it is bad or its pool has an outage
)

// Trouble is what an operator should know of the failures.
type Trouble struct {
	Kind     Kind
	Jobs     int
	Failures int  // of those jobs together
	IsCrash  bool // the latest failure of a job in doubt was a crash
}

// Trouble describes the jobs in doubt once they have failed Limit times together.
func (l *Ledger) Trouble() Trouble {
	if l.IsEmpty() {
		return Trouble{}
	}
	defer l.lock()()
	if l.doubtFailures < Limit {
		return Trouble{}
	}
	t := Trouble{Kind: Outage, Jobs: l.totals.InDoubt, Failures: l.doubtFailures, IsCrash: l.lastCrash}
	if t.Jobs == 1 {
		t.Kind = LoneJob
	}
	return t
}
