package forwarder

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A job that kills its worker would go first to each new worker, and the broker cannot count that, since the
// source holds the job. But workers also exit at every job while their database is down, and that must not
// drain the queue into the dead letter. So a source tells the two apart by the other jobs.
//
// A job is retried as usual until ten workers have crashed on it. It then becomes a dead letter if the pool
// still works: the pool has finished a job since the last time that any job had its first crash. Otherwise,
// or if the route has no dead letter, the job is deferred.
//
// If several jobs had their first crash while the pool finished none, the pool had an outage. The next job
// that it finishes clears their counts.
//
// A deferred job lets the others pass. It is tried again soon after the pool has done one of them, or when a
// worker has had nothing to do for a second. In that case the job whose last crash is the oldest goes first.

const (
	// maxCrashes is how many crashes make a job suspect.
	maxCrashes = 10

	// idleBeforeRetry leaves a new worker time to get other jobs from the broker.
	idleBeforeRetry = time.Second
)

// crashedJob is a pulled message that the worker had when its connection broke.
type crashedJob struct {
	seq     uint64 // see delivery.seq
	pool    string // the pattern of the latest worker that crashed
	crashes int

	group       string // see Copy.workerGroup
	isOtherDone bool   // the group has done another job since this job's first crash

	wasCleared bool // an outage has cleared its count

	isDeferred bool
	due        int64 // when a deferred job is tried again because another was done, or 0
	idleSince  int64 // since when a worker has been free for a deferred job, or 0
}

// workerGroup identifies the workers that could have got a copy: its pool, or all pools of its split or hash
// group. While one name's worker is down, the other names get all jobs.
func (c *Copy) workerGroup() string {
	if groups := c.servedGroups(); len(groups) > 0 {
		return groups[len(groups)-1]
	}
	return c.plannedTarget().consumersPattern()
}

// crashedJobs lists a source's unsettled jobs that have met a crash, in the order of their latest crashes.
// The source's lock guards it.
type crashedJobs []*crashedJob

func (x crashedJobs) find(d *delivery) *crashedJob {
	if i := slices.IndexFunc(x, func(j *crashedJob) bool { return j.seq == d.seq }); i >= 0 {
		return x[i]
	}
	return nil
}

func (x *crashedJobs) forget(d *delivery) {
	*x = slices.DeleteFunc(*x, func(j *crashedJob) bool { return j.seq == d.seq })
}

// noteDone tells the source of an accepted copy, if it has one, that the copy's pool can do jobs. The message
// may still wait for a slow audit. The caller holds the lock of the sender's connection.
func (c *Copy) noteDone() {
	s := c.delivery.link.source()
	if s == nil || len(s.crashed) == 0 || !c.counts() {
		return
	}
	group := c.workerGroup()
	wasOutage := s.crashed.countSinceDone(group) > 1
	for _, j := range s.crashed {
		if j.group != group {
			continue
		}
		j.isOtherDone = true
		j.due = cmp.Or(j.due, now()+int64(lastRetryDelay))
		if wasOutage { // The pool's other workers may be mended only later.
			j.crashes = 0
			j.wasCleared = true
			j.isDeferred = false
		}
	}
}

// countSinceDone returns how many jobs have had their first crash since a group last did a job.
func (x crashedJobs) countSinceDone(group string) (jobs int) {
	for _, j := range x {
		if j.group == group && !j.isOtherDone {
			jobs++
		}
	}
	return jobs
}

// suspects returns how many jobs have crashed too many workers, and the most crashes of any.
func (x crashedJobs) suspects() (jobs, most int) {
	for _, j := range x {
		if j.crashes >= maxCrashes {
			jobs++
		}
		most = max(most, j.crashes)
	}
	return jobs, most
}

// unfailed is the state of a job whose worker has left in order. It is no fault of the worker's route.
var unfailed = &wire.State{Kind: wire.Modified}

