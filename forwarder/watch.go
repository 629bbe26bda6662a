package forwarder

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The bounds of what is on its way to one watcher.
const (
	maxWatchMessages = 32
	maxWatchBytes    = 4 << 20
)

// watchPause is how long a watcher that did not take a message is left alone.
const watchPause = time.Second

// watch carries what a watch has to say, on a goroutine of its own, until the connection that asked is over at the latest.
func (d *managementEndpoint) watch(w *admin.Watch, over <-chan struct{}) {
	if !d.n.start() {
		w.Close()
		return
	}
	go func() {
		defer d.n.running.Done()
		defer w.Close()
		(&watcher{n: d.n, w: w, mark: w.Mark(), outcomes: make(chan watchOutcome, maxWatchMessages)}).run(over)
	}()
}

// watchesAs notes that the client has begun a watch, which shows what a role may see.
func (c *conn) watchesAs(role admin.Role) {
	c.lock()
	defer c.release()
	c.watchRole = max(c.watchRole, role)
	c.checkWatchRole()
}

// checkWatchRole closes the connection of a client that has lost the role of its watch: so it hears of the end. Called under the lock.
func (c *conn) checkWatchRole() {
	if c.caller.Role < c.watchRole {
		c.c.CloseLocked(&engine.ConnectionError{Condition: wire.CondUnauthorizedAccess, Text: "this user has lost the role that it began a watch with"})
	}
}

// watcher is the way to one watcher. It sends no more than the watcher takes: the rest waits, bounded, in w.
type watcher struct {
	n        *Node
	w        *admin.Watch
	outcomes chan watchOutcome // one for each message on its way; never full

	onWay int
	bytes int
	last  uint64 // number of the last message sent
	valid uint64 // messages up to this number count no more: what they said is said again
	mark  uint64 // what the watcher has for sure
}

type watchOutcome struct {
	number, mark uint64
	size         int
	kind         wire.StateKind
}

// run ends when the link that reply-to leads to is gone, or refuses, or over is closed, or the node stops.
func (x *watcher) run(over <-chan struct{}) {
	var pause <-chan time.Time
	for !x.n.draining.Load() {
		if pause == nil && !x.send() {
			return
		}
		select {
		case <-x.w.Ready():
		case <-pause:
			pause = nil
		case o := <-x.outcomes:
			x.onWay--
			x.bytes -= o.size
			switch {
			case o.kind == wire.Accepted:
				if o.number > x.valid {
					x.mark = o.mark
				}
			case o.kind == wire.Rejected || !x.n.leadsToLink(x.w.ReplyTo()):
				return
			case o.number > x.valid: // not taken in time: what it said is lost
				x.w.Missed(x.mark)
				x.valid = x.last
				pause = time.After(watchPause)
			}
		case <-over:
			return
		case <-x.n.ctx.Done():
			return
		}
	}
}

// send sends what there is, as far as there is room; false where nobody is there.
func (x *watcher) send() bool {
	for x.onWay < maxWatchMessages && x.bytes < maxWatchBytes {
		m, mark := x.w.Next()
		if m == nil {
			return true
		}
		x.last++
		o := watchOutcome{number: x.last, mark: mark, size: len(m)}
		ok := x.n.sendOwn(x.w.ReplyTo(), m, func(got Outcome) {
			o.kind = got.Kind
			x.outcomes <- o
		})
		if !ok {
			return false
		}
		x.onWay++
		x.bytes += o.size
	}
	return true
}

// leadsToLink tells whether an address still has a receiver here.
func (n *Node) leadsToLink(address string) bool {
	for _, g := range n.table.Lookup(address) {
		for _, m := range g.Matches {
			if m.Hop != nil && m.Hop.Scheme == "link" {
				return true
			}
		}
	}
	return false
}
