package dataplane

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Each group of matching routes becomes a planGroup, and each of its routes a target. A hop must get a
// message only once, however many routes lead there. So two routes to one hop become one target, if
// every message takes both:
//
//	orders  --> amqp://a/orders ; retry=1
//	order*  --> amqp://a/orders ; retry=3      one target, with retry=3: see merge
//
// That cannot be known for a route in or behind a group that picks one route. Such a route keeps its
// own target, and dispatch.go avoids the second copy message by message.

// lookupContext says how the planner has reached the groups that it is adding.
type lookupContext struct {
	outer planTarget // the name that led here, whose options apply: see newTarget
	used  *lookup    // collects the routes that count as matched
	depth int        // 1 for the first lookup
	legs  legs       // collects what the routes reach

	echoGroup *routetable.Group // the latest failover whose first route is an echo
}

// groups adds the groups of one lookup to the plan, and returns the positions of those that have a
// target, and what they reach. The other parameters are the fields of lookupContext.
func (b *planner) groups(groups []routetable.Group, used *lookup, outer planTarget, depth int) ([]int32, reach) {
	from := lookupContext{outer: outer, used: used, depth: depth}
	name := b.under.text
	via := b.under.via
	if hub := b.node.hub.Load(); hub != nil && b.view == nil && !b.plan.isMembers && !outer.optional {
		hub.noteLookup(b.plan, groups)
	}
	var places []int32
	for i := range groups {
		// The group takes its place first, since its names append further groups.
		place := int32(len(b.plan.groups))
		b.plan.groups = append(b.plan.groups, planGroup{})
		if g := &groups[i]; g.HasStandIns() {
			b.fillWithStandIns(place, g, &from)
		} else {
			b.fillGroup(place, g, groups, &from)
		}
		g := &b.plan.groups[place]
		g.pattern = groups[i].Pattern
		g.name = name
		if len(g.targets) == 0 {
			continue
		}
		places = append(places, place)
		g.id = groupID{via: via, pattern: g.pattern, pick: groups[i].Pick, optional: b.plan.isOptionalGroup(place)}
	}
	return places, b.sumUp(&from.legs)
}

// fillGroup gives the plan's group at place the targets of g, which is one of the groups in siblings.
func (b *planner) fillGroup(place int32, g *routetable.Group, siblings []routetable.Group, from *lookupContext) {
	picksOne := !pick.All(g)
	isCertain := !picksOne && !from.outer.inPickOneGroup // Every message takes every route of g.
	targets := make([]planTarget, 0, len(g.Matches))     // b.all points into it, so it must not grow.
	members := make([]routetable.Match, 0, 8)            // The rule picks among these.
	if picksOne {
		members = slices.Grow(members, len(g.Matches))
	}
	counts := b.countersOf(g.Matches)
	var choices reach
	for i := range g.Matches {
		m := &g.Matches[i]
		if !b.applies(m, siblings) {
			continue
		}
		t, found, leadsSomewhere := b.addRoute(g, m, counts[i], from)
		if picksOne {
			b.addChoice(&choices, &t, found)
		} else {
			b.addLeg(&from.legs, m, found)
		}
		if !leadsSomewhere || (isCertain && b.merge(&t)) {
			continue
		}
		targets = append(targets, t)
		if picksOne {
			members = append(members, *m)
		}
		last := len(targets) - 1
		b.nest(&t, targetRef{place, int32(last)})
		if isCertain && t.outlet != nil {
			b.all[t.outlet] = &targets[last]
		}
	}
	if picksOne {
		b.addGroupAsLeg(&from.legs, g, choices)
	}
	if len(targets) == 0 {
		return
	}
	rule := pick.New(g, members, &counts[0].cursor)
	rule.PreferFirst = !slices.ContainsFunc(targets, func(t planTarget) bool { return !prefersFirst(t.outlet) })
	b.plan.groups[place].targets = targets
	b.plan.groups[place].rule = rule
	crossesJoin := func(t planTarget) bool { return t.isHub || (t.consumer != nil && t.consumer.toSite()) }
	if rule.ByLoad() && slices.ContainsFunc(targets, crossesJoin) { // Only credit shows how busy the other end is.
		b.plan.groups[place].sharing = newSharing(targets)
	}
}

// applies reports whether a matching route takes part in the plan.
func (b *planner) applies(m *routetable.Match, siblings []routetable.Group) bool {
	switch {
	case b.from.excludes(m.Route), m.Route.Optional && b.skipsOptional:
		return false
	case !b.follows(m):
		return false
	}
	return !b.rejectsWhileOthersAccept(m, siblings)
}

// follows reports whether the link's RouteFilter, if it has one, lets a route apply.
func (b *planner) follows(m *routetable.Match) bool {
	filter := b.from.inlet.filter
	return filter == nil || (m.Hop != nil && filter.Follows(m.Route, m.Hop))
}

