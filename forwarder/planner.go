package forwarder

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// makePlan looks an address up, follows the names that it leads to, and resolves the hops to outlets.
// It also returns what the plan depends on.
func (ps *planSet) makePlan(x *inquiry, l *inboundLink, to string, hasTo bool) (*plan, dependence) {
	return ps.planRoutes(x, l, to, hasTo, false)
}

// planRoutes is makePlan. With skipsOptional, the plan has no optional routes and serves only its own address.
func (ps *planSet) planRoutes(x *inquiry, l *inboundLink, to string, hasTo, skipsOptional bool) (*plan, dependence) {
	ps.node.stats.count.plans.Add(1)
	p := &plan{name: to, problem: planProblem{condition: wire.CondNotFound}, deps: planDeps{pruned: ps.node.hops.pruned.Load()}}
	p.generation.Store(x.snapshot.Generation())
	if ps.ownedPlan(x, p, l, to, hasTo) {
		return p, dependence{plan: p}
	}
	groups, address, found := x.snapshot.Route(x.groups[:0], to, hasTo, l.target, l.hasTarget, x.property)
	var direct *routetable.Hop
	if !found && areOptional(groups) {
		direct = l.directHop(to, hasTo)
		if direct != nil {
			clear(groups)
			groups = groups[:0]
			address = ""
		}
	}
	p.address = address
	b := planner{
		node:          ps.node,
		plan:          p,
		from:          l,
		table:         x.snapshot,
		hasTo:         hasTo,
		skipsOptional: skipsOptional,
		all:           map[Outlet]*planTarget{},
		depends:       dependence{inquiry: x, plan: p},
	}
	b.under = b.depends.first(l, to, hasTo, groups, found)
	if len(groups) > 0 && b.checkLookups(groups) { // Optional routes yield groups even if found is false.
		p.roots = b.groups(groups, &p.lookup, planTarget{retry: -1}, 1)
		b.conclude()
		if p.hops.member {
			b.concludeMembers()
		}
		p.prepareCopies()
		p.straight = p.isStraight(l.inlet.own)
	} else if p.declined == 0 && direct != nil {
		ps.planDirect(p, l, direct, to, hasTo)
	}
	if b.skipsOptional {
		b.depends.bind()
	}
	b.depends.conclude()
	clear(groups)
	x.groups = groups[:0]
	return p, b.depends
}

// directHop returns the hop of an address that is an amqp URL, if the client's listener dials such
// addresses.
func (l *inboundLink) directHop(to string, hasTo bool) *routetable.Hop {
	if !l.conn.client.direct {
		return nil
	}
	address := to
	if !hasTo {
		address = l.target
	}
	scheme, _, _ := strings.Cut(address, "://")
	if s := strings.ToLower(scheme); s != "amqp" && s != "amqps" {
		return nil
	}
	hop, err := routetable.ParseHop(address)
	if err != nil {
		return nil
	}
	return hop
}

// planDirect plans an unmatched address by its directHop. The caller holds the lock.
func (ps *planSet) planDirect(p *plan, l *inboundLink, hop *routetable.Hop, to string, hasTo bool) {
	if !ps.node.hops.mayChoose(hop) {
		p.temporary = true
		return
	}
	p.address = cmp.Or(to, l.target)
	p.markRouted()
	p.hops.dialled = true
	p.hops.onward = true
	p.noteTarget(hop.Name, "")
	p.noteNames(hop, nil, false)
	q := ps.node.hops.queueFor(hop, l.queueKeyFor(hop, p, hasTo))
	p.setOnlyHop(q, hop, ps.node.options.DeliveryTimeout)
}

// planner is the state of one call of makePlan.
type planner struct {
	node  *Node
	plan  *plan
	from  *inboundLink
	hasTo bool

	skipsOptional bool

	depends dependence
	under   askedName            // the name whose routes are being added
	table   *routetable.Snapshot // the table or the view in which that name was looked up

	all     map[Outlet]*planTarget // the targets that always get a copy, one for each hop
	termini map[hopTarget]terminus // the terminus of each dialled target so far
	count   targetCount
	lookups int

	choosing map[choosingName]bool

	lastResort string // see noteRetained
}

