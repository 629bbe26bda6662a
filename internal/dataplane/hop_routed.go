package dataplane

import (
	"sync"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// routedHops finds out which hops the table names. It remembers a route for each, which saves a walk
// over the whole table for as long as that route stays.
type routedHops struct {
	table *routetable.Table

	mu      sync.Mutex // guards routeOf; a leaf
	routeOf map[string]uint64
}

// among reports for each of the hops whether a route of the table names it.
func (x *routedHops) among(hops []string) (isRouted map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	table := x.table.Snapshot()
	routeOf := map[string]uint64{}
	isRouted = map[string]bool{}
	for _, hop := range hops {
		r := table.Row(x.routeOf[hop])
		isRouted[hop] = namesHop(r, hop)
		if isRouted[hop] {
			routeOf[hop] = r.ID
		}
	}
	seen := map[string]bool{}
	for r := range table.Routes() {
		if len(routeOf) == len(isRouted) {
			break
		}
		host := survey.WithoutPath(r.Address)
		if !seen[host] {
			seen[host] = true
			hop := HopName(host)
			if _, isAsked := isRouted[hop]; isAsked {
				isRouted[hop] = true
				routeOf[hop] = r.ID
			}
		}
	}
	for hop, id := range x.routeOf { // Other callers ask about other hops.
		if _, isAsked := isRouted[hop]; !isAsked && namesHop(table.Row(id), hop) {
			routeOf[hop] = id
		}
	}
	x.routeOf = routeOf
	return isRouted
}

func namesHop(r *routetable.Route, hop string) bool {
	return r != nil && HopName(survey.WithoutPath(r.Address)) == hop
}