// loseJob ends a job that a worker has left unsettled. The engine reports the oldest one first. The caller
// holds the lock.
func (q *sendQueue) loseJob(cp *Copy) {
	switch {
	case !q.conn.transport.Engine.IsBroken() || q.node.draining.Load():
		q.finish(cp, cause.Lost, unfailed)
	case q.hasCountedCrash:
		q.finish(cp, cause.Lost, nil)
	default:
		q.hasCountedCrash = true
		q.finish(cp, cause.Crashed, nil)
	}
}

// handleCrash counts a crash against the message of a copy. If that makes it a dead letter, the copy is
// rejected. The caller holds the lock.
func (s *source) handleCrash(c *Copy) {
	d := c.delivery
	j := cmp.Or(s.crashed.find(d), &crashedJob{seq: d.seq})
	s.crashed.forget(d)
	s.crashed = append(s.crashed, j)
	j.pool = c.plannedTarget().consumersPattern()
	j.group = c.workerGroup()
	j.crashes++
	if j.crashes < maxCrashes {
		return
	}
	// A second outage meets the jobs of the first one first. Only the others can show that it is one.
	othersGoFirst := j.wasCleared && j.crashes == maxCrashes
	if !othersGoFirst && s.crashed.countSinceDone(j.group) == 0 {
		c.end(cause.Undeliverable, cause.Rejection(cause.CondUndeliverable, fmt.Sprintf("its workers have crashed %d times", j.crashes)))
		if d.letterForCopy(c) != nil {
			return
		}
		c.end(cause.Crashed, nil) // A rejection would pause the source, and stop the other jobs.
	}
	if jobs, _ := s.crashed.suspects(); jobs == 1 && j.crashes == maxCrashes {
		s.node.log.Warn("workers keep crashing at a source's job", "source", s.config.Name, "workers", masked(j.pool), "crashes", j.crashes)
	}
	j.isDeferred = true
	j.due = 0
	j.idleSince = 0
	s.setAside(d)
}

// holdDeferred holds a message that must let other jobs pass, and reports whether it did. p is its plan. The
// caller holds the lock.
func (s *source) holdDeferred(d *delivery, p *plan) bool {
	j := s.crashed.find(d)
	if j == nil || !j.isDeferred {
		return false
	}
	at := now()
	first := slices.IndexFunc(s.crashed, func(other *crashedJob) bool { return other.isDeferred && other.pool == j.pool })
	mayHaveMore := s.window.fullSince != 0 && s.link.link.Credit() == 0 // A slow audit may fill the window.
	if s.crashed[first] == j && p.hasReceiver() && !p.isPoolBusy(j.pool) && !mayHaveMore {
		j.idleSince = cmp.Or(j.idleSince, at)
	} else {
		j.idleSince = 0
	}
	isDue := j.due != 0 && j.due <= at
	isOnlyJob := j.idleSince != 0 && at-j.idleSince >= int64(idleBeforeRetry)
	j.isDeferred = !isDue && !isOnlyJob
	if j.isDeferred {
		s.hold(heldMessage{delivery: d, why: heldForRetry})
	}
	return j.isDeferred
}

// isPoolBusy reports whether the plan leads to consumers of a pattern, and each of them has a copy.
func (p *plan) isPoolBusy(pattern string) (isBusy bool) {
	for _, t := range p.targets {
		if t.consumersPattern() != pattern {
			continue
		}
		if t.copiesPerConsumer() == 0 {
			return false
		}
		isBusy = true
	}
	return isBusy
}

// describeCrashes says what the suspect jobs wait for. The result is zero if there are none.
func (x crashedJobs) describeCrashes() lack {
	jobs, most := x.suspects()
	if jobs == 0 {
		return lack{}
	}
	text := fmt.Sprintf("a worker that does not crash: one job has met %d crashes", most)
	if jobs > 1 {
		text = fmt.Sprintf("a worker that does not crash: %d jobs have met %d crashes or more", jobs, maxCrashes)
	}
	return lack{text: text, suspects: jobs}
}
