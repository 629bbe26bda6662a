package forwarder

import (
	"context"
	"net"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// Node is a running router. It owns the listeners, their clients' links, and the send queues to the hops
// that the table names. Its methods are safe for concurrent use.
type Node struct{ core *dataplane.Node }

// NewNode starts a node that routes by table. [Node.Listen] accepts clients, and [Node.Stop] ends
// the node. NewNode returns an error if an option is out of range, or if another node is running on
// the table.
//
// The caller still owns the table. Its edits take effect at once, and Stop leaves it open. The node
// adds a route for each attached receiver, so a table can serve only one running node at a time.
// Clients on loopback may edit the table at $management, as routectl does, unless [Options.Access]
// says otherwise.
func NewNode(table *routetable.Table, o Options) (*Node, error) {
	core, err := dataplane.NewNode(table, o.forCore())
	if err != nil {
		return nil, err
	}
	offerManagement(core)
	return &Node{core}, nil
}

// Name returns the node's name, which its container ids begin with.
func (n *Node) Name() string { return n.core.Name() }

// ID returns the node's id, 16 hexadecimal digits.
func (n *Node) ID() string { return n.core.ID() }

// Listen opens an AMQP listener and returns its address. Its connections end with the node.
func (n *Node) Listen(address string) (net.Addr, error) { return n.core.Listen(address) }

// ListenWith opens an AMQP listener with options. It fails once Stop has been called.
func (n *Node) ListenWith(o ListenOptions) (net.Addr, error) {
	return n.core.ListenWith(dataplane.ListenOptions(o))
}

// SetAccess changes who may connect and what they may do. Open connections get their user's new grants
// and role, or are closed if the user is gone. Receivers that are no longer allowed are detached.
func (n *Node) SetAccess(a Access) { n.core.SetAccess(a.forCore()) }

// Reauthenticate returns the current account for a password or a token that was accepted before, or nil
// if it is no longer valid. It neither waits nor counts failures, so never call it with unverified
// credentials.
func (n *Node) Reauthenticate(user, password string) *Account {
	return n.core.Reauthenticate(user, password)
}

// SetHops changes how hops are dialled from now on. Open connections stay open, and a warning is logged
// if the new settings lead elsewhere.
func (n *Node) SetHops(h Hops) { n.core.SetHops(h.forCore()) }

// Join makes the node a site of the hub at url, which is amqp://HOST:PORT or the same with amqps. The
// node's receivers of the given names then count as the hub's own, so senders at the hub and at its other
// sites reach them without a route. The node's senders reach the hub's receivers of those names likewise.
// Every other name stays within the node, unless a route leads it elsewhere.
//
// Each name is a pattern, as for [NewGrants], so "*" is every plain name. The only scheme that may be listed
// is "topic:". Replies need no entry. Whoever the hub allows to use a listed name can send to the node's
// receivers of it, and read its messages.
//
// Call Join once, before the node listens. The hub's entry in [Options.Hops], or in an earlier call of
// [Node.SetHops], gives the login and the settings of TLS. Join does not wait for the hub: the node dials it
// in the background until [Node.Stop], and [Node.Hops] shows the state of that connection.
//
// Join returns an error if url or a name is invalid, if there are no names, or if the node has joined before.
func (n *Node) Join(url string, names ...string) error { return n.core.Join(url, names...) }

// SetSources replaces the sources of the node's configuration. An unchanged source keeps its connection.
// If any source is invalid, SetSources returns an error and changes nothing.
func (n *Node) SetSources(sources []Source) error {
	var all []dataplane.Source
	for _, s := range sources {
		all = append(all, dataplane.Source(s))
	}
	return n.core.SetSources(all)
}

// SetDeadLetter changes [Options.DeadLetter] for the messages that fail from now on. It returns an error
// if name is not a valid dead-letter name.
func (n *Node) SetDeadLetter(name string) error { return n.core.SetDeadLetter(name) }

// SetLenientFanOut changes [Options.LenientFanOut] for the messages that are routed from now on.
func (n *Node) SetLenientFanOut(isLenient bool) { n.core.SetLenientFanOut(isLenient) }

// SetAddressRules replaces the rules for receivers that attach from now on. The first rule that matches
// an address applies, and overrides [ListenOptions.Shared].
func (n *Node) SetAddressRules(rules []AddressRule) { n.core.SetAddressRules(rules) }

// Handle registers s for the hops of a scheme. Call it before the node listens. A table knows a fixed set
// of schemes. An embedded node has no mesh, so a program can use "peer", as in "peer:printer".
func (n *Node) Handle(scheme string, s Scheme) { n.core.Handle(scheme, s) }

// Counters returns the node's counters by name.
func (n *Node) Counters() map[string]uint64 { return n.core.Counters() }

// Stats returns the node's counters for metrics. It takes only the locks of sources, and of connections
// that pass links.
func (n *Node) Stats() Stats { return n.core.Stats() }

// RouteTraffic returns the outcomes and the rates of the route with the given [routetable.Route.ID]. The
// result is zero for a route that has not been used. A route to a name has no outcomes, but has the last
// error of the copies that it caused.
func (n *Node) RouteTraffic(id uint64) Traffic { return n.core.RouteTraffic(id) }

// Connections returns the open connections, oldest first. It takes their locks one at a time.
func (n *Node) Connections() []Connection { return n.core.Connections() }

// Links returns at most 10,000 attached links, starting with the oldest connection.
func (n *Node) Links() []Link { return n.core.Links() }

// Hops returns the node's dialled hops, sorted by name.
func (n *Node) Hops() []HopState { return n.core.Hops() }

// Sources returns the node's sources, sorted by name.
func (n *Node) Sources() (all []SourceState) {
	for _, s := range n.core.Sources() {
		all = append(all, sourceStateOf(s))
	}
	return all
}

// Unrouted returns at most 1000 addresses whose messages reached no receiver, the most recent first.
func (n *Node) Unrouted() []Lost { return n.core.Unrouted() }

// FailingRoutes returns up to 20 failing routes, the worst first. It omits a route whose dialled hop is
// failing as a whole.
func (n *Node) FailingRoutes() []FailingRoute { return n.core.FailingRoutes() }

// CloseConnection closes the connection whose ID is id, in decimal, and reports whether it existed. It
// sends a close frame. A hop is dialled again when it is needed.
func (n *Node) CloseConnection(id string) bool { return n.core.CloseConnection(id) }

// StopListening closes the listeners. Open connections stay until Stop.
func (n *Node) StopListening() { n.core.StopListening() }

// Stop closes the listeners, waits until the messages in flight are settled or ctx ends, and then closes
// all connections. A passed client is closed as soon as it has nothing in flight.
//
// After half of the time until the deadline of ctx, or after 5 s if it has none, clients' new unsettled
// messages are no longer routed, except for replies. They get no outcome. While a hop still works off its
// backlog, that applies only to the messages for that hop, until a tenth of the time is left.
func (n *Node) Stop(ctx context.Context) { n.core.Stop(ctx) }
