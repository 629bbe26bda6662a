package routetable

import "slices"

// Behind returns the table in which to look up a name that the route r of s has led to. That is s,
// or a view of s without the routes that are spent:
//
//   - A fallback route is not used again for the names that it leads to.
//   - Once a route has led back to its own pattern, the routes of that pattern which always do so
//     are not used.
//
// Spent routes are left out before the match mode and the fallbacks are decided.
func (s *Snapshot) Behind(r *Route, name string) *Snapshot {
	if r.compiled == nil {
		return s
	}
	step := passedRoute{route: r, hasLedBack: r.compiled.pattern.Match(name)}
	isKnown := func(p passedRoute) bool { return p.route.ID == r.ID }
	if !(r.Fallback || step.hasLedBack) || slices.ContainsFunc(s.passed, isKnown) {
		return s
	}
	view := *s
	view.passed = append(slices.Clip(s.passed), step)
	return &view
}

// passedRoute is a route on a message's path that makes routes spent.
type passedRoute struct {
	route      *Route
	hasLedBack bool
}

// withoutSpent removes the spent routes in place.
func (s *Snapshot) withoutSpent(routes []*Route) []*Route {
	if s.passed == nil {
		return routes
	}
	return slices.DeleteFunc(routes, s.isSpent)
}

func (s *Snapshot) isSpent(r *Route) bool {
	return slices.ContainsFunc(s.passed, func(p passedRoute) bool {
		isUsedFallback := r.Fallback && r.ID == p.route.ID
		return isUsedFallback || (p.hasLedBack && r.Pattern == p.route.Pattern && r.alwaysLeadsBack())
	})
}

// alwaysLeadsBack reports whether the route leads to a name that its own pattern matches, whatever
// it captures.
func (r *Route) alwaysLeadsBack() bool {
	p := r.compiled.pattern
	t := r.compiled.template
	if t.literal {
		name, ok := nextName(r)
		return ok && p.Match(name)
	}
	if !t.name {
		return false
	}
	probes := p.Probes()
	for _, addr := range probes {
		result, _ := t.expand(addr, p.Capture(nil, addr), r.Encode)
		hop, err := ParseHop(result)
		if err != nil || !hop.IsName() || !p.Match(hop.LookupName()) {
			return false
		}
	}
	return len(probes) > 0
}

// viewOrNil returns s if it is a result of Behind that leaves routes out.
func (s *Snapshot) viewOrNil() *Snapshot {
	if s.passed == nil {
		return nil
	}
	return s
}
