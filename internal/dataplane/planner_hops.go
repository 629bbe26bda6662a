package dataplane

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// The scheme of a route's address says where its outlet is found:
//
//	null                  discard, if a group can pick it; otherwise the route needs no target
//	link:7                the send queue of an attached receiver, or that of its member
//	amqp://broker/q       a send queue of the dialled hop, which is made if necessary
//	route:x, topic:x      none: it is a name, and is looked up again (planner_names.go)
//	event:x               the outlet of an adapter that owns all names of the scheme
//	peer:x and others     a neighbour's send queue, or else the outlet that the adapter returns
//
// A route whose hop is not there, such as a receiver that has just left, gets no target. A dialled
// hop that is down does get one.

// resolve gives the target of a route its outlet or, for a name, its inner groups. It returns false if
// the route leads nowhere. g is the route's group.
func (b *planner) resolve(t *planTarget, g *routetable.Group, m *routetable.Match, from *lookupContext) (reach, bool) {
	atHop := reach{kind: reachesHop}
	switch scheme := m.Hop.Scheme; {
	case g.Fallback && b.skipsFallbacks:
		return b.resolveEcho(t, m.Route), false
	case scheme == "null":
		return atHop, b.resolveNull(t, &from.outer, !pick.All(g))
	case b.view != nil && m.Hop.IsDialled() && b.leadsBack(b.nameHost(t, m).Hop.Text, g, m, from):
		return b.resolveEcho(t, m.Route), false
	case b.view != nil && !m.Hop.IsName():
		b.resolveInView(t, m, &from.outer)
	case scheme == "link":
		if r := b.node.receiver(m.Hop.Name); r != nil {
			b.resolveReceiver(t, r, m)
		} else if in := b.node.cluster.remoteInterest(m.Hop.Name); in != nil && b.memberTarget(t, in, m.Route) {
			return atHop, true
		} else {
			b.noteLostRoute(t)
		}
	case scheme == "amqp" || scheme == "amqps":
		named := b.nameHost(t, m)
		if b.leadsBack(named.Hop.Key, g, m, from) || b.leadsToOrigin(g, named) {
			return b.resolveEcho(t, m.Route), false
		}
		b.resolveDialled(t, named, &from.outer)
	case m.Hop.IsName():
		t.outlet, _ = b.node.schemeOutlet(m.Hop.Text, b.from.inlet.inside)
		if t.outlet == nil {
			return b.followName(t, m.Route, from)
		}
		b.plan.hops.foreign = true
		b.plan.hops.onward = true
	default:
		b.resolveAtAdapter(t, m, &from.outer)
	}
	if t.outlet == nil {
		// Nothing signals when the hop appears, so the plan must not outlive this generation of the
		// table.
		b.plan.deps.volatile = true
		b.plan.problem.absentHop = m.Hop.Text
		return reach{}, false
	}
	t.ensureTimeout(b.node.options.DeliveryTimeout)
	t.setOutlet(t.outlet)
	b.tally(t)
	return atHop, true
}

// leadsBack reports whether the dialled route m of the group g is left out as an echo. The standbys of a failover stand
// for its first hop, so a message that this hop has routed needs none. A standby that is an echo says nothing about the
// first hop, which may be this site's own broker.
func (b *planner) leadsBack(hop string, g *routetable.Group, m *routetable.Match, from *lookupContext) bool {
	isEcho := slices.Contains(b.echoes, hop)
	if isEcho && m == &g.Matches[0] && g.IsFailover() {
		from.echoGroup = g
	}
	return isEcho || from.echoGroup == g || slices.Contains(b.unserved, hop)
}

// resolveEcho returns the reach of a route to a router that has had the message. That router has served its own
// routes. A fallback only stands in for a receiver here, which is still missing, unless it has declined
// the message.
func (b *planner) resolveEcho(t *planTarget, r *routetable.Route) reach {
	if t.optional {
		return reach{}
	}
	b.plan.problem.echo = problem.OfRoute(r.Pattern, r.Address).Name
	declined := b.under.selective & ownSelectors
	if b.table.Match() == routetable.MatchFirst && !r.Fallback { // The route may hide a receiver that wants the message.
		declined = 0
	}
	b.plan.declined |= declined
	if r.Fallback && declined != routetable.SelectiveCopy {
		return reach{}
	}
	return reach{kind: needsNothing}
}

