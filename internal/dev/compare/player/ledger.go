package main

import (
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

// ledger records what becomes of each job. It is safe for concurrent use.
type ledger struct {
	badEvery  int
	isAudited bool

	mu      sync.Mutex
	jobs    []job       // indexed by the job's number; each sender has a range, in the order of sending
	latest  map[int]int // the highest number that has been seen of each sender
	movedAt time.Time
}

type job struct {
	sender       int
	isPresettled bool
	isTaken      bool // the sender was told accepted, or has sent the job pre-settled
	isSeen       bool
	isOvertaken  bool
	completions  int
	audits       int
	queued       int // the copies in the brokers' queues
	attempts     int
}

func newLedger(w workload.Workload) *ledger {
	l := &ledger{badEvery: w.Workers.BadEvery, isAudited: w.Table.FanOut, latest: map[int]int{}}
	for i, s := range w.Senders {
		for range s.Jobs {
			l.jobs = append(l.jobs, job{sender: i, isPresettled: s.Presettled})
		}
	}
	return l
}

func (l *ledger) isBad(n int) bool { return l.badEvery > 0 && (n+1)%l.badEvery == 0 }

// update changes a job. Only the first step of each kind counts as progress, so that a run ends even
// if a job circles for ever.
func (l *ledger) update(n int, change func(*job)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &l.jobs[n]
	before := *j
	change(j)
	if j.isTaken != before.isTaken || j.isSeen != before.isSeen || (j.completions > 0) != (before.completions > 0) {
		l.movedAt = time.Now()
	}
}

func (l *ledger) noteTaken(n int)     { l.update(n, func(j *job) { j.isTaken = true }) }
func (l *ledger) noteCompleted(n int) { l.update(n, func(j *job) { j.completions++ }) }
func (l *ledger) noteAttempt(n int)   { l.update(n, func(j *job) { j.attempts++ }) }
func (l *ledger) noteAudited(n int)   { l.update(n, func(j *job) { j.audits++ }) }

func (l *ledger) noteQueued(n, change int) { l.update(n, func(j *job) { j.queued += change }) }

// noteSeen records a job's arrival at the place where the order is judged. Later arrivals do not count.
func (l *ledger) noteSeen(n int) {
	l.update(n, func(j *job) {
		if !j.isSeen {
			j.isSeen = true
			j.isOvertaken = n < l.latest[j.sender]
			l.latest[j.sender] = max(l.latest[j.sender], n)
		}
	})
}

func (l *ledger) sinceProgress() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.movedAt)
}

func (l *ledger) counts() (c workload.Counts) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n, j := range l.jobs {
		if l.isBad(n) {
			continue
		}
		isGone := j.completions+j.queued == 0 || (l.isAudited && j.audits == 0)
		switch {
		case !j.isTaken:
			c.Failed++
		case isGone && j.isPresettled:
			c.Dropped++
		case isGone:
			c.Lost++
		case j.completions == 0:
			c.Stranded++
		}
		// A copy that is still in a queue will be worked on when somebody reads that queue.
		if (j.completions > 0 && j.completions+j.queued > 1) || j.audits > 1 {
			c.Doubled++
		}
		willBeLate := !j.isSeen && j.queued > 0 && n < l.latest[j.sender]
		if j.isOvertaken || willBeLate {
			c.Reordered++
		}
		c.Attempts += j.attempts
	}
	return c
}
