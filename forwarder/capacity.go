package forwarder

import (
	"maps"
	"math"
	"slices"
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

// publishCapacity publishes how full the line is, where that has changed, and gives the links to wake that the connection does not wake itself.
// Called under the lock.
func (q *sendQueue) publishCapacity() (wake []*inboundLink) {
	if q.waiting.n == int(q.published) {
		return nil
	}
	wake = q.publish()
	if wake == nil || q.c == nil {
		return wake
	}
	q.deferWake(wake)
	return nil
}

// publish tells how full the line is, and gives the links that waited for room. Called under the lock.
func (q *sendQueue) publish() (wake []*inboundLink) {
	o := &q.n.options
	if p := q.peer; p != nil {
		copies, bytes := q.waiting.n-int(q.published), q.bytes-int(q.queuedBytes.Load())
		p.queued, p.queuedBytes = p.queued+copies, p.queuedBytes+bytes
		if q.isShard() {
			p.inShards, p.inShardsBytes = p.inShards+copies, p.inShardsBytes+bytes
		}
	}
	q.published = int32(q.waiting.n)
	q.queued.Store(int32(q.waiting.n))
	q.queuedBytes.Store(int64(q.bytes))
	switch {
	case q.waiting.n >= o.SoftQueue || q.bytes >= o.SoftQueueBytes:
		if q.fullSince == 0 {
			q.fullSince = now()
			q.n.alarms.set(q, q.fullSince+int64(slowAfter))
		}
	case q.waiting.n == 0:
		q.fullSince = 0
		if q.slow.Load() {
			q.slow.Store(false)
		}
	case q.waiting.n <= o.SoftQueue/2 && q.bytes <= o.SoftQueueBytes/2:
		q.fullSince = 0
	}
	return q.takeBlocked()
}

// deferWake has the line's connection wake links. Called under the lock.
func (q *sendQueue) deferWake(wake []*inboundLink) {
	if wake != nil {
		w := q.c.deferred()
		w.wake = append(w.wake, wake...)
	}
}
