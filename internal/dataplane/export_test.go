package dataplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"syscall"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Reachable tells whether a hop would go back to a place.
func Reachable(ctx context.Context, address string) bool {
	return reachable(ctx, amqp.DialOptions{Address: address, Engine: engine.Config{ContainerID: "visitor"}}, nil)
}

// SendQueues is the number of send queues to dialled hops.
func (n *Node) SendQueues() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.hops.queues)
}

// StreamEarly has the node stream every message over 1 MiB, as the smallest budget does. Before any message comes.
func (n *Node) StreamEarly() { n.largestWhole = minStreamFrom }

// Traces returns the node's traces.
func (n *Node) Traces() *admin.Traces { return n.traces }

// Peers is the number of peers that the node keeps.
func (n *Node) Peers() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.hops.peers)
}

// CountReceivers includes those whose attach is not answered yet.
func (n *Node) CountReceivers() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.receivers)
}

// HasWaitingReader reports whether AwaitRoom has blocked a connection's reader.
func (n *Node) HasWaitingReader() bool {
	return slices.ContainsFunc(n.connections(), func(c *conn) bool {
		c.lock()
		defer c.release()
		return c.memory.wakeReader != nil && c.memory.mayWait.Load()
	})
}

// Sockets is the number of clients' sockets that count against the limit.
func (n *Node) Sockets() int64 { return n.listeners.sockets.Load() }

// FillPlans has the node be as if other links kept all the plans that they may, until undo is called.
func (n *Node) FillPlans() (undo func()) {
	n.plans.inLinks.Add(allPlans)
	return func() { n.plans.inLinks.Add(-allPlans) }
}

// Plans is how many plans were made.
func (n *Node) Plans() uint64 { return n.stats.count.plans.Load() }

// CountedRoutes is the number of routes that have counters.
func (n *Node) CountedRoutes() int {
	n.stats.routes.mu.Lock()
	defer n.stats.routes.mu.Unlock()
	return len(n.stats.routes.byID)
}

// JudgeChangesBy puts f in the place of routetable.Snapshot.ChangedSince. Before any message comes.
func (n *Node) JudgeChangesBy(f func(s *routetable.Snapshot, generation uint64, name string) bool) {
	n.plans.changedSince = f
}

var sharedRecentAddresses [recentBuckets]recentBucket

// ShareRecentAddresses saves a short-lived node the half megabyte of its own record. Call it before any message comes.
func (n *Node) ShareRecentAddresses() { n.stats.recent.buckets.Store(&sharedRecentAddresses) }

// ConsistencyCheck recounts the invariants of a node that has stopped, and says what is wrong.
func (n *Node) ConsistencyCheck() error {
	n.mu.Lock()
	if clients, sockets := len(n.conns), n.listeners.sockets.Load(); clients != 0 || sockets != 0 || len(n.listeners.hosts.count) != 0 {
		n.mu.Unlock()
		return fmt.Errorf("%d clients, %d sockets and %d hosts are still counted", clients, sockets, len(n.listeners.hosts.count))
	}
	busy := 0
	for q := range n.hops.queues {
		if b := q.Busy(); b < 0 {
			n.mu.Unlock()
			return fmt.Errorf("the line to %s has %d copies", q.hop.Text, b)
		} else {
			busy += b
		}
	}
	for _, r := range n.receivers {
		if b := r.Busy(); b != 0 {
			n.mu.Unlock()
			return fmt.Errorf("the receiver %s is gone and has %d copies", r.origin(), b)
		}
	}
	for key, p := range n.hops.peers {
		if p.removed || p.key != key {
			n.mu.Unlock()
			return fmt.Errorf("the peer %s is given up and on the list", p.endpoint.Text)
		}
	}
	n.mu.Unlock()
	n.stats.routes.sweep(n.table)
	s := n.table.Snapshot()
	underway := 0
	n.stats.routes.mu.Lock()
	defer n.stats.routes.mu.Unlock()
	if len(n.stats.routes.byID) > s.Len() {
		return fmt.Errorf("%d rows have counters, the table has %d", len(n.stats.routes.byID), s.Len())
	}
	for r := range s.Routes() {
		c := n.stats.routes.byID[r.ID]
		if c == nil || r.Address == routetable.NullAddress {
			continue
		}
		copied, over := c.copied.Load(), c.delivered.Load()+c.released.Load()+c.dropped.Load()
		if over > copied {
			return fmt.Errorf("row %s --> %s: %d copies, and outcomes of %d", r.Pattern, r.Address, copied, over)
		}
		underway += int(copied - over)
	}
	if underway > busy {
		return fmt.Errorf("%d copies of rows have no outcome, and the lines have %d", underway, busy)
	}
	return nil
}

// CutPeers breaks the connections to dialled peers.
func (n *Node) CutPeers() {
	peers := n.hops.allPeers()
	for _, p := range peers {
		p.mu.Lock()
		c := p.conn
		p.mu.Unlock()
		if c != nil {
			c.transport.Abort(errors.New("cut"))
			<-c.transport.Done()
		}
	}
}

// ServeConn takes a client's connection as a listener does, and returns when it is over.
func (n *Node) ServeConn(nc net.Conn) {
	if !n.listeners.reserveSocket(nc) {
		nc.Close()
		return
	}
	c := n.listeners.take(nc, &listener{})
	n.listeners.connEnded(c, c.Serve())
	n.listeners.releaseSocket(nc, nil)
}

// StreamBytes is what large messages have in memory and are not going to move to the spool.
func (n *Node) StreamBytes() (bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.streams {
		s.mu.Lock()
		bytes += len(s.first) + len(s.chunks)*chunkSize
		s.mu.Unlock()
	}
	return bytes
}

// Tick has the clock tick now.
func (n *Node) Tick() { n.clock.schedule(func() { n.clock.tick(now()) }) }

