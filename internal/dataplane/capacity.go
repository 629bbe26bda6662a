package dataplane

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A link with a target gets no more credit than the send queues of that target have capacity for. A
// queue publishes its level in atomics, so that other connections can read it without its lock, and
// wakes the links that are blocked on it when it drains.
//
// A sender with a store needs no capacity (see getsWholeWindow), and its copies use none. Its backlog would
// otherwise keep the queue full, and leave no credit for the other senders.

// unlimited is the capacity of a hop that never limits its senders.
const unlimited = math.MaxInt32

// queueLevel is how full a send queue is, as last published for other goroutines, and the links
// that wait for it to drain.
type queueLevel struct {
	copies     atomic.Int32
	hasBlocked atomic.Bool // blocked is not empty

	// These count only the copies that use capacity.
	usedCopies atomic.Int32
	usedBytes  atomic.Uint32

	mu      sync.Mutex // guards blocked; a leaf
	blocked map[*inboundLink]struct{}
}

// exemptLoad is the part of a queue's waiting copies that uses no capacity.
type exemptLoad struct{ copies, bytes int }

// exemptLoadOf returns what a waiting copy adds to that part.
func exemptLoadOf(cp *Copy) exemptLoad {
	if d := cp.delivery; d.link.getsWholeWindow() {
		return exemptLoad{copies: 1, bytes: len(d.Payload)}
	}
	return exemptLoad{}
}

func (x *exemptLoad) add(y exemptLoad) {
	x.copies += y.copies
	x.bytes += y.bytes
}

func (x *exemptLoad) subtract(y exemptLoad) {
	x.copies -= y.copies
	x.bytes -= y.bytes
}

// capacity returns how many messages of the given size fit below the soft limit. An empty queue
// accepts one message of any size.
func (v *queueLevel) capacity(o *Options, size int) int {
	queued := int(v.usedCopies.Load())
	capacity := o.SoftQueue - queued
	if bytes := o.SoftQueueBytes - int(v.usedBytes.Load()); size > 0 && bytes/size < capacity {
		capacity = bytes / size
	}
	if queued == 0 {
		return max(capacity, 1)
	}
	return max(capacity, 0)
}

// resumeDivisor says which part of a queue's soft limit must be free before blocked links resume.
const resumeDivisor = 4

// creditThreshold returns the capacity, in messages of the given size, at which a blocked link gets
// credit again. Without a threshold it would get one credit at a time.
func (o *Options) creditThreshold(size int) int {
	enough := max(o.SoftQueue/resumeDivisor, 1)
	if size > 0 {
		enough = max(min(enough, o.SoftQueueBytes/resumeDivisor/size), 1)
	}
	return enough
}

// hasCapacity reports whether the queue has drained enough to unblock links, whatever they send.
func (v *queueLevel) hasCapacity(o *Options) bool {
	queued := int(v.usedCopies.Load())
	if o.SoftQueue-queued < o.creditThreshold(0) {
		return false
	}
	return queued == 0 || o.SoftQueueBytes-int(v.usedBytes.Load()) >= o.SoftQueueBytes/resumeDivisor
}

// capacityOf returns how many of the link's messages the queues of a plan can accept, up to most.
// A slow hop does not limit pre-settled messages that also go to a faster hop. Nor does a caller limit
// its replies: it may read only after its last request, and admitReply has a limit of its own.
func (l *inboundLink) capacityOf(p *plan, most int) int {
	if p.hops.dynamic && isReplyPattern(l.target) {
		return most
	}
	pastSlow := l.credit.preSettled && p.hasFastHop()
	return p.measure(p.roots, most, func(t *planTarget) int {
		if t.queue == nil || (pastSlow && t.queue.is(health.Slow)) {
			return unlimited
		}
		return t.queue.level.capacity(&t.queue.node.options, l.credit.meanSize)
	})
}

// measure returns how many messages the groups can accept, given that number for each hop. In a
// group with pick=all, a message needs capacity at every required target. In any other group it
// needs capacity at one target of the active tier. It needs none at an optional target. The result
// does not exceed most, so a large group with capacity need not be read to its end.
func (p *plan) measure(groups []int32, most int, ofHop func(*planTarget) int) int {
	least := most
	for _, gi := range groups {
		g := &p.groups[gi]
		if !g.rule.All() {
			least = min(least, p.measureAlternatives(g, least, ofHop))
			continue
		}
		for i := range g.targets {
			if t := &g.targets[i]; !t.optional {
				least = min(least, p.measureTarget(t, least, ofHop))
			}
		}
	}
	return least
}

