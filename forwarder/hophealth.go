package forwarder

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A send queue stores facts about its hop, and package health derives the hop's state from them.
// The queue publishes the state in one atomic, which other connections read without the queue's
// lock.

// state returns the hop's state as last published. Any goroutine may call it.
func (q *sendQueue) state() health.State { return health.State(q.health.Load()) }

// is reports whether the published state has any of the given flags.
func (q *sendQueue) is(some health.State) bool { return q.state().Is(some) }

// setState publishes one part of the state. The caller holds the lock.
func (q *sendQueue) setState(part, to health.State) {
	if was := q.state(); was&part != to&part { // Other cores share this cache line.
		q.health.Store(uint32(was&^part | to&part))
	}
}

// factsNow returns the stored facts, completed by the queue's counts. The caller holds the lock.
func (q *sendQueue) factsNow() health.Facts {
	f := q.facts
	f.Queued = q.waiting.count
	if q.sent != q.sentAtTick {
		f.WaitingSince = 0
	}
	if q.peer != nil {
		f.HopBlockedAt = q.peer.intake.blockedAt
	}
	return f
}

// observeProgress records at a tick whether copies have waited while none was sent. The clock does
// this so that sending a copy need not read the time.
func (q *sendQueue) observeProgress(at int64) {
	if q.sent != q.sentAtTick || q.waiting.count == 0 {
		q.sentAtTick = q.sent
		q.facts.WaitingSince = 0
	} else if q.facts.WaitingSince == 0 {
		q.facts.WaitingSince = at
	}
}

// updateHealth publishes the state that follows from the facts, except for Blocked, which
// peer.checkBlocked decides for all links together. If the hop has just become slow, it returns the
// queued copies that may be demoted. The caller holds the lock.
func (q *sendQueue) updateHealth(at int64) (demote []copyRef) {
	was := q.state()
	is := health.Of(q.factsNow(), at)
	if !is.Is(health.Stuck) {
		q.shares = nil
	} else if q.isClientReceiver() {
		q.facts.StuckAt = at
		is |= health.Dormant
	}
	q.setState(^(health.Blocked | health.OfSilence), is)
	switch {
	case was.Is(health.Slow):
	case is.Is(health.Slow):
		return q.becomeSlow()
	case q.facts.FullSince != 0 && q.waiting.count > 0:
		q.setAlarm(q.facts.FullSince + int64(health.SlowAfter))
	}
	return nil
}

// noteCredit records that a receiver has credit. The caller holds the lock.
func (q *sendQueue) noteCredit() {
	if q.is(health.Dormant) {
		q.facts.StuckAt = 0
		q.setState(health.Dormant, 0)
	}
}

