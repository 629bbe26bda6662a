package dataplane

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A broker under a resource alarm keeps its connections open, but accepts no messages. It closes
// its session window, gives no credit, or stops reading. A link that has held up copies in one of
// these ways for BlockedAfter is blocked. Its route counts as down, so groups pick their other
// routes. The link stays blocked until the hop could accept a copy, so no message has to probe it.
// A hop is blocked if one of its links is blocked, and no link has taken a transfer for
// BlockedAfter.
//
// For example, a broker stops giving credit for "orders" and goes on taking "audit". After 5 s the
// link to "orders" is blocked, and its waiting copies move to other routes if they have any. The hop
// is not blocked. If "audit" stops too, the hop is blocked 5 s later.
//
// The clock stores timestamps, and the states are computed from them. The peer's lock guards
// everything here that is not atomic.

// linkIntake is the clock's latest observation of an outbound link's progress.
type linkIntake struct {
	sent      uint64 // sendQueue.sent at the latest tick
	unsettled int    // the copies in flight at the latest tick
}

// hopIntake is the clock's latest observation of the progress of all links of a peer.
type hopIntake struct {
	tookAt    int64 // the latest tick at which any link had made progress
	blockedAt int64 // the tick since which the hop is blocked, or 0

	shut atomic.Bool // a new link would be blocked too
}

func (x *hopIntake) isBlocked() bool { return x.blockedAt != 0 }

// update records whether the hop is blocked, given whether any of its links is.
func (x *hopIntake) update(hasBlockedLink bool, at int64) {
	switch isIdle := at-x.tookAt >= int64(health.BlockedAfter); {
	case !hasBlockedLink || !isIdle:
		x.blockedAt = 0
	case !x.isBlocked():
		x.blockedAt = at
	}
}

// obstacle returns what the hop is doing that keeps the queue from sending. A refused link and a
// lost connection are separate states, not obstacles.
func (q *sendQueue) obstacle() engine.Obstacle {
	switch p := q.peer; {
	case p.conn == nil || q.refused.Load() || q.merged != nil || q.retired:
		return engine.NoObstacle
	case q.link != nil:
		return q.link.Obstacle()
	case p.held:
		return engine.WindowClosed
	}
	return engine.NoObstacle
}

// sharedObstacle returns what keeps any link of the peer from sending, even a new one.
func (p *peer) sharedObstacle() engine.Obstacle {
	if p.conn == nil {
		return engine.NoObstacle
	}
	o := p.session.Obstacle()
	if o == engine.WindowClosed && (p.sessionPerLink || p.nodeID != "") {
		return engine.NoObstacle
	}
	return o
}

// observeIntake updates the queue's timestamps at a tick. A hop that gives outcomes but no credit
// yet still makes progress. Outcomes do not unblock a link that is already blocked.
func (q *sendQueue) observeIntake(at int64) {
	x := &q.intake
	obstacle := q.obstacle()
	unsettled := q.Busy() - q.waiting.count - len(q.delayed)
	isSettling := obstacle == engine.NoCredit && unsettled < x.unsettled && !q.linkIsBlocked(at)
	q.observeOutput(at)
	took := q.sent != x.sent || isSettling || q.outputMovedSince(at)
	x.sent = q.sent
	x.unsettled = unsettled
	if took {
		q.peer.intake.tookAt = at
		q.facts.HeldUpSince = 0
	}
	switch {
	case obstacle == engine.NoObstacle:
		q.facts.HeldUpSince = 0
	case q.facts.HeldUpSince == 0 && (q.waiting.count > 0 || (q.link != nil && q.link.IsSending())):
		q.facts.HeldUpSince = at
	}
}

// linkIsBlocked reports whether the hop has held the queue's copies up for too long.
func (q *sendQueue) linkIsBlocked(at int64) bool {
	return health.Of(q.factsNow(), at).Is(health.Blocked)
}

// checkBlocked updates the timestamps of the peer and its queues at a tick, and publishes and logs
// the resulting states. It returns the queues that are blocked and have copies waiting.
func (p *peer) checkBlocked(queues []*sendQueue, at int64) (blocked []*sendQueue) {
	for _, q := range queues {
		q.observeIntake(at)
	}
	wasBlocked := p.intake.isBlocked()
	p.judgeHop(queues, at)
	isBlocked := p.intake.isBlocked()
	shut := isBlocked && p.sharedObstacle() != engine.NoObstacle
	p.intake.shut.Store(shut)
	isHopLogged := wasBlocked || isBlocked // The hop's own lines then cover its links.
	for _, q := range queues {
		state := health.Of(q.factsNow(), at)
		if shut && !q.retired {
			state |= health.Blocked
		}
		isLinkBlocked := state.Is(health.Blocked)
		if isLinkBlocked != q.is(health.Blocked) && !isHopLogged {
			q.logBlockage(isLinkBlocked, at)
		}
		q.setState(health.Blocked, state)
		if isLinkBlocked && q.waiting.count > 0 {
			blocked = append(blocked, q)
		}
	}
	return blocked
}

// judgeHop decides whether the hop as a whole is blocked, and logs a change.
func (p *peer) judgeHop(queues []*sendQueue, at int64) {
	x := &p.intake
	wasBlocked := x.isBlocked()
	since := x.blockedAt
	first := slices.IndexFunc(queues, func(q *sendQueue) bool { return q.linkIsBlocked(at) })
	x.update(first >= 0, at)
	switch {
	case x.isBlocked() && !wasBlocked:
		p.node.log.Warn("hop blocked", "hop", endpointText(&p.endpoint), "reason", queues[first].describeBlockage(at))
	case wasBlocked && !x.isBlocked():
		p.node.log.Info("hop no longer blocked", "hop", endpointText(&p.endpoint), "after", roundedSince(since, at))
	}
}

// logBlockage logs that a link has become blocked or unblocked while its hop accepts other copies.
func (q *sendQueue) logBlockage(begins bool, at int64) {
	if begins {
		q.node.log.Warn("link to hop blocked", "hop", q.name(), "reason", q.describeBlockage(at))
	} else {
		q.node.log.Info("link to hop no longer blocked", "hop", q.name(), "link", q.describe())
	}
}

// describeBlockage says for an operator how a link is blocked.
func (q *sendQueue) describeBlockage(at int64) string {
	how := "gives no credit"
	switch q.obstacle() {
	case engine.WindowClosed:
		how = "has closed its session window"
	case engine.OutputFull:
		how = "does not read its socket"
	}
	return fmt.Sprintf("%s has taken nothing for %v: the hop %s", q.describe(), roundedSince(q.facts.HeldUpSince, at), how)
}

func roundedSince(since, at int64) time.Duration { return time.Duration(at - since).Round(time.Second) }
