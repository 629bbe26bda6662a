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

// If the caller of a reply queue is at an earlier router, that router must learn the queue's name, since the service
// may reply there. And the queue's router must learn when the caller leaves. So it attaches a watch at the router to
// which it sends the replies. That is a sender from the queue's name to the caller's address, and it sends nothing.
//
//	caller ──▶ A ──▶ B ──▶ C ──▶ broker
//	           A ◀── B ◀── C               the watches
//
// The earlier router has a watch of its own if the caller is further back. It gives credit when the name is known
// all the way, and ends the watch when the caller has gone.

// capWatchesCaller is the link capability that makes a sender a watch.
const capWatchesCaller = wire.Symbol("fingerpost:watches-caller")

// callerWatch is the Context of a watch that this node attaches. It is nil for a caller at this node.
type callerWatch struct {
	node    *Node
	address string

	hasCredit atomic.Bool
	hasGone   atomic.Bool  // the other router has said so
	endedAt   atomic.Int64 // when the link ended, or 0

	// The node's clock owns these.
	name      string // the queue's; empty before the start
	conn      *conn
	link      *engine.Link
	isStopped bool
}

// watchAgainAfter is the pause before a watch that was refused, or lost with its connection, is attached again.
const watchAgainAfter = 5 * time.Second

// newCallerWatch returns a watch that has yet to be started, or nil if the address is one of this node.
func (n *Node) newCallerWatch(address string) *callerWatch {
	if n.isOwnReplyAddress(address) {
		return nil
	}
	return &callerWatch{node: n, address: address}
}

// start attaches the watch soon. It may be called under a connection's lock, and so may stop.
func (w *callerWatch) start(name string) {
	if w == nil {
		return
	}
	w.node.clock.schedule(func() {
		w.name = name
		w.attach()
	})
}

func (w *callerWatch) stop() {
	if w == nil {
		return
	}
	w.node.clock.schedule(func() {
		w.isStopped = true
		if w.link != nil {
			w.conn.transport.Do(func() { w.link.Detach(nil) })
		}
	})
}

// isAnswered reports whether the earlier routers know the queue's name, or cannot be told.
func (w *callerWatch) isAnswered() bool {
	return w == nil || w.hasCredit.Load() || w.endedAt.Load() != 0
}

// check reports whether the caller is known to have left, and replaces a lost link. The node's clock calls it.
func (w *callerWatch) check() (hasGone bool) {
	endedAt := w.endedAt.Load()
	if endedAt != 0 && !w.hasGone.Load() && !w.isStopped && now()-endedAt >= int64(watchAgainAfter) {
		w.attach()
	}
	return w.hasGone.Load()
}

// attach ends the watch at once if no connection leads toward the caller.
func (w *callerWatch) attach() {
	n := w.node
	w.link = nil
	w.endedAt.Store(0)
	if r := n.replies.linkTo(w.address); r != nil {
		w.conn = r.conn
		w.conn.transport.Do(func() {
			if r.link == nil {
				return
			}
			w.link, _ = r.link.Session().Attach(engine.AttachOptions{
				Name: fmt.Sprintf("%s/watch/%d", n.name, n.nextID.Add(1)), Role: engine.RoleSender,
				Source: wire.SendersSource(w.name, true), Target: &wire.Target{Address: w.address, HasAddress: true},
				Desired: []wire.Symbol{capWatchesCaller}, Context: w,
			})
		})
	}
	if w.link == nil {
		w.handleDetached(nil)
	}
}

func (w *callerWatch) handleFlow(l *engine.Link) {
	if l.Credit() > 0 && !w.hasCredit.Swap(true) {
		w.node.replyQueues.scheduleResume()
	}
}

func (w *callerWatch) handleDetached(err error) {
	e, ok := errors.AsType[*engine.LinkError](err)
	w.hasGone.Store(ok && e.Condition == wire.CondResourceDeleted)
	w.endedAt.Store(now())
	if !w.hasCredit.Load() {
		w.node.replyQueues.scheduleResume()
	}
}

// watchedCallers has the watches that other routers have attached.
type watchedCallers struct {
	mu         sync.Mutex // guards the maps; a leaf lock
	all        map[*watchedCaller]struct{}
	unanswered map[*watchedCaller]struct{} // those that have no credit yet
}

// watchedCaller is the Context of a watch that another router has attached. It never changes.
type watchedCaller struct {
	conn    *conn
	link    *engine.Link
	address string
	name    string       // the alias that the watch has added, or ""
	alias   uint64       // its number
	next    *callerWatch // toward the caller
	beganAt int64
}

func (x *watchedCallers) init() {
	x.all = map[*watchedCaller]struct{}{}
	x.unanswered = map[*watchedCaller]struct{}{}
}

// isWatch reports whether a link that the other end attaches is a watch.
func (c *conn) isWatch(l *engine.Link) bool {
	a := l.Remote()
	isComplete := a.Source != nil && a.Target != nil
	if !c.claimsRouter() || l.IsSender() || !isComplete || !slices.Contains(a.DesiredCapabilities, capWatchesCaller) {
		return false
	}
	_, ok := replyNode(bytesOf(a.Target.Address))
	return ok
}

// accept answers the attach of a watch. The caller holds the lock of c.
func (x *watchedCallers) accept(c *conn, l *engine.Link) {
	n := c.node
	name := l.Remote().Source.Address
	w := &watchedCaller{conn: c, link: l, address: l.Remote().Target.Address, beganAt: c.clock()}
	w.next = n.newCallerWatch(w.address)
	switch {
	case c.dialled == nil: // The node has not chosen that router, so it takes no name from it.
		name = ""
	case c.dialled.member == nil: // A member announces its aliases.
		if alias, err := n.replyQueues.aliases.add(c, name, w.address); err == nil {
			w.name = name
			w.alias = alias
		} else if caller, _ := n.replyQueues.aliases.resolve(name); caller != w.address {
			name = ""
		}
	}
	w.next.start(name)
	l.Context = w
	l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{})
	x.mu.Lock()
	x.all[w] = struct{}{}
	x.unanswered[w] = struct{}{}
	x.mu.Unlock()
	n.replyQueues.scheduleResume()
}

func (x *watchedCallers) forget(w *watchedCaller) {
	w.next.stop()
	if w.name != "" {
		w.conn.node.replyQueues.aliases.retire(w.name)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.all, w)
	delete(x.unanswered, w)
}

func (x *watchedCallers) list(watches map[*watchedCaller]struct{}) []*watchedCaller {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(watches))
}

// answer gives credit to the watches whose names have become known. The node's clock calls it.
func (x *watchedCallers) answer() {
	for _, w := range x.list(x.unanswered) {
		if !w.conn.node.replyQueues.isNameKnown(w.alias, w.next, w.beganAt) {
			continue
		}
		w.conn.transport.Do(func() {
			if !w.link.Gone() {
				w.link.Grant(1)
			}
		})
		x.mu.Lock()
		delete(x.unanswered, w)
		x.mu.Unlock()
	}
}

// tick ends the watches whose callers have gone.
func (x *watchedCallers) tick() {
	x.answer()
	for _, w := range x.list(x.all) {
		if w.conn.node.replyQueues.hasCallerGone(w.address, w.next) {
			w.conn.transport.Do(func() {
				w.link.Detach(&engine.LinkError{Condition: wire.CondResourceDeleted, Text: "the caller has left"})
			})
		}
	}
}
