package forwarder

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable"
)

// interest is what a receiver asks for. The receivers of one router that ask for the same are one route
// at the other members.
type interest struct {
	Pattern  string          `json:"pattern"`
	Selector string          `json:"selector,omitempty"`
	Pick     routetable.Pick `json:"pick,omitempty"`
	Optional bool            `json:"optional,omitempty"`
}

// localInterest is an interest of this router's receivers.
type localInterest struct {
	interest
	id      uint64        // never used again in this process
	version atomic.Uint64 // increases when a receiver comes or goes

	// localInterests.mu guards these.
	receivers map[uint64]interested // by the id of the route
	retracted bool                  // the other members are to have no route to it
	hasCredit bool                  // as the other members were last told; only of competing consumers
}

// interested is a receiver with its route.
type interested struct {
	route    *routetable.Route
	receiver *receiver
}

// localInterests follows the routes of the receivers that are attached to this router.
type localInterests struct {
	n    *Node
	once sync.Once

	mu         sync.Mutex // guards what follows; taken under a connection's lock, and Node.mu under it
	generation uint64     // of the table when its routes were first read
	leaving    bool       // the node stops, so it announces no more
	lastID     uint64
	byInterest map[interest]*localInterest
	byID       map[uint64]*localInterest
	competing  map[*localInterest]struct{}
	announcers map[*announcer]struct{}
}

// start begins to follow the table. A node outside a cluster never does.
func (x *localInterests) start(n *Node) {
	x.once.Do(func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.n, x.byInterest, x.byID = n, map[interest]*localInterest{}, map[uint64]*localInterest{}
		x.competing, x.announcers = map[*localInterest]struct{}{}, map[*announcer]struct{}{}
		// A packed change leaves its fields empty. It is the load of a file, which has no routes of receivers.
		context.AfterFunc(n.ctx, n.table.OnPackedChange(x.noteChange))
		s := n.table.Snapshot()
		x.generation = s.Generation()
		_, routes := s.Where(func(_, origin string) bool { return strings.HasPrefix(origin, "link:") })
		for r := range routes(0) {
			x.add(r)
		}
	})
}

func (x *localInterests) noteChange(c routetable.Change) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c.Generation <= x.generation {
		return
	}
	for _, routes := range [...][]*routetable.Route{c.Removed, c.Before} {
		for _, r := range routes {
			x.remove(r)
		}
	}
	for _, routes := range [...][]*routetable.Route{c.Added, c.Updated} {
		for _, r := range routes {
			x.add(r)
		}
	}
}

// interestOf returns the interest of a receiver's route. ok is false for any other route.
func interestOf(r *routetable.Route) (_ interest, ok bool) {
	return interest{r.Pattern, r.Selector, r.Pick, r.Optional}, r.Origin == r.Address && strings.HasPrefix(r.Origin, "link:")
}

func (x *localInterests) add(r *routetable.Route) {
	key, ok := interestOf(r)
	if !ok || !x.n.cluster.isShared(r.Pattern) {
		return
	}
	to := x.n.receiver(strings.TrimPrefix(r.Address, "link:"))
	if to == nil {
		return
	}
	in := x.byInterest[key]
	if in == nil {
		x.lastID++
		key.Pattern, key.Selector = strings.Clone(key.Pattern), strings.Clone(key.Selector) // They may be views of a record.
		in = &localInterest{interest: key, id: x.lastID, receivers: map[uint64]interested{}, retracted: x.leaving}
		x.byInterest[key], x.byID[in.id] = in, in
		if key.Pick != routetable.PickAll {
			x.competing[in], in.hasCredit = struct{}{}, true // Credit usually follows the attach at once.
		}
		x.announce(in, true)
	}
	in.receivers[r.ID] = interested{r, to}
	in.version.Add(1)
}

func (x *localInterests) remove(r *routetable.Route) {
	key, ok := interestOf(r)
	in := x.byInterest[key]
	if !ok || in == nil {
		return
	}
	delete(in.receivers, r.ID)
	in.version.Add(1)
	if len(in.receivers) > 0 {
		return
	}
	delete(x.byInterest, key)
	delete(x.byID, in.id)
	delete(x.competing, in)
	in.retracted = true
	x.announce(in, false)
}

// leave has the other members send no more to this node's competing consumers and taps, since it stops.
// For its receivers of copies, see memberleave.go.
func (x *localInterests) leave() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.leaving = true
	for _, in := range x.byID {
		if !in.getsCopies() {
			in.retracted = true
			x.announce(in, false)
		}
	}
}

// find returns an interest, its version, and its receivers from the oldest on. The interest is nil if
// its last receiver has left.
func (x *localInterests) find(id uint64) (_ *localInterest, version uint64, _ []interested) {
	x.mu.Lock()
	in := x.byID[id]
	if in == nil {
		x.mu.Unlock()
		return nil, 0, nil
	}
	version, all := in.version.Load(), slices.Collect(maps.Values(in.receivers))
	x.mu.Unlock()
	slices.SortFunc(all, func(a, b interested) int { return cmp.Compare(a.receiver.id, b.receiver.id) })
	return in, version, all
}
