package dataplane

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// failures counts copies that were not accepted, and remembers the latest.
type failures struct {
	rejected, released, modified uint64

	// refused counts the failed copies that reached their hop. An unreachable hop is reported by
	// its state instead.
	refused uint64

	// reassigned counts the released copies that only moved to a competitor while they waited. They are in the
	// totals of outcomes, but are no failures.
	reassigned uint64

	withdrawn uint64 // the released copies that their source took back, as it does after an edit

	timedOut uint64 // the copies that waited until their timeout or their ttl ended

	faults uint64 // see failshare.Counts.Faults

	why     cause.Cause
	state   *wire.State // never written
	at      int64
	address uint64 // the hash of the address by which its message was routed, or 0 if that is not known
}

// note counts n copies that have failed with a state.
func (f *failures) note(why cause.Cause, state *wire.State, isRefused bool, n uint64) {
	switch state.Kind {
	case wire.Rejected:
		f.rejected += n
	case wire.Released:
		f.released += n
		if why == cause.Withdrawn {
			f.withdrawn += n
		}
	default:
		f.modified += n
	}
	if why == cause.Late || why == cause.Expired {
		f.timedOut += n
	}
	if why.IsReassignment() || why.IsHandBack() || why == cause.Bounced {
		f.reassigned += n
		return
	}
	if isRefused {
		f.refused += n
	}
	f.why = why
	f.address = 0
	f.state = state
}

// isRefusal reports whether a failure counts in failures.refused.
func isRefusal(why cause.Cause, state *wire.State, wasSent bool) bool {
	return (wasSent || state.Kind != wire.Released) && why != cause.Withdrawn && !why.IsLackAhead(state) && !cause.IsLineBroken(state)
}

// takeLatest takes over the latest failure of other, if that is the later one.
func (f *failures) takeLatest(other failures) {
	if other.state != nil && (f.state == nil || other.at > f.at) {
		f.why = other.why
		f.state = other.state
		f.at = other.at
		f.address = other.address
	}
}

func (f *failures) total() uint64 { return f.rejected + f.released + f.modified - f.reassigned }

// report returns the outcomes, given the accepted copies, and the last error.
func (f *failures) report(accepted uint64) admin.Traffic {
	t := admin.Traffic{Outcomes: admin.Outcomes{Accepted: accepted, Rejected: f.rejected, Released: f.released, Modified: f.modified}}
	if f.state == nil {
		return t
	}
	t.LastError = f.state.Kind.String()
	t.LastErrorAt = wallTime(f.at).UTC()
	if text := errorText(Outcome{f.state.Kind, f.state}); text != "" {
		t.LastError = peerText(t.LastError + " " + text)
	} else {
		t.LastError = strings.TrimSuffix(t.LastError+": "+f.why.Rule().Text, ": ")
	}
	return t
}

// failureLog holds the failures of a route or a hop. It occupies one word until the first failure.
type failureLog struct {
	log atomic.Pointer[lockedFailures]
}

type lockedFailures struct {
	mu sync.Mutex // a leaf
	failures
}

func (l *failureLog) add(f *failures) {
	if l.log.Load() == nil {
		l.log.CompareAndSwap(nil, &lockedFailures{})
	}
	x := l.log.Load()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.rejected += f.rejected
	x.released += f.released
	x.modified += f.modified
	x.refused += f.refused
	x.reassigned += f.reassigned
	x.withdrawn += f.withdrawn
	x.timedOut += f.timedOut
	x.faults += f.faults
	if f.state != nil {
		x.why = f.why
		x.state = f.state
		x.at = f.at
		x.address = f.address
	}
}