// groups adds the groups of one lookup to the plan, adds their routes to used, and returns their
// positions. outer is the target that led here. Its timeout, retry, dead-letter and optional
// settings apply.
func (b *planner) groups(groups []routetable.Group, used *lookup, outer planTarget, depth int) []int32 {
	var at []int32
	for i := range groups {
		g := &groups[i]
		if g.HasStandIns() {
			at = append(at, b.withStandIns(g, outer, depth)...)
			continue
		}
		place := int32(len(b.plan.groups))
		b.plan.groups = append(b.plan.groups, planGroup{})
		targets := make([]planTarget, 0, len(g.Matches)) // b.all points into it, so it must not grow.
		members := make([]routetable.Match, 0, 8)        // the matches of the targets, if the group picks one
		if !pick.All(g) {
			members = slices.Grow(members, len(g.Matches))
		}
		routes := b.node.stats.routes.find(g.Matches)
		certain := pick.All(g) && !outer.inPickOneGroup
		for j := range g.Matches {
			isOptional := g.Matches[j].Route.Optional
			if b.from.excludes(g.Matches[j].Route) || (isOptional && b.skipsOptional) {
				continue
			}
			if !b.follows(&g.Matches[j]) || b.givesWay(&g.Matches[j], groups) {
				continue
			}
			b.plan.hasOptional = b.plan.hasOptional || isOptional
			b.depends.expand(g.Matches[j].Route, b.under)
			if r := g.Matches[j].Route; b.plan.deadLetter == "" && !r.Optional && !outer.optional {
				b.plan.deadLetter = r.DeadLetter
			}
			if g.Matches[j].Hop == nil {
				b.plan.unreachable++
				continue
			}
			used.routes = append(used.routes, routes[j])
			b.plan.hasFallback = b.plan.hasFallback || g.Fallback
			t, ok := b.target(&g.Matches[j], used, outer, depth, !pick.All(g))
			t.route = routes[j]
			t.route.isPicked.Store(!pick.All(g))
			if !ok && t.isNull {
				used.nulls = append(used.nulls, routes[j])
			}
			if !ok || (certain && b.merge(&t)) {
				continue
			}
			targets = append(targets, t)
			if !pick.All(g) {
				members = append(members, g.Matches[j])
			}
			b.nest(&t, targetRef{place, int32(len(targets) - 1)})
			if certain && t.outlet != nil {
				b.all[t.outlet] = &targets[len(targets)-1]
			}
		}
		if len(targets) == 0 {
			continue
		}
		rule := pick.New(g, members, &routes[0].cursor)
		rule.PreferFirst = !slices.ContainsFunc(targets, func(t planTarget) bool { return !prefersFirst(t.outlet) })
		b.plan.groups[place].targets = targets
		b.plan.groups[place].rule = rule
		at = append(at, place)
	}
	return at
}

// follows reports whether the link's RouteFilter, if it has one, lets a route apply.
func (b *planner) follows(m *routetable.Match) bool {
	filter := b.from.inlet.filter
	return filter == nil || (m.Hop != nil && filter.Follows(m.Route, m.Hop))
}

// withStandIns adds a group that has stand-ins, and returns its position unless it leads nowhere.
// Each of its two parts becomes a target, as if a name led to that part.
func (b *planner) withStandIns(g *routetable.Group, outer planTarget, depth int) []int32 {
	place := int32(len(b.plan.groups))
	b.plan.groups = append(b.plan.groups, planGroup{})
	outer.inPickOneGroup = true
	name := &routetable.Hop{Scheme: "route", Name: g.Pattern, Text: g.Pattern}
	var targets []planTarget
	var members []routetable.Match
	for _, part := range g.Parts() {
		t := planTarget{hop: name, optional: outer.optional, inPickOneGroup: true, lookup: &lookup{}}
		counted := b.count.endings()
		t.inner = b.groups([]routetable.Group{part}, t.lookup, outer, depth)
		t.onlyTaps = !t.optional && b.count.endings() == counted
		if len(t.inner) > 0 {
			b.nest(&t, targetRef{place, int32(len(targets))})
			targets = append(targets, t)
			members = append(members, part.Matches[0])
		}
	}
	if len(targets) == 0 {
		return nil
	}
	b.plan.groups[place] = planGroup{targets: targets, rule: pick.New(g, members, nil)}
	return []int32{place}
}

// nest records in a group which target leads to it, if that target's name leads to no other group.
func (b *planner) nest(t *planTarget, at targetRef) {
	if len(t.inner) != 1 {
		return
	}
	g := &b.plan.groups[t.inner[0]]
	g.outer = at
	g.isOnly = !g.rule.All() || len(g.targets) == 1
}

// merge folds a target into an earlier target for the same hop, and reports whether it did. The
// result has the larger retry, the first dead-letter name, and the first route's other options. If
// only one of the routes is required, all options come from that route.
func (b *planner) merge(t *planTarget) bool {
	old := b.all[t.outlet]
	if t.outlet == nil || old == nil {
		return false
	}
	if t.member != nil {
		old.join(t)
	}
	switch {
	case old.optional == t.optional:
		if old.retry >= 0 && (t.retry < 0 || t.retry > old.retry) {
			old.retry = t.retry
		}
		old.deadLetter = cmp.Or(old.deadLetter, t.deadLetter)
	case old.optional:
		old.optional = false
		old.timeout = t.timeout
		old.hasNodesTimeout = t.hasNodesTimeout
		old.retry = t.retry
		old.deadLetter = t.deadLetter
		b.count.optional--
		b.count.required++
	}
	return true
}

