package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// Clients of Solace and ActiveMQ write a broker's topic as topic://news, which is also the name of
// one of the router's own topics. Such an address has two readings. A message goes to the router's
// topic if a route of that topic accepts it. Otherwise the address is a plain name, which a pattern
// such as "*" matches.
//
// A Matcher finds the routes of both readings, so its keys cover both. Only Snapshot.Route uses the
// plain-name reading, because an allow list with "*" must not grant access to the router's own
// topics.

// These are the parts of Matched.Mode.
const (
	modeDynamicHosts = 1 << 0 // the table has the option DynamicHosts
	modeMatchShift   = 1      // bits 1 to 6 hold the address.Mode
	modeAlsoPlain    = 1 << 7 // the address has two readings, and the address.Mode is the table's
)

// lookupForMessage is lookup for an address of a message, which may have both readings.
func (s *Snapshot) lookupForMessage(dst []Group, addr string, property func(string) (string, bool)) (out []Group, first, found bool) {
	base := len(dst)
	dst, first, found = s.lookup(dst, addr, property)
	if found || !address.IsAlsoPlain(addr) {
		return dst, first, found
	}
	m := s.caches.matchers.Get().(*Matcher)
	defer s.caches.putMatcher(m)
	m.find(s, addr, index.Hash(addr), property)
	routes := slices.DeleteFunc(m.sortedRoutes(s), func(r *Route) bool { return r.takesAsTopic(addr) || r.IsOfJoin() })
	out = dst // The topic's optional routes stay.
	for _, fallback := range [...]bool{false, true} {
		failed := m.draft(s, addr, routes, fallback)
		if s.match == MatchFirst {
			m.drafts = restrict(m.drafts, address.FirstPattern)
		}
		out, found = s.appendDrafts(out, base, addr, m.drafts)
		out = appendNumbered(out, base, failed)
		if found {
			return out, !fallback, true
		}
	}
	return dst, false, false
}

// takesAsTopic reports whether a route that fits addr matches it as a topic, and not only as a
// plain name. A link route that is not a fallback always does, because it outranks the routes of
// both readings.
func (r *Route) takesAsTopic(addr string) bool {
	return (r.Mode != ModeMessage && !r.Fallback) || r.compiled.pattern.Match(addr)
}

// withoutPlainRoutes removes the routes that fit an address only as a plain name.
func withoutPlainRoutes(routes []*Route, addr string) []*Route {
	if !address.IsAlsoPlain(addr) {
		return routes
	}
	return slices.DeleteFunc(routes, func(r *Route) bool { return !r.takesAsTopic(addr) })
}

// matchedMode returns Matched.Mode for an address.
func (s *Snapshot) matchedMode(addr string) uint8 {
	mode := uint8(s.mode(addr)) << modeMatchShift
	if address.IsAlsoPlain(addr) {
		mode = modeAlsoPlain | uint8(s.mode(""))<<modeMatchShift
	}
	if s.dynamicHosts {
		mode |= modeDynamicHosts
	}
	return mode
}