func (l *failureLog) read() failures {
	x := l.log.Load()
	if x == nil {
		return failures{}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failures
}

// failuresOf returns the failures of a route, with the latest one that it has caused. caused may be nil.
func failuresOf(own, caused *routeCount) failures {
	f := own.failures.read()
	if caused != nil {
		f.takeLatest(caused.failures.read())
	}
	return f
}

// failureRuns collects a connection's failures under its lock. Consecutive failures of the same
// route, or of the same hop, are added together.
type failureRuns struct {
	route   *routeCount
	ofRoute failures
	hop     *hopCount
	ofHop   failures
}

func (c *conn) failureRuns() *failureRuns {
	if c.counters.failures == nil {
		c.counters.failures = &failureRuns{}
	}
	return c.counters.failures
}

// countRouteFailure counts n copies that have finally failed on a route. The route may be nil. The
// caller holds the lock.
func (c *conn) countRouteFailure(r *routeCount, why cause.Cause, state *wire.State, isRefused bool, n uint64) {
	if r == nil {
		return
	}
	x := c.failureRuns()
	if x.route != r {
		c.flushRouteFailures()
		x.route = r
	}
	x.ofRoute.note(why, state, isRefused, n)
}

// countFailedCopy is countRouteFailure for a copy that has its outcome.
func (c *conn) countFailedCopy(r *routeCount, cp *Copy) {
	if cp.cause == cause.LoopAhead && cp.isExcused() {
		return
	}
	why, state := cp.countedOutcome()
	// A route to a member's workers outlasts one that stops, and that member reports on those that fail.
	mayHaveStopped := state.Kind == wire.Released || (why == cause.Lost && cp.isJob())
	isRefused := isRefusal(why, state, cp.state == copySent || cp.extras().acquired)
	c.countRouteFailure(r, why, state, isRefused && !(mayHaveStopped && cp.queue != nil && cp.queue.mayWaitAhead()), 1)
	// A pre-settled message may have lost its payload, which has its address.
	if d := cp.delivery; r != nil && c.counters.failures.ofRoute.state == state && !(d.Settled && cp.plan().byOwnName) {
		c.counters.failures.ofRoute.address = maphash.String(planSeed, cp.plan().addressOf(&d.Message))
	}
	isOptional := cp.role == roleOptional || cp.role == roleFailed
	if r != nil && !isOptional && (isFault(state) || cp.isReleasedForGood()) {
		c.counters.failures.ofRoute.faults++
	}
}

// isFault reports whether an outcome says that a message could not be processed. The others only requeue it.
func isFault(state *wire.State) bool {
	return state.Kind == wire.Rejected || (state.Kind == wire.Modified && state.DeliveryFailed)
}

// isReleasedForGood reports whether a copy that its receiver has released was not requeued, but has become
// a dead letter. Qpid JMS releases a job whose listener throws.
func (c *Copy) isReleasedForGood() bool {
	return c.isDeadLettered() && (c.cause == cause.Released || c.extras().releases > 0)
}

// countedOutcome returns the cause and the state under which a failed attempt is counted. A copy in
// doubt that was not sent again is counted as in doubt, even if a timeout or something else ended
// its wait.
func (c *Copy) countedOutcome() (cause.Cause, *wire.State) {
	if c.extras().inDoubt && c.outcome.Kind == wire.Released && c.cause != cause.Released {
		return cause.InDoubt, inDoubtState(c.outcome.State)
	}
	return c.cause, c.outcome.State
}

// countHopFailure counts a failed attempt to deliver a copy against its hop, unless the hop did not
// cause the failure. The caller holds the lock.
func (c *conn) countHopFailure(cp *Copy) {
	cp.answerBy &^= isSampled
	q := cp.queue
	wasSent := cp.state == copySent
	if q == nil || q.peer == nil || (!wasSent && q.isDrained()) {
		return
	}
	switch cp.cause {
	case cause.Expired, cause.ExpiredAhead, cause.LoopAhead, cause.Aborted, cause.Withdrawn, cause.ConsumerStuck, cause.ConsumerSlow,
		cause.HandedBack, cause.Behind:
		return
	}
	x := c.failureRuns()
	if x.hop != q.peer.count {
		c.flushHopFailures()
		x.hop = q.peer.count
	}
	why, state := cp.countedOutcome()
	// A member reports on its own receivers, and the link to it has a state.
	x.ofHop.note(why, state, isRefusal(why, state, wasSent) && !q.leadsToMember(), 1)
}

func (c *conn) flushRouteFailures() {
	if x := c.counters.failures; x.route != nil {
		x.ofRoute.at = c.clock()
		c.node.stats.routes.addFailures(x.route, &x.ofRoute)
		x.route = nil
		x.ofRoute = failures{}
	}
}

func (c *conn) flushHopFailures() {
	if x := c.counters.failures; x.hop != nil {
		x.ofHop.at = c.clock()
		x.hop.addFailures(&x.ofHop)
		x.hop = nil
		x.ofHop = failures{}
	}
}
