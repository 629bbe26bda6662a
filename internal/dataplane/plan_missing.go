package dataplane

import "slices"

// These methods say what a plan's missing routes (planner_fanout.go) mean for all its messages, without
// picking a route for any one of them.

// hidesMissing reports whether a route is missing behind some target of a group.
func (p *plan) hidesMissing(gi int32) bool { return p.groups[gi].hidesMissing }

// markMissing sets planGroup.hidesMissing. Inner groups follow their outer ones.
func (p *plan) markMissing() {
	for gi := len(p.groups) - 1; gi >= 0; gi-- {
		g := &p.groups[gi]
		for ti := range g.targets {
			t := &g.targets[ti]
			g.hidesMissing = g.hidesMissing || len(t.missing()) > 0 || slices.ContainsFunc(t.inner, p.hidesMissing)
		}
	}
}

// missing returns the routes that a message misses if a group picks the target.
func (t *planTarget) missing() []missingRoute {
	if t.lookup == nil {
		return nil
	}
	return t.lookup.missing
}

// mayHold reports whether the rule may hold a message for some routes, or for one behind some groups.
func (p *plan) mayHold(missing []missingRoute, groups []int32) bool {
	isBehind := func(gi int32) bool {
		return p.hidesMissing(gi) && slices.ContainsFunc(p.groups[gi].targets, func(t planTarget) bool {
			return p.mayHold(t.missing(), t.inner)
		})
	}
	return len(missing) > 0 || slices.ContainsFunc(groups, isBehind)
}

// awaitedByAll returns a missing route for which the rule would hold every message. It looks among some
// routes, and behind some groups.
func (p *plan) awaitedByAll(missing []missingRoute, groups []int32) (m missingRoute, ok bool) {
	if len(missing) > 0 {
		return missing[0], true
	}
	for i := 0; i < len(groups) && !ok; i++ {
		m, ok = p.awaitedBehind(&p.groups[groups[i]])
	}
	return m, ok
}

func (p *plan) awaitedBehind(g *planGroup) (m missingRoute, ok bool) {
	if !g.hidesMissing {
		return m, false
	}
	firstUp := slices.IndexFunc(g.targets, func(t planTarget) bool { return p.isUp(&t) })
	for i := range g.targets {
		t := &g.targets[i]
		if mayBeTaken := g.rule.All() || (firstUp >= 0 && p.isUp(t) && g.rule.SameTier(firstUp, i)); !mayBeTaken {
			continue
		}
		// One held target decides a group that needs all, and one free target any other group.
		m, ok = p.awaitedByAll(t.missing(), t.inner)
		if g.rule.All() == ok {
			break
		}
	}
	return m, ok
}