// measureAlternatives adds up the targets that a group could pick now, until the sum reaches most.
func (p *plan) measureAlternatives(g *planGroup, most int, ofHop func(*planTarget) int) (sum int) {
	from, to := g.rule.ActiveTier(func(i int) bool { return p.isUp(&g.targets[i]) })
	for i := from; i < to && sum < most; i++ {
		switch t := &g.targets[i]; {
		case t.optional:
			sum = unlimited
		case to-from == 1 || p.isUp(t): // A tier's only target gets the messages even if it is down.
			sum = min(sum+p.measureTarget(t, most, ofHop), unlimited)
		}
	}
	return sum
}

func (p *plan) measureTarget(t *planTarget, most int, ofHop func(*planTarget) int) int {
	if t.outlet == nil {
		return p.measure(t.inner, most, ofHop)
	}
	return ofHop(t)
}

// block registers a link to be woken for credit when the queue has capacity again.
func (v *queueLevel) block(l *inboundLink) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.blocked == nil {
		v.blocked = map[*inboundLink]struct{}{}
	}
	v.blocked[l] = struct{}{}
	v.hasBlocked.Store(true)
}

// takeBlocked returns the blocked links, if the queue has drained enough. The caller holds the lock.
func (q *sendQueue) takeBlocked() []*inboundLink {
	if !q.level.hasBlocked.Load() || (!q.gone.Load() && !q.level.hasCapacity(&q.node.options)) {
		return nil
	}
	q.level.mu.Lock()
	defer q.level.mu.Unlock()
	w := slices.Collect(maps.Keys(q.level.blocked))
	clear(q.level.blocked)
	q.level.hasBlocked.Store(false)
	return w
}

// publishCapacity publishes the queue's level if that has changed. It returns the links to wake if
// the queue has no connection that could wake them. The caller holds the lock.
func (q *sendQueue) publishCapacity() (wake []*inboundLink) {
	if q.waiting.count == int(q.published) {
		return nil
	}
	wake = q.publish()
	if wake == nil || q.conn == nil {
		return wake
	}
	q.deferWake(wake)
	return nil
}

// publish updates q.level and q.facts, and returns the links to wake. The caller holds the lock.
func (q *sendQueue) publish() (wake []*inboundLink) {
	o := &q.node.options
	if p := q.peer; p != nil {
		copies := q.waiting.count - int(q.published)
		bytes := q.bytes - q.publishedBytes
		p.queued += copies
		p.queuedBytes += bytes
		if q.isShard() {
			p.inShards += copies
			p.inShardsBytes += bytes
		}
	}
	q.published = int32(q.waiting.count)
	q.publishedBytes = q.bytes
	q.level.copies.Store(int32(q.waiting.count))
	q.level.usedCopies.Store(int32(q.waiting.count - q.exempt.copies))
	q.level.usedBytes.Store(uint32(min(int64(q.bytes-q.exempt.bytes), math.MaxUint32)))
	switch f := &q.facts; {
	case q.waiting.count >= o.SoftQueue || q.bytes >= o.SoftQueueBytes:
		if f.FullSince == 0 {
			f.FullSince = now()
			q.setAlarm(f.FullSince + int64(health.SlowAfter))
		}
	case q.waiting.count == 0: // The clock may not look at this queue again.
		f.FullSince = 0
		f.WaitingSince = 0
		if !q.state().KeepsUp() {
			q.updateHealth(now())
		}
	case q.waiting.count <= o.SoftQueue/2 && q.bytes <= o.SoftQueueBytes/2 && !q.is(health.Slow):
		f.FullSince = 0
	}
	return q.takeBlocked()
}

// publishCredit updates spareCredit, which is a receiver's credit minus the copies that it has yet
// to get. spareCredit + busy is therefore the number of copies that the receiver can hold at once.
// Every flow frame publishes it, and so do new copies if tracksCredit is set. The caller holds the
// lock.
func (q *sendQueue) publishCredit() {
	if q.link == nil {
		return
	}
	spare := int32(min(q.link.Credit(), unlimited/2))
	drainEndsCredit := q.link.Draining() && (q.backlog == nil || q.drainUntil == 0)
	if q.waiting.count > 0 || drainEndsCredit || q.isDrained() {
		spare = int32(-q.waiting.count)
	}
	if q.backlog != nil {
		spare -= int32(len(q.delayed))
	}
	before := q.spareCredit.Swap(spare)
	if spare > before {
		q.deferWake(q.takeBlocked())
	}
	if q.competes {
		r := q.link.Context.(*receiver)
		r.signalCredit()
		if spare <= 0 && before > 0 && r.hasWorkersAtHub() { // The site takes back the credit that it has given the hub.
			q.deferWake(q.takeBlocked())
		}
	}
	if q.isPulledFor.Load() && !q.tracksCredit.Load() {
		q.tracksCredit.Store(true)
	}
}

// deferWake schedules links to be woken after the queue's lock is released.
func (q *sendQueue) deferWake(wake []*inboundLink) {
	if wake != nil {
		w := q.conn.deferred()
		w.wake = append(w.wake, wake...)
	}
}
