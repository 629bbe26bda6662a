package forwarder

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// linkNode is the node as linkroute sees it.
type linkNode struct{ node *Node }

func (x linkNode) Broker(hop *routetable.Hop) linkroute.Broker {
	h := x.node.settingsOf(hop)
	hasCertificate := h.TLS != nil && (len(h.TLS.Certificates) > 0 || h.TLS.GetClientCertificate != nil)
	return linkroute.Broker{
		Hop: hop, Key: peerKey(hop), Name: endpointText(hop), ClientLogin: h.ClientLogin,
		HasUser: h.User != "" || h.Tokens != nil || hasCertificate, IsListed: x.node.hops.Load().By[HopKey(hop)] != nil,
		VirtualHost: h.VirtualHost, ForcesVirtualHost: h.ForceVirtualHost, Spreads: func() bool { return x.node.settingsOf(hop).Spread },
		Dial: func() ([]amqp.DialOptions, error) { return x.node.dialOptions(hop) },
	}
}

func (x linkNode) Counter(route *routetable.Route) linkroute.Counter {
	return passedRoute{x.node.CounterOf(route)}
}

func (x linkNode) AreRouted(hops []string) map[string]bool { return x.node.routedHops.among(hops) }

func (x linkNode) HopCounter(name string) linkroute.HopCounter {
	x.node.mu.Lock()
	defer x.node.mu.Unlock()
	return passedHop{x.node.hopCountFor(name)}
}

// passedRoute and passedHop count the messages of passed links.
type (
	passedRoute struct{ RowCounter }
	passedHop   struct{ *hopCount }
)

func (r passedRoute) AddFailure(s *wire.State)    { r.all.addFailures(r.route, passedFailure(s)) }
func (r passedRoute) AddReceived(n uint64)        { r.route.received.Add(uint32(n)) }
func (h passedHop) AddFailure(s *wire.State)      { h.addFailures(passedFailure(s)) }
func (h passedHop) AddAccepted(n uint64)          { h.add(0, uint32(n)) }
func (h passedHop) AddSettleTime(t time.Duration) { h.observe(t) }

func passedFailure(s *wire.State) *failures {
	f := &failures{at: now()}
	why, _ := cause.Read(s, cause.Other)
	f.note(why, s, true, 1)
	return f
}

// linkFollower is the state that the node's clock keeps between calls of followLinks.
type linkFollower struct {
	revision  uint64
	isWaiting bool // a link could not be handed over yet
}

// followLinks moves passed links after a change of the table, and hands over the links that a link
// route now claims.
func (n *Node) followLinks(f *linkFollower) {
	table := n.table.Snapshot()
	if table.Revision() == f.revision && !f.isWaiting {
		return
	}
	f.revision = table.Revision()
	f.isWaiting = false
	n.announceTemporaries()
	n.links.Follow()
	n.warnOfOtherProtocols()
	for _, c := range n.connections() {
		if c.client.accepted && (c.home() != "" || table.HasLinkRoutes()) {
			c.transport.Do(func() { f.isWaiting = c.passClaimedLinks() || f.isWaiting })
		}
	}
}

// previewLinks is the node's admin.LinkPreview.
func (n *Node) previewLinks(edit admin.LinkEdit) (links int, warnings []string) {
	p := n.links.Preview(edit)
	claims := n.links.ClaimsOf(edit.After)
	for _, c := range n.connections() {
		if c.client.accepted && (c.home() != "" || edit.After.HasLinkRoutes()) {
			c.transport.Do(func() { c.eachClaimed(claims, func(*engine.Link) { p.Links++ }) })
		}
	}
	return p.Links, p.Warnings
}

// warnOfLinkHop returns the warning for an edit that points a link route at a hop, or "".
func (n *Node) warnOfLinkHop(hop *routetable.Hop) string {
	b := linkNode{n}.Broker(hop)
	return b.VirtualHostWarning()
}

func (n *Node) takeCensus() *survey.Census {
	census := n.links.Census()
	for _, c := range n.others.Connections() {
		census.OtherProtocols[c.Hop]++
	}
	return census
}

// describePassed returns the entry of Links for a passed link.
func describePassed(x Link, l *engine.Link) Link {
	s := linkroute.StateOf(l)
	x.Class = admin.LinkPassedReceiver
	if s.IsSender {
		x.Class = admin.LinkPassedSender
	}
	x.Address = masked(s.Address)
	x.InFlight = s.InFlight
	x.Messages = s.Messages
	x.State = s.State
	x.Hop = s.Hop
	x.Remote = masked(s.Remote)
	x.MovingTo = s.MovingTo
	x.Reason = s.Reason
	x.VirtualHost = s.VirtualHost
	x.Standby = s.Standby
	return x
}

// withPassed adds the passed links to the list of hops.
func (n *Node) withPassed(hops []HopState) []HopState {
	for _, p := range n.links.Hops() {
		i := slices.IndexFunc(hops, func(h HopState) bool { return h.Hop == p.Name })
		if i < 0 {
			i = len(hops)
			hops = append(hops, HopState{Hop: p.Name, State: string(admin.HopIdle)})
			hops[i].Reason = p.Failure
			hops[i].setTraffic(p.Counter.(passedHop).hopCount)
		}
		h := &hops[i]
		h.PassedLinks = p.Links
		h.PassedConnections = p.Connections
		h.Received = p.ToClients
		h.Silent = max(h.Silent, p.Silent)
		h.Links += p.Links
		h.Copies += p.Messages
		h.Reason = cmp.Or(h.Reason, p.Failure)
		switch {
		case h.State != string(admin.HopIdle):
		case p.Connections > 0:
			h.State = string(admin.HopConnected)
		case p.Failure != "":
			h.State = string(admin.HopFailed)
		}
	}
	return hops
}
