package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver that idles, taking nothing or answering nothing, keeps neither work from consumers that compete with it nor credit from other addresses.

// yield takes up to half of the queue of a receiver that is stuck, for competing consumers that have none; they are added to out. Called under the lock.
func (ln *line) yield(out []*Copy) []*Copy {
	if ln.stuckAt == 0 || !ln.tells() {
		return out
	}
	ln.idles.Store(true)
	left := (ln.queue.n + 1) / 2
	return ln.takeOut(out, func(cp *Copy) bool {
		if left == 0 || cp.in.stream != nil || cp.isOrdered() || cp.freeRival() == cp.target {
			return false
		}
		left--
		cp.fate, cp.outcome = fateYielded, Outcome{Kind: wire.Released}
		return true
	})
}

// freeRival is a row that competes with the copy's for the least busy, has not released it, and is free; where there is none, its own.
func (c *Copy) freeRival() int32 {
	g := &c.in.plan.groups[c.group]
	if !g.rule.ByLoad() {
		return c.target
	}
	own, n := c.planned(), int32(len(g.targets))
	for i := (c.target + 1) % n; i != c.target; i = (i + 1) % n {
		t := &g.targets[i]
		if t.line != nil && g.rule.SameTier(int(i), int(c.target)) && t.optional == own.optional && !c.had().tried.Has(int(i)) && t.line.isFree() {
			return i
		}
	}
	return c.target
}

// isFree tells whether the hop has nothing queued, and not because it has yielded it all. From any goroutine.
func (ln *line) isFree() bool { return ln.Present() && ln.queued.Load() == 0 && !ln.idles.Load() }

// toRival has a copy that was yielded go on; back to its own line, where the rival is not free any more or has a copy. Called under the lock of d.conn.
func (d *delivery) toRival(c *Copy) {
	to := leaf{c.group, c.freeRival()}
	if d.copyTo(to.in(d.plan).outlet) != nil {
		to.target = c.target
	}
	d.move(c, to, c.had().tried)
}

// unanswered are the copies with the receiver that came more than stuckAfter ago, by anonymous links that carry messages for others. It also
// sets line.owing. Called under the lock.
func (ln *line) unanswered(at int64) (refs []copyRef) {
	owing := false
	defer func() { ln.owing.Store(owing) }()
	if ln.l == nil {
		return nil
	}
	ln.l.Unsettled(func(out *engine.OutDelivery) {
		cp, ok := out.Context.(*Copy)
		owing = owing || ok && at-cp.in.born >= int64(slowAfter)
		if !ok || at-cp.in.born < int64(stuckAfter) {
			return
		}
		if l := cp.in.link; l != nil && !l.hasTarget && !l.inlet && l.carriesOthers(at) {
			refs = append(refs, refTo(cp))
		}
	})
	return refs
}

// maxAside is how many times its credit a link may have set aside.
const maxAside = 4

// setAside gives links back the credit of messages that still wait for their outcome. Called without a lock.
func setAside(refs []copyRef) {
	for len(refs) > 0 {
		c := refs[0].conn
		c.lock()
		for ; len(refs) > 0 && refs[0].conn == c; refs = refs[1:] {
			if d := refs[0].d; d.serial.Load() == refs[0].serial && !d.answered && !d.isAside && d.link.aside < maxAside*d.link.most() {
				d.isAside = true
				d.link.aside++
				d.link.look()
			}
		}
		c.release()
	}
}
