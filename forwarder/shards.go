package forwarder

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// A hop without a name leads to the peer's anonymous terminus. On one link there, a slow receiver behind it or a large message would hold up all
// senders, so there are several: lanes. A link that comes in always takes the same, which keeps its order. Lane 0 is that of inlets; then come
// maxLanes for links with a target, by the target; then maxLanes that links without one have to themselves, until there are more.
const maxShards = 255

// queueKeyFor tells by which line the link's messages go to a hop, where p is their plan. Where the hop has no name and the message no address, the
// target is what it was routed by here. Called under the lock.
func (l *inboundLink) queueKeyFor(hop *routetable.Hop, p *plan, hasTo bool) queueKey {
	switch {
	case hop.HasName:
		return queueKey{target: hop.Name}
	case !hasTo:
		return queueKey{target: p.address}
	case l.c.n.peerFor(hop).noRelay.Load():
		return queueKey{target: p.ownTarget()}
	}
	return l.shardKey()
}

// shardKey names the link's lane. Called under the lock.
func (l *inboundLink) shardKey() queueKey {
	switch {
	case l.l == nil: // an inlet, or gone
	case l.hasTarget:
		return queueKey{anonymous: true, shard: uint16(1 + crc32.ChecksumIEEE([]byte(l.target))%maxShards)}
	case l.shard == 0:
		l.shard = l.c.n.shards.acquire()
	}
	return queueKey{anonymous: true, shard: l.shard}
}

// queueFor is the line by which the link's copies go to a target, nil where that is none. Anonymous links share plans, and not lanes. Called under
// the lock; l may be nil.
func (l *inboundLink) queueFor(t *planTarget) *sendQueue {
	if !t.isShard {
		return t.queue
	}
	return l.shardQueueFor(t)
}

// shardCache are the lanes of one link, as of a value of Node.pruned.
type shardCache struct {
	to     map[*sendQueue]*sendQueue // by the lane in the plan
	pruned uint64
}

func (l *inboundLink) shardQueueFor(t *planTarget) *sendQueue {
	if l == nil || l.hasTarget {
		return t.queue
	}
	n := l.c.n
	if pruned := n.pruned.Load(); l.shardQueues == nil || l.shardQueues.pruned != pruned {
		l.shardQueues = &shardCache{map[*sendQueue]*sendQueue{}, pruned}
	}
	q := l.shardQueues.to[t.queue]
	if q == nil {
		key := l.shardKey()
		key.terminus = t.queue.terminus
		q = n.queueFor(t.hop, key)
		l.shardQueues.to[t.queue] = q
	}
	return q
}

// shardTable counts the links without a target in each of their lanes.
type shardTable struct {
	mu    sync.Mutex // a leaf
	links [maxShards]int32
}

// acquire gives the first of the lanes with the fewest links: senders that follow each other find theirs attached.
func (x *shardTable) acquire() uint16 {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.Index(x.links[:], slices.Min(x.links[:]))
	x.links[i]++
	return uint16(1 + maxShards + i)
}

// leaveShard frees the lane of a link that is gone, once its last message is over: until then the next sender would wait behind them. Called
// under the lock.
func (l *inboundLink) leaveShard() {
	if l.shard != 0 && l.credit.inFlight == 0 {
		l.c.n.shards.release(l.shard)
		l.shard = 0
	}
}

// release takes back what enter gave.
func (x *shardTable) release(shard uint16) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.links[shard-1-maxShards]--
}

func (q *sendQueue) isShard() bool { return q.outboundLink != nil && q.anonymous }

// shards gives the peer's lanes.
func (p *peer) shards() (all []*sendQueue) {
	p.queuesMu.Lock()
	defer p.queuesMu.Unlock()
	for _, q := range p.queues {
		if q.anonymous {
			all = append(all, q)
		}
	}
	slices.SortFunc(all, func(a, b *sendQueue) int { return cmp.Compare(a.shard, b.shard) })
	return all
}

// refusesShards tells whether the peer turns lanes away: each new sender need not find that out with its first messages.
func (p *peer) refusesShards() bool {
	q := p.refusedShard.Load()
	return q != nil && q.refused.Load()
}

// noteRefusal has the hop of a lane that was refused or closed count as away, unless the lane may join another. Called under the lock.
func (q *sendQueue) noteRefusal() {
	if !q.isShard() || q.retired {
		return
	}
	if q.sent != q.attachment.sentBefore || !slices.ContainsFunc(q.peer.shards(), func(x *sendQueue) bool { return x.l != nil }) {
		q.peer.refusedShard.Store(q)
	}
}

// mergeShard has a lane that the peer gave no link share that of the least busy other lane: a peer may take few links. One that had a link and lost it
// stays apart, as its message may be why. Copies that end by it are added to over. Called under the lock.
func (q *sendQueue) mergeShard(over []*Copy) []*Copy {
	if !q.isShard() || !q.refused.Load() || q.l != nil || q.sent != q.attachment.sentBefore || q.suspects != nil {
		return over
	}
	p := q.peer
	others := slices.DeleteFunc(p.shards(), func(x *sendQueue) bool {
		return x.l == nil || x.terminus != q.terminus || x.l.Credit() == 0 && x.sent == x.attachment.sentBefore
	})
	if len(others) == 0 {
		p.refusedShard.Store(q)
		return over
	}
	other := slices.MinFunc(others, func(a, b *sendQueue) int { return a.Busy() - b.Busy() })
	p.queuesMu.Lock()
	q.merged = other
	p.queuesMu.Unlock()
	q.refused.Store(false)
	p.n.pruned.Add(1)
	return other.adopt(q.takeAll(), over)
}

// takeAll empties the queue and returns its copies. Called under the lock.
func (q *sendQueue) takeAll() []*Copy {
	copies := append(q.removeIf(nil, func(*Copy) bool { return true }), q.delayed...)
	q.addBusy(-int32(len(q.delayed)))
	q.delayed = nil
	q.publishCapacity()
	return copies
}

// adopt takes copies from another queue of the same peer, and adds those that end to over. The queue
// must be neither gone nor retired. Called under the lock.
func (q *sendQueue) adopt(copies, over []*Copy) []*Copy {
	over, _ = q.add(copies, over)
	q.commitAdded()
	q.publishCapacity()
	return over
}

// mergedInto is the lane that the line has joined, else the line itself, which may be nil. Called under the lock, or under peer.linesMu.
func (q *sendQueue) mergedInto() *sendQueue {
	for q != nil && q.isShard() && q.merged != nil {
		q = q.merged
	}
	return q
}

// retireMerged retires the lanes that have joined one that is retired. Only then can they try for links of their own and keep their order.
// Called under the lock.
func (p *peer) retireMerged(q *sendQueue) {
	if !q.isShard() {
		return
	}
	for _, x := range p.shards() {
		if x.merged == q {
			p.retire(x)
		}
	}
}
