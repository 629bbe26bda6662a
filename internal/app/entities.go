package app

import (
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh"
	"github.com/fingerpost/fingerpost/internal/adapter/relay"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// registerAdapters adds the adapters' connections, peers and unrouted addresses to the node's own.
func registerAdapters(core *admin.Core, n *dataplane.Node, r *relay.Broker, ev *events.Router, m *mesh.Mesh, b *broker) {
	connections := core.Provider("connection")
	peers := core.Provider("peer")
	core.Register(admin.Connections(
		func() []admin.Entity {
			return slices.Concat(connections.List(), listRelay(r), listEvents(ev), listMesh(m), listStreams(b))
		},
		func(name string) bool {
			return n.CloseConnection(name) || r.CloseConnection(name) || ev.CloseConnection(name) || m.CloseConnection(name) || (b != nil && b.CloseStream(name))
		},
	))
	core.Register(admin.Peers(func() []admin.Entity { return listPeers(m, peers.List(), ev) }, ev, m, n.LostSites()))
	core.Register(admin.UnroutedAddresses(func() []admin.Entity { return listUnrouted(n, ev) }))
}

// countAdapterConnections counts the open connections of the other systems.
func (a *App) countAdapterConnections() uint64 {
	n := uint64(a.mesh.CountConnections() + a.relay.Stats().Connections + len(a.events.Connections()))
	if a.components != nil {
		n += a.components.Counters()["componentStreams"]
	}
	return n
}

// listRelay returns the relay's connections. Links counts the topics that a connection serves, User
// is its key, and Sent and Received count ops.
func listRelay(r *relay.Broker) []admin.Entity {
	list := []admin.Entity{}
	for _, c := range r.Connections() {
		transport := "websocket"
		if c.Secure {
			transport = "websocket+tls"
		}
		list = append(list, admin.Connection{
			Name: c.Name, Class: "relay", Container: c.Domain, Remote: c.Remote, Transport: transport, User: c.Key, Role: access.RoleNone.String(),
			Since: c.Since, Links: c.Topics, Received: c.Received, Sent: c.Sent,
		}.Entity())
	}
	return list
}

// listEvents returns the event router's components and linked routers. Links counts their
// subscriptions, User names their token, and Received and Sent count events.
func listEvents(r *events.Router) []admin.Entity {
	list := []admin.Entity{}
	for _, c := range r.Connections() {
		class := "component"
		if c.Router {
			class = "event-router"
		}
		list = append(list, admin.Connection{
			Name: c.Name, Class: class, Container: c.Component, Remote: c.Remote, Transport: "websocket", User: c.User, Role: access.RoleNone.String(),
			Since: c.Since, Links: c.Rows, Received: c.Received, Sent: c.Sent,
		}.Entity())
	}
	return list
}

// listMesh returns the Rembus components and routers. Links counts their subscriptions and methods,
// and Received and Sent count frames.
func listMesh(m *mesh.Mesh) (list []admin.Entity) {
	for _, c := range m.Connections() {
		class := "rembus"
		if c.Router {
			class = "rembus-router"
		}
		list = append(list, admin.Connection{
			Name: c.Name, Class: class, Container: c.Peer, Remote: c.Remote, Transport: c.Transport, User: c.User, Role: access.RoleNone.String(),
			Since: c.Since, Links: c.Routes, Received: c.Received, Sent: c.Sent,
		}.Entity())
	}
	return list
}

// listStreams returns the streams of gRPC components. User is their account, and Received and Sent
// count events.
func listStreams(b *broker) (list []admin.Entity) {
	if b == nil {
		return nil
	}
	for _, s := range b.Streams(math.MaxInt) {
		transport := "grpc"
		if s.Secure {
			transport = "grpc+tls"
		}
		list = append(list, admin.Connection{
			Name: s.Hop, Class: "grpc", Container: s.Name, Remote: s.Remote, Transport: transport, User: s.Account, Role: access.RoleNone.String(),
			Since: s.Since, Received: s.Received, Sent: s.Sent,
		}.Entity())
	}
	return list
}

// maxPeers bounds the list of a mesh, whose components may be many.
const maxPeers = 10_000

// listPeers merges the Rembus peers, the routers connected over AMQP and the linked event routers.
// A router that is connected by both Rembus and AMQP appears once, under the name it gave itself.
func listPeers(m *mesh.Mesh, amqpRouters []admin.Entity, ev *events.Router) []admin.Entity {
	list := []admin.Entity{}
	at := map[string]admin.Entity{} // routers of the mesh, by their hop
	for _, p := range m.Peers(maxPeers) {
		class := "rembus"
		state := "away"
		if p.Router {
			class = "rembus-router"
		}
		if p.Connected {
			state = "connected"
		}
		e := admin.PeerEntity(p.Hop, p.Name, class, p.Hop, state, p.Remote, "", p.Waiting+p.Asked)
		list = append(list, e)
		if p.Router {
			at[p.Hop] = e
		}
	}
	for _, r := range amqpRouters {
		if e := at[r["hop"].(string)]; e != nil {
			e["name"] = r["name"]
			e["nodeId"] = r["nodeId"]
		} else {
			list = append(list, r)
		}
	}
	for _, c := range ev.Connections() {
		if c.Router {
			list = append(list, admin.PeerEntity(c.Name, c.Component, "event-router", "event-conn:"+strings.TrimPrefix(c.Name, "event:"), "connected", c.Remote, "", 0))
		}
	}
	return list
}

// listUnrouted returns the addresses of unrouted messages and the types of unrouted events, the
// most recent first.
func listUnrouted(n *dataplane.Node, ev *events.Router) []admin.Entity {
	all := n.Unrouted()
	for _, u := range ev.Unrouted() {
		all = append(all, dataplane.Lost{
			Address: u.Address,
			Reason:  strings.ToLower(u.State),
			Count:   u.Drops,
			First:   u.First,
			Last:    u.Last,
		})
	}
	slices.SortStableFunc(all, func(a, b dataplane.Lost) int { return b.Last.Compare(a.Last) })
	list := []admin.Entity{}
	for _, u := range all {
		list = append(list, admin.UnroutedEntity(u.Address, u.Reason, u.LacksReceiver, u.Count, u.First, u.Last))
	}
	return list
}
