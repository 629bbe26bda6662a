package dataplane

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A member's message names interests and not an address, so it cannot use the plans of the table.
// Its plan is made from the receivers of those interests, and is cached by the annotation's bytes.
// For example, all copies that name the interests 7 and 9 share a plan with two groups, until a
// receiver joins or leaves one of the two.

// memberPlan is a plan for the receivers of some interests. It is valid while those interests keep
// their versions.
type memberPlan struct {
	*plan
	interests []*localInterest
	versions  []uint64
	isPartial bool // an interest of the entries has ended
}

func (p *memberPlan) isCurrent() bool {
	for i, in := range p.interests {
		if in.Version.Load() != p.versions[i] {
			return false
		}
	}
	return true
}

// planFromMember returns the plan for the entries of an annotation, or nil if they are malformed.
//
// A receiver may restart before the other member hears of it. An unsettled message is then handed back, and
// keeps its order. A pre-settled one would be lost, so it goes to the new receiver, by a plan that is not cached.
func (c *conn) planFromMember(l *inboundLink, encoded []byte, isPreSettled bool) *plan {
	x := l.sender()
	if p := x.plans[string(encoded)]; p != nil && p.isCurrent() && !(isPreSettled && p.isPartial) {
		return p.plan
	}
	entries, ok := memberwire.ParseEntries(encoded)
	if !ok {
		return nil
	}
	if at := c.clock(); at-x.sweptAt > int64(planSweepInterval) {
		x.sweptAt = at
		maps.DeleteFunc(x.plans, func(_ string, p *memberPlan) bool { return !p.isCurrent() || len(p.interests) == 0 })
	}
	if x.plans == nil || len(x.plans) >= maxPlans {
		x.plans = map[string]*memberPlan{}
	}
	p := c.node.plans.makeMemberPlan(l, entries, isPreSettled)
	if !isPreSettled || !p.isPartial {
		x.plans[string(encoded)] = p
	}
	return p.plan
}

// makeMemberPlan makes one group from the receivers of each interest. The plan is unmatched if
// none of the required receivers is left.
func (ps *planSet) makeMemberPlan(l *inboundLink, entries []memberwire.Entry, takesSuccessors bool) *memberPlan {
	ps.node.stats.count.plans.Add(1)
	p := &memberPlan{plan: &plan{isMembers: true}}
	b := planner{node: ps.node, plan: p.plan, from: l, all: map[Outlet]*planTarget{}}
	from := l.sender()
	isServed := map[uint64]bool{} // by leg
	for _, e := range entries {
		e.ID = cmp.Or(from.onlyID, e.ID)
		in, version, receivers := from.interests.find(e.ID, takesSuccessors)
		p.isPartial = p.isPartial || in == nil || in.ID != e.ID
		if in == nil {
			continue
		}
		p.interests = append(p.interests, in)
		p.versions = append(p.versions, version)
		first := receivers[0].route
		p.address = cmp.Or(p.address, in.Pattern) // Logs and dead letters show it.
		g := routetable.Group{Pattern: in.Pattern, Pick: in.Pick, Balance: first.Balance, HashKey: cmp.Or(first.HashKey, "group-id")}
		for _, x := range receivers {
			if hop, err := routetable.ParseHop(x.route.Address); err == nil {
				g.Matches = append(g.Matches, routetable.Match{Route: x.route, Hop: hop})
			}
		}
		outer := planTarget{optional: e.Optional, timeout: e.Timeout, hasNodesTimeout: e.HasNodesTimeout, retry: e.Retry}
		roots, found := b.groups([]routetable.Group{g}, &p.lookup, outer, 1)
		p.roots = append(p.roots, roots...)
		isServed[e.Leg] = isServed[e.Leg] || found.kind == reachesHop
		p.hasCompetitors = p.hasCompetitors || e.HasCompetitors
		p.mayGetCompetitors = p.mayGetCompetitors || e.MayGetCompetitors
	}
	p.lacksLeg = slices.ContainsFunc(entries, func(e memberwire.Entry) bool { return e.Leg != 0 && !isServed[e.Leg] })
	for i := range p.groups {
		if g := &p.groups[i]; g.rule.ByLoad() {
			g.sharing = newSharing(g.targets)
		}
	}
	if b.count.required > 0 || (b.count.optional > 0 && !slices.ContainsFunc(entries, func(e memberwire.Entry) bool { return !e.Optional })) {
		p.result = planRouted
	}
	p.prepareCopies()
	return p
}
