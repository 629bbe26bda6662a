package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// mode returns the match mode for addr. That is the mode of its scheme if the scheme has one, and
// otherwise the table's mode.
func (s *Snapshot) mode(addr string) address.Mode {
	if mode := address.ModeOf(addr); mode != address.TableMode {
		return mode
	}
	if s.match == MatchFirst {
		return address.FirstPattern
	}
	return address.AllRoutes
}

// LookupInto appends to dst the groups of routes whose pattern fits addr, in table order. Fallback
// groups come last, and only if no other required, usable route fits. If no route fits, it appends
// nothing.
//
// The address is matched as written, without case folding or a default port. property returns a
// message property by name; if it is nil, routes with a predicate are left out. Each match has its
// route's address with the captures substituted, or the reason why that is not a usable hop.
//
// The namespace of addr decides which of the fitting routes are used:
//
//   - plain names: every route; in match mode first, the routes of the pattern that comes first
//   - topic: and event: every route
//   - relay:, rpc:, comp: and node: the first group, where a configured route outranks a learned one
//     of equal order; see [Group.HasStandIns]
//   - web: the first route
//
// Link routes outrank message routes. If link routes would pass a sending link to addr (see
// [Snapshot.LookupLink]), they are the only required routes in the result. Fallback link routes
// outrank only other fallback routes.
//
// A route that cannot carry the traffic of its pattern, such as one from web: to an AMQP hop, is used
// only if no other applies.
//
// An optional route never ends the search. It is used if it comes before the required route that
// ends the search.
//
// A lookup of a cached address takes tens of nanoseconds. Any other lookup takes a few hundred
// nanoseconds, or microseconds if its routes are not in the CPU cache. All predicates of one
// pattern that test a property for equality are evaluated with a single hash probe. LookupInto does
// not allocate if dst has the capacity, addr was looked up before, and addr either meets no
// predicate or finds one route with a literal address for each pattern.
func (s *Snapshot) LookupInto(dst []Group, addr string, property func(string) (string, bool)) []Group {
	dst, _, _ = s.lookup(dst, addr, property)
	return dst
}

// LookupUncached is LookupInto without the cache of addresses. It allocates for each route that is not
// in the route cache, and for a group that has several routes or an address with captures.
//
// It serves the router itself.
func (s *Snapshot) LookupUncached(dst []Group, addr string, property func(string) (string, bool)) []Group {
	dst, _, _, _ = s.search(dst, addr, index.Hash(addr), property)
	return dst
}

// lookup appends the groups for addr. A route "counts" if it is not optional and has no problem.
// found reports whether any route counts. first reports whether a route counts that is not a
// fallback.
func (s *Snapshot) lookup(dst []Group, addr string, property func(string) (string, bool)) (out []Group, first, found bool) {
	hash := index.Hash(addr)
	if s.unlinked != "" || s.passed != nil { // The cache holds results for the whole table, not for this view.
		out, first, found, _ = s.search(dst, addr, hash, property)
		return out, first, found
	}
	if e := s.cachedResult(addr, hash); e != nil {
		return append(dst, e.groups...), e.first, e.found
	}
	out, first, found, tested := s.search(dst, addr, hash, property)
	if !tested && s.isPublished() {
		s.cacheResult(addr, hash, out[len(dst):], first, found)
	}
	return out, first, found
}

// search is lookup without the match cache. tested reports whether a predicate was involved.
func (s *Snapshot) search(dst []Group, addr string, hash uint64, property func(string) (string, bool)) (out []Group, first, found, tested bool) {
	m := s.caches.matchers.Get().(*Matcher)
	m.find(s, addr, hash, property)
	out, first, found = m.appendGroups(dst, s, addr, s.withJoin(addr, s.withoutHidden(addr, m.sortedRoutes(s))))
	out = m.appendSideCopies(out, len(dst), s, addr, first, found)
	tested = m.matched.Tested
	s.caches.putMatcher(m)
	return out, first, found, tested
}

// maxPooledHits keeps the buffers of a very large result, and the routes in them, out of the pool.
const maxPooledHits = 1 << 10

func (c *caches) putMatcher(m *Matcher) {
	if len(m.hits) <= maxPooledHits {
		c.matchers.Put(m)
	}
}

// newMatcher returns a Matcher that has the buffers for a usual lookup, in one allocation.
func newMatcher() *Matcher {
	x := &struct {
		Matcher
		slots, crowded   [16]uint32
		holding          [16]int32
		hits             [16]hit
		always, families [8]*family
		routes, tested   [16]*Route
		drafts           [8]draftGroup
	}{}
	m := &x.Matcher
	m.probes.Slots = x.slots[:0]
	m.probes.Crowded = x.crowded[:0]
	m.holding = x.holding[:0]
	m.hits = x.hits[:0]
	m.always = x.always[:0]
	m.found = x.routes[:0]
	m.drafts = x.drafts[:0]
	m.fitting.routes = x.tested[:0]
	m.fitting.families = x.families[:0]
	return m
}

