package dataplane

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A sender has one credit window for all its hops, so one slow hop could use it up and stop the
// rest. Two rules prevent that. A pre-settled copy for a slow hop is demoted if its sender has a
// faster hop: the sender no longer waits for it, and the hard limit may drop it. And if a link sends
// other messages to other hops, a stuck hop may hold only a quarter of that link's credit.
//
// For example, pre-settled prices go to two receivers, and one stops reading. Once its queue has been
// full for 100 ms, its copies are demoted, and the other receiver sets the pace. If both are slow, the
// one with the shorter queue still does, so that the sender is slowed and not everything is dropped.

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
	if r.first != nil {
		r.noteSeveral(at)
	}
	r.first = first
	r.last = last
}

// noteSeveral records that the link sends to different hops. It writes at most once a second, since
// other cores read that time.
func (r *recentHops) noteSeveral(at int64) {
	if at-r.changedAt.Load() > int64(time.Second) {
		r.changedAt.Store(at)
	}
}

// noteRemote records the receivers of a message's first copy, which goes to a member.
func (r *recentHops) noteRemote(in *remoteInterest, at int64) {
	if r.remote != nil && r.remote != in {
		r.noteSeveral(at)
	}
	r.remote = in
}

// sendsByMessage reports whether each message of the link is routed separately, by its address or
// by its properties. Any goroutine may call it.
func (l *inboundLink) sendsByMessage() bool {
	return (!l.hasTarget && l.kind != memberLink) || l.plans.selective.Load()
}

func (r *recentHops) noteFast(q *sendQueue, at int64) {
	r.fast = q
	r.fastAt = at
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
		if cp := q.waiting.at(i); cp.delivery.mayDemote() && !cp.droppable {
			refs = append(refs, refTo(cp))
		}
	}
	return refs
}

// demoteIfSlow demotes the only copy of a pre-settled message if its hop is slow and its link has a
// faster one. The caller holds the lock of d.conn.
func (d *delivery) demoteIfSlow(c *Copy, q *sendQueue, at int64) {
	l := d.link
	if !q.is(health.Slow) {
		l.recent.noteFast(q, at)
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
		if c.ended || !c.counts() || d.stream != nil { // The extras of a copy belong to its outlet.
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
// spend a quarter of its credit there. Events and accepted replies are exempt, since they hold no
// such credit, and so are a source's messages, which keep theirs when they fail.
func (c *Copy) isOverShare(shares map[*inboundLink]int) bool {
	l := c.delivery.link
	if shares == nil || l == nil || !l.sendsByMessage() {
		return false
	}
	keeper := c.delivery.keeper()
	isExempt := l.inlet.inside != "" || c.extras().inDoubt || c.isJob() || keeper == keptByOutbox || keeper == keptByRouter
	if isExempt {
		return false
	}
	return shares[l] >= max(int(l.credit.window.Load())/4, 1) && l.recent.areSeveral(now())
}
