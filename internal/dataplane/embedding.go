package dataplane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// NewNode starts a node that routes by table. [Node.Listen] accepts clients, and [Node.Stop] ends
// the node. NewNode returns an error if an option is out of range, or if another node is running on
// the table.
//
// The caller still owns the table. Its edits take effect at once, and Stop leaves it open. The node
// adds a route for each attached receiver, so a table can serve only one running node at a time.
// Clients on loopback may edit the table at $management, as routectl does, unless [Options.Access]
// says otherwise.
func NewNode(table *routetable.Table, o Options) (*Node, error) {
	if table == nil {
		return nil, errors.New("new node: the table is nil: make one with routetable.New")
	}
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("new node: %w", err)
	}
	release, ok := table.Claim()
	if !ok {
		return nil, errors.New("new node: another node is running on this table: stop it, or make another table")
	}
	o = o.withDefaults()
	var n *Node // no request reaches the core before the node listens
	core := admin.New(table, admin.Options{
		Name: o.Name, NodeID: o.ID, Version: o.Version,
		Counters:    func() map[string]uint64 { return n.Counters() },
		Choose:      func(x *routetable.Explanation) pick.Prediction { return n.Choose(x) },
		RowCounters: func(r *routetable.Route) admin.RowCounters { return n.RowCounters(r) },
	})
	n = New(core, o)
	n.embedding = &embedding{node: n}
	n.releaseTable = sync.OnceFunc(release)
	n.running.Go(func() {
		<-n.ctx.Done()
		core.Close()
	})
	return n, n.SetSources(nil) // This starts the sources that the table stores.
}

// Core returns what runs the node's commands.
func (n *Node) Core() *admin.Core { return n.core }

// Options returns the node's options, with their defaults.
func (n *Node) Options() Options { return n.options }

// Go runs f in a goroutine. [Node.Stop] ends ctx, and waits for f.
func (n *Node) Go(f func(ctx context.Context)) { n.start(func() { f(n.ctx) }) }

// embedding does for a node of NewNode what the router does around its own node: the router checks
// its configuration, and stops its adapters first. The methods may be called on nil, which is what
// other nodes have.
type embedding struct {
	node      *Node
	atOutlets atomic.Int64 // copies that the program's outlets have taken and not settled
}

// countOwn returns how many of the copies are for outlets of the program.
func (e *embedding) countOwn(copies []*Copy) (count int64) {
	if e == nil {
		return 0
	}
	for _, c := range copies {
		if hop := c.Hop(); c.queue == nil && hop != nil && e.node.schemes[hop.Scheme] != nil {
			count++
		}
	}
	return count
}

// deliverToOutlet calls Deliver. An outlet of an embedding program may keep its slice and the payloads.
func deliverToOutlet(o Outlet, copies []*Copy) (taken int, err error) {
	e := copies[0].delivery.conn.node.embedding
	own := e.countOwn(copies)
	if own == 0 {
		return o.Deliver(copies)
	}
	for _, c := range copies {
		c.Keep()
	}
	e.atOutlets.Add(own)
	taken, err = o.Deliver(slices.Clone(copies))
	e.atOutlets.Add(-e.countOwn(copies[taken:]))
	return taken, err
}

// settleFromOutlet settles copies that an outlet has ended.
func settleFromOutlet(copies []*Copy) {
	n := copies[0].delivery.conn.node
	own := n.embedding.countOwn(copies)
	n.settle(copies)
	if own > 0 {
		n.embedding.atOutlets.Add(-own)
	}
}

func (e *embedding) inFlight() int {
	if e == nil {
		return 0
	}
	return int(e.atOutlets.Load())
}

// releaseIfStopped ends the queued copies, since their inlets would wait for ever. Durable ones
// stay in the outbox. The caller holds no lock.
func (e *embedding) releaseIfStopped() {
	if e == nil || e.node.ctx.Err() == nil {
		return
	}
	var ended []*Copy
	for _, q := range e.node.busyQueues() {
		q.mu.Lock()
		ended = q.removeIf(ended, func(c *Copy) bool {
			x := c.delivery.extras()
			isAwaited := !c.delivery.Settled && x.durable == (durableRole{})
			if isAwaited {
				c.end(cause.Withdrawn, nil)
			}
			return isAwaited
		})
		q.unlock()
	}
	if len(ended) > 0 {
		e.node.settle(ended)
		e.releaseIfStopped() // Their dead letters may be queued now.
	}
}
