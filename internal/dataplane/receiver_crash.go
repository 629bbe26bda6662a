package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A worker's crash counts against its oldest job. But a worker with threads, or one that answers late, may
// have died of any job that it held. So a job that was held at two crashes goes out alone: it waits until
// the worker has answered all others, and no copy follows it until it has its own answer.

const (
	// maxCrashSuspects bounds the jobs that one crash puts under suspicion, since they may later be done one
	// at a time.
	maxCrashSuspects = 100

	// isolationEndsAfter is how long a worker may answer nothing before it gets its jobs as usual. One that
	// answers only whole batches would otherwise hang for ever.
	isolationEndsAfter = time.Minute
)

// isolation is a worker's state for those rules. The lock of its send queue guards it.
type isolation struct {
	hasLoneJob bool // the latest copy that was sent goes alone
	isBlocking bool // a copy waits for an answer because of that rule
	hasEnded   bool
	lostJobs   int // counts the jobs that its crash has ended
}

// unfailed is the state of a job whose worker has left in order. It is no fault of the worker's route.
var unfailed = &wire.State{Kind: wire.Modified}

// loseJob ends a job that a worker has left unsettled. The engine reports the oldest one first. The caller
// holds the lock, as for the methods below.
func (q *sendQueue) loseJob(cp *Copy) {
	q.isolation.lostJobs++
	switch {
	case !q.conn.transport.Engine.IsBroken(), q.node.draining.Load(), q.isolation.lostJobs > maxCrashSuspects:
		q.finish(cp, cause.Lost, unfailed)
	case q.isolation.lostJobs > 1:
		q.finish(cp, cause.Lost, nil)
	default:
		q.finish(cp, cause.Crashed, nil)
	}
}

// goesAlone reports whether the copy's worker must hold no other copy beside it. Any holder of the copy may
// call it.
func (c *Copy) goesAlone() bool { return c.delivery.extras().pull.goesAlone && c.isJob() }

// awaitsAnswers reports whether a copy must wait until its worker has answered the earlier ones.
func (q *sendQueue) awaitsAnswers(cp *Copy) bool {
	x := &q.isolation
	goesAlone := cp.goesAlone()
	x.isBlocking = (goesAlone || x.hasLoneJob) && !x.hasEnded && q.link.HasUnsettled()
	if !x.isBlocking {
		x.hasLoneJob = goesAlone
	}
	return x.isBlocking
}

// checkIsolation ends the isolation at a worker that has long answered nothing. The clock calls it.
func (q *sendQueue) checkIsolation(at int64) {
	if !q.isolation.isBlocking {
		return
	}
	if since := q.answers.noneSince; since != 0 && at-since >= int64(isolationEndsAfter) {
		q.isolation.hasEnded = true
	}
	q.sendWaiting() // The router itself may have settled the worker's copies.
}
