package attempts

import "time"

// Summary counts a ledger's failing jobs. A job that fails at two pools counts twice.
type Summary struct {
	InDoubt int // their pools have done no later job
	Bad     int // they let the others pass, and are not in doubt
}

// Summary returns the present counts.
func (l *Ledger) Summary() (s Summary) {
	for _, e := range l.entries {
		if e.isInDoubt() {
			s.InDoubt++
		}
		if e.letsOthersPass() && e.isPassed {
			s.Bad++
		}
	}
	return s
}

// CountPassing returns how many jobs let the others pass, at however many pools each one fails.
func (l *Ledger) CountPassing() int {
	jobs := map[uint64]bool{}
	for _, e := range l.entries {
		if e.letsOthersPass() {
			jobs[e.job] = true
		}
	}
	return len(jobs)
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
	BadJobs Kind = "bad-jobs" // jobs are spent, and have no dead letter
)

// Trouble is what an operator should know of the failures.
type Trouble struct {
	Kind     Kind
	Jobs     int
	Failures int  // of those jobs together
	IsCrash  bool // the latest of those failures was a crash
}

// Trouble describes the jobs in doubt once they have failed Limit times together, and otherwise the
// spent jobs.
func (l *Ledger) Trouble() Trouble {
	doubt := l.sum(Outage, (*entry).isInDoubt)
	switch {
	case doubt.Failures < Limit:
		return l.sum(BadJobs, func(e *entry) bool { return e.counted >= Limit })
	case doubt.Jobs == 1:
		doubt.Kind = LoneJob
	}
	return doubt
}

func (l *Ledger) sum(kind Kind, matches func(*entry) bool) (t Trouble) {
	for _, e := range l.entries {
		if matches(e) {
			t = Trouble{Kind: kind, Jobs: t.Jobs + 1, Failures: t.Failures + e.failures, IsCrash: e.lastCrash}
		}
	}
	return t
}
