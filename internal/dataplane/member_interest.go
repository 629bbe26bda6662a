package dataplane

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/routetable"
)

// An interest is a group of receivers with the same pattern, selector, pick and optional flag. A
// member learns of this router's receivers by attaching to the source $receivers. It gets all
// interests first, and then their changes. It gives one credit at a time, so changes that happen
// while it applies one announcement are merged into the next announcement.

// receiversAddress is the source of announcements. Only members may attach to it.
const receiversAddress = "$receivers"

type interestSet = interest.Set[interested]
type localInterest = interest.Group[interested]

// interested is a receiver with its route.
type interested struct {
	route    *routetable.Route
	receiver *receiver // nil if the route is that of a lost site
}

// localInterests tracks the routes of the receivers that are attached to this router.
type localInterests struct {
	nextID atomic.Uint64 // the set's NextID, or 0 before its first receiver: see member_catchup.go

	applied chan struct{} // signalled when a feed's member has applied an announcement, or has gone; set with set

	takes func(interest.Interest, *receiver) bool // says which receivers belong to the set; set with set

	// mu guards the fields below. It nests inside a connection's lock, and outside Node.mu.
	mu         sync.Mutex
	set        *interestSet // nil outside a cluster
	generation uint64       // the table's generation when its routes were first read
}

// with calls f under the lock. It does nothing outside a cluster.
func (x *localInterests) with(f func(*interestSet)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.set != nil {
		f(x.set)
	}
}

// start begins tracking the table, unless it has already begun.
func (x *localInterests) start(n *Node, takes func(interest.Interest, *receiver) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.set != nil {
		return
	}
	// The fields of a packed change are empty. That is harmless here: only loading a file makes
	// such a change, and a file has no routes to receivers.
	context.AfterFunc(n.ctx, n.table.OnPackedChange(func(c routetable.Change) { x.noteChange(n, c) }))
	s := n.table.Snapshot()
	x.takes = takes
	x.applied = make(chan struct{}, 1)
	x.set = interest.NewSet[interested]()
	x.set.SetClaims(*n.sources.claims.Load())
	x.generation = s.Generation()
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
	in, ok := interest.Of(r)
	if !ok {
		return
	}
	to := n.receiver(strings.TrimPrefix(r.Address, "link:"))
	if (to == nil && n.sites.lostAt(r.Address) == nil) || !x.takes(in, to) {
		return
	}
	x.set.Add(in, r.ID, interested{r, to})
	x.nextID.Store(x.set.NextID())
	if to != nil && x == &n.cluster.local {
		to.share.route = r
		to.setWindowIn(x.set)
	}
}

// leave tells the other members to stop sending to this node's competing consumers and taps,
// because the node is stopping. For its receivers of copies, see member_leave.go.
func (x *localInterests) leave() { x.with((*interestSet).Leave) }

// announceCredit tells the other members which competing consumers have credit. The node's clock calls it.
func (x *localInterests) announceCredit() {
	x.with(func(s *interestSet) {
		s.UpdateCredit(func(r interested) bool { return r.receiver != nil && r.receiver.spareCredit.Load() > 0 })
	})
}

// announceTemporaries tells the other members of the temporary addresses that they cannot find by
// the table. The node's clock calls it.
func (x *cluster) announceTemporaries() {
	if x.membership.Load() != nil {
		temporaries := x.node.passing.links.TemporariesToAnnounce()
		x.local.with(func(s *interestSet) { s.SetTemporaries(temporaries) })
	}
}

// find returns an interest, its version, and its receivers, oldest first. The interest is nil if
// its last receiver has left, unless orSuccessor is set and a like one has attached since.
func (x *localInterests) find(id uint64, orSuccessor bool) (in *localInterest, version uint64, all []interested) {
	x.with(func(s *interestSet) {
		in = s.Groups[id]
		if in == nil && orSuccessor {
			in = s.Successor(id)
		}
		if in != nil {
			version = in.Version.Load()
			all = slices.Collect(maps.Values(in.Receivers))
		}
	})
	slices.SortFunc(all, func(a, b interested) int { return cmp.Compare(a.route.ID, b.route.ID) })
	return in, version, all
}

// announcer is the context of a link for announcements. It is signalled when there may be something to do.
type announcer chan struct{}

// handleAnnouncerAttach answers a member that asks for this router's receivers. The caller holds the lock.
func (c *conn) handleAnnouncerAttach(l *engine.Link) *engine.LinkError {
	changed := make(announcer, 1)
	if !c.node.start(func() { c.announce(l, changed) }) {
		return &engine.LinkError{Condition: wire.CondDetachForced, Text: "this router is shutting down"}
	}
	l.Context = changed
	c.noteMeeting()
	l.Accept(&wire.Source{Address: receiversAddress, HasAddress: true}, l.Remote().Target, 0, engine.AttachOptions{})
	return nil
}

// announce sends announcements until the link is gone.
func (c *conn) announce(l *engine.Link, changed announcer) {
	x := &c.node.cluster.local
	var feed *interest.Feed[interested]
	x.with(func(s *interestSet) { feed = s.Subscribe(c.member.name, func() { wake.Signal(changed) }) })
	defer wake.Signal(x.applied)
	defer x.with(func(s *interestSet) { s.Unsubscribe(feed) })
	var unsent *interest.Announcement
	for c.node.ctx.Err() == nil {
		var isGone, hasCredit bool
		c.transport.Do(func() {
			isGone = l.Gone()
			hasCredit = l.Credit() > 0
		})
		if isGone {
			return
		}
		if hasCredit && unsent == nil {
			x.with(func(*interestSet) {
				if feed.NoteApplied() { // A member gives credit when it has applied an announcement.
					c.node.replyQueues.scheduleResume()
				}
				wake.Signal(x.applied)
				unsent = feed.NextNumbered()
			})
		}
		if hasCredit && unsent != nil {
			payload := unsent.Encode()
			c.transport.Do(func() {
				if !l.Gone() && l.Send(&engine.OutDelivery{}, true, 0, nil, payload) != engine.Refused {
					unsent = nil
				}
			})
		}
		select {
		case <-changed:
		case <-c.node.ctx.Done():
		}
	}
}
