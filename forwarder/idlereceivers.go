package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A receiver that takes or answers nothing must not keep work from competing consumers, nor hold the
// credit that an anonymous link needs for other addresses.

// yield moves up to half of a stuck receiver's queue to out, for idle competing consumers. The caller
// holds the lock.
func (q *sendQueue) yield(out []*Copy) []*Copy {
	if q.stall.stuckAt == 0 || !q.isClientReceiver() {
		return out
	}
	q.idle.Store(true)
	left, elsewhere := (q.waiting.n+1)/2, q.hasRivalElsewhere()
	return q.removeIf(out, func(cp *Copy) bool {
		if left == 0 || cp.in.stream != nil || cp.isOrdered() || cp.idleRival() == cp.target && !(elsewhere && cp.mayHandBack()) {
			return false
		}
		left--
		cp.end(cause.Yielded, nil)
		return true
	})
}

// idleRival returns an idle target that competes with the copy's by load and has not released it. If
// there is none, it returns the copy's own.
func (c *Copy) idleRival() int32 {
	g := &c.in.plan.groups[c.group]
	if !g.rule.ByLoad() {
		return c.target
	}
	own, n := c.plannedTarget(), int32(len(g.targets))
	for i := (c.target + 1) % n; i != c.target; i = (i + 1) % n {
		t := &g.targets[i]
		if g.rule.SameTier(int(i), int(c.target)) && t.optional == own.optional && !c.extras().tried.Has(int(i)) && t.isIdle() {
			return i
		}
	}
	return c.target
}

// isIdle reports whether the queue is empty, and not merely because it has yielded everything. Any
// goroutine may call it.
func (q *sendQueue) isIdle() bool { return q.Present() && q.level.copies.Load() == 0 && !q.idle.Load() }

// moveToRival moves a yielded copy to an idle rival. It returns to its own queue if the rival has
// become busy or has a copy already. The caller holds the lock of d.conn.
func (d *delivery) moveToRival(c *Copy) {
	to := targetRef{c.group, c.idleRival()}
	if d.copyTo(to.in(d.plan).outlet) != nil {
		to.target = c.target
	}
	d.move(c, to, c.extras().tried)
}

// unanswered returns the sent copies that arrived more than stuckAfter ago on links that send
// by message to several hops. It also sets stall.slowToSettle. The caller holds the lock.
func (q *sendQueue) unanswered(at int64) (refs []copyRef) {
	owing := false
	defer func() { q.stall.slowToSettle.Store(owing) }()
	if q.l == nil {
		return nil
	}
	q.l.Unsettled(func(out *engine.OutDelivery) {
		cp, ok := out.Context.(*Copy)
		owing = owing || ok && at-cp.in.receivedAt >= int64(slowAfter)
		if !ok || at-cp.in.receivedAt < int64(stuckAfter) {
			return
		}
		if l := cp.in.link; l != nil && l.sendsByMessage() && l.kind != inletLink && l.recent.areSeveral(at) {
			refs = append(refs, refTo(cp))
		}
	})
	return refs
}
