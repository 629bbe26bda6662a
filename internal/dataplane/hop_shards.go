package dataplane

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A hop without a name leads to the peer's anonymous terminus. On a single link, one slow receiver or
// large message would hold up all senders, so there are several links, called shards. An inbound link
// always uses the same shard, which keeps its order. Shard 0 is for inlets. The next maxShards are
// for targets, and the last maxShards for anonymous links. Two targets, or two anonymous links, share
// a shard only when all are in use. At a router, a further target then gets a link of its own, since a
// message that waits there for its receiver holds up its link.
//
// For example, three clients send to "orders" and one to "audit", all by a route to amqp://broker,
// and their messages have a "to". The three share one shard and the fourth has another, so a large
// audit message delays no order.

const maxShards = 255

// depthProperty is a property of a router's link to another. It says how many routers the link's messages have passed
// before the sending one. Each depth has links of its own, so a link only waits for the credit of deeper ones. In a ring,
// shared links would wait for each other.
const depthProperty = wire.Symbol("fingerpost-depth")

// maxDepth bounds the links for one target.
const maxDepth = 32

// queueKeyFor returns the key of the queue that takes the link's messages to a hop under plan p. If
// the hop has no name and the message no address, the target is the address that the message was
// routed by. The caller holds the lock.
func (l *inboundLink) queueKeyFor(hop *routetable.Hop, p *plan, hasTo bool) queueKey {
	switch {
	case hop.HasName:
		return l.targetKey(hop.Name)
	case !hasTo:
		return l.targetKey(p.address)
	case l.conn.node.hops.peerFor(hop).noRelay.Load():
		return l.targetKey(targetFor(p.name, p.address))
	}
	return l.shardKey()
}

// targetKey returns the key of the queue that takes the link's messages to a target. l may be nil.
func (l *inboundLink) targetKey(target string) queueKey {
	if l == nil {
		return queueKey{target: target}
	}
	return queueKey{target: target, depth: l.handBack.depth}
}

// shardKey returns the key of the link's shard. The caller holds the lock.
func (l *inboundLink) shardKey() queueKey {
	if l.link != nil && l.shard == 0 { // Inlets and detached links acquire no shard.
		l.shard, l.sharesShard = l.conn.node.hops.shards.acquire(l.shardUser())
	}
	return queueKey{anonymous: true, shard: l.shard, depth: l.handBack.depth}
}

// shardUser returns the target for which the link has its shard, or "". Another router's shard for a target
// stands for that target.
func (l *inboundLink) shardUser() string { return cmp.Or(l.target, l.handBack.shardName) }

// memberShardKey is shardKey for a member, where every target has its own shard.
func (l *inboundLink) memberShardKey() queueKey {
	if l.link != nil && l.hasTarget {
		return queueKey{anonymous: true, shard: 1, target: l.target}
	}
	return l.shardKey()
}

// shardCache holds one link's shards. It is valid while hopSet.pruned equals pruned.
type shardCache struct {
	to     map[*sendQueue]*sendQueue // keyed by the plan's shard
	pruned uint64
}

// shardQueueFor returns the link's shard for a target. Links may share plans but not shards. The
// caller holds the lock; l may be nil.
func (l *inboundLink) shardQueueFor(t *planTarget) *sendQueue {
	if l == nil || (l.hasTarget && (t.member != nil || (l.shard == t.queue.shard && !l.sharesShard))) {
		return t.queue
	}
	n := l.conn.node
	if pruned := n.hops.pruned.Load(); l.shardQueues == nil || l.shardQueues.pruned != pruned {
		l.shardQueues = &shardCache{map[*sendQueue]*sendQueue{}, pruned}
	}
	q := l.shardQueues.to[t.queue]
	if q == nil {
		key := l.shardKey()
		key.terminus = t.queue.terminus
		if p := t.queue.peer; p.member != nil {
			// If the connection has ended, t.queue refuses the copy.
			q = cmp.Or(p.queueFor(&p.endpoint, key), t.queue)
		} else {
			if l.sharesShard && p.isRouter.Load() {
				key.target = l.shardUser()
			}
			q = n.hops.queueFor(t.hop, key)
		}
		l.shardQueues.to[t.queue] = q
	}
	return q
}

// shardTable counts the users of each shard.
type shardTable struct {
	mu       sync.Mutex             // a leaf
	users    [1 + 2*maxShards]int32 // per shard, the number of targets or anonymous links
	byTarget map[string]targetShard
}

// targetShard is the shard of a target, for as long as links to that target use it.
type targetShard struct {
	shard    uint16
	links    int
	isShared bool // another target has had the shard first
}

// acquire returns the shard of a target, or a shard for an anonymous link if target is "". A new
// user gets a shard with the fewest users. The search begins at the target's hash, so that
// successive senders usually find the shard already attached.
func (x *shardTable) acquire(target string) (shard uint16, isShared bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.byTarget[target]
	if s.links == 0 {
		first := 1 + maxShards*int(bit(target == ""))
		users := x.users[first:][:maxShards]
		i := int(crc32.ChecksumIEEE(bytesOf(target)) % maxShards)
		for fewest := slices.Min(users); users[i] != fewest; {
			i = (i + 1) % maxShards
		}
		s.isShared = users[i] > 0
		users[i]++
		s.shard = uint16(first + i)
	}
	s.links++
	if target != "" {
		x.byTarget[target] = s
	}
	return s.shard, s.isShared
}

// leaveShard frees the shard of a detached link after its last message has ended. If it were freed
// earlier, the next sender would wait behind those messages. The caller holds the lock.
func (l *inboundLink) leaveShard() {
	if l.shard == 0 || l.credit.inFlight != 0 {
		return
	}
	x := &l.conn.node.hops.shards
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.byTarget[l.shardUser()]; s.links > 1 {
		x.byTarget[l.shardUser()] = targetShard{s.shard, s.links - 1, s.isShared}
	} else {
		x.users[l.shard]--
		delete(x.byTarget, l.shardUser())
	}
	l.shard = 0
}

func (q *sendQueue) isShard() bool { return q.outboundLink != nil && q.anonymous }

// shards returns the peer's shards in order.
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
