package dataplane

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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
	watches watchedCallers

	isResumeDue atomic.Bool // see scheduleResume

	mu  sync.Mutex                         // guards all; a leaf lock
	all map[*conn]map[*replyQueue]struct{} // has no empty set
}

// replyAwaiter is a Scheme whose requests have reply addresses of their own, of the form $reply/<node id>/<adapter>/….
type replyAwaiter interface {
	// AwaitsReply reports whether a request with that address is unanswered. It is called without a lock.
	AwaitsReply(address string) bool
}

func (x *replyQueueSet) init(n *Node) {
	x.node = n
	x.aliases.node = n
	x.all = map[*conn]map[*replyQueue]struct{}{}
	x.watches.init()
}

func (x *replyQueueSet) add(q *replyQueue) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all[q.conn] == nil {
		x.all[q.conn] = map[*replyQueue]struct{}{}
	}
	x.all[q.conn][q] = struct{}{}
}

func (x *replyQueueSet) remove(q *replyQueue) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.all[q.conn], q)
	if len(x.all[q.conn]) == 0 {
		delete(x.all, q.conn)
	}
}

// byConn returns all queues by their connections.
func (x *replyQueueSet) byConn() map[*conn][]*replyQueue {
	x.mu.Lock()
	defer x.mu.Unlock()
	queues := map[*conn][]*replyQueue{}
	for c, set := range x.all {
		queues[c] = slices.Collect(maps.Keys(set))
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

// isNameKnown reports whether the members and the earlier routers know an alias. A slow one is not awaited for long.
func (x *replyQueueSet) isNameKnown(alias uint64, w *callerWatch, since int64) bool {
	return (w.isAnswered() && x.aliases.hasSpread(alias)) || now()-since >= int64(maxCatchUp)
}

// hasCallerGone reports whether an address is known to have ended. Only the node's clock calls it.
func (x *replyQueueSet) hasCallerGone(address string, w *callerWatch) bool {
	n := x.node
	switch {
	case w != nil:
		return w.check()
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
			hasGone[i] = x.hasCallerGone(q.caller, q.watch)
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
	isForgotten := at-q.usedAt >= int64(pathLife) && q.watch != nil
	switch {
	case q.hasEnded:
	case hasCallerGone, isForgotten:
		q.end(nil)
	case q.name == "" && at-q.askedAt >= int64(replyQueueTimeout):
		q.end(&engine.LinkError{Condition: wire.CondDetachForced, Text: "the attach was not answered in time"})
	case !q.isKnown && q.isReady():
		q.conn.dialled.recovery.attachDue = true // A router may have been awaited for long enough.
	}
}

// scheduleResume has the clock call resumeRequests soon, once for all the calls until then.
func (x *replyQueueSet) scheduleResume() {
	if !x.isResumeDue.Swap(true) {
		x.node.clock.schedule(x.resumeRequests)
	}
}

// resumeRequests sends the requests that have waited for other routers to learn an alias, here and at later routers.
func (x *replyQueueSet) resumeRequests() {
	x.isResumeDue.Store(false)
	x.watches.answer()
	x.mu.Lock()
	conns := slices.Collect(maps.Keys(x.all))
	x.mu.Unlock()
	for _, c := range conns {
		c.transport.Do(func() { c.dialled.recovery.attachDue = true })
	}
}

// hasReplyQueues reports whether replies may still come by the connection. The caller holds the lock.
func (c *conn) hasReplyQueues() bool {
	return c.replies.broker != nil && len(c.replies.broker.byCaller) > 0
}