// target resolves a route to its target. It returns false if the route leads nowhere.
func (b *planner) target(m *routetable.Match, used *lookup, outer planTarget, depth int, picksOne bool) (planTarget, bool) {
	t := planTarget{hop: m.Hop, optional: m.Route.Optional || outer.optional, timeout: m.Route.Timeout, retry: m.Route.Retry}
	t.inPickOneGroup = outer.inPickOneGroup || picksOne
	t.deadLetter = cmp.Or(outer.deadLetter, m.Route.DeadLetter)
	if outer.timeout != 0 {
		t.timeout = outer.timeout
		t.hasNodesTimeout = outer.hasNodesTimeout
	}
	if outer.retry >= 0 {
		t.retry = outer.retry
	}
	switch scheme := m.Hop.Scheme; {
	case scheme == "null":
		t.outlet = discard{b.node}
		t.isNull = true
		// A group can pick null, or a name that leads to it.
		canBePicked := picksOne || (outer.inPickOneGroup && t.optional == outer.optional)
		if !t.optional {
			b.count.nulls++
		} else if canBePicked {
			b.count.optional++
		}
		return t, canBePicked
	case scheme == "link":
		if r := b.node.receiver(m.Hop.Name); r != nil {
			t.outlet = &r.sendQueue
			t.interest = r.hashInterest()
			if r.competes {
				t.consumer = r
			}
			if r.toRouter {
				b.plan.hops.dialled = true
				b.plan.hops.replyLink = true
			} else if r.toSource {
				b.plan.hops.dialled = true
			} else {
				b.plan.hops.receiver = true
			}
			if m.Route.Origin != "link:"+m.Hop.Name { // Otherwise the route is removed with the receiver.
				b.plan.deps.queues = append(b.plan.deps.queues, &r.sendQueue)
			}
		} else if in := b.node.cluster.remoteInterest(m.Hop.Name); in != nil && b.memberTarget(&t, in, m.Route) {
			return t, true
		}
	case scheme == "amqp" || scheme == "amqps":
		if capturesPeer(m.Route.Address) && !b.node.hops.mayChoose(m.Hop) {
			b.plan.unreachable++
			b.plan.temporary = true
			break
		}
		q := b.dialled(m)
		t.outlet = q
		if !m.Route.DynamicHost {
			q.peer.named.Store(true)
		}
		b.plan.hops.dialled = true
		b.plan.hops.onward = true
		b.plan.noteNames(m.Hop, m.Route, q.peer.isRouter.Load())
		// Otherwise the outer route has already checked this target.
		if outer.hop == nil || m.Hop.Name != outer.hop.Text {
			b.plan.noteTarget(m.Hop.Name, m.Route.Address)
		}
	case m.Hop.IsName():
		t.outlet, _ = b.node.owned(m.Hop.Text, b.from.inlet.inside)
		if t.outlet == nil {
			return b.name(m.Route, t, used, depth)
		}
		b.plan.hops.foreign = true
		b.plan.hops.onward = true
	default:
		if s := b.node.schemes[m.Hop.Scheme]; s != nil {
			name := b.plan.address
			if outer.hop != nil {
				name = outer.hop.LookupName()
			}
			if q := b.neighbour(s, m.Hop, name); q != nil {
				t.outlet = q
				break
			}
			t.outlet = comparableOutlet(s.Outlet(m.Hop, m.Route, name), m.Hop, b.all)
			b.plan.hops.foreign = true
		} else {
			b.plan.unreachable++
		}
	}
	if t.outlet == nil {
		// Nothing signals when the hop appears, so the plan must not outlive this generation of the
		// table.
		b.plan.deps.volatile = true
		b.plan.problem.absentHop = m.Hop.Text
		return t, false
	}
	t.ensureTimeout(b.node.options.DeliveryTimeout)
	t.setOutlet(t.outlet)
	b.tally(&t)
	return t, true
}

// hopTarget is a target at a dialled hop.
type hopTarget struct {
	peer *peer
	key  queueKey
}

