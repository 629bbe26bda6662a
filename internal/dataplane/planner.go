package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/routetable"
)

// The table answers with routes, but a message needs outlets. A route may lead to another name, two
// routes may lead to one hop, and a hop may not be there. The planner settles all that once, and the
// result is a plan: plan.go shows one.
//
// The planner descends through the names, and three of its methods call each other:
//
//	groups        planner_groups.go   adds the groups of one lookup, with a target for each route
//	resolve       planner_hops.go     finds the outlet of one route's address
//	followName    planner_names.go    looks that address up if it is a name, and calls groups again
//
// On the way it counts what the routes end in, which decides the plan's result (plan_result.go). It
// also records each lookup, which decides how long the plan is valid, and which messages may share it
// (plan_dependence.go).

// planner is the state of one call of makePlan.
type planner struct {
	node  *Node
	plan  *plan
	from  *inboundLink
	hasTo bool // the message has an address of its own

	// These are nil unless the plan is for a prediction: see predict.go.
	view     *routeView
	supposed map[uint64]*routeCount // by Route.ID

	omissions

	// followName changes these for the time of each descent.
	under askedName            // the name whose routes are being added
	table *routetable.Snapshot // the table or the view in which that name was looked up
	path  []string             // the names that have led there, without the first

	// These record what has been added so far.
	depends    dependence
	count      targetCount
	lookups    int                    // the names that were followed
	all        map[Outlet]*planTarget // the targets that always get a copy, one for each hop
	termini    map[hopTarget]terminus // the terminus of each dialled target
	choosing   map[choosingName]reach // the names that must not be followed again
	lastResort string                 // see noteRetained

	isCutShort       bool // a required route leads through too many names, and not in a circle
	hasOrdinaryHop   bool // a required hop, or null, is reached without a fallback
	hasFanOut        bool // some lookup has several legs: see planner_fanout.go
	hasAliasInFanOut bool // one of them is an alias
}

// omissions says which routes a plan leaves out.
type omissions struct {
	skipsOptional  bool // see optional.go
	skipsFallbacks bool // the message has taken them before: see loop_echo.go

	// These hold the keys of hops, or their texts in a view: see loop_echo.go.
	echoes   []string // have routed the message
	unserved []string // have only passed it on by a fallback
}

func (o *omissions) equals(other *omissions) bool {
	skipsSame := o.skipsOptional == other.skipsOptional && o.skipsFallbacks == other.skipsFallbacks
	return skipsSame && slices.Equal(o.echoes, other.echoes) && slices.Equal(o.unserved, other.unserved)
}

func (o *omissions) clone() omissions {
	return omissions{o.skipsOptional, o.skipsFallbacks, slices.Clone(o.echoes), slices.Clone(o.unserved)}
}

// makePlan makes the plan for the address to or, failing that, for the link's target. It also returns
// what the plan depends on. The caller holds the lock.
func (ps *planSet) makePlan(x *inquiry, l *inboundLink, to string, hasTo bool) (*plan, dependence) {
	return ps.planRoutes(x, l, to, hasTo, omissions{})
}

// planRoutes is makePlan. With skipsOptional, the plan has no optional routes and serves only its own
// address.
func (ps *planSet) planRoutes(x *inquiry, l *inboundLink, to string, hasTo bool, omitted omissions) (*plan, dependence) {
	b := ps.newPlanner(x, l, to, hasTo, omitted)
	p := b.plan
	if ps.planForSchemeOutlet(x, p, l, to, hasTo) { // An adapter takes the address without a lookup.
		return p, dependence{plan: p}
	}

	// Optional routes yield groups even if found is false.
	groups, address, found := x.snapshot.Route(x.groups[:0], routetable.Envelope{To: to, HasTo: hasTo, Target: l.target, HasTarget: l.hasTarget, Property: x.property})
	var direct *routetable.Hop
	if !found && areOptional(groups) {
		direct = l.directHop(to, hasTo)
	}
	if direct != nil { // An optional route must not take the place of the hop that the sender names.
		clear(groups)
		groups = groups[:0]
		address = ""
	}
	p.address = address
	b.under = b.depends.first(l, to, hasTo, groups, found)
	switch {
	case len(groups) > 0:
		b.planGroups(groups)
	case direct != nil && p.declined == 0:
		ps.planDirect(p, l, direct, to, hasTo)
	}
	if b.skipsOptional {
		p.skipsOptional = true
		b.depends.bind()
	}
	b.depends.conclude()

	clear(groups)
	x.groups = groups[:0]
	return p, b.depends
}