// leadsToOrigin reports whether a default route would put a source's message back where it was pulled from. That is an
// echo too, although no mark shows it. The routes of a group that picks one stand for one destination, such as the
// members of a cluster, so all lead back if one does.
func (b *planner) leadsToOrigin(g *routetable.Group, m *routetable.Match) bool {
	origin := b.from.origin()
	if origin == nil || (!m.Route.Fallback && m.Route.Pattern != "*") {
		return false
	}
	isAtOrigin := func(x routetable.Match) bool { return x.Hop.IsDialled() && x.Hop.HasServerOf(origin) }
	if !isAtOrigin(*m) && (pick.All(g) || !slices.ContainsFunc(g.Matches, isAtOrigin)) {
		return false
	}
	b.depends.bind()
	name := cmp.Or(m.Hop.Name, b.plan.address)
	// At a router, the source's To is only this site's name for the queue. At a broker it may be another queue.
	return name == origin.Name || (name == b.from.target && b.from.source().peer.isRouter.Load())
}

// tally counts a target that has a hop.
func (b *planner) tally(t *planTarget) { b.count.noteHop(t.optional) }

// resolveNull reports whether a route to null needs a target. It does only if a group can pick that
// route, or a name that leads to it, in place of a hop.
func (b *planner) resolveNull(t, outer *planTarget, picksOne bool) (canBePicked bool) {
	t.outlet = discard{b.node}
	t.isNull = true
	t.names = nil
	canBePicked = picksOne || (outer.inPickOneGroup && t.optional == outer.optional)
	switch {
	case !t.optional:
		b.count.nulls++
		b.plan.hasFixedNull = b.plan.hasFixedNull || !canBePicked
	case canBePicked:
		b.tally(t)
	}
	return canBePicked
}

// resolveInView gives the target of a prediction the state of its hop in place of an outlet.
func (b *planner) resolveInView(t *planTarget, m *routetable.Match, outer *planTarget) {
	name := b.under.text
	if m.Hop.IsDialled() {
		name = cmp.Or(b.nameHost(t, m).Hop.Name, b.plan.address)
		b.plan.hops.dialled = true
		b.noteDefaultHop(t, m, outer)
	}
	if h := b.view.hopAt(m.Hop, name); !h.isMissing {
		t.outlet = h
	}
}

func (b *planner) resolveReceiver(t *planTarget, r *receiver, m *routetable.Match) {
	t.outlet = &r.sendQueue
	t.interest = r.hashInterest()
	t.isAnnounced = r.joinedName() != nil
	if r.competes {
		t.consumer = r
	}
	switch hops := &b.plan.hops; {
	case r.toRouter():
		hops.dialled = true
		hops.replyLink = true
	case r.toSource():
		hops.dialled = true
	default:
		hops.receiver = true
		hops.dynamic = hops.dynamic || isReplyPattern(r.address)
	}
	// The receiver's own route is removed with it, which ends the plan. Any other route stays.
	if endsWithReceiver := m.Route.Origin == "link:"+m.Hop.Name; !endsWithReceiver {
		b.plan.deps.queues = append(b.plan.deps.queues, &r.sendQueue)
	}
}

// resolveDialled leaves the target without an outlet if the sender has chosen the host, and the node
// may dial no further such hosts.
func (b *planner) resolveDialled(t *planTarget, m *routetable.Match, outer *planTarget) {
	p := b.plan
	if capturesPeer(m.Route.Address) && !b.node.hops.mayChoose(m.Hop) {
		p.unreachable++
		p.temporary = true
		return
	}
	q := b.dialled(m, t.givesName)
	t.outlet = q
	if isBrokerCaller(m.Route.Pattern) {
		q.isForCaller.Store(true)
	}
	if !m.Route.DynamicHost {
		q.peer.named.Store(true)
	}
	p.hops.dialled = true
	p.hops.onward = true
	p.dialledHops = append(p.dialledHops, dialledHop{m.Hop, q.peer})
	b.noteDefaultHop(t, m, outer)

	// The sender needs permission for what it has put into the hop's target: see access_grants.go.
	p.noteNames(m.Hop, m.Route, q.peer.isRouter.Load())
	if isCheckedByOuter := outer.hop != nil && m.Hop.Name == outer.hop.Text; !isCheckedByOuter {
		p.noteTarget(m.Hop.Name, m.Route.Address)
	}
}

// noteDefaultHop records what decides whether the copy for a dialled hop is excused: see Copy.isExcused.
func (b *planner) noteDefaultHop(t *planTarget, m *routetable.Match, outer *planTarget) {
	t.isHub = m.Route.IsOfJoin()
	b.plan.hops.hub = b.plan.hops.hub || t.isHub
	t.isDefaultHop = m.Route.Pattern == "*" && !t.isHub
	b.plan.hasDefaultHop = b.plan.hasDefaultHop || t.isDefaultHop
	if m.Route.Fallback && len(b.path) > 0 && b.under.selective&ownSelectors == 0 {
		t.standsInForName = !pick.IsAlias(b.way()[len(b.path)-1], outer.hop)
	}
}

