package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
)

// Routes share messages only with routes of the same pick. One route with pick any or first beside
// routes with another pick therefore gets every message, although it was meant as a canary or a standby.

// maxLoneRoutes bounds the routes of a pattern that an edit or a file's check reads for this warning.
const maxLoneRoutes = 32

// warnLonePicks appends the warnings about the patterns that a small change touches.
func (s *Snapshot) warnLonePicks(dst []Warning, c *Change) []Warning {
	if len(c.Added)+len(c.Updated)+len(c.Removed) > bulk {
		return dst
	}
	var buffer [4]string
	checked := buffer[:0]
	for _, routes := range [...][]*Route{c.Added, c.Updated, c.Removed} {
		for _, r := range routes {
			if Configured(r.Origin) && !slices.Contains(checked, r.Pattern) {
				checked = append(checked, r.Pattern)
				dst = s.warnLonePickOf(dst, r.Pattern)
			}
		}
	}
	return dst
}

// warnLonePickOf is warnLonePick for a pattern. Most patterns have one pick, and are not decoded.
func (s *Snapshot) warnLonePickOf(dst []Warning, pattern string) []Warning {
	if s.index.keys.Count(uint32(hashText(textKind(pattern), pattern)>>32)) > maxLoneRoutes {
		return dst
	}
	picks := 0
	s.recordsOf(pattern, func(rec record) bool { picks |= 1 << rec.pick(); return true })
	if picks&(picks-1) == 0 {
		return dst
	}
	return s.warnLonePick(dst, s.routesOf(pattern))
}

// warnLonePicksOfFile appends the warnings about the routes of a file, all of which s holds.
func (s *Snapshot) warnLonePicksOfFile(dst []Warning, routes []Route) []Warning {
	checked := map[string]bool{}
	for i := range routes {
		if r := &routes[i]; r.Pick != PickAll && !checked[r.Pattern] {
			checked[r.Pattern] = true
			dst = s.warnLonePickOf(dst, r.Pattern)
		}
	}
	return dst
}

// warnLonePick warns of each group of one route that stands beside other required routes. routes are
// those of one pattern. Receivers come and go, so their routes count only as members of a group.
func (s *Snapshot) warnLonePick(dst []Warning, routes []*Route) []Warning {
	if len(routes) < 2 {
		return dst
	}
	if mode := s.mode(routes[0].Pattern); mode != address.AllRoutes && mode != address.FirstPattern {
		return dst // Only one group is used.
	}
	isRequired := func(r *Route) bool { return !r.Optional && r.Mode == ModeMessage }
	size := map[groupKey]int{}
	for _, r := range routes {
		if isRequired(r) {
			size[groupOf(r)]++
		}
	}
	for _, r := range routes {
		if r.Pick == PickAll || !isRequired(r) || !Configured(r.Origin) || size[groupOf(r)] > 1 {
			continue
		}
		i := slices.IndexFunc(routes, func(o *Route) bool {
			return o.Pick != r.Pick && o.Fallback == r.Fallback && isRequired(o) && Configured(o.Origin)
		})
		if i < 0 {
			continue
		}
		hint := "to share the messages, use routectl split, or give both pick any"
		if r.Pick == PickFirst {
			hint = "for a standby, give both pick first"
		}
		dst = append(dst, warning(r, "it is the only route with pick "+r.Pick.String()+", so both it and "+
			short(arrowField(MaskUserinfo(routes[i].Address)))+" get every message: "+hint))
	}
	return dst
}

// warnWeightedReceivers warns if a small change weights a group that has the route of a receiver. That
// receiver may have got every message so far.
func (s *Snapshot) warnWeightedReceivers(dst []Warning, c *Change) []Warning {
	if len(c.Added)+len(c.Updated) > bulk {
		return dst
	}
	warned := ""
	for _, routes := range [...][]*Route{c.Updated, c.Added} {
		for _, r := range routes {
			if r.Pick != PickAny || r.Balance != Weighted || r.Optional || r.Fallback || !Configured(r.Origin) || r.Pattern == warned {
				continue
			}
			read := 0
			s.recordsOf(r.Pattern, func(rec record) bool {
				if read++; rec.pick() == PickAny && Live(rec.origin()) && !s.peekRoute(rec.slot()).Optional {
					warned = r.Pattern
					dst = append(dst, warning(r, "receivers that are attached to the pattern are in its group, each with the weight 1"))
				}
				return warned != r.Pattern && read < manyRoutes
			})
		}
	}
	return dst
}
