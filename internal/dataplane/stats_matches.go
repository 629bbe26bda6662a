package dataplane

import (
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// Every route of a group matches each of the group's messages. To spare a message a write for each
// route, a large lookup counts its messages once. That count is added to the routes at each tick, and
// before anyone reads their counters.

// lookup lists the routes that a lookup used. Each counts as matched once for each message.
type lookup struct {
	routes []*routeCount
	nulls  []*routeCount // the null routes that make no copy

	missing []missingRoute // see planner_fanout.go

	pending  atomic.Uint32 // the messages that the routes do not count yet
	lastUsed atomic.Int64  // when the latest of them was counted
	next     *lookup       // see pendingMatches
}

// pendingMatches lists the lookups whose pending is not 0.
type pendingMatches struct {
	first atomic.Pointer[lookup]
	mu    sync.Mutex // makes a reader wait for a flush that has begun
}

// countMatches counts n messages for the routes of a lookup. The caller holds the lock.
func (c *conn) countMatches(l *lookup, n uint32) {
	if len(l.routes) > pick.MaxSmall {
		c.node.stats.routes.pending.add(l, n, c.clock())
	} else {
		for _, r := range l.routes {
			c.tally(r).matched += n
		}
	}
	for _, r := range l.nulls {
		c.tally(r).delivered += n
	}
}

func (x *pendingMatches) add(l *lookup, n uint32, at int64) {
	l.lastUsed.Store(at)
	isListed := l.pending.Add(n) != n
	for !isListed {
		l.next = x.first.Load()
		isListed = x.first.CompareAndSwap(l.next, l)
	}
}

// flushMatches adds the pending counts to their routes.
func (c *routeCounts) flushMatches() {
	c.pending.mu.Lock()
	defer c.pending.mu.Unlock()
	var other routeTally
	for next := c.pending.first.Swap(nil); next != nil; {
		l := next
		next = l.next
		l.next = nil
		n := l.pending.Swap(0) // From here on, a connection may list the lookup again.
		for _, r := range l.routes {
			t := routeTally{route: r, matched: n}
			t.add(l.lastUsed.Load(), &c.active, &other)
		}
	}
	other.addTo(&c.other)
}
