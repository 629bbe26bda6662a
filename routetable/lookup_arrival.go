package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// A route to a bare host has no name for the link there, so the host gets one of the names that have
// led to the route. A plain name whose own route leads to the host may stand for a site, and the host
// then needs the name before it. No other name can:
//
//	routes                                                       the host gets
//	COLOSSUS --> route:west         west --> amqp://west         COLOSSUS
//	bill.* --> route:invoice.$1     * --> amqp://hub             invoice.eu, since a wildcard names no site
//	old --> topic:new               topic:new --> amqp://hub     topic:new, since a scheme names none
//	topic:alerts --> route:GUARD    GUARD --> amqp://east        GUARD, the first plain name after the scheme

// NameAtHost returns the index of the name under which the bare host of route r gets a copy. way lists
// the names that have led to r, beginning with the one that the message was routed by.
//
// It serves the router itself.
func (s *Snapshot) NameAtHost(r *Route, way []string, property func(string) (string, bool)) int {
	last := len(way) - 1
	if r.IsOfJoin() { // Only a listed name may cross.
		return last
	}
	_, isLiteral := pattern.LiteralOf(r.Pattern)
	if !isLiteral && !r.HasCaptures() { // A capture chooses the host, so that name stands for a site too.
		isRoute := func(m Match) bool { return m.Route.ID == r.ID }
		hasRoute := func(g Group) bool { return slices.ContainsFunc(g.Matches, isRoute) }
		for i, earlier := range way[:last] { // A route that matches twice on a way makes only one copy.
			if slices.ContainsFunc(s.LookupInto(nil, earlier, property), hasRoute) {
				return i
			}
		}
		return last
	}
	for i, name := range slices.Backward(way) {
		if _, hasScheme := address.ReservedScheme(name); hasScheme && !address.IsAlsoPlain(name) {
			return min(i+1, last)
		}
	}
	return 0
}

// Arrival says under which name a bare host gets a copy that other names have led there.
//
// It serves the router itself.
type Arrival struct {
	// Hop is the canonical text of the host.
	Hop string `json:"hop"`
	// Name is the name by which the host routes the copy.
	Name string `json:"name"`
	// Outer is the route of the first lookup. It is shared and must not be changed.
	Outer *Route `json:"-"`
}

// Arrivals returns an Arrival for each way from addr through other names to a bare host.
//
// It serves the router itself.
func (s *Snapshot) Arrivals(addr string, property func(string) (string, bool)) []Arrival {
	r := resolver{snapshot: s, property: property, limit: maxCandidates, address: addr}
	for _, g := range s.LookupInto(nil, addr, property) {
		r.group(&g, nil, "", 0)
	}
	return r.arrivals
}

// noteArrival records a candidate if it is a bare host.
func (r *resolver) noteArrival(c *Candidate) {
	if c.Hop.Host == "" || c.Hop.HasName {
		return
	}
	way := []string{r.address}
	for _, step := range r.path[:c.Depth] {
		way = append(way, step.name)
	}
	r.arrivals = append(r.arrivals, Arrival{c.Hop.Text, way[r.snapshot.NameAtHost(c.Route, way, r.property)], c.Outer})
}
