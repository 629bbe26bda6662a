package forwarder

import (
	"fmt"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/admin"
	brokerbacklog "github.com/fingerpost/fingerpost/internal/move/backlog"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// registerEntities lists the node's connections, links, hops, peers and unrouted addresses at the
// management endpoint.
func (n *Node) registerEntities() {
	n.core.Register(admin.Connections(n.connectionEntities, n.CloseConnection))
	n.core.Register(sourceEntity{&n.sources})
	n.core.Register(drainEntity{n})
	admin.SetTraffic(n.core, n)
	admin.SetRecent(n.core, n.stats.recent.list)
	admin.SetLinkPreview(n.core, n.passing.previewLinks)
	admin.SetPassedLinks(n.core, n.passing.links)
	admin.SetCensus(n.core, n.passing.takeCensus)
	admin.SetFeatureSource(n.core, n.passing.links.FeaturesAt)
	admin.SetBrokers(n.core, brokerbacklog.Brokers{Context: n.ctx, Dial: n.passing.links.DialOwn})
	admin.SetClientSource(n.core, func(hop string, closing survey.Closing) survey.Clients {
		return n.passing.links.ClientsAt(hop, closing, n.passing.others.Server)
	})
	admin.SetTableCheck(n.core, n.passing.checkOtherProtocols)
	admin.SetLinkHopWarning(n.core, n.passing.warnOfLinkHop)
	admin.SetDrainPreview(n.core, previewDrains)
	n.core.Register(admin.Peers(n.peerEntities))
	n.core.Register(admin.UnroutedAddresses(n.stats.unroutedEntities))
	n.core.Register(admin.Listing("link", n.linkEntities,
		"connection", "container", "class", "address", "credit", "inFlight", "messages", "limited",
		"state", "hop", "remote", "movingTo", "reason", "virtualHost", "standby"))
	n.core.Register(admin.Listing("hop", n.hops.entities, append([]string{
		"state", "health", "reason", "nodeId", "links", "waiting", "copies", "condition", "blocked", "passedLinks", "passedConnections", "received", "addresses",
	}, admin.TrafficAttributes()...)...))
}

func (n *Node) connectionEntities() (list []Entity) {
	for _, c := range n.Connections() {
		list = append(list, admin.Connection{
			Name: strconv.FormatUint(c.ID, 10), Class: c.Class, Container: c.Container,
			Remote: c.Remote, Transport: c.Transport, User: c.User, Mechanism: c.Mechanism, Role: c.Role,
			NodeID: c.NodeID, Since: c.Since, Links: c.Links, PassedLinks: c.PassedLinks, Received: c.Received, Sent: c.Sent, Hop: c.Hop, PassedTo: c.PassedTo,
		}.Entity())
	}
	return list
}

// peerEntities lists the other routers among the connections.
func (n *Node) peerEntities() (list []Entity) {
	for _, c := range n.Connections() {
		if c.NodeID != "" {
			id := strconv.FormatUint(c.ID, 10)
			list = append(list, admin.PeerEntity(id, c.Container, "router", c.Hop, "connected", c.Remote, c.NodeID, 0))
		}
	}
	return list
}

func (st *statistics) unroutedEntities() (list []Entity) {
	for _, u := range st.node.Unrouted() {
		list = append(list, admin.UnroutedEntity(u.Address, u.Reason, u.Count, u.First, u.Last))
	}
	return list
}

func (n *Node) linkEntities() (list []Entity) {
	for _, l := range n.Links() {
		e := Entity{
			"name": l.Name, "identity": fmt.Sprintf("link/%d/%s", l.Connection, l.Name),
			"connection": l.Connection, "container": l.Container, "class": l.Class, "address": l.Address,
			"credit": uint64(l.Credit), "inFlight": uint64(max(l.InFlight, 0)), "messages": l.Messages, "limited": l.Limited,
		}
		if l.State != "" {
			e["state"] = l.State
			e["hop"] = l.Hop
			e["remote"] = l.Remote
			e["movingTo"] = l.MovingTo
			e["reason"] = l.Reason
			e["virtualHost"] = l.VirtualHost
			e["standby"] = l.Standby
		}
		list = append(list, e)
	}
	return list
}

func (hs *hopSet) entities() (list []Entity) {
	addresses := hs.addresses.Report()
	for _, h := range hs.node.Hops() {
		e := Entity{
			"name": h.Hop, "identity": "hop/" + h.Hop, "state": h.State, "reason": h.Reason, "nodeId": h.NodeID,
			"links": uint64(h.Links), "waiting": uint64(max(h.Waiting, 0)), "copies": h.Copies, "condition": h.Condition,
			"blocked": h.Blocked, "passedLinks": uint64(max(h.PassedLinks, 0)), "passedConnections": uint64(max(h.PassedConnections, 0)),
			"received": h.Received, "health": string(admin.HopState(h.State).Health(h.Silent > 0, h.Blocked, h.Failing)),
			"addresses": addressEntities(addresses[h.Hop]),
		}
		for _, name := range admin.TrafficAttributes() {
			e[name] = h.Attribute(name)
		}
		list = append(list, e)
	}
	return list
}
