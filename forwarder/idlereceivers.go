package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver that idles, taking nothing or answering nothing, keeps neither work from consumers that compete with it nor credit from other addresses.

// yield takes up to half of the queue of a receiver that is stuck, for competing consumers that have none; they are added to out. Called under the lock.
func (q *sendQueue) yield(out []*Copy) []*Copy {
	if q.stall.stuckAt == 0 || !q.isClientReceiver() {
		return out
	}
	q.idle.Store(true)
	left := (q.waiting.n + 1) / 2
	return q.removeIf(out, func(cp *Copy) bool {
		if left == 0 || cp.in.stream != nil || cp.isOrdered() || cp.idleRival() == cp.target {
			return false
		}
		left--
		cp.reason, cp.outcome = endedYielded, Outcome{Kind: wire.Released}
		return true
	})
}

// idleRival is a row that competes with the copy's for the least busy, has not released it, and is free; where there is none, its own.
func (c *Copy) idleRival() int32 {
	g := &c.in.plan.groups[c.group]
	if !g.rule.ByLoad() {
		return c.target
	}
	own, n := c.plannedTarget(), int32(len(g.targets))
	for i := (c.target + 1) % n; i != c.target; i = (i + 1) % n {
		t := &g.targets[i]
		if t.queue != nil && g.rule.SameTier(int(i), int(c.target)) && t.optional == own.optional && !c.extras().tried.Has(int(i)) && t.queue.isIdle() {
			return i
		}
	}
	return c.target
}

// isIdle tells whether the hop has nothing queued, and not because it has yielded it all. From any goroutine.
func (q *sendQueue) isIdle() bool { return q.Present() && q.level.copies.Load() == 0 && !q.idle.Load() }

// moveToRival has a copy that was yielded go on; back to its own line, where the rival is not free any more or has a copy. Called under the lock of d.conn.
func (d *delivery) moveToRival(c *Copy) {
	to := targetRef{c.group, c.idleRival()}
	if d.copyTo(to.in(d.plan).outlet) != nil {
		to.target = c.target
	}
	d.move(c, to, c.extras().tried)
}

// unanswered are the copies with the receiver that came more than stuckAfter ago, by anonymous links that carry messages for others. It also
// sets line.owing. Called under the lock.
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
		if l := cp.in.link; l != nil && !l.hasTarget && l.kind != inletLink && l.recent.areSeveral(at) {
			refs = append(refs, refTo(cp))
		}
	})
	return refs
}