// Kept counts what the node keeps for connections and links, by kind; kinds of which it keeps none are left out.
func (n *Node) Kept() map[string]int {
	kept := map[string]int{"copies": n.inFlight(), "watches": n.core.Watches(), "plans": int(n.plans.inLinks.Load()), "memory": int(n.account.Used())}
	for class, links := range n.Stats().Links {
		kept["links: "+class] = int(links)
	}
	n.hops.shards.mu.Lock()
	kept["lanes"] = int(slices.Max(n.hops.shards.users[:]))
	n.hops.shards.mu.Unlock()
	for _, c := range n.connections() {
		c.lock()
		kept["bytes"] += int(c.memory.inFlight)
		c.release()
	}
	n.replies.mu.Lock()
	kept["ways back"] = len(n.replies.nodes) + n.replies.recent.Len() + len(n.replies.containers) + int(n.replies.containerRoutes.Load())
	n.replies.mu.Unlock()
	n.mu.Lock()
	kept["connections"], kept["receivers"], kept["followers"] = len(n.conns), len(n.receivers), len(n.cursors)
	kept["limited"], kept["held"], kept["streams"] = len(n.watched), len(n.blocked), len(n.streams)
	n.mu.Unlock()
	maps.DeleteFunc(kept, func(_ string, count int) bool { return count == 0 })
	return kept
}

// QueueLengths tells how many copies wait, by the id of each receiver.
func (n *Node) QueueLengths() map[uint64]int32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	lengths := map[uint64]int32{}
	for _, r := range n.receivers {
		lengths[r.id] = r.level.copies.Load()
	}
	return lengths
}

// RetireQueues does to the send queues of dialled hops what the clock does when nothing has used them for long.
func (n *Node) RetireQueues() {
	n.mu.Lock()
	queues := slices.Collect(maps.Keys(n.hops.queues))
	n.mu.Unlock()
	for _, q := range queues {
		q.mu.Lock()
		q.peer.retire(q)
		q.unlock()
	}
}

// BlockedLinks is the number of links that the send queues of receivers remember, as blocked.
func (n *Node) BlockedLinks() (links int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.receivers {
		r.level.mu.Lock()
		links += len(r.level.blocked)
		r.level.mu.Unlock()
	}
	return links
}

// FillParts has each connection be as if other links had begun so many messages that only some bytes are left.
func (n *Node) FillParts(left int) {
	for _, c := range n.connections() {
		c.lock()
		c.reassembly.bytes += int(min(maxPartialBytes, n.budget.Limit())) - left
		c.release()
	}
}

// HasQuarantine reports whether copies for some peer are in quarantine.
func (n *Node) HasQuarantine() bool {
	peers := n.hops.allPeers()
	return slices.ContainsFunc(peers, func(p *peer) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.quarantine != nil
	})
}

// CheckStoredSource returns an error if a valid stored source changes when it is stored again.
func CheckStoredSource(name, text string) error {
	s, err := pull.ParseObject(name, text)
	if err != nil {
		return nil
	}
	if again, err := pull.ParseObject(name, s.ObjectText()); err != nil || !again.Equals(&s) {
		return fmt.Errorf("%+v became %+v: %v", s, again, err)
	}
	return nil
}

// ReceiverLinks is the number of attached receivers. It takes no lock.
func (n *Node) ReceiverLinks() int64 { return int64(n.stats.count.by.links[linkReceiver].Load()) }

// FillDisk has the node's state directory refuse values of at least a size, until free is called.
func (n *Node) FillDisk(size int) (free func()) {
	set := func(write func(string, []byte) error) {
		n.cluster.storeMu.Lock()
		defer n.cluster.storeMu.Unlock()
		n.cluster.writeValue = write
	}
	set(func(name string, value []byte) error {
		if len(value) >= size {
			return syscall.ENOSPC
		}
		return n.table.WriteValue(name, value)
	})
	return func() { set(n.table.WriteValue) }
}

// StallGapRecord keeps the node from writing which members have missed messages.
func (n *Node) StallGapRecord() (resume func()) {
	n.cluster.storeMu.Lock()
	return n.cluster.storeMu.Unlock
}

// TestCore returns the core that the node was made with.
func (n *Node) TestCore() *admin.Core { return n.core }

// Recheck routes the held messages now, as the clock does soon after a change of the table.
func (n *Node) Recheck() { n.recheckWatched(now()) }

// ResumeSource is routectl source resume. It reports whether the source tries a message again.
func (n *Node) ResumeSource(name string) bool { return n.sources.resumeHere(name).WasPaused }

// EmptySeconds returns the attribute emptySeconds of the node's only source.
func (n *Node) EmptySeconds() uint64 {
	return sourceEntity{set: &n.sources}.List()[0]["emptySeconds"].(uint64)
}

// TestPredict predicts the next message to a name with a table that need not be the node's. It also
// returns the places that get a required copy.
func (n *Node) TestPredict(table *routetable.Snapshot, name string, property func(string) (string, bool)) (pick.Prediction, []string) {
	f := n.observer.newView(table).predict(supposedMessage{name: name, property: property})
	f.hops = slices.DeleteFunc(f.hops, func(t *planTarget) bool {
		return t.optional || !t.present() || !slices.Contains(f.Hops, viewOfTarget(t).text)
	})
	return f.Prediction, f.places()
}

// TestWarnOfDrain returns the warnings of a drain that is only supposed.
func (n *Node) TestWarnOfDrain(address string) []string {
	hop, _ := pick.ParseDrained(address)
	return n.hops.warnOfDrain(hop, true)
}

// ReplyKey returns the key that the node shows to a peer with that id.
func (n *Node) ReplyKey(peer string) string { return n.replies.key(peer) }
