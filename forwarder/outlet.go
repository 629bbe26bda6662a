package forwarder

import (
	"errors"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"

	"github.com/fingerpost/fingerpost/routetable"
)

// ErrGone says that there is no such hop (any more): the node takes another row, or gives the copy back as released.
var ErrGone = errors.New("no such hop")

// ErrBusy says that the hop's line is full: the node takes another row of an any group, else a pre-settled copy is dropped by
// name and an unsettled one given back as released.
var ErrBusy = errors.New("the hop's line is full")

// Outlet is one hop, as the outlet of its scheme reaches it.
type Outlet interface {
	// Deliver queues the copies, in order, and returns how many it took; the rest got err: ErrGone or ErrBusy. For each one
	// taken the outlet settles exactly once. No lock is held by the caller.
	Deliver(batch []*Copy) (taken int, err error)

	// Present tells whether the hop can be expected to take a copy now; Busy how many copies it has and has not settled.
	Present() bool
	Busy() int
}

// Asked is an Outlet that may be one of requests: of those that are equally busy the first gets the next, where receivers take turns.
type Asked interface {
	IsAsked() bool
}

// Scheme finds the outlets of one scheme of hop addresses.
type Scheme interface {
	// Outlet gives the hop's outlet; nil where there is no such hop. row is the one that leads to it, and name what was looked up last and led to
	// that: topic:T where an operator's row leads there. Both are empty where only Present is asked for. A hop gets a copy for each of its outlets: in
	// topic: a peer has one for each of its patterns that fits (DESIGN §2).
	Outlet(hop *routetable.Hop, route *routetable.Route, name string) Outlet
}

// discard is the outlet of null rows.
type discard struct{ n *Node }

func (discard) Present() bool { return true }

func (discard) Busy() int { return 0 }

// Deliver accepts everything.
func (o discard) Deliver(batch []*Copy) (int, error) {
	o.n.count.discarded.Add(uint64(len(batch)))
	for _, c := range batch {
		c.outcome = Outcome{Kind: wire.Accepted}
	}
	o.n.settle(append([]*Copy(nil), batch...))
	return len(batch), nil
}
