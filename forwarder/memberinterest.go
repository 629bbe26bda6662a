package forwarder

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/forwarder/internal/interest"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A member learns of this router's receivers by attaching to the source $receivers. It gets all
// interests first, and then their changes. It gives one credit at a time, so the changes that happen
// while it applies one announcement collect into the next.

// receiversAddress is the source of announcements. Only members may attach to it.
const receiversAddress = "$receivers"

// localInterest is the receivers of this router that have one interest.
type localInterest = interest.Group[interested]

// interested is a receiver with its route.
type interested struct {
	route    *routetable.Route
	receiver *receiver
}

// localInterests follows the routes of the receivers that are attached to this router.
type localInterests struct {
	mu         sync.Mutex                // guards what follows; taken under a connection's lock, and Node.mu under it
	set        *interest.Set[interested] // nil outside a cluster
	generation uint64                    // of the table when its routes were first read
}

// with calls f under the lock. It does nothing outside a cluster.
func (x *localInterests) with(f func(*interest.Set[interested])) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.set != nil {
		f(x.set)
	}
}

// start begins to follow the table, unless it does already.
func (x *localInterests) start(n *Node) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.set != nil {
		return
	}
	// A packed change leaves its fields empty. It is the load of a file, which has no routes of receivers.
	context.AfterFunc(n.ctx, n.table.OnPackedChange(func(c routetable.Change) { x.noteChange(n, c) }))
	s := n.table.Snapshot()
	x.set, x.generation = interest.NewSet[interested](), s.Generation()
	_, routes := s.Where(func(_, origin string) bool { return strings.HasPrefix(origin, "link:") })
	for r := range routes(0) {
		x.add(n, r)
	}
}

func (x *localInterests) noteChange(n *Node, c routetable.Change) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c.Generation <= x.generation {
		return
	}
	for _, r := range slices.Concat(c.Removed, c.Before) {
		if in, ok := interest.Of(r); ok {
			x.set.Remove(in, r.ID)
		}
	}
	for _, r := range slices.Concat(c.Added, c.Updated) {
		x.add(n, r)
	}
}

func (x *localInterests) add(n *Node, r *routetable.Route) {
	if in, ok := interest.Of(r); ok && n.cluster.isShared(r.Pattern) {
		if to := n.receiver(strings.TrimPrefix(r.Address, "link:")); to != nil {
			x.set.Add(in, r.ID, interested{r, to})
		}
	}
}

// leave has the other members send no more to this node's competing consumers and taps, since it stops.
// For its receivers of copies, see memberleave.go.
func (x *localInterests) leave() { x.with((*interest.Set[interested]).Leave) }

// announceCredit tells the other members which competing consumers have credit. The node's clock calls it.
func (x *localInterests) announceCredit() {
	x.with(func(s *interest.Set[interested]) {
		s.UpdateCredit(func(r interested) bool { return r.receiver.spareCredit.Load() > 0 })
	})
}

// find returns an interest, its version, and its receivers from the oldest on. The interest is nil if
// its last receiver has left.
func (x *localInterests) find(id uint64) (in *localInterest, version uint64, all []interested) {
	x.with(func(s *interest.Set[interested]) {
		if in = s.Groups[id]; in != nil {
			version, all = in.Version.Load(), slices.Collect(maps.Values(in.Receivers))
		}
	})
	slices.SortFunc(all, func(a, b interested) int { return cmp.Compare(a.receiver.id, b.receiver.id) })
	return in, version, all
}

// announcer is the link on which one member gets announcements.
type announcer struct {
	c    *conn
	l    *engine.Link
	wake chan struct{}

	// The goroutine of run owns these.
	feed   *interest.Feed[interested]
	unsent []byte // an announcement that waits for the link
}

// handleAnnouncerAttach answers a member that asks for this router's receivers. The caller holds the lock.
func (c *conn) handleAnnouncerAttach(l *engine.Link) *engine.LinkError {
	a := &announcer{c: c, l: l, wake: make(chan struct{}, 1)}
	if !c.n.start(a.run) {
		return &engine.LinkError{Condition: wire.CondDetachForced, Text: "this router is shutting down"}
	}
	l.Context = a
	c.noteMeeting()
	l.Accept(&wire.Source{Address: receiversAddress, HasAddress: true}, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// run sends announcements until the link is gone.
func (a *announcer) run() {
	n := a.c.n
	n.cluster.local.with(func(s *interest.Set[interested]) { a.feed = s.Subscribe(func() { signal(a.wake) }) })
	defer n.cluster.local.with(func(s *interest.Set[interested]) { s.Unsubscribe(a.feed) })
	for a.send() {
		select {
		case <-a.wake:
		case <-n.ctx.Done():
			return
		}
	}
}

// send sends the next announcement if there is one and the link has credit. It returns false if the
// link is gone.
func (a *announcer) send() (attached bool) {
	var ready bool
	a.c.c.Do(func() { attached, ready = !a.l.Gone(), a.l.Credit() > 0 })
	if !attached || !ready {
		return attached
	}
	if a.unsent == nil {
		var next *interest.Announcement
		if a.c.n.cluster.local.with(func(*interest.Set[interested]) { next = a.feed.Next() }); next == nil {
			return true
		}
		a.unsent = next.Encode()
	}
	a.c.c.Do(func() {
		if !a.l.Gone() && a.l.Send(&engine.OutDelivery{}, true, 0, nil, a.unsent) != engine.Refused {
			a.unsent = nil
		}
	})
	return true
}
