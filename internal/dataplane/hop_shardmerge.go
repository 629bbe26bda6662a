package dataplane

import "slices"

// A peer may allow fewer links than the node has shards. A shard that gets no link is therefore merged
// into one that has a link, and its senders only lose their isolation.
//
// For example, a broker accepts the links of the shards 3 and 8, and refuses that of 12. The copies
// of 12 move to the less busy of the two, and so do its later copies. When that shard is retired, 12
// is retired with it, and may ask for a link again. If no shard has a link, the hop counts as down.

// refusesShards reports whether the peer has refused a shard's link. Remembering this for the whole
// peer saves each new sender from discovering it with its first messages.
func (p *peer) refusesShards() bool {
	q := p.refusedShard.Load()
	return q != nil && q.refused.Load()
}

// noteRefusal makes the hop of a refused or closed shard count as down, unless the shard can be
// merged into another. The caller holds the lock.
func (q *sendQueue) noteRefusal() {
	if !q.isShard() || q.retired {
		return
	}
	if q.hasCarried() || !slices.ContainsFunc(q.peer.shards(), func(x *sendQueue) bool { return x.link != nil }) {
		q.peer.refusedShard.Store(q)
	}
}

// mergeShard merges a shard that got no link into the least busy other shard, since a peer may
// allow only a few links. A shard that had a link and lost it stays separate, as one of its
// messages may be the cause. Copies that end are appended to over. The caller holds the lock.
func (q *sendQueue) mergeShard(over []*Copy) []*Copy {
	isRefusedShard := q.isShard() && q.refused.Load() && q.link == nil
	if !isRefusedShard || q.hasCarried() || q.suspects != nil {
		return over
	}
	p := q.peer
	others := slices.DeleteFunc(p.shards(), func(x *sendQueue) bool {
		works := x.link != nil && (x.link.Credit() != 0 || x.hasCarried())
		return !works || x.terminus != q.terminus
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
	p.node.hops.pruned.Add(1)
	return other.adopt(q.takeAll(), over)
}

// takeAll empties the queue and returns its copies. The caller holds the lock.
func (q *sendQueue) takeAll() []*Copy {
	defer q.publishCapacity()
	return append(q.removeIf(nil, func(*Copy) bool { return true }), q.takeDelayed()...)
}

// takeDelayed removes the delayed copies, and returns them. The caller holds the lock.
func (q *sendQueue) takeDelayed() (copies []*Copy) {
	copies = q.delayed
	q.delayed = nil
	q.addBusy(-int32(len(copies)))
	return copies
}

// adopt takes copies from another queue of the same peer, and appends the copies that end to over.
// The queue must be neither gone nor retired. The caller holds the lock.
func (q *sendQueue) adopt(copies, over []*Copy) []*Copy {
	over, _ = q.add(copies, over)
	q.commitAdded()
	q.publishCapacity()
	return over
}

// mergedInto returns the shard that q was merged into, or else q, which may be nil. The caller holds
// the lock or peer.queuesMu.
func (q *sendQueue) mergedInto() *sendQueue {
	for q != nil && q.isShard() && q.merged != nil {
		q = q.merged
	}
	return q
}

// retireMerged retires the shards that were merged into a retired shard. Only then can they try to
// attach their own links without reordering messages. The caller holds the lock.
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
