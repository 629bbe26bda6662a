package dataplane

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A router that keeps a reply queue for a caller at an earlier router must learn when that caller leaves. So it
// attaches a watch at the router to which it sends the replies: a sender to the caller's address, which gets no
// credit. That router ends the watch when the caller has gone, and has a watch of its own if the caller is further back.
//
//	caller ──▶ A ──▶ B ──▶ C ──▶ broker
//	           A ◀── B ◀── C               the watches

// capWatchesCaller is the link capability that makes a sender a watch.
const capWatchesCaller = wire.Symbol("fingerpost:watches-caller")

// callerWatches has both ends of the watches.
type callerWatches struct {
	node *Node
	own  map[string]*callerWatch // by address; the node's clock owns it

	mu     sync.Mutex // guards others; a leaf lock
	others map[*watchedCaller]struct{}
}

// callerWatch is the Context of a watch that this node has attached.
type callerWatch struct {
	hasGone atomic.Bool  // the other router has said so
	endedAt atomic.Int64 // when the link ended, or 0

	// The node's clock owns these.
	conn     *conn
	link     *engine.Link
	isNeeded bool // hasGone was called since the last tick
}

// watchedCaller is the Context of a watch that another router has attached. It never changes.
type watchedCaller struct {
	conn    *conn
	link    *engine.Link
	address string
}

// watchAgainAfter is the pause before a watch that was refused, or lost with its connection, is attached again.
const watchAgainAfter = 5 * time.Second

func (x *callerWatches) init(n *Node) {
	x.node = n
	x.own = map[string]*callerWatch{}
	x.others = map[*watchedCaller]struct{}{}
}

// hasGone reports whether the caller at another router is known to have left. It keeps a watch for as long as it
// is called at each tick.
func (x *callerWatches) hasGone(address string) bool {
	w := x.own[address]
	if w == nil || w.isToBeReplaced() {
		w = x.attach(address)
		x.own[address] = w
	}
	w.isNeeded = true
	return w.hasGone.Load()
}

func (w *callerWatch) isToBeReplaced() bool {
	endedAt := w.endedAt.Load()
	return endedAt != 0 && !w.hasGone.Load() && now()-endedAt >= int64(watchAgainAfter)
}

// attach returns a new watch, which has ended already if no connection leads toward the caller.
func (x *callerWatches) attach(address string) *callerWatch {
	n := x.node
	w := &callerWatch{}
	if r := n.replies.linkTo(address); r != nil {
		w.conn = r.conn
		w.conn.transport.Do(func() {
			if r.link == nil {
				return
			}
			w.link, _ = r.link.Session().Attach(engine.AttachOptions{
				Name: fmt.Sprintf("%s/watch/%d", n.name, n.nextID.Add(1)), Role: engine.RoleSender,
				Source: wire.SendersSource("", false), Target: &wire.Target{Address: address, HasAddress: true},
				Desired: []wire.Symbol{capWatchesCaller}, Context: w,
			})
		})
	}
	if w.link == nil {
		w.endedAt.Store(now())
	}
	return w
}

func (w *callerWatch) handleDetached(err error) {
	e, ok := errors.AsType[*engine.LinkError](err)
	w.hasGone.Store(ok && e.Condition == wire.CondResourceDeleted)
	w.endedAt.Store(now())
}

// isWatch reports whether a link that the other end attaches is a watch.
func (c *conn) isWatch(l *engine.Link) bool {
	a := l.Remote()
	if !c.claimsRouter() || l.IsSender() || a.Target == nil || !slices.Contains(a.DesiredCapabilities, capWatchesCaller) {
		return false
	}
	_, ok := replyNode(bytesOf(a.Target.Address))
	return ok
}

// accept answers the attach of a watch. The caller holds the lock of c.
func (x *callerWatches) accept(c *conn, l *engine.Link) {
	w := &watchedCaller{c, l, l.Remote().Target.Address}
	l.Context = w
	l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{})
	x.mu.Lock()
	defer x.mu.Unlock()
	x.others[w] = struct{}{}
}

func (x *callerWatches) forget(w *watchedCaller) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.others, w)
}

// tick ends the watches of other routers whose callers have gone, and its own that nobody needs.
func (x *callerWatches) tick() {
	x.mu.Lock()
	others := slices.Collect(maps.Keys(x.others))
	x.mu.Unlock()
	for _, w := range others {
		if x.node.replyQueues.hasCallerGone(w.address) {
			w.conn.transport.Do(func() {
				w.link.Detach(&engine.LinkError{Condition: wire.CondResourceDeleted, Text: "the caller has left"})
			})
		}
	}
	for address, w := range x.own {
		if w.isNeeded {
			w.isNeeded = false
			continue
		}
		delete(x.own, address)
		if w.link != nil {
			w.conn.transport.Do(func() { w.link.Detach(nil) })
		}
	}
}
