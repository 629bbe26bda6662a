package dataplane

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A reply queue lasts as long as its caller. The node's clock asks for each queue whether that is still there:
//
//	the caller is                  it has gone when
//	a link of this router          that link has ended
//	a request of an adapter        the adapter no longer awaits its reply
//	at an earlier router           that router says so (replyqueue_watch.go), or it has sent no request for pathLife
//
// A lost connection to an earlier router ends no queue, so its replies wait at the broker until that router is back.

// replyQueueSet is the node's part for the reply queues of all brokers.
type replyQueueSet struct {
	node    *Node
	aliases replyAliases
	watches callerWatches

	mu  sync.Mutex // guards all; a leaf lock
	all map[*replyQueue]struct{}
}

// replyAwaiter is a Scheme whose requests have reply addresses of their own, of the form $reply/<node id>/<adapter>/….
type replyAwaiter interface {
	// AwaitsReply reports whether a request with that address is unanswered. It is called without a lock.
	AwaitsReply(address string) bool
}

func (x *replyQueueSet) init(n *Node) {
	x.node = n
	x.aliases.node = n
	x.all = map[*replyQueue]struct{}{}
	x.watches.init(n)
}

func (x *replyQueueSet) add(q *replyQueue) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all[q] = struct{}{}
}

func (x *replyQueueSet) remove(q *replyQueue) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.all, q)
}

// byConn returns all queues by their connections.
func (x *replyQueueSet) byConn() map[*conn][]*replyQueue {
	x.mu.Lock()
	defer x.mu.Unlock()
	queues := map[*conn][]*replyQueue{}
	for q := range x.all {
		queues[q.conn] = append(queues[q.conn], q)
	}
	return queues
}

// mayHaveCaller reports whether a reply to an address could arrive. It may be called under a connection's lock.
func (x *replyQueueSet) mayHaveCaller(address string) bool {
	n := x.node
	if !n.isOwnReplyAddress(address) {
		return n.replies.linkTo(address) != nil
	}
	return n.dynamic.find(address) != nil || isAdaptersReplyAddress(address)
}

func isAdaptersReplyAddress(address string) bool { return strings.Count(address, "/") > 2 }

// hasCallerGone reports whether an address is known to have ended. Only the node's clock calls it.
func (x *replyQueueSet) hasCallerGone(address string) bool {
	n := x.node
	switch {
	case !n.isOwnReplyAddress(address):
		return x.watches.hasGone(address)
	case !isAdaptersReplyAddress(address):
		return n.dynamic.find(address) == nil
	}
	return !slices.ContainsFunc(slices.Collect(maps.Values(n.schemes)), func(s Scheme) bool {
		awaiter, ok := s.(replyAwaiter)
		return ok && awaiter.AwaitsReply(address)
	})
}

// tick ends the queues that are no longer needed. The node's clock calls it.
func (x *replyQueueSet) tick(at int64) {
	for c, queues := range x.byConn() {
		hasGone := make([]bool, len(queues))
		for i, q := range queues {
			hasGone[i] = x.hasCallerGone(q.caller)
		}
		c.lock()
		for i, q := range queues {
			q.check(at, hasGone[i])
		}
		c.dialled.lastUse = at
		c.release()
	}
	x.watches.tick()
	x.aliases.sweep(at)
}

// replyQueueTimeout is how long requests wait for a broker's answer, before they go without a queue.
const replyQueueTimeout = 20 * time.Second

// check ends the queue if that is due. The caller holds the lock.
func (q *replyQueue) check(at int64, hasCallerGone bool) {
	isForgotten := at-q.usedAt >= int64(pathLife) && !q.conn.node.isOwnReplyAddress(q.caller)
	switch l := q.link.link; {
	case l == nil:
	case hasCallerGone, isForgotten:
		l.Detach(nil)
	case q.name == "" && at-q.askedAt >= int64(replyQueueTimeout):
		l.Detach(&engine.LinkError{Condition: wire.CondDetachForced, Text: "the attach was not answered in time"})
	case q.alias != 0:
		q.conn.dialled.recovery.attachDue = true // A member may have been awaited for long enough.
	}
}

// resumeRequests sends the requests that have waited for the members to learn an alias. The caller holds no lock.
func (x *replyQueueSet) resumeRequests() {
	for c := range x.byConn() {
		c.transport.Do(func() { c.dialled.recovery.attachDue = true })
	}
}

// hasReplyQueues reports whether replies may still come by the connection. The caller holds the lock.
func (c *conn) hasReplyQueues() bool {
	return c.replies.broker != nil && len(c.replies.broker.byCaller) > 0
}
