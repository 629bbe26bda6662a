package dataplane

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/linkroute"
	"github.com/fingerpost/fingerpost/internal/linkroute/passthrough"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// passing joins the node to package linkroute, which passes whole links to brokers, and to package
// passthrough, which relays clients of other protocols. It is the node as linkroute sees it.
//
// A client's link is either served by the node or passed. A served link is handed over when a link
// route begins to claim it. When none claims it any more, it returns through conn.DialSelf.
//
// The path of a routed message never comes here, and a passed message takes none of that path. A
// listener calls conn.setHome or serveOther for a new client, and the clock calls followLinks.
type passing struct {
	node     *Node
	links    *linkroute.Router
	others   otherProtocols
	someHome atomic.Pointer[string] // the home of any one listener; nil if none has one

	// The node's clock owns these.
	revision  uint64 // the table's revision at the latest followLinks
	isWaiting bool   // a link could not be handed over yet
}

func (pa *passing) init(n *Node) {
	pa.node = n
	pa.links = linkroute.New(linkroute.Options{
		Name: n.options.Name, ID: n.id, Node: pa, Table: n.table, Traces: n.traces, Memory: n.account, Log: n.log,
		Survey: admin.SurveyOf(n.core), DeliveryTimeout: n.options.DeliveryTimeout, Addresses: n.hops.addresses,
	})
	pa.others.Server = passthrough.NewServer()
}

// addListener records the home of a new listener.
func (pa *passing) addListener(o *ListenOptions) {
	if o.Home != "" {
		pa.links.AddHome(o.Home)
		admin.AddHome(pa.node.core, o.Home)
		pa.someHome.Store(new(o.Home))
	}
	if o.OtherProtocols {
		pa.others.addHome(o.Home)
		pa.warnOfOtherProtocols()
	}
}

func (pa *passing) Broker(hop *routetable.Hop) linkroute.Broker {
	h := pa.node.hops.settingsOf(hop)
	return linkroute.Broker{
		Hop: hop, Key: peerKey(hop), Name: endpointText(hop), ClientLogin: h.ClientLogin,
		HasUser: h.HasLogin(), IsListed: pa.node.hops.settings.Load().By[HopKey(hop)] != nil,
		VirtualHost: h.VirtualHost, ForcesVirtualHost: h.ForceVirtualHost, Spreads: func() bool { return pa.node.hops.settingsOf(hop).Spread },
		Dial: func() ([]amqp.DialOptions, error) { return pa.node.hops.dialOptions(hop) },
	}
}

func (pa *passing) Counter(route *routetable.Route) linkroute.Counter {
	return passedRoute{pa.node.CounterOf(route)}
}

func (pa *passing) AreRouted(hops []string) map[string]bool { return pa.node.hops.routed.among(hops) }

func (pa *passing) HopCounter(name string) linkroute.HopCounter {
	pa.node.mu.Lock()
	defer pa.node.mu.Unlock()
	return passedHop{pa.node.stats.hopCountFor(name)}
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
	if isFault(s) {
		f.faults++
	}
	return f
}

// followLinks moves passed links after a change of the table, and hands over the links that a link
// route now claims.
func (pa *passing) followLinks() {
	table := pa.node.table.Snapshot()
	if table.Revision() == pa.revision && !pa.isWaiting {
		return
	}
	pa.revision = table.Revision()
	pa.isWaiting = false
	pa.node.cluster.announceTemporaries()
	pa.links.Follow()
	pa.warnOfOtherProtocols()
	for _, c := range pa.node.connections() {
		if c.client.accepted && (c.home() != "" || table.HasLinkRoutes()) {
			c.transport.Do(func() { pa.isWaiting = c.passClaimedLinks() || pa.isWaiting })
		}
	}
}

// previewLinks says how many passed links have yet to move for an edit, and what the edit breaks.
func (pa *passing) previewLinks(edit admin.LinkEdit) (links int, warnings []string) {
	p := pa.links.Preview(edit)
	claims := pa.links.ClaimsOf(edit.After)
	for _, c := range pa.node.connections() {
		if c.client.accepted && (c.home() != "" || edit.After.HasLinkRoutes()) {
			c.transport.Do(func() { c.eachClaimed(claims, func(*engine.Link) { p.Links++ }) })
		}
	}
	return p.Links, p.Warnings
}

// warnOfLinkHop returns the warning for an edit that points a link route at a hop, or "".
func (pa *passing) warnOfLinkHop(hop *routetable.Hop) string {
	b := pa.Broker(hop)
	return b.VirtualHostWarning()
}

func (pa *passing) takeCensus() *survey.Census {
	census := pa.links.Census()
	census.OtherProtocolHomes = pa.others.listHomes()
	for _, c := range pa.others.Connections() {
		census.OtherProtocols[c.Hop]++
	}
	return census
}

// describePassed returns the entry of Links for a passed link.
func describePassed(x Link, l *engine.Link) Link {
	s := linkroute.StateOf(l)
	x.Class = problem.LinkPassedReceiver
	if s.IsSender {
		x.Class = problem.LinkPassedSender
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
func (pa *passing) withPassed(hops []HopState) []HopState {
	for _, p := range pa.links.Hops() {
		i := slices.IndexFunc(hops, func(h HopState) bool { return h.Hop == p.Name })
		if i < 0 {
			i = len(hops)
			hops = append(hops, HopState{Hop: p.Name, State: string(problem.HopIdle)})
			hops[i].setReason(problem.Finding{Error: p.Failure})
			hops[i].setTraffic(p.Counter.(passedHop).hopCount)
		}
		h := &hops[i]
		h.PassedLinks = p.Links
		h.PassedConnections = p.Connections
		h.Received = p.ToClients
		h.Silent = max(h.Silent, p.Silent)
		h.Links += p.Links
		h.Copies += p.Messages
		h.offerReason(problem.Finding{Error: p.Failure})
		switch {
		case h.State != string(problem.HopIdle):
		case p.Connections > 0:
			h.State = string(problem.HopConnected)
		case p.Failure != "":
			h.State = string(problem.HopFailed)
		}
	}
	return hops
}

// countLinks counts the passed links by their state. Every state has an entry.
func (pa *passing) countLinks() map[string]int64 {
	counts := map[string]int64{problem.LinkAttaching: 0, problem.LinkAttached: 0, problem.LinkMoving: 0}
	for _, c := range pa.node.connections() {
		if c.hasPassed.Load() {
			c.transport.Lock()
			c.passed.EngineLinks(func(l *engine.Link) { counts[linkroute.StateOf(l).State]++ })
			c.transport.Mutex().Unlock()
		}
	}
	return counts
}

// DeadLetter implements linkroute.Node.
func (pa *passing) DeadLetter() string { return pa.node.deadLetterName("") }
