package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A receiver that accepts no copies, or settles none, must not keep work from competing consumers.
// Nor must it hold the credit that an anonymous link needs for other addresses. Its waiting copies
// therefore yield: they move to a rival, which is another competing consumer of the same group.

// canYield reports whether a waiting copy can move to an idle competing consumer. If elsewhere is
// set, that consumer may be at another member.
func (c *Copy) canYield(elsewhere bool) bool {
	if c.delivery.stream != nil || c.isOrdered() {
		return false
	}
	return c.idleRival() != c.target || (elsewhere && c.mayHandBack())
}

// idleRival returns an idle target that competes by load with the copy's target, and has not
// released the copy. If there is none, it returns the copy's own target.
func (c *Copy) idleRival() int32 {
	g := &c.delivery.plan.groups[c.group]
	if !g.rule.ByLoad() {
		return c.target
	}
	own := int(c.target)
	isRival := func(i int) bool {
		isCandidate := i != own && g.rule.SameTier(i, own) && !c.extras().tried.Has(i)
		return isCandidate && g.targets[i].isIdle() && c.mayMoveTo(&g.targets[i])
	}
	if g.rule.IsWatching() {
		for level := range pick.Unready {
			if i := g.rule.FindReady(level, own, isRival); i >= 0 {
				return int32(i)
			}
		}
		return c.target
	}
	for k := range g.targets {
		if i := (own + k) % len(g.targets); isRival(i) {
			return int32(i)
		}
	}
	return c.target
}

// isIdle reports whether the queue is empty, and not merely because it has yielded everything. Any
// goroutine may call it.
func (q *sendQueue) isIdle() bool {
	return q.Present() && q.level.copies.Load() == 0 && !q.is(health.Dormant)
}

// moveToRival moves a yielded copy to an idle rival. The copy returns to its own queue if the rival
// has become busy or already has a copy of the message. The caller holds the lock of d.conn.
func (d *delivery) moveToRival(c *Copy) {
	to := targetRef{c.group, c.idleRival()}
	if d.copyTo(to.in(d.plan).outlet) != nil {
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