// A broker under a resource alarm keeps its connections open, but accepts no messages. It closes
// its session window, gives no credit, or stops reading. A link that has held up copies in one of
// these ways for BlockedAfter is blocked. Its route counts as down, so groups pick their other
// routes. The link stays blocked until the hop could accept a copy, so no message has to probe it.
// A hop is blocked if one of its links is blocked, and no link has accepted anything for
// BlockedAfter.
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
// yet is merely slow. Outcomes do not unblock a link that is already blocked.
func (q *sendQueue) observeIntake(at int64) {
	x := &q.intake
	obstacle := q.obstacle()
	unsettled := q.Busy() - q.waiting.count - len(q.delayed)
	isSlow := obstacle == engine.NoCredit && unsettled < x.unsettled && !q.linkIsBlocked(at)
	q.observeOutput(at)
	took := q.sent != x.sent || isSlow || q.outputMovedSince(at)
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
	x := &p.intake
	wasBlocked := x.blockedAt != 0
	first := slices.IndexFunc(queues, func(q *sendQueue) bool { return q.linkIsBlocked(at) })
	isBlocked := first >= 0 && at-x.tookAt >= int64(health.BlockedAfter)
	switch {
	case isBlocked && !wasBlocked:
		x.blockedAt = at
		p.node.log.Warn("hop blocked", "hop", endpointText(&p.endpoint), "reason", queues[first].describeBlockage(at))
	case wasBlocked && !isBlocked:
		p.node.log.Info("hop no longer blocked", "hop", endpointText(&p.endpoint), "after", roundedSince(x.blockedAt, at))
		x.blockedAt = 0
	}
	shut := isBlocked && p.sharedObstacle() != engine.NoObstacle
	x.shut.Store(shut)
	for _, q := range queues {
		state := health.Of(q.factsNow(), at)
		if shut && !q.retired {
			state |= health.Blocked
		}
		is := state.Is(health.Blocked)
		if is != q.is(health.Blocked) && !isBlocked && !wasBlocked {
			q.logBlockage(is, at)
		}
		q.setState(health.Blocked, state)
		if is && q.waiting.count > 0 {
			blocked = append(blocked, q)
		}
	}
	return blocked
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

// A pre-settled copy for a slow hop is demoted: the sender no longer waits for it, so it does not
// slow a sender that has faster hops. If a link sends other messages to other hops, a stuck hop may
// hold only a share of that link's credit.

// multiHopFor is how long a link counts as serving several hops. It exceeds the time for which a
// stuck hop can stall the link.
const multiHopFor = 10 * time.Second

// recentHops remembers where the latest messages of a link went.
type recentHops struct {
	first, last *sendQueue      // the queues of the latest message's first and last copy
	remote      *remoteInterest // the receivers of the latest first copy that went to a member
	changedAt   atomic.Int64    // when the fields above last changed, to within a second
	fast        *sendQueue      // the latest queue that took a pre-settled copy and was not slow
	fastAt      int64
}

// areSeveral reports whether the link has recently sent to different hops. Any goroutine may call
// it.
func (r *recentHops) areSeveral(at int64) bool { return at-r.changedAt.Load() < int64(multiHopFor) }

// note records the queues of a message's first and last copy.
func (r *recentHops) note(first, last *sendQueue, at int64) {
	if r.first == first && r.last == last {
		return
	}
	if r.first != nil && at-r.changedAt.Load() > int64(time.Second) {
		r.changedAt.Store(at)
	}
	r.first = first
	r.last = last
}

// noteRemote records the receivers of a message's first copy, which goes to a member.
func (r *recentHops) noteRemote(in *remoteInterest, at int64) {
	if r.remote != nil && r.remote != in && at-r.changedAt.Load() > int64(time.Second) {
		r.changedAt.Store(at)
	}
	r.remote = in
}

// sendsByMessage reports whether each message of the link is routed separately, by its address or
// by its properties. Any goroutine may call it.
func (l *inboundLink) sendsByMessage() bool {
	return (!l.hasTarget && l.kind != memberLink) || l.plans.selective.Load()
}

// hasFaster reports whether the link has recently sent to a queue other than q that still exists
// and is not slow.
func (r *recentHops) hasFaster(q *sendQueue, at int64) bool {
	if r.fast == nil || r.fast == q {
		return false
	}
	isRecent := at-r.fastAt < int64(health.StuckAfter)
	return isRecent && !r.fast.is(health.Slow) && !r.fast.gone.Load()
}

// becomeSlow returns the queued copies that may be demoted, now that their hop is slow.
func (q *sendQueue) becomeSlow() (refs []copyRef) {
	if q.waiting.front().isOrdered() {
		q.node.log.Warn("slow event consumer: its send queue is growing", "hop", q.name(), "events", q.waiting.count, "bytes", q.bytes)
	}
	for i := range q.waiting.count {
		if cp := q.waiting.at(i); cp.delivery.Settled && !cp.droppable {
			refs = append(refs, refTo(cp))
		}
	}
	return refs
}

// demoteIfSlow demotes the only copy of a pre-settled message if its hop is slow and its link has a
// faster one. The caller holds the lock of d.conn.
func (d *delivery) demoteIfSlow(c *Copy, q *sendQueue, at int64) {
	l := d.link
	if l == nil {
		return
	}
	if !q.is(health.Slow) {
		l.recent.fast = q
		l.recent.fastAt = at
		return
	}
	if l.recent.hasFaster(q, at) {
		d.setRole(c, roleDemoted)
	}
}

// demoteSlowCopies demotes the copies of a pre-settled fan-out whose hops are slow. If all hops are
// slow, the copy with the shortest queue still counts.
func (d *delivery) demoteSlowCopies() {
	slow := 0
	best := -1
	least := int32(math.MaxInt32)
	for i := range d.copies {
		c := &d.copies[i]
		q := c.queue
		if !c.counts() || q == nil || !q.is(health.Slow) {
			continue
		}
		slow++
		if queued := q.level.copies.Load(); queued < least {
			best = i
			least = queued
		}
	}
	if slow == 0 {
		return
	}
	all := slow == int(d.counting)
	for i := range d.copies {
		c := &d.copies[i]
		countsAtSlowHop := c.counts() && c.queue != nil && c.queue.is(health.Slow)
		if !countsAtSlowHop || (all && i == best) {
			continue
		}
		d.setRole(c, roleDemoted)
	}
}

// demoteQueued demotes copies that were queued before their hop became slow. The caller holds no
// lock.
func demoteQueued(refs []copyRef, q *sendQueue, at int64) {
	eachLive(refs, func(d *delivery, c *Copy) {
		if c.ended || !c.counts() || c.extras().reader != nil {
			return
		}
		linkHasOtherHop := c.timed || (d.link != nil && d.link.recent.hasFaster(q, at))
		if linkHasOtherHop {
			d.setRole(c, roleDemoted)
			if d.counting == 0 && !d.answered {
				d.finish()
			}
		}
	})
}

// isOverShare reports whether the copy's link already has its share of copies at a stuck hop.
// shares counts the queued copies per link. A link that sends other messages to other hops may
// spend a quarter of its credit there. Events are exempt, since they hold no such credit.
func (c *Copy) isOverShare(shares map[*inboundLink]int) bool {
	l := c.delivery.link
	if shares == nil || l == nil || !l.sendsByMessage() {
		return false
	}
	isExempt := l.inlet.inside != "" || c.inDoubt || c.isAttempt()
	if isExempt {
		return false
	}
	return shares[l] >= max(int(l.credit.window.Load())/4, 1) && l.recent.areSeveral(now())
}
