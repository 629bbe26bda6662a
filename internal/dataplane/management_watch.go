package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// These bound what is in flight to one watcher.
const (
	maxWatchMessages = 32
	maxWatchBytes    = 4 << 20
)

// watchPause is the pause after a watcher has failed to take a message.
const watchPause = time.Second

// watch starts a goroutine that sends the messages of a watch or a trace. The goroutine ends no
// later than when the channel over is closed.
func (d *managementEndpoint) watch(w admin.Feed, over <-chan struct{}) {
	x := &watcher{node: d.node, feed: w, mark: w.Mark(), outcomes: make(chan watchOutcome, maxWatchMessages)}
	if !d.node.start(func() { defer w.Close(); x.run(over) }) {
		w.Close()
	}
}

// watchesAs records that the client has begun a watch that needs a role.
func (c *conn) watchesAs(role access.Role) {
	c.lock()
	defer c.release()
	c.watchRole = max(c.watchRole, role)
	c.checkWatchRole()
}

// traces records that the client has begun a trace of a pattern.
func (c *conn) traces(pattern string) {
	c.lock()
	if !slices.Contains(c.traced, pattern) {
		c.traced = append(c.traced, pattern)
	}
	c.release()
	c.watchesAs(access.RoleOperator)
}

// checkWatchRole closes the connection of a client that has lost the rights for its watch or trace, so
// that the client learns that the watch has ended. The caller holds the lock.
func (c *conn) checkWatchRole() {
	if c.caller.Role < c.watchRole || slices.ContainsFunc(c.traced, func(p string) bool { return !c.account.Scope().Covers(p) }) {
		c.transport.CloseLocked(&engine.ConnectionError{
			Condition: wire.CondUnauthorizedAccess,
			Text:      "this user has lost the rights that it began a watch or a trace with",
		})
	}
}

// watcher sends a feed to one client, no faster than the client accepts it. The rest waits in w,
// which is bounded.
type watcher struct {
	node     *Node
	feed     admin.Feed
	outcomes chan watchOutcome // has a slot for each message in flight

	inFlight int
	bytes    int
	last     uint64 // the number of the last message sent
	valid    uint64 // outcomes up to this number are ignored, since their content is sent again
	mark     uint64 // the position that the client has acknowledged
}

type watchOutcome struct {
	number, mark uint64
	size         int
	kind         wire.StateKind
}

// run returns when the reply-to link is gone or rejects a message, over is closed, or the node stops.
func (x *watcher) run(over <-chan struct{}) {
	var pause <-chan time.Time
	for !x.node.draining.Load() {
		if pause == nil && !x.send() {
			return
		}
		select {
		case <-x.feed.Ready():
		case <-pause:
			pause = nil
		case o := <-x.outcomes:
			x.inFlight--
			x.bytes -= o.size
			switch {
			case o.kind == wire.Accepted:
				if o.number > x.valid {
					x.mark = o.mark
				}
			case o.kind == wire.Rejected || !x.node.leadsToLink(x.feed.ReplyTo()):
				return
			// The client did not accept the message in time, so it is lost.
			case o.number > x.valid:
				x.feed.Missed(x.mark)
				x.valid = x.last
				pause = time.After(watchPause)
			}
		case <-over:
			return
		case <-x.node.ctx.Done():
			return
		}
	}
}

// send sends what is ready, within the bounds. It returns false if reply-to leads nowhere.
func (x *watcher) send() bool {
	for x.inFlight < maxWatchMessages && x.bytes < maxWatchBytes {
		m, mark := x.feed.Next()
		if m == nil {
			return true
		}
		x.last++
		o := watchOutcome{number: x.last, mark: mark, size: len(m)}
		ok := x.node.sendOwn(x.feed.ReplyTo(), m, func(got Outcome) {
			o.kind = got.Kind
			x.outcomes <- o
		})
		if !ok {
			return false
		}
		x.inFlight++
		x.bytes += o.size
	}
	return true
}

// leadsToLink reports whether an address still has a receiver here.
func (n *Node) leadsToLink(address string) bool {
	for _, g := range n.table.Lookup(address) {
		for _, m := range g.Matches {
			if m.Hop != nil && m.Hop.Scheme == "link" {
				return true
			}
		}
	}
	return pick.Conditional(n.table.Snapshot(), address) // The receiver may have a selector.
}
