package forwarder

import (
	"math"
	"time"
)

// slowAfter is how long a line may be over its soft limit before its hop is slow: one that takes 8000 messages a second is below half of
// it by then. stuckAfter is how long a hop may take nothing before it may hold no more than a quarter of a link's credit.
const (
	slowAfter  = 100 * time.Millisecond
	stuckAfter = time.Second
)

// multiHopFor is how long a link is held for one that carries messages to several hops: longer than a hop that takes nothing can stop it.
const multiHopFor = 10 * time.Second

// servesSeveralHops tells whether the link has carried messages to more than one hop lately. From any goroutine.
func (l *inboundLink) servesSeveralHops(at int64) bool {
	return at-l.changedAt.Load() < int64(multiHopFor)
}

// noteHops notes where a message goes, by its first and last hop. Called under the lock.
func (l *inboundLink) noteHops(q, last *sendQueue, at int64) {
	if l.firstHop == q && l.lastHop == last {
		return
	}
	if l.firstHop != nil && at-l.changedAt.Load() > int64(time.Second) {
		l.changedAt.Store(at)
	}
	l.firstHop, l.lastHop = q, last
}

// hasFasterHop tells whether the link has sent to another hop within the last second, which is still there and not slow.
func (l *inboundLink) hasFasterHop(q *sendQueue, at int64) bool {
	return l.fastHop != nil && l.fastHop != q && !l.fastHop.slow.Load() && !l.fastHop.gone.Load() && at-l.fastHopAt < int64(stuckAfter)
}

// checkSlow calls the hop slow where its line was over the soft limit for slowAfter. The result is what is queued pre-settled and
// counts: it may stop to.
func (q *sendQueue) checkSlow(at int64) (refs []copyRef) {
	if q.fullSince == 0 || q.slow.Load() {
		return nil
	}
	if due := q.fullSince + int64(slowAfter); due > at {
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

// demoteIfSlow lets a pre-settled copy for a slow hop not count, where its link has lately sent to one that is not slow. Called under the lock
// of d.conn.
func (d *delivery) demoteIfSlow(c *Copy, q *sendQueue, at int64) {
	l := d.link
	if l == nil {
		return
	}
	if !q.slow.Load() {
		l.fastHop, l.fastHopAt = q, at
		return
	}
	if l.hasFasterHop(q, at) {
		c.tap, d.counting = true, 0
	}
}

// demoteSlowCopies lets the copies of a pre-settled message for slow hops not count. Where all are slow, the one with the shortest queue does.
func (d *delivery) demoteSlowCopies() {
	slow, best, least := 0, -1, int32(math.MaxInt32)
	for i := range d.copies {
		c := &d.copies[i]
		q := c.queue
		if c.tap || q == nil || !q.slow.Load() {
			continue
		}
		slow++
		if queued := q.queued.Load(); queued < least {
			best, least = i, queued
		}
	}
	if slow == 0 {
		return
	}
	all := slow == int(d.counting)
	for i := range d.copies {
		c := &d.copies[i]
		if q := c.queue; c.tap || q == nil || !q.slow.Load() || all && i == best {
			continue
		}
		c.tap = true
		d.counting--
	}
}

// demoteQueued lets pre-settled copies in the line of a hop that turned slow not count. Called without a lock.
func (n *Node) demoteQueued(refs []copyRef, q *sendQueue, at int64) {
	for _, r := range refs {
		r.conn.lock()
		if d, c := r.d, r.copy; d.serial.Load() == r.serial && !c.ended && !c.tap && c.extras().reader == nil && (c.timed || d.link != nil && d.link.hasFasterHop(q, at)) {
			c.tap = true
			if d.counting--; d.counting == 0 && !d.answered {
				d.finish()
			}
		}
		r.conn.release()
	}
}

// checkStuck finds out whether the hop takes anything. When it has taken nothing for stuckAfter, what anonymous links have here beyond
// their share is given back.
func (q *sendQueue) checkStuck(at int64, over []*Copy) []*Copy {
	switch {
	case q.sent != q.sentAtTick || q.waiting.n == 0:
		q.sentAtTick, q.waitingSince, q.stuckAt, q.shares = q.sent, 0, 0, nil
		return over
	case q.waitingSince == 0:
		q.waitingSince = at
	}
	if at-q.waitingSince < int64(stuckAfter) {
		return over
	}
	q.stuckAt = at
	if q.shares != nil {
		return over
	}
	q.shares = map[*inboundLink]int{}
	return q.removeIf(over, func(cp *Copy) bool {
		if q.hasShareAt(cp, at) {
			q.shares[cp.in.link]++
			return false
		}
		q.shares[cp.in.link]++ // takeOut takes it off
		cp.markRefused(ErrBusy)
		return true
	})
}

func (q *sendQueue) hasShare(cp *Copy) bool {
	if q.shares == nil {
		return true
	}
	return q.hasShareAt(cp, q.stuckAt)
}

// hasShareAt tells whether one more copy of a link's may wait for a hop that takes nothing: on an anonymous link that carries messages
// for others too, a quarter of its credit. What has an order has no credit that others share.
func (q *sendQueue) hasShareAt(cp *Copy, at int64) bool {
	l := cp.in.link
	if l == nil || l.hasTarget || l.inside != "" || cp.inDoubt || !l.servesSeveralHops(at) {
		return true
	}
	return q.shares[l] < max(int(l.window.Load())/4, 1)
}