// nameHost returns m with the name that its bare host gets, unless that is the message's first name.
func (b *planner) nameHost(t *planTarget, m *routetable.Match) *routetable.Match {
	if m.Hop.HasName || len(b.path) == 0 {
		return m
	}
	x := b.depends.inquiry
	way := b.way()
	i := x.snapshot.NameAtHost(m.Route, way, x.property)
	if i == 0 {
		return m
	}
	if i < len(b.path) || b.under.varies { // Another address may lead to another name.
		b.depends.bind()
	}
	named := *m
	named.Hop = address.WithName(*m.Hop, way[i])
	t.hop = named.Hop
	t.givesName = true
	return &named
}

// way returns the names that have led to the present lookup, beginning with the first.
func (b *planner) way() []string { return append([]string{b.plan.address}, b.path...) }

// hopTarget is a target at a dialled hop.
type hopTarget struct {
	peer *peer
	key  queueKey
}

// dialled returns the send queue of a route to an amqp: hop. If several routes lead to one target,
// the first sets the terminus, so that the target gets only one copy.
func (b *planner) dialled(m *routetable.Match, wasBare bool) *sendQueue {
	key := b.from.queueKeyFor(m.Hop, b.plan, b.hasTo)
	if links := *b.node.hops.ownLinks.Load(); key.anonymous && len(links) > 0 {
		if at, _ := pick.EndpointOf(m.Hop); links[at.Endpoint] != nil {
			b.depends.bind()
			if name := targetFor(b.plan.name, b.plan.address); links[at.Endpoint][name] {
				key = b.from.targetKey(name)
			}
		}
	}
	if key.anonymous && m.Route.IsOfJoin() && (b.from.kind == sourceLink || b.from.kind == inletLink) {
		// These messages outlast a receiver's restart. They keep their order only on a link that may wait.
		key = b.from.targetKey(b.plan.address)
	}
	target := hopTarget{b.node.hops.peerFor(m.Hop), key}
	if !m.Hop.HasName && !key.anonymous { // The address is the target.
		b.depends.bind()
	}
	var seen bool
	key.terminus, seen = b.termini[target]
	if !seen {
		key.terminus = terminus{m.Route.Capabilities, m.Route.Durability}
		if key.capabilities == "" && b.from.isCarrier() { // A carrier's destination is a queue, whatever the broker has there.
			key.capabilities = "queue"
		}
		if !m.Hop.HasName && target.peer.isArtemis.Load() && b.from.hasTarget { // The link's credit follows this queue.
			key.capabilities = cmp.Or(b.from.kindAtTarget(key.target), key.capabilities)
		}
		if b.termini == nil {
			b.termini = map[hopTarget]terminus{}
		}
		b.termini[target] = key.terminus
	}
	q := b.node.hops.queueFor(m.Hop, key)
	if b.under.isTopic() || (b.from.targetKind == product.Topic && (wasBare || m.Route.HasCaptures())) { // The sender names the topic.
		q.wantsTopic.Store(true)
	}
	return q
}

// resolveAtAdapter leaves the target without an outlet if no adapter is enabled for the scheme, or if
// the adapter has no such hop.
func (b *planner) resolveAtAdapter(t *planTarget, m *routetable.Match, outer *planTarget) {
	s := b.node.schemes[m.Hop.Scheme]
	if s == nil {
		b.plan.unreachable++
		return
	}
	matchedName := b.plan.address
	if outer.hop != nil {
		matchedName = outer.hop.LookupName()
	}
	if q := b.neighbour(s, m.Hop, matchedName); q != nil {
		t.outlet = q
		return
	}
	if x, ok := s.(wayReader); ok {
		t.outlet = x.OutletOnWay(m.Hop, m.Route, b.way())
	} else {
		t.outlet = comparableOutlet(s.Outlet(m.Hop, m.Route, matchedName), m.Hop, b.all)
	}
	b.plan.hops.foreign = true
}

// neighbour returns the send queue to a hop that is a neighbour, or nil. Messages from the hop's own
// adapter go by its outlet instead.
func (b *planner) neighbour(s Scheme, hop *routetable.Hop, name string) *sendQueue {
	x, ok := s.(Neighbourly)
	if !ok || b.from.inlet.own == hop.Scheme {
		return nil
	}
	nb, lookedUp := x.Neighbour(hop, name)
	if nb == nil {
		return nil
	}
	q := nb.queueFor(hop, lookedUp)
	if q != nil {
		b.plan.hops.dialled = true
		b.plan.hops.neighbour = true
		b.plan.deps.queues = append(b.plan.deps.queues, q)
	}
	return q
}