// newPlanner returns a planner with an unmatched plan that is valid for the inquiry's table.
func (ps *planSet) newPlanner(x *inquiry, l *inboundLink, to string, hasTo bool, omitted omissions) planner {
	if x.view == nil {
		ps.node.stats.count.plans.Add(1)
	}
	p := &plan{
		name:    to,
		problem: planProblem{condition: wire.CondNotFound},
		deps:    planDeps{pruned: ps.node.hops.pruned.Load()},
	}
	p.generation.Store(x.snapshot.Generation())
	return planner{
		node:      ps.node,
		plan:      p,
		from:      l,
		table:     x.snapshot,
		view:      x.view,
		hasTo:     hasTo,
		omissions: omitted,
		all:       map[Outlet]*planTarget{},
		depends:   dependence{inquiry: x, plan: p},
	}
}

// countersOf returns the counters of some routes. A prediction has its own, with only their rotation.
func (b *planner) countersOf(matches []routetable.Match) []*routeCount {
	if b.view == nil {
		return b.node.stats.routes.find(matches)
	}
	if b.supposed == nil {
		b.supposed = map[uint64]*routeCount{}
	}
	counters := make([]*routeCount, len(matches))
	for i, m := range matches {
		if b.supposed[m.Route.ID] == nil {
			b.supposed[m.Route.ID] = &routeCount{id: m.Route.ID}
		}
		counters[i] = b.supposed[m.Route.ID]
	}
	if first, _ := b.node.stats.routes.counts(matches[0].Route.ID); first != nil {
		counters[0].cursor.CopyFrom(&first.cursor)
	}
	return counters
}

// planGroups completes the plan, given the groups of its first lookup.
func (b *planner) planGroups(groups []routetable.Group) {
	p := b.plan
	if err := b.limitLookups(groups); err != nil {
		p.refuseTooManyNames(err.Error())
		for i := range groups {
			p.lookup.routes = append(p.lookup.routes, b.countersOf(groups[i].Matches)...)
		}
		return
	}
	roots, found := b.groups(groups, &p.lookup, planTarget{retry: noRetryLimit}, 1)
	if b.isCutShort {
		p.refuseTooManyNames(tooDeepText)
		return
	}
	p.roots = roots
	p.isFallback = p.hasFallback && !b.hasOrdinaryHop
	b.concludeFanOut(found)

	if b.lookups > 0 { // Two names may have led to the same route.
		p.lookup.routes = dedup.List(p.lookup.routes)
	}
	if b.lastResort != "" && b.count.endings() == 0 && len(p.retained) == 0 {
		p.retained = []string{b.lastResort}
	}
	p.conclude(b.count)
	if p.hops.member {
		b.concludeMembers()
	}
	p.prepareCopies()
	p.straight = p.isStraight(b.from.inlet.own)
}

// limitLookups returns an error if the groups lead to too many names to be planned. If only optional
// routes make them too many, it leaves those routes out instead.
func (b *planner) limitLookups(groups []routetable.Group) error {
	isTested := false
	property := func(name string) (string, bool) {
		isTested = true
		return b.depends.inquiry.property(name)
	}
	err := b.table.CheckLookups(groups, !b.skipsOptional, property)
	if err == nil {
		return nil
	}
	if !b.skipsOptional {
		b.skipsOptional = true
		err = b.table.CheckLookups(groups, false, property)
	}
	// The plan does not record which names and predicates have led to this result.
	b.plan.deps.volatile = true
	b.plan.temporary = isTested
	return err
}