// dialled returns the send queue of a route to an amqp: hop. If several routes lead to one target,
// the first sets the terminus, so that the target gets only one copy.
func (b *planner) dialled(m *routetable.Match) *sendQueue {
	key := b.from.queueKeyFor(m.Hop, b.plan, b.hasTo)
	target := hopTarget{b.node.hops.peerFor(m.Hop), key}
	if !m.Hop.HasName && !key.anonymous { // The address is the target.
		b.depends.bind()
	}
	var seen bool
	key.terminus, seen = b.termini[target]
	if !seen {
		key.terminus = terminus{m.Route.Capabilities, m.Route.Durability}
		if key.capabilities == "" && b.from.isCarrier() { // Artemis would make a topic of a new address, and drop the messages.
			key.capabilities = "queue"
		}
		if b.termini == nil {
			b.termini = map[hopTarget]terminus{}
		}
		b.termini[target] = key.terminus
	}
	return b.node.hops.queueFor(m.Hop, key)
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

func (b *planner) tally(t *planTarget) {
	if t.optional {
		b.count.optional++
	} else {
		b.count.required++
	}
}

// checkLookups reports whether the names behind groups are few enough to be planned. If only optional
// routes make them too many, the plan leaves those out. Otherwise it rejects its messages.
func (b *planner) checkLookups(groups []routetable.Group) bool {
	p := b.plan
	isTested := false
	property := func(name string) (string, bool) {
		isTested = true
		return b.depends.inquiry.property(name)
	}
	err := b.table.CheckLookups(groups, !b.skipsOptional, property)
	if err == nil {
		return true
	}
	if !b.skipsOptional {
		b.skipsOptional = true
		err = b.table.CheckLookups(groups, false, property)
	}
	// The plan does not record which names and predicates have led to this result.
	p.deps.volatile = true
	p.temporary = isTested
	if err != nil {
		p.refuseTooManyNames(err)
		for i := range groups {
			p.lookup.routes = append(p.lookup.routes, b.node.stats.routes.find(groups[i].Matches)...)
		}
	}
	return err == nil
}

// choosingName is a literal name that every message reaches, and behind which a group picks one
// route. A second route to it must not pick again, or both sides of a split would get the message.
type choosingName struct {
	name, deadLetter string
	optional         bool
	timeout          time.Duration
	retry            int
}

// name follows a route whose address is another name.
func (b *planner) name(r *routetable.Route, t planTarget, outer *lookup, depth int) (planTarget, bool) {
	key := choosingName{t.hop.Key, t.deadLetter, t.optional, t.timeout, t.retry}
	isCertain := !t.inPickOneGroup && !r.HasCaptures() && b.table == b.depends.inquiry.snapshot
	if isCertain && b.choosing[key] {
		return t, false
	}
	b.lookups++
	if depth > routetable.MaxDepth {
		b.count.isTooDeep = true
		return t, false
	}
	under := b.under
	x := b.depends.inquiry
	b.under = b.depends.inner(r, t.hop.LookupName(), under)
	table := b.table
	b.table = table.Behind(r, t.hop.LookupName())
	groups := b.table.Inner(nil, t.hop, x.property)
	b.plan.selective = b.plan.selective || (!t.optional && b.under.selective != 0)
	if !t.optional && !slices.ContainsFunc(groups, pick.HasRequired) {
		b.plan.declined |= b.under.selective
	}
	used := outer
	if t.inPickOneGroup {
		used = &lookup{}
		t.lookup = used
	}
	counted := b.count.endings()
	start := len(b.plan.groups)
	t.inner = b.groups(groups, used, t, depth+1)
	picksOne := slices.ContainsFunc(b.plan.groups[start:], func(g planGroup) bool { return !g.rule.All() })
	if isCertain && picksOne && b.table == table {
		if b.choosing == nil {
			b.choosing = map[choosingName]bool{}
		}
		b.choosing[key] = true
	}
	t.onlyTaps = !t.optional && b.count.endings() == counted
	b.noteRetained(&t, b.under.varies)
	b.under = under
	b.table = table
	if len(t.inner) == 0 {
		if t.inPickOneGroup { // This target can never be picked, so its routes are counted now.
			outer.routes = append(outer.routes, used.routes...)
		}
		switch {
		case routetable.AllowsNoSubscriber(t.hop.Scheme) && t.optional:
		case routetable.AllowsNoSubscriber(t.hop.Scheme):
			b.count.emptyTopics++
		case b.plan.problem.unmatchedName == "":
			b.plan.problem.unmatchedName = t.hop.LookupName()
		}
		return t, false
	}
	return t, true
}

// conclude sets the plan's result from the targets that were counted.
func (b *planner) conclude() {
	p := b.plan
	if b.lookups > 0 {
		p.lookup.dedupe()
	}
	if b.lastResort != "" && b.count.endings() == 0 && len(p.retained) == 0 {
		p.retained = []string{b.lastResort}
	}
	p.conclude(b.count)
}
