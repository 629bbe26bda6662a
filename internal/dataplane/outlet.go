package dataplane

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/routetable"
)

// ErrGone means that the hop does not exist, or no longer does. The node tries another route, or
// releases the copy.
var ErrGone = errors.New("no such hop")

// ErrBusy means that the hop's queue is full. The node tries another route of the group. If there is
// none, it releases an unsettled copy, and drops and counts a pre-settled one.
var ErrBusy = errors.New("the hop's queue is full")

// Outlet delivers copies to one hop.
//
// The node does not slow senders down for an outlet: only their credit bounds its queue. So an outlet
// should take every copy. Retries are its own work, since a route's retry does not bring a released
// copy back to it, and such a copy may get no dead letter.
//
// In a node of [NewNode], [Node.Stop] waits for the copies that an outlet has taken, and the outlet
// may keep the slice that Deliver gets. A node of [New] reuses that slice.
type Outlet interface {
	// Deliver queues the copies in order, and returns how many it took. The rest failed with err,
	// which is ErrGone or ErrBusy. The outlet settles each copy that it took exactly once. The caller
	// holds no lock.
	Deliver(batch []*Copy) (taken int, err error)

	// Present reports whether the hop can be expected to accept a copy now.
	Present() bool
	// Busy returns how many copies the outlet has taken and not yet settled.
	Busy() int
}

// Asked is an [Outlet] that may serve requests. Among equally busy outlets that do, the first gets
// the next message. Other equally busy outlets take turns.
type Asked interface {
	// IsAsked reports whether the outlet serves requests.
	IsAsked() bool
}

// Scheme finds the outlets of one scheme of hop addresses.
type Scheme interface {
	// Outlet returns the hop's outlet, or nil if there is no such hop. route leads to the hop, and
	// name is the name whose lookup found that route. Both are empty if the caller only wants
	// Present.
	//
	// A message gets one copy for each distinct outlet, so a scheme can give one hop several copies
	// by returning different outlets for its routes. Outlets that cannot be compared, such as
	// functions, count as one for each hop.
	//
	// The node caches the result until the route changes, even after ErrGone. To replace an outlet,
	// delete its route and add it again.
	Outlet(hop *routetable.Hop, route *routetable.Route, name string) Outlet
}

// wayReader is a Scheme whose outlets depend on the earlier names of a message's way too.
type wayReader interface {
	// OutletOnWay replaces Scheme.Outlet in a plan. way lists the names that have led to the route, in
	// order, and has at least one.
	OutletOnWay(hop *routetable.Hop, route *routetable.Route, way []string) Outlet
}

// discard is the outlet of null routes.
type discard struct{ node *Node }

func (discard) Present() bool { return true }

func (discard) Busy() int { return 0 }

// Deliver accepts everything.
func (o discard) Deliver(batch []*Copy) (int, error) {
	o.node.stats.count.discarded.Add(uint64(len(batch)))
	for _, c := range batch {
		c.end(cause.Accepted, nil)
	}
	o.node.settle(append([]*Copy(nil), batch...))
	return len(batch), nil
}
