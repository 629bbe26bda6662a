package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A receiver that accepts no copies, or settles none, must not keep work from competing consumers.
// Nor must it hold the credit that an anonymous link needs for other addresses. Its waiting copies
// are therefore reassigned to a competitor, which is another consumer of the same group.
//
//	the receiver                      the cause       the competitor
//	has taken nothing for 1 s         ConsumerStuck   has nothing waiting
//	works, but a copy has waited 1 s  ConsumerSlow    also has credit, and is less busy
//
// The last condition keeps a hung consumer with a large prefetch from taking a healthy one's backlog.

// reassignment says which of a queue's waiting copies move to competitors at one tick.
type reassignment struct {
	idle        *idleConsumers
	why         cause.Cause
	left        int    // how many more may move
	elsewhere   bool   // a competitor at another member may have credit
	atHub       bool   // the hub of this site may have a competitor
	newConsumer uint64 // see findNewConsumer
}

// planReassignment lets up to half of the waiting copies move. The caller holds the lock.
func (q *sendQueue) planReassignment(at int64, idle *idleConsumers) reassignment {
	isStuck := q.is(health.Stuck)
	if !q.isClientReceiver() || !(isStuck || q.waiting.front().hasWaitedLong(at)) {
		return reassignment{}
	}
	pool := idle.poolOf(q)
	r := reassignment{idle: idle, why: cause.ConsumerStuck, left: (q.waiting.count + 1) / 2, elsewhere: pool.elsewhere}
	r.atHub = q.competes && q.consumer.hasWorkersAtHub()
	r.newConsumer = q.findNewConsumer(q.waiting.front(), pool)
	if isStuck {
		return r
	}
	r.why = cause.ConsumerSlow
	if !r.takes(q.waiting.front(), at) { // In a busy pool, this saves a search for each copy.
		return reassignment{}
	}
	return r
}

// takes reports whether a waiting copy can move to a competitor.
func (r *reassignment) takes(c *Copy, at int64) bool {
	switch {
	case r.left == 0, c.delivery.stream != nil, c.isOrdered():
		return false
	case r.why == cause.ConsumerSlow && !c.hasWaitedLong(at):
		return false
	case c.lacksRoute(r.newConsumer), r.elsewhere && c.plan().hasCompetitors && c.mayHandBack():
		return true
	case r.atHub && c.mayHandBack():
		return true
	}
	g := &c.plan().groups[c.group]
	return g.rule.ByLoad() && r.idle.hasIdleTarget(g) && c.findCompetitor(r.why, c.queue.Busy()-1) != c.target
}

func (c *Copy) hasWaitedLong(at int64) bool {
	return at-max(c.delivery.receivedAt, c.extras().reassignedAt) >= int64(health.StuckAfter)
}

// copiesPerConsumer returns the load of a receiver, or this router's share of that at another member.
func (t *planTarget) copiesPerConsumer() int {
	if t.member != nil {
		return t.member.first.Busy() / int(t.member.first.consumers.Load())
	}
	return t.busy()
}

// wouldTakeSooner reports whether an idle target has credit for the copy, and at most the given load.
func (c *Copy) wouldTakeSooner(t *planTarget, load int) bool {
	hasCredit := t.consumer != nil && t.consumer.spareCredit.Load() > 0
	mayCross := (t.member != nil || t.isHub) && !c.delivery.wantsNoOutcome()
	return (hasCredit || mayCross) && t.copiesPerConsumer() <= load
}

// findCompetitor returns an idle target that competes by load with the copy's target, and has not released
// the copy. If there is none, it returns the copy's own target. load counts the other copies of that
// target.
func (c *Copy) findCompetitor(why cause.Cause, load int) int32 {
	g := &c.plan().groups[c.group]
	if !g.rule.ByLoad() {
		return c.target
	}
	own := int(c.target)
	mayTake := func(i int) bool {
		isCandidate := i != own && g.rule.SameTier(i, own) && !c.extras().tried.Has(i)
		t := &g.targets[i]
		return isCandidate && t.isIdle() && (why != cause.ConsumerSlow || c.wouldTakeSooner(t, load)) && c.mayMoveTo(t)
	}
	if g.rule.IsWatching() {
		for level := range pick.Unready {
			if why == cause.ConsumerSlow && level > pick.HasCredit {
				break
			}
			if i := g.rule.FindReady(level, own, mayTake); i >= 0 {
				return int32(i)
			}
		}
		return c.target
	}
	for k := range g.targets {
		if i := (own + k) % len(g.targets); mayTake(i) {
			return int32(i)
		}
	}
	return c.target
}

// isIdle reports whether the queue is empty, and not merely because it has lost its copies to others. Any
// goroutine may call it.
func (q *sendQueue) isIdle() bool {
	return q.Present() && q.level.copies.Load() == 0 && !q.is(health.Dormant)
}

// moveToCompetitor moves a reassigned copy to an idle competitor. The copy returns to its own queue if the
// competitor has become busy or already has a copy of the message. The caller holds the lock of d.conn.
func (d *delivery) moveToCompetitor(c *Copy, competitor int32) {
	c.ensureExtras().reassignedAt = now()
	to := targetRef{c.group, competitor}
	if d.copyTo(to.in(c.plan()).outlet) != nil {
		to.target = c.target
	}
	d.move(c, to, c.extras().tried)
}

// holdsSharedCredit reports whether a sent copy has been unanswered for StuckAfter, and its link needs
// the credit for other hops.
func (c *Copy) holdsSharedCredit(at int64) bool {
	l := c.delivery.link
	isStuck := at-c.delivery.receivedAt >= int64(health.StuckAfter)
	if !isStuck || l == nil {
		return false
	}
	return l.sendsByMessage() && l.kind != inletLink && l.recent.areSeveral(at)
}
