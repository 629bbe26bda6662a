package dataplane

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/hopconfig"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// hopSet has the hops that the node dials: their settings, a peer for each endpoint, and the send
// queues of those peers.
//
// A peer is idle until a copy needs it. It is then dialled, and is up, or down and redialled with
// back-off. It is removed when it has had no queue for a while. A send queue may also be slow,
// blocked, silent or drained; its route then counts as down.
//
// A message's path calls queueFor when its plan is made, and reads pruned to see whether that plan
// still holds. The clock ticks each peer. Sources, passed links and members dial by dialOptions.
type hopSet struct {
	node     *Node
	settings atomic.Pointer[hopSettings]
	drained  atomic.Pointer[pick.Drains] // written under Node.mu
	ownLinks atomic.Pointer[ownLinks]    // written under Node.mu
	pruned   atomic.Uint64               // increases when a peer's queue is replaced, which invalidates plans

	// Message routes, sources and passed links share addresses, so what one of them learns of an
	// address serves the others.
	addresses    *failover.Tracker
	routed       routedHops
	shards       shardTable
	containerIDs hopconfig.ContainerIDs

	// Node.mu guards these.
	peers  map[string]*peer // keyed by peerKey
	queues map[*sendQueue]struct{}
}

func (hs *hopSet) init(n *Node) {
	hs.node = n
	hs.settings.Store(newHopSettings(n.options.Hops))
	hs.drained.Store(&pick.Drains{})
	hs.ownLinks.Store(&ownLinks{})
	hs.routed.table = n.table
	hs.addresses = failover.NewTracker(failover.Options{
		Log: n.log, Wanted: hs.routed.among, Cleared: func(hop string) { n.passing.links.EndOutage(hop) },
	})
	hs.shards.byTarget = map[string]targetShard{}
	hs.peers = map[string]*peer{}
	hs.queues = map[*sendQueue]struct{}{}
}

func (hs *hopSet) allPeers() []*peer {
	hs.node.mu.Lock()
	defer hs.node.mu.Unlock()
	return slices.Collect(maps.Values(hs.peers))
}

// markUndialledDown keeps copies from failing over to a hop that the node is not dialling. A node that
// stops begins no new dial, so they would wait there although their own hop returns.
func (hs *hopSet) markUndialledDown() {
	for _, p := range hs.allPeers() {
		p.mu.Lock()
		if p.isHop() && !p.running {
			p.down.Store(true)
		}
		p.mu.Unlock()
	}
}

func peerKey(hop *routetable.Hop) string {
	return fmt.Sprintf("%s|%q|%q|%t%t|%s|%d", hop.Scheme, hop.User, hop.Password, hop.HasUser, hop.HasPass, hop.Host, hop.Port)
}

// peerFor returns the peer for a hop's endpoint and credentials, and creates it if necessary.
func (hs *hopSet) peerFor(hop *routetable.Hop) *peer {
	key := peerKey(hop)
	hs.node.mu.Lock()
	defer hs.node.mu.Unlock()
	p := hs.peers[key]
	if p == nil {
		p = &peer{node: hs.node, key: key, endpoint: *hop, queues: map[queueKey]*sendQueue{}, count: hs.node.stats.hopCountFor(endpointText(hop))}
		p.owner = p
		p.wake = make(chan struct{}, 1)
		p.followAddresses()
		hs.peers[key] = p
	}
	return p
}

// lockPeer returns the peer for a hop, with its lock held.
func (hs *hopSet) lockPeer(hop *routetable.Hop) *peer {
	for {
		p := hs.peerFor(hop)
		p.mu.Lock()
		if !p.removed {
			return p
		}
		p.mu.Unlock()
	}
}

// routerIDs returns the node ids of the routers that the node has dialled as hops.
func (hs *hopSet) routerIDs() map[string]bool {
	ids := map[string]bool{}
	for _, p := range hs.allPeers() {
		if known := p.nodeIDs.Load(); known != nil && p.isHop() {
			ids[(*known)[0]] = true
		}
	}
	return ids
}

// isRouter reports whether a hop has answered with a node id.
func (hs *hopSet) isRouter(hop *routetable.Hop, nodeID string) bool {
	hs.node.mu.Lock()
	p := hs.peers[peerKey(hop)]
	hs.node.mu.Unlock()
	if p == nil {
		return false
	}
	known := p.nodeIDs.Load()
	return known != nil && slices.Contains(*known, nodeID)
}

// maxChosen limits the peers that senders can create by a direct URL or a capture. Once the node
// has this many peers, senders can add no more.
const maxChosen = 1000

// mayChoose reports whether a sender may cause the hop's peer to be dialled.
func (hs *hopSet) mayChoose(hop *routetable.Hop) bool {
	key := peerKey(hop)
	hs.node.mu.Lock()
	defer hs.node.mu.Unlock()
	return len(hs.peers) < maxChosen || hs.peers[key] != nil
}

// queueFor returns the send queue to a dialled hop.
func (hs *hopSet) queueFor(hop *routetable.Hop, k queueKey) *sendQueue {
	for {
		if q := hs.peerFor(hop).queueFor(hop, k); q != nil {
			return q
		}
	}
}

func (hs *hopSet) addQueue(q *sendQueue) {
	hs.node.mu.Lock()
	hs.queues[q] = struct{}{}
	hs.markDrained(q)
	hs.node.mu.Unlock()
}

func (hs *hopSet) removeQueue(q *sendQueue) {
	hs.node.mu.Lock()
	delete(hs.queues, q)
	if links := *hs.ownLinks.Load(); len(links) > 0 {
		if h := q.drainedHop(); links[h.Endpoint][h.Target] && !hs.drains()[h] {
			hs.listOwnLinks()
			hs.pruned.Add(1)
		}
	}
	hs.node.mu.Unlock()
}
