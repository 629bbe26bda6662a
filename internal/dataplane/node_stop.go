package dataplane

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// Stop closes the listeners, waits until the messages in flight are settled or ctx ends, and then
// closes all connections. A passed client is closed as soon as it has nothing in flight.
//
// After half of the time until the deadline of ctx, or after 5 s if it has none, clients' new unsettled
// messages are no longer routed, except for replies. They get no outcome. While a hop still works off its
// backlog, that applies only to the messages for that hop, until a tenth of the time is left.
func (n *Node) Stop(ctx context.Context) {
	n.mu.Lock()
	n.stopping = true
	listeners := n.listeners.all
	n.mu.Unlock()
	n.StopListening()
	n.cluster.local.leave()
	n.draining.Store(true)
	hub := n.hub.Load()
	if hub != nil {
		hub.beginLeaving()
	}
	n.hops.markUndialledDown()
	n.passing.links.Stop()
	n.finishWork(ctx)
	n.awaitOutcomes(ctx)
	n.cluster.dismissMembers()
	n.passing.others.Stop()
	closing, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var closed sync.WaitGroup // The listeners close in parallel, since each may wait for a silent client.
	for _, l := range listeners {
		closed.Go(func() { l.Close(closing) })
	}
	closed.Wait()
	for _, s := range n.sources.all() { // The copies that waited for clients have come back by now.
		release := s.lock()
		s.releaseUnseen()
		release()
	}
	if hub != nil {
		hub.leave()
	}
	n.cancel()
	n.running.Wait()
	n.sites.store()
	n.embedding.releaseIfStopped()
	n.edits.await()
	if n.releaseTable != nil {
		n.releaseTable()
	}
}

// DismissPassed closes the passed and relayed clients one after another, evenly over the duration
// spread, while the rest of the node keeps working. A passed client gets grace, from its turn, to
// settle its messages. DismissPassed returns after the last client's turn, or when ctx ends. Call
// it between [Node.StopListening] and [Node.Stop].
func (n *Node) DismissPassed(ctx context.Context, spread, grace time.Duration) {
	n.passing.links.Dismiss(ctx, spread, grace, n.passing.others.Server)
}

// awaitOutcomes gives the last outcomes a moment to reach their senders. It waits only briefly,
// because a message that waits for a route never gets an outcome.
func (n *Node) awaitOutcomes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	waits := func(c *conn) bool {
		c.lock()
		defer c.release()
		return c.memory.inFlight > 0
	}
	for ctx.Err() == nil && slices.ContainsFunc(n.connections(), waits) {
		time.Sleep(5 * time.Millisecond)
	}
}

func (n *Node) inFlight() int {
	total := n.management.Busy() + int(n.unsentLetters.Load()) + n.passing.links.InFlight() + n.embedding.inFlight()
	for _, q := range n.busyQueues() {
		total += q.countWork()
	}
	return total
}

// countWork returns how many of the queue's copies a stop waits for. Those that the next router has handed back only
// wait for a receiver, like held messages. The caller holds no lock.
func (q *sendQueue) countWork() int {
	if !q.is(health.HandedBack) {
		return q.Busy()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if x := q.offers; x != nil && x.step != trusting {
		return q.Busy() - q.waiting.count - len(x.returned)
	}
	return q.Busy()
}