// addRoute notes in the plan that a route of g has matched, and returns the route's target.
func (b *planner) addRoute(g *routetable.Group, m *routetable.Match, count *routeCount, from *lookupContext) (t planTarget, found reach, leadsSomewhere bool) {
	p := b.plan
	p.hasOptional = p.hasOptional || m.Route.Optional
	b.depends.expand(m.Route, b.under)
	if p.deadLetter == "" && !m.Route.Optional && !from.outer.optional {
		p.deadLetter = m.Route.DeadLetter
	}
	if m.Hop == nil { // The route's address is not valid with the text that it has captured.
		p.unreachable++
		return t, found, false
	}
	from.used.routes = append(from.used.routes, count)
	p.hasFallback = p.hasFallback || g.Fallback

	picksOne := !pick.All(g)
	t = newTarget(m, &from.outer, picksOne)
	t.route = count
	t.inHashGroup = from.outer.inHashGroup || (picksOne && g.Balance == routetable.Hash)
	p.hasHashGroup = p.hasHashGroup || t.inHashGroup
	t.isFallback = from.outer.isFallback || g.Fallback
	found, leadsSomewhere = b.resolve(&t, g, m, from)
	b.hasOrdinaryHop = b.hasOrdinaryHop || (t.outlet != nil && !t.optional && !t.isFallback)
	count.isPicked.Store(picksOne)
	if t.isNull && !leadsSomewhere {
		from.used.nulls = append(from.used.nulls, count)
	}
	return t, found, leadsSomewhere
}

// newTarget returns the target of a route, still without its outlet. An option of the outer name
// outranks the route's own, and everything behind an optional name is optional.
func newTarget(m *routetable.Match, outer *planTarget, picksOne bool) planTarget {
	t := planTarget{
		hop:            m.Hop,
		isLearned:      isOwnRoute(m.Route),
		optional:       m.Route.Optional || outer.optional,
		inPickOneGroup: picksOne || outer.inPickOneGroup,
		timeout:        m.Route.Timeout,
		retry:          m.Route.Retry,
		deadLetter:     m.Route.DeadLetter,
	}
	if outer.timeout != 0 {
		t.timeout = outer.timeout
		t.hasNodesTimeout = outer.hasNodesTimeout
	}
	if outer.hasRetryLimit() {
		t.retry = outer.retry
	}
	if !m.Route.Optional { // A tap's failures are not those of the routes that lead to its name.
		t.names = outer.names
	}
	if t.optional == outer.optional { // Nor is the dead letter of a required route for an optional copy.
		t.deadLetter = cmp.Or(outer.deadLetter, t.deadLetter)
	}
	return t
}

// fillWithStandIns is fillGroup for a group in which some routes stand in while the others lead to
// nobody. Each of the group's two parts becomes a target, as if a name led to that part.
func (b *planner) fillWithStandIns(place int32, g *routetable.Group, from *lookupContext) {
	outer := from.outer
	outer.inPickOneGroup = true
	name := &routetable.Hop{Scheme: "route", Name: g.Pattern, Text: g.Pattern}
	var targets []planTarget
	var members []routetable.Match
	var choices reach
	defer func(via string) { b.under.via = via }(b.under.via)
	b.under.via += " " + g.Pattern
	for _, part := range g.Parts() {
		t := planTarget{hop: name, optional: outer.optional, inPickOneGroup: true, lookup: &lookup{}}
		endingsBefore := b.count.endings()
		inner, found := b.groups([]routetable.Group{part}, t.lookup, outer, from.depth)
		t.inner = inner
		b.addChoice(&choices, &t, found)
		t.onlyTaps = !t.optional && b.count.endings() == endingsBefore
		if len(t.inner) > 0 {
			b.nest(&t, targetRef{place, int32(len(targets))})
			targets = append(targets, t)
			members = append(members, part.Matches[0])
		}
	}
	b.addGroupAsLeg(&from.legs, g, choices)
	if len(targets) > 0 {
		b.plan.groups[place] = planGroup{targets: targets, rule: pick.New(g, members, nil)}
	}
}

// nest records in the groups of a name which target leads to them.
func (b *planner) nest(t *planTarget, at targetRef) {
	for _, gi := range t.inner {
		g := &b.plan.groups[gi]
		g.outer = at
		g.isInner = true
		g.isOnly = len(t.inner) == 1 && (!g.rule.All() || len(g.targets) == 1)
	}
}

// merge folds a target into an earlier target for the same hop, and reports whether there was one.
func (b *planner) merge(t *planTarget) bool {
	old := b.all[t.outlet]
	if t.outlet == nil || old == nil {
		return false
	}
	if t.member != nil {
		old.join(t)
	}
	old.names = old.names.with(t.names...)
	old.givesName = old.givesName || t.givesName
	switch {
	case old.optional == t.optional:
		old.isDefaultHop = old.isDefaultHop && t.isDefaultHop
		// The larger retry and the first dead-letter name apply. The first route keeps its timeout.
		if old.hasRetryLimit() && (!t.hasRetryLimit() || t.retry > old.retry) {
			old.retry = t.retry
		}
		old.deadLetter = cmp.Or(old.deadLetter, t.deadLetter)
	case old.optional:
		// An optional route must not affect the sender, so the required route's options replace its own.
		old.optional = false
		old.isDefaultHop = t.isDefaultHop
		old.timeout = t.timeout
		old.hasNodesTimeout = t.hasNodesTimeout
		old.retry = t.retry
		old.deadLetter = t.deadLetter
		b.count.noteMadeRequired()
	default:
		// Only the later route is optional, and its options are ignored for the same reason.
	}
	return true
}
