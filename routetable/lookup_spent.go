package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// A lookup leaves out the routes that are spent, before it decides the match mode and the fallbacks:
//
//   - A fallback route is spent for the names that it leads to.
//   - The routes of a pattern that always lead back to it are spent for a renamed address.
//
// An address is renamed if it has the form of the results of one of those routes (route_form.go).
// Every router can tell that, whoever has renamed it. A name is also renamed if its lookup has come
// through a route that led back to the pattern. Only that path can tell where a form covers the whole
// pattern, as with */* --> route:$2/$1, or where a further route has changed the name.
//
// A route to a literal name renames nothing. Beside a rename, it is usually a copy:
//
//	orders.* --> route:orders.audit
//	orders.* --> route:orders.v2.$1
//
// A message that is sent to orders.v2.uk needs that copy too. The route must not decide where else the
// message goes, or it would take it from a fallback route or a home. So it is spent like the others, and
// its group is added to the finished result: see appendSideCopies.

// Behind returns the table in which to look up a name that the route r of s has led to. That is s,
// or a view of s without the routes that are spent:
//
//   - A fallback route is not used again for the names that it leads to.
//   - Once a route has led back to its own pattern, the routes of that pattern which always do so
//     are not used.
//
// It serves the router itself.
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

// renaming says that an address has the form of a route's results.
type renaming struct {
	pattern string // the route's pattern
	form    *pattern.Pattern
	key     uint64 // the key of the route's record
}

// renamingsOf returns the renamings of an address, whatever the predicates of their routes say.
func (s *Snapshot) renamingsOf(addr string) []renaming {
	m := s.caches.matchers.Get().(*Matcher)
	defer s.caches.putMatcher(m)
	m.findFitting(s, addr, index.Hash(addr))
	return slices.Clone(m.fitting.renamings)
}

// renamingFor returns the renaming that makes r spent, or nil.
func renamingFor(r *Route, renamings []renaming) *renaming {
	i := slices.IndexFunc(renamings, func(x renaming) bool { return x.pattern == r.Pattern })
	if i < 0 || !r.alwaysLeadsBack() {
		return nil
	}
	return &renamings[i]
}

// withoutSpent removes the spent routes in place.
func (s *Snapshot) withoutSpent(routes []*Route, renamings []renaming) []*Route {
	if s.passed == nil && len(renamings) == 0 {
		return routes
	}
	return slices.DeleteFunc(routes, func(r *Route) bool { return s.isSpent(r, renamings) })
}

func (s *Snapshot) isSpent(r *Route, renamings []renaming) bool {
	return renamingFor(r, renamings) != nil || s.isSpentByPath(r)
}

func (s *Snapshot) isSpentByPath(r *Route) bool {
	return slices.ContainsFunc(s.passed, func(p passedRoute) bool {
		isUsedFallback := r.Fallback && r.ID == p.route.ID
		return isUsedFallback || (p.hasLedBack && r.Pattern == p.route.Pattern && r.alwaysLeadsBack())
	})
}

// sideCopies returns those of the routes that lead to a literal name, and that only a form with a
// wildcard has spent. A route that shares a pick with a rename is its alternative, and no copy.
func (s *Snapshot) sideCopies(routes []*Route, renamings []renaming) (copies []*Route) {
	if len(renamings) == 0 {
		return nil
	}
	for _, r := range routes {
		if !r.compiled.template.literal || renamingFor(r, renamings) == nil || s.isSpentByPath(r) {
			continue
		}
		isItsName := func(x renaming) bool { return x.pattern == r.Pattern && x.form.IsLiteral() }
		isCompetitor := func(o *Route) bool {
			return r.Pick != PickAll && groupOf(o) == groupOf(r) && !(o.compiled.template.literal && o.alwaysLeadsBack())
		}
		if !slices.ContainsFunc(renamings, isItsName) && !slices.ContainsFunc(routes, isCompetitor) {
			copies = append(copies, r)
		}
	}
	return copies
}

// appendSideCopies adds the groups of m.sideCopies to the result of a lookup, which begins at dst[base].
// first and found are as in lookup. A required copy is added only beside another required message route.
func (m *Matcher) appendSideCopies(dst []Group, base int, s *Snapshot, addr string, first, found bool) []Group {
	if len(m.sideCopies) == 0 || s.mode(addr) != address.AllRoutes {
		return dst
	}
	isOfLinks := func(g Group) bool { return g.Matches[0].Route.Mode != ModeMessage }
	takesRequired := found && !slices.ContainsFunc(dst[base:], isOfLinks)
	m.drafts = groupRoutes(m.drafts[:0], m.sideCopies, func(r *Route) bool {
		return (r.Optional || takesRequired) && !(r.Fallback && first)
	})
	for i := range m.drafts {
		g := s.expandDraft(&m.drafts[i], addr, 0)
		at := base
		for at < len(dst) && (g.Fallback || !dst[at].Fallback) && dst[at].Matches[0].Route.before(g.Matches[0].Route) {
			at++
		}
		dst = slices.Insert(dst, at, g)
	}
	for i := range dst[base:] {
		dst[base+i].Number = i + 1
	}
	return dst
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
	if head, _ := nameHead(r.Address); !strings.HasPrefix(head, p.Prefix()) && !strings.HasPrefix(p.Prefix(), head) {
		return false // This saves the probes, which allocate.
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
