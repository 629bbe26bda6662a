package forwarder

import (
	"math"
	"sync/atomic"
	"time"
)

// A hop is slow when its queue has been over the soft limit for slowAfter. One that takes 8000
// messages a second is below half of the limit by then. A pre-settled copy for a slow hop is demoted:
// it stops counting, so that it does not hold back a sender that has faster hops.
//
// A hop is stuck when it has taken nothing for stuckAfter. It may then hold only a share of the
// credit of a link that sends other messages to other hops.
const (
	slowAfter  = 100 * time.Millisecond
	stuckAfter = time.Second
)

// multiHopFor is how long a link counts as serving several hops. It is longer than a stuck hop can
// stop the link.
const multiHopFor = 10 * time.Second

// recentHops remembers where the latest messages of a link went.
type recentHops struct {
	first, last *sendQueue      // the queues of the latest message's first and last copy
	remote      *remoteInterest // the receivers of the latest first copy that went to a member
	changedAt   atomic.Int64    // when these last changed, to within a second
	fast        *sendQueue      // the latest queue that took a pre-settled copy and was not slow
	fastAt      int64
}

// areSeveral reports whether the link has lately sent to different hops. Any goroutine may call it.
func (r *recentHops) areSeveral(at int64) bool { return at-r.changedAt.Load() < int64(multiHopFor) }

// note records the queues of a message's first and last copy.
func (r *recentHops) note(first, last *sendQueue, at int64) {
	if r.first == first && r.last == last {
		return
	}
	if r.first != nil && at-r.changedAt.Load() > int64(time.Second) {
		r.changedAt.Store(at)
	}
	r.first, r.last = first, last
}

// noteRemote records the receivers of a message's first copy, which goes to a member.
func (r *recentHops) noteRemote(in *remoteInterest, at int64) {
	if r.remote != nil && r.remote != in && at-r.changedAt.Load() > int64(time.Second) {
		r.changedAt.Store(at)
	}
	r.remote = in
}

// sendsByMessage reports whether each message of the link finds its own hops, by its address or by
// its properties. Any goroutine may call it.
func (l *inboundLink) sendsByMessage() bool {
	return !l.hasTarget && l.kind != memberLink || l.plans.selective.Load()
}

// hasFaster reports whether the link has just sent to another queue that is still there and not slow.
func (r *recentHops) hasFaster(q *sendQueue, at int64) bool {
	return r.fast != nil && r.fast != q && !r.fast.slow.Load() && !r.fast.gone.Load() && at-r.fastAt < int64(stuckAfter)
}

// stallState tracks whether a send queue's hop keeps up. A time of 0 means
// that the condition does not hold.
type stallState struct {
	fullSince    int64  // since when the queue is over its soft limit
	waitingSince int64  // the tick since which copies wait and none was sent
	stuckAt      int64  // the latest tick at which that had lasted for stuckAfter
	sentAtTick   uint64 // sendQueue.sent at the latest tick

	// shares counts the queued copies by their inbound link while the hop is stuck.
	shares map[*inboundLink]int

	// slowToSettle is set if, at the latest tick, the receiver had left a copy unsettled for
	// slowAfter. It may be read without the lock while the queue is busy.
	slowToSettle atomic.Bool
}

// checkSlow marks the hop slow if it is, and then returns the queued copies that may be demoted.
func (q *sendQueue) checkSlow(at int64) (refs []copyRef) {
	if q.stall.fullSince == 0 || q.slow.Load() {
		return nil
	}
	if due := q.stall.fullSince + int64(slowAfter); due > at {
		q.n.alarms.set(q, due)
		return nil
	}
	q.slow.Store(true)
	if q.waiting.n > 0 && q.waiting.front().isOrdered() {
		q.n.log.Warn("a hop of events is slow", "hop", q.name(), "events", q.waiting.n, "bytes", q.bytes)
	}
	for i := range q.waiting.n {
		if cp := q.waiting.at(i); cp.in.Settled && !cp.droppable {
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
	if !q.slow.Load() {
		l.recent.fast, l.recent.fastAt = q, at
		return
	}
	if l.recent.hasFaster(q, at) {
		d.setRole(c, roleDemoted)
	}
}

// demoteSlowCopies demotes the copies of a pre-settled fan-out whose hops are slow. If all are slow,
// the one with the shortest queue still counts.
func (d *delivery) demoteSlowCopies() {
	slow, best, least := 0, -1, int32(math.MaxInt32)
	for i := range d.copies {
		c := &d.copies[i]
		q := c.queue
		if !c.counts() || q == nil || !q.slow.Load() {
			continue
		}
		slow++
		if queued := q.level.copies.Load(); queued < least {
			best, least = i, queued
		}
	}
	if slow == 0 {
		return
	}
	all := slow == int(d.counting)
	for i := range d.copies {
		c := &d.copies[i]
		if q := c.queue; !c.counts() || q == nil || !q.slow.Load() || all && i == best {
			continue
		}
		d.setRole(c, roleDemoted)
	}
}

// demoteQueued demotes copies that were queued before their hop became slow. The caller holds no
// lock.
func (n *Node) demoteQueued(refs []copyRef, q *sendQueue, at int64) {
	for _, r := range refs {
		r.conn.lock()
		if d, c := r.d, r.copy; d.serial.Load() == r.serial && !c.ended && c.counts() && c.extras().reader == nil && (c.timed || d.link != nil && d.link.recent.hasFaster(q, at)) {
			if d.setRole(c, roleDemoted); d.counting == 0 && !d.answered {
				d.finish()
			}
		}
		r.conn.release()
	}
}

// checkStuck updates stall at a tick. When the hop becomes stuck, the copies of anonymous links
// beyond their share are added to over.
func (q *sendQueue) checkStuck(at int64, over []*Copy) []*Copy {
	switch {
	case q.sent != q.stall.sentAtTick || q.waiting.n == 0:
		q.stall.sentAtTick, q.stall.waitingSince, q.stall.stuckAt, q.stall.shares = q.sent, 0, 0, nil
		return over
	case q.stall.waitingSince == 0:
		q.stall.waitingSince = at
	}
	if at-q.stall.waitingSince < int64(stuckAfter) {
		return over
	}
	q.stall.stuckAt = at
	if q.stall.shares != nil {
		return over
	}
	q.stall.shares = map[*inboundLink]int{}
	return q.removeIf(over, func(cp *Copy) bool {
		if q.stall.hasShare(cp) {
			q.stall.shares[cp.in.link]++
			return false
		}
		q.stall.shares[cp.in.link]++ // removeIf subtracts it again.
		cp.markRefused(ErrBusy)
		return true
	})
}

// hasShare reports whether one more copy may wait for a hop that is stuck. A link that sends
// other messages to other hops may spend a quarter of its credit on it. Events hold no such credit.
func (s *stallState) hasShare(cp *Copy) bool {
	l := cp.in.link
	if s.shares == nil || l == nil || !l.sendsByMessage() || l.inlet.inside != "" || cp.inDoubt || !l.recent.areSeveral(s.stuckAt) {
		return true
	}
	return s.shares[l] < max(int(l.credit.window.Load())/4, 1)
}
