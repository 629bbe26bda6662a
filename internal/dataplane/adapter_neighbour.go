package dataplane

import (
	"context"
	"fmt"
	"net"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// An adapter links routers into a mesh by its own protocol, but AMQP messages need credit, streaming
// and outcomes all the way. So the adapter gives the node a byte stream to each such router, and the
// node runs an AMQP connection over it. The other router is then a peer like a dialled hop, with a
// send queue for each address:
//
//	NewNeighbour ---> connected <---> disconnected ---> Leave ---> removed
//
// One end connects by NeighbourOptions.Dial, and the other by Take. adapter_repeats.go recognises a
// message that arrives by two paths.

// Neighbour is another router that an adapter is connected to. Either end may open the AMQP
// connection between them. AMQP messages use that connection whatever protocol the adapter speaks,
// and are streamed and settled end to end.
//
// Each link carries the messages for one address, which is the link's target, and the other end
// routes by that address. The other end accepts and drops a message that has already reached it for
// the same address, unless its delivery-count is above 0.
type Neighbour struct{ peer *peer }

// NeighbourOptions configures a Neighbour. Name is required.
type NeighbourOptions struct {
	// Name is the name of the neighbour's hop.
	Name string
	// Dial opens a connection to the neighbour. It is nil if the other end dials: see
	// [Neighbour.Take].
	Dial func(ctx context.Context) (net.Conn, error)
	// May reports whether the neighbour may send to an address. Nil allows all addresses.
	May func(address string) bool

	// Filter limits the routes for the neighbour's messages. It is set only for another member of
	// the cluster.
	Filter RouteFilter
}

// Neighbourly is a Scheme that has neighbours among its hops.
type Neighbourly interface {
	// Neighbour returns the neighbour that a hop refers to, or nil, and the name to route by there.
	Neighbour(hop *routetable.Hop, name string) (*Neighbour, string)
}

// NewNeighbour creates a neighbour. Call [Neighbour.Leave] to remove it.
func (n *Node) NewNeighbour(o NeighbourOptions) *Neighbour {
	scheme, carried := address.NeighbourSchemes()
	hop := routetable.Hop{Scheme: scheme, Name: o.Name, Text: scheme + ":" + o.Name}
	p := &peer{
		node: n, endpoint: hop, neighbour: &o, key: fmt.Sprintf("neighbour %d", n.nextID.Add(1)), queues: map[queueKey]*sendQueue{},
		account: &access.Account{Name: o.Name, Send: access.GrantsOfSchemes(carried...), Receive: nobody()},
	}
	n.mu.Lock()
	p.count = n.stats.hopCountFor(endpointText(&hop))
	p.owner = p
	n.hops.peers[p.key] = p
	n.mu.Unlock()
	p.mu.Lock()
	p.ensureConnected()
	p.mu.Unlock()
	return &Neighbour{p}
}

// queueFor returns the send queue for a name, or nil if the neighbour has left.
func (b *Neighbour) queueFor(hop *routetable.Hop, name string) *sendQueue {
	return b.peer.queueFor(&routetable.Hop{
		Scheme:  hop.Scheme,
		Name:    name,
		HasName: true,
		Text:    hop.Text,
		Key:     hop.Key,
	}, queueKey{target: name})
}

// Take serves, in the background, a connection that the other end has opened. It closes nc if the
// neighbour already has such a connection or is leaving.
func (b *Neighbour) Take(nc net.Conn) { b.take(nc, func() {}) }

// Serve is like [Neighbour.Take], but blocks until the connection has ended.
func (b *Neighbour) Serve(nc net.Conn) {
	ended := make(chan struct{})
	b.take(nc, func() { close(ended) })
	<-ended
}

func (b *Neighbour) take(nc net.Conn, ended func()) {
	p := b.peer
	p.mu.Lock()
	free := !p.taken && p.leaving == 0 && p.node.start(func() { p.serve(nc); ended() })
	p.taken = p.taken || free
	p.mu.Unlock()
	if !free {
		nc.Close()
		ended()
	}
}

func (p *peer) serve(nc net.Conn) {
	cfg := p.node.engineConfig()
	cfg.Mechanisms = []engine.Mechanism{amqp.Anonymous()}
	c := amqp.NewConn(nc, cfg, &p.mu, func(ac *amqp.Conn) amqp.Owner {
		return &conn{node: p.node, transport: ac, id: p.node.nextID.Add(1), dialled: p}
	})
	stop := context.AfterFunc(p.node.ctx, func() { c.Close(nil) })
	err := c.Serve()
	stop()
	p.node.log.Debug("neighbour router disconnected", "hop", p.endpoint.Text, "reason", reasonOf(err))
	p.mu.Lock()
	p.taken = false
	p.mu.Unlock()
	p.markDown(hopIsInterrupted)
}

// Leave removes a neighbour. Unsent copies are released. Copies already sent have the delivery
// timeout to get their outcomes.
func (b *Neighbour) Leave() { b.peer.beginLeaving() }

func (p *peer) beginLeaving() {
	p.mu.Lock()
	if p.leaving == 0 {
		p.leaving = now() + int64(p.node.options.DeliveryTimeout)
	}
	p.mu.Unlock()
	p.leave(now())
}

// leave releases the unsent copies. It closes the connection when the sent ones are settled or the
// deadline has passed, and removes the neighbour once the connection has ended.
func (p *peer) leave(at int64) {
	queues := p.allQueues()
	busy := false
	for _, q := range queues {
		busy = q.leave() || busy
	}
	p.mu.Lock()
	switch c := p.conn; {
	case c == nil:
		for _, q := range queues {
			p.retire(q)
		}
		p.removeIfUnused()
	case !busy || at > p.leaving:
		c.transport.Release()
		c.transport.Close(nil)
		return
	}
	p.mu.Unlock()
}

// leave closes the queue to new copies and releases the unsent ones. It reports whether any copies
// still await an outcome.
func (q *sendQueue) leave() (busy bool) {
	q.mu.Lock()
	q.gone.Store(true)
	var over []*Copy
	if q.backlog != nil {
		over = q.removeIf(q.takeDelayed(), func(cp *Copy) bool { return q.conn == nil || !cp.extras().inDoubt })
	}
	for _, cp := range over {
		if t := cp.plannedTarget().member; t != nil && t.first.GetsCopies() {
			// If the copy were routed again, it could be accepted without reaching the member's
			// receivers.
			cp.end(cause.Returned, nil)
		} else {
			cp.end(cause.Gone, nil)
		}
	}
	busy = q.Busy() > 0
	q.unlock()
	q.node.settle(over)
	return busy
}

// mayPass reports whether a neighbour may send to an address. The answer changes independently of the
// table, so it is not cached.
func (c *conn) mayPass(l *inboundLink, address string) bool {
	if l.kind != neighbourLink || c.dialled.neighbour.May == nil {
		return true
	}
	return c.dialled.neighbour.May(address)
}

// isToNeighbour reports whether the connection belongs to a Neighbour.
func (c *conn) isToNeighbour() bool { return c.dialled != nil && c.dialled.neighbour != nil }

func (d *delivery) isFromNeighbour() bool { return d.link != nil && d.link.kind == neighbourLink }