// appendGroups appends the groups of the routes that apply to addr. first and found are as in lookup.
func (m *Matcher) appendGroups(dst []Group, s *Snapshot, addr string, routes []*Route) (out []Group, first, found bool) {
	routes = withoutLastResorts(withoutPlainRoutes(routes, addr))
	if len(routes) == 0 {
		return dst, false, false
	}
	if len(routes) <= fewRoutes && s.areSeparateGroups(addr, routes) {
		for i, r := range routes {
			dst = append(dst, *r.group)
			dst[len(dst)-1].Number = i + 1
			dst[len(dst)-1].view = s.viewOrNil()
		}
		return dst, true, true
	}
	if len(routes) > 1 && s.mode(addr) == address.FirstGroup {
		slices.SortFunc(routes, compareRanks)
	}
	base := len(dst)
	for _, fallback := range [...]bool{false, true} {
		failed := m.draft(s, addr, routes, fallback)
		dst, found = s.appendDrafts(dst, base, addr, m.drafts)
		dst = appendNumbered(dst, base, failed)
		if found {
			return dst, !fallback, true
		}
	}
	return dst, false, false
}

// draft sets m.drafts to the groups of either the fallback routes or the others. If link routes win
// among them, it leaves out every other route that is not optional.
//
// It returns the groups of link routes that would have won if their addresses were usable. These
// groups belong in the lookup's result, so that a caller's cache can see that the result depends on
// captured text.
func (m *Matcher) draft(s *Snapshot, addr string, routes []*Route, fallback bool) (failed []Group) {
	if s.links.count == 0 {
		m.drafts = groupRoutes(m.drafts[:0], routes, func(r *Route) bool { return r.Fallback == fallback })
		return nil
	}
	winner, failed := m.linkGroup(s, addr, routes, true, fallback)
	next := winner.Matches // in table order, like routes
	m.drafts = groupRoutes(m.drafts[:0], routes, func(r *Route) bool {
		if len(next) > 0 && next[0].Route.ID == r.ID {
			next = next[1:]
			return true
		}
		isOutranked := !r.Optional && len(winner.Matches) > 0
		return r.Fallback == fallback && r.Mode == ModeMessage && !isOutranked
	})
	return failed
}

// appendNumbered appends groups to a result whose first group is dst[base].
func appendNumbered(dst []Group, base int, groups []Group) []Group {
	for _, g := range groups {
		g.Number = len(dst) - base + 1
		dst = append(dst, g)
	}
	return dst
}

// fewRoutes bounds the routes for which areSeparateGroups, which is quadratic, is tried.
const fewRoutes = 6

// areSeparateGroups reports whether each route is a group of its own and no route competes with
// another. This is the common case.
func (s *Snapshot) areSeparateGroups(addr string, routes []*Route) bool {
	for i, r := range routes {
		if !r.simple {
			return false
		}
		for _, o := range routes[:i] {
			if o.group.Pattern == r.group.Pattern {
				return false
			}
		}
	}
	return s.match == MatchAll || len(routes) == 1 || s.mode(addr) == address.AllRoutes
}

// draftGroup holds the routes of one groupKey, before the match mode is applied.
type draftGroup struct {
	pattern  *pattern.Pattern
	matches  []Match     // addresses not yet expanded
	template bool        // a route's address is a template
	standIns *draftGroup // see firstGroup
}

// groupRoutes groups the routes for which holds returns true, and appends the groups in the table
// order of their first routes.
func groupRoutes(drafts []draftGroup, routes []*Route, holds func(*Route) bool) []draftGroup {
	base := len(drafts)
	var at map[groupKey]int // indexes into drafts; nil until there are more than manyRoutes groups
	for _, r := range routes {
		if !holds(r) {
			continue
		}
		i := -1
		if at != nil {
			if n, ok := at[groupOf(r)]; ok {
				i = n
			}
		} else {
			for n := base; n < len(drafts); n++ {
				if groupOf(drafts[n].first()) == groupOf(r) {
					i = n
					break
				}
			}
		}
		if i < 0 {
			i = len(drafts)
			drafts = append(drafts, draftGroup{
				pattern:  r.compiled.pattern,
				matches:  r.compiled.match[:],
				template: !r.compiled.template.literal,
			})
			if at == nil && i-base == manyRoutes {
				at = map[groupKey]int{}
			}
			for n := base + len(at); at != nil && n <= i; n++ {
				at[groupOf(drafts[n].first())] = n
			}
			continue
		}
		c := &drafts[i]
		if n := len(c.matches); n == cap(c.matches) {
			c.matches = append(make([]Match, 0, min(2*n, len(routes))), c.matches...)
		}
		c.matches = append(c.matches, r.compiled.match[0])
		c.template = c.template || !r.compiled.template.literal
	}
	return drafts
}

