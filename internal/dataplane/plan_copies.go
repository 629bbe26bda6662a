package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// A plan's groups form a tree, and walking it for each message would be slow. So the tree is flattened
// once, into the copies that every message gets, and the groups at which a message has to pick:
//
//	orders  --> amqp://audit/orders               fixed:   audit
//	orders  --> route:billing                     picking: the group of billing
//	billing --> amqp://a/billing ; pick=any       maxCopies: 2
//	billing --> amqp://b/billing ; pick=any
//
// The most common plan has one fixed copy and nothing to pick. It is marked as single, and holds its
// target among the fields that every message reads.

// prepareCopies fills in the fields of a complete plan that makeCopies reads.
func (p *plan) prepareCopies() {
	p.collectCopies(p.roots)
	p.findSingle()
	p.maxCopies = p.mostCopies(p.roots)
	if len(p.picking) == 0 {
		return
	}
	p.findReusable()
	for i := range p.groups {
		g := &p.groups[i]
		g.watchConsumers()
		p.isLarge = p.isLarge || (!g.rule.All() && len(g.targets) > pick.MaxSmall)
	}
}

// collectCopies fills fixed and picking from groups.
func (p *plan) collectCopies(groups []int32) {
	for _, gi := range groups {
		g := &p.groups[gi]
		if !g.rule.All() {
			// An optional group must not choose the consumer for a required group.
			at := len(p.picking)
			for at > 0 && p.isOptionalGroup(p.picking[at-1]) && !p.isOptionalGroup(gi) {
				at--
			}
			p.picking = slices.Insert(p.picking, at, gi)
			continue
		}
		for ti := range g.targets {
			if t := &g.targets[ti]; t.outlet == nil {
				p.collectCopies(t.inner)
			} else {
				p.fixed = append(p.fixed, fixedCopy{targetRef{gi, int32(ti)}, t})
			}
		}
	}
}

// isFixed reports whether every message of the plan gets a required copy for an outlet.
func (p *plan) isFixed(o Outlet) bool {
	return slices.ContainsFunc(p.fixed, func(x fixedCopy) bool { return x.to.outlet == o && !x.to.optional })
}

// fansOut reports whether a message of the plan may get several required copies.
func (p *plan) fansOut() bool {
	if len(p.picking) > 0 {
		return p.maxCopies > 1
	}
	required := 0
	for _, x := range p.fixed {
		required += int(bit(!x.to.optional))
	}
	return required > 1
}

// findSingle sets single if the plan leads to one hop, directly or through one name.
func (p *plan) findSingle() {
	routes := p.lookup.routes
	hasOneTarget := len(p.fixed) == 1 && len(p.picking) == 0 && len(p.lookup.nulls) == 0
	if !hasOneTarget || len(routes) == 0 || len(routes) > 2 {
		return
	}
	if x := p.fixed[0]; x.to.route == routes[len(routes)-1] {
		p.single = true
		p.only = x.targetRef
		p.target = *x.to
		if len(routes) == 2 {
			p.via = routes[0]
		}
	}
}

// mostCopies returns the largest number of copies that some groups can make of a message. A group
// that picks one target counts as its largest target.
func (p *plan) mostCopies(groups []int32) (sum int32) {
	for _, gi := range groups {
		g := &p.groups[gi]
		most := int32(0)
		for i := range g.targets {
			copies := int32(1)
			if t := &g.targets[i]; t.outlet == nil {
				copies = p.mostCopies(t.inner)
			}
			if g.rule.All() {
				most += copies
			} else {
				most = max(most, copies)
			}
		}
		sum += most
	}
	return sum
}

// findReusable fills planGroup.reusable with the targets whose hop the plan has more than once.
func (p *plan) findReusable() {
	if len(p.groups) == 1 {
		return
	}
	routesTo := map[Outlet]int{}
	for _, t := range p.targets {
		if t.outlet != nil && !t.isNull {
			routesTo[t.outlet]++
		}
	}
	for gi := range p.groups {
		g := &p.groups[gi]
		for ti := range g.targets {
			if g.rule.ReusesCopies() && routesTo[g.targets[ti].outlet] > 1 {
				g.reusable = append(g.reusable, int32(ti))
			}
		}
	}
}
