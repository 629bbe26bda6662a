package forwarder

import (
	"maps"
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Credit and room (DESIGN §5, credit). A link with a target gets no more credit than its hops have room; a line tells its room in
// atomics, and wakes the links that wait for some. What is pre-settled has no outcome that could hold its sender to a slow hop's
// pace: a copy for a hop that was over its soft limit for slowAfter stops counting where the sender has others to go on with.

const unlimited = math.MaxInt32

// capacity is how many messages of a size the line has room for, up to its soft limit. An empty one has room for a message of any size. From
// any goroutine.
func (q *sendQueue) capacity(size int) int {
	o := &q.n.options
	queued := int(q.queued.Load())
	capacity := o.SoftQueue - queued
	if bytes := o.SoftQueueBytes - int(q.queuedBytes.Load()); size > 0 && bytes/size < capacity {
		capacity = bytes / size
	}
	if queued == 0 {
		return max(capacity, 1)
	}
	return max(capacity, 0)
}

// creditThreshold is the room for messages of a size from which a link that waits gets credit: with less, it would get a message at a time.
func (o *Options) creditThreshold(size int) int {
	enough := max(o.SoftQueue/4, 1)
	if size > 0 {
		enough = max(min(enough, o.SoftQueueBytes/4/size), 1)
	}
	return enough
}

// hasCapacity tells whether the line has enough room for messages of any size.
func (q *sendQueue) hasCapacity() bool {
	o := &q.n.options
	queued := int(q.queued.Load())
	return o.SoftQueue-queued >= o.creditThreshold(0) && (queued == 0 || o.SoftQueueBytes-int(q.queuedBytes.Load()) >= o.SoftQueueBytes/4)
}

// capacity is the least room over the groups. What is pre-settled is not held up by slow hops where others are free.
func (p *plan) capacity(groups []int32, size int, pastSlow bool) int {
	least := unlimited
	for _, gi := range groups {
		least = min(least, p.groupCapacity(&p.groups[gi], size, pastSlow))
	}
	return least
}

func (p *plan) groupCapacity(g *planGroup, size int, pastSlow bool) int {
	if !g.rule.All() {
		return p.tierCapacity(g, size, pastSlow)
	}
	least := unlimited
	for i := range g.targets {
		if t := &g.targets[i]; !t.optional {
			least = min(least, p.targetCapacity(t, size, pastSlow))
		}
	}
	return least
}

// tierCapacity adds up the capacity of the targets that the group picks from now.
func (p *plan) tierCapacity(g *planGroup, size int, pastSlow bool) int {
	lo, hi := g.rule.ActiveTier(func(i int) bool { return g.targets[i].present() })
	sum := 0
	for i := lo; i < hi; i++ {
		if t := &g.targets[i]; hi-lo == 1 || t.present() {
			if sum += p.targetCapacity(t, size, pastSlow); sum >= unlimited {
				return unlimited
			}
		}
	}
	return sum
}

func (p *plan) targetCapacity(t *planTarget, size int, pastSlow bool) int {
	switch {
	case t.queue != nil:
		if pastSlow && t.queue.slow.Load() {
			return unlimited
		}
		return t.queue.capacity(size)
	case t.outlet != nil:
		return unlimited
	}
	return p.capacity(t.inner, size, pastSlow)
}

// hasFastHop tells whether a hop that counts is not slow.
func (p *plan) hasFastHop() bool {
	return p.hasQueue(func(t *planTarget) bool { return !t.optional && !t.queue.slow.Load() })
}

// hasQueue reports whether f holds for any target of the plan that has a send queue.
func (p *plan) hasQueue(f func(*planTarget) bool) bool {
	for i := range p.groups {
		for j := range p.groups[i].targets {
			if t := &p.groups[i].targets[j]; t.queue != nil && f(t) {
				return true
			}
		}
	}
	return false
}

// limitToCapacity is what the link may have of the credit free, which is more than have. A link that has none and finds no room waits on
// the lines that are full. Called under the lock.
func (l *inboundLink) limitToCapacity(free, have int) int {
	p, n := l.lastPlan, l.c.n
	if p == nil || !p.isValid(n, n.table.Snapshot()) {
		if p = l.targetPlan(); p == nil { // the next message finds out
			return free
		}
	}
	capacity := p.capacity(p.roots, l.meanSize, l.preSettled && p.hasFastHop())
	enough := n.options.creditThreshold(l.meanSize)
	if capacity >= min(free, enough) {
		return min(free, capacity)
	}
	if have > 0 {
		return have
	}
	n.blockLink(l)
	for i := range p.groups {
		for j := range p.groups[i].targets {
			if q := p.groups[i].targets[j].queue; q != nil && q.capacity(l.meanSize) < enough {
				q.notifyOnCapacity(l)
			}
		}
	}
	if capacity = p.capacity(p.roots, l.meanSize, l.preSettled && p.hasFastHop()); capacity >= min(free, enough) { // it came meanwhile
		return min(free, capacity)
	}
	return 0
}

// targetPlan is the plan of the link's target, as the table is; nil where nothing matches it. Called under the lock.
func (l *inboundLink) targetPlan() *plan {
	p := l.c.n.findPlan(l, &Message{}, new([]routetable.Group))
	if !l.isRouted(p) {
		return nil // l.last still says who served the link
	}
	l.lastPlan = p
	return p
}

// notifyOnCapacity has the link looked at when the line has room again. Called without the line's lock.
func (q *sendQueue) notifyOnCapacity(l *inboundLink) {
	q.blockedMu.Lock()
	if q.blocked == nil {
		q.blocked = map[*inboundLink]struct{}{}
	}
	q.blocked[l] = struct{}{}
	q.hasBlocked.Store(true)
	q.blockedMu.Unlock()
}

// takeBlocked gives the links that wait for room, if there is enough. Called under the line's lock.
func (q *sendQueue) takeBlocked() []*inboundLink {
	if !q.hasBlocked.Load() || !q.gone.Load() && !q.hasCapacity() {
		return nil
	}
	q.blockedMu.Lock()
	defer q.blockedMu.Unlock()
	w := slices.Collect(maps.Keys(q.blocked))
	clear(q.blocked)
	q.hasBlocked.Store(false)
	return w
}

// blockLink remembers a link without credit for want of room: rows may change, or a hop go, without any line having more of it.
func (n *Node) blockLink(l *inboundLink) {
	if l.blocked {
		return
	}
	l.blocked = true
	n.mu.Lock()
	n.blocked[l] = struct{}{}
	n.mu.Unlock()
}

// wake has links look at their credit. Called without a lock.
func (n *Node) wake(links []*inboundLink) {
	for _, l := range links {
		l.c.lock()
		l.scheduleCredit()
		l.c.release()
	}
}

// recheckBlocked looks at the links without credit again.
func (n *Node) recheckBlocked() {
	n.mu.Lock()
	links := make([]*inboundLink, 0, len(n.blocked))
	for l := range n.blocked {
		links = append(links, l)
	}
	clear(n.blocked)
	n.mu.Unlock()
	for _, l := range links {
		l.c.lock()
		l.blocked = false
		l.scheduleCredit()
		l.c.release()
	}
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

// hasFasterHop tells whether the link has sent to another hop within the last second, which is still there and not slow.
func (l *inboundLink) hasFasterHop(q *sendQueue, at int64) bool {
	return l.fastHop != nil && l.fastHop != q && !l.fastHop.slow.Load() && !l.fastHop.gone.Load() && at-l.fastHopAt < int64(stuckAfter)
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

// copyRef points to a copy that may be over, and its memory another's, by the time that it is looked at.
type copyRef struct {
	d      *delivery
	serial uint32
	conn   *conn
	copy   *Copy
}

func refTo(c *Copy) copyRef { return copyRef{c.in, c.in.serial.Load(), c.in.conn, c} }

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