// manyRoutes is the number of routes or groups above which a map or an index replaces a linear
// search.
const manyRoutes = 32

type groupKey struct {
	pick               Pick
	fallback, optional bool
	mode               Mode // ModeMessage unless the mode sets the route apart
	pattern            string
}

// groupOf returns the key that the routes of r's group share. If a group picks one route, its
// optional routes form a separate group, so that they never take the required copy. Standby routes
// also form a separate group, and so does a link-senders route with "pick all".
func groupOf(r *Route) groupKey {
	k := groupKey{pick: r.Pick, fallback: r.Fallback, optional: r.Optional && r.Pick != PickAll, pattern: r.Pattern}
	if r.isStandby() || (r.Mode == ModeLinkSenders && r.Pick == PickAll) {
		k.mode = r.Mode
	}
	return k
}

// appendDrafts applies the match mode to drafts, expands their addresses, and appends them as groups.
// It reports whether a route counts. The group at dst[base] has the number 1.
func (s *Snapshot) appendDrafts(dst []Group, base int, addr string, drafts []draftGroup) ([]Group, bool) {
	if len(drafts) == 0 {
		return dst, false
	}
	if mode := s.mode(addr); mode == address.FirstGroup {
		drafts = firstGroup(drafts)
	} else if mode != address.AllRoutes {
		drafts = restrict(drafts, mode)
	}
	found := false
	for i := range drafts {
		g := s.expandDraft(&drafts[i], addr, len(dst)-base+1)
		for j := range g.Matches {
			found = found || (g.Matches[j].Problem == "" && !g.Matches[j].Route.Optional)
		}
		dst = append(dst, g)
	}
	return dst, found
}

// expandDraft returns the group of a draft, with its addresses expanded.
func (s *Snapshot) expandDraft(c *draftGroup, addr string, number int) Group {
	g := newGroup(c.matches, number, s.viewOrNil())
	if c.template {
		g.Matches = s.expandAll(c, addr)
	}
	if c.standIns != nil {
		matches := slices.Concat(g.Matches, s.expandAll(c.standIns, addr))
		return Group{Pattern: g.Pattern, Pick: PickFirst, Fallback: g.Fallback, Number: number, Matches: matches, hasStandIns: true, view: g.view}
	}
	return g
}

// newGroup returns a group whose first match decides how it chooses.
func newGroup(matches []Match, number int, view *Snapshot) Group {
	r := matches[0].Route
	return Group{
		Pattern:  r.Pattern,
		Pick:     r.Pick,
		Balance:  r.Balance,
		HashKey:  hashKey(r),
		Fallback: r.Fallback,
		Number:   number,
		Matches:  matches,
		view:     view,
	}
}

// hashKey returns the property that a group with balance hash uses.
func hashKey(r *Route) string {
	if r.Balance != Hash {
		return ""
	}
	if r.HashKey == "" {
		return "group-id"
	}
	return r.HashKey
}

func (c *draftGroup) first() *Route { return c.matches[0].Route }

// firstCounting returns the first route that is not optional, or nil.
func (c *draftGroup) firstCounting() *Route {
	for i := range c.matches {
		if r := c.matches[i].Route; !r.Optional {
			return r
		}
	}
	return nil
}

// restrict keeps the first pattern, group or route, as mode says, and the optional routes before it.
// If every route is optional, it keeps all.
func restrict(drafts []draftGroup, mode address.Mode) []draftGroup {
	compare := compareRoutes
	if mode == address.FirstGroup {
		compare = compareRanks
	}
	winner := -1
	var end *Route // the first required route, which ends the search
	for i := range drafts {
		if r := drafts[i].firstCounting(); r != nil && (end == nil || compare(r, end) < 0) {
			winner = i
			end = r
		}
	}
	if end == nil {
		return drafts
	}
	out := drafts[:0]
	for i, c := range drafts {
		hasFirstPattern := mode == address.FirstPattern && c.first().Pattern == end.Pattern
		isFirstGroup := mode == address.FirstGroup && i == winner
		if hasFirstPattern || isFirstGroup {
			out = append(out, c)
			continue
		}
		keep := func(r *Route) bool {
			isFirstRoute := mode == address.FirstRoute && r.ID == end.ID
			return isFirstRoute || (r.Optional && compare(r, end) < 0)
		}
		n := 0
		for j := range c.matches {
			if keep(c.matches[j].Route) {
				n++
			}
		}
		if n == 0 {
			continue
		}
		if n < len(c.matches) {
			kept := make([]Match, 0, n)
			for j := range c.matches {
				if keep(c.matches[j].Route) {
					kept = append(kept, c.matches[j])
				}
			}
			c.matches = kept
		}
		out = append(out, c)
	}
	return out
}

// expandAll returns the matches of c with the templates among them expanded.
func (s *Snapshot) expandAll(c *draftGroup, addr string) []Match {
	var buffer [32]int
	ends := c.pattern.Capture(buffer[:0], addr)
	out := append(make([]Match, 0, len(c.matches)), c.matches...)
	for i := range out {
		m := &out[i]
		t := m.Route.compiled.template
		if t.literal {
			continue
		}
		var ok bool
		m.Result, ok = t.expand(addr, ends, m.Route.Encode)
		m.Hop, m.Problem = t.judge(m.Result, ok, addr, ends, m.Route.DynamicHost || s.dynamicHosts)
		if m.Route.Mode != ModeMessage && m.Hop != nil && !m.Hop.IsDialled() {
			m.Hop = nil
			m.Problem = "a link route needs an amqp: or amqps: address"
		}
	}
	return out
}

// Envelope is what a message is routed by. An address that is present may be empty.
//
// It serves the router itself.
type Envelope struct {
	To        string
	HasTo     bool
	Target    string // the target of the message's link
	HasTarget bool
	Property  func(string) (string, bool) // as for [Snapshot.LookupInto]
}

// Route finds the groups for a message. It tries three addresses in order: the message's "to" as
// written, the name in "to" if that is an amqp URL, and the link's target. Fallback routes are used
// only after all three have failed. routed is the address that matched. If ok is false, the message
// is unrouted, and groups holds at most its optional routes. An address such as topic://news that
// has no required, usable route is looked up again as a plain name.
//
// It serves the router itself.
func (s *Snapshot) Route(dst []Group, m Envelope) (groups []Group, routed string, ok bool) {
	var names [3]string
	n := 0
	if m.HasTo {
		names[n] = m.To
		n++
		if name, ok := address.URLName(m.To); ok {
			names[n] = name
			n++
		}
	}
	if m.HasTarget {
		names[n] = m.Target
		n++
	}
	// rest is the index of the first address that has routes but no required, usable route other
	// than a fallback. It is used only if no address has a required, usable route.
	rest := -1
	base := len(dst)
	anyFallback := false
	for i, name := range names[:n] {
		var first, found bool
		dst, first, found = s.lookupForMessage(dst[:base], name, m.Property)
		if first {
			return dst, name, true
		}
		anyFallback = anyFallback || found
		if len(dst) > base && rest < 0 {
			rest = i
		}
	}
	if rest < 0 {
		return dst[:base], "", false
	}
	for _, name := range names[:n] {
		if !anyFallback {
			break
		}
		var found bool
		dst, _, found = s.lookupForMessage(dst[:base], name, m.Property)
		if found {
			return dst, name, true
		}
	}
	dst, _, _ = s.lookupForMessage(dst[:base], names[rest], m.Property)
	return dst, names[rest], false
}

// Group holds the matching routes of one pattern and one pick. Its Matches may be shared with the
// table, and must not be changed.
type Group struct {
	// Pattern is the pattern of the group's routes.
	Pattern string
	// Pick says how many of the routes get a copy.
	Pick Pick
	// Balance says how a group with PickAny chooses a route. The group's first route decides it.
	Balance Balance
	// Fallback reports whether the routes are fallback routes.
	Fallback bool

	hasStandIns bool
	view        *Snapshot // the result of Behind in which the group was found, or nil

	// HashKey names the property that the balance Hash uses. It is empty for any other balance, and
	// never empty for Hash.
	HashKey string
	// Number is the group's position in the result of one lookup, counted from 1.
	Number int
	// Matches holds the routes in table order, with any stand-ins last.
	Matches []Match
}

// Match is a route whose pattern fits an address, with its address expanded.
type Match struct {
	// Route is the matching route. It is shared and must not be changed.
	Route *Route
	// Result is the route's address with the captures filled in, before it is parsed.
	Result string
	// Captures is empty in the result of a lookup. [Snapshot.Explain] reports the captures.
	Captures []string
	// Hop is Result in parsed form. It is nil if Problem is set.
	Hop *Hop
	// Problem says why Result is not usable, or is empty. A router counts a route with a problem in
	// its statistics, and treats it as not matching.
	Problem string
}
