package absentworkers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxOwnRoutes bounds the routes of a name that are searched for selectors.
const maxOwnRoutes = 1000

// copyingRoutes returns the configured, required routes that get a name's messages beside its competing
// consumers. Of the routes with a selector or a condition, it finds those whose pattern is the name itself.
func copyingRoutes(table *routetable.Snapshot, name string) (routes []*routetable.Route) {
	own, _ := routetable.QuotePattern(name)
	copies := func(r *routetable.Route) bool {
		competes := r.Pattern == own && r.Pick == routetable.PickAny
		isOutranked := r.Pattern != own && table.Match() == routetable.MatchFirst
		return isRequired(r) && routetable.Configured(r.Origin) && !competes && !isOutranked
	}
	for _, g := range table.LookupUncached(nil, name, nil) {
		for _, m := range g.Matches {
			switch {
			case m.Hop == nil || !copies(m.Route):
			case !pick.IsAlias(name, m.Hop):
				routes = append(routes, m.Route)
			case protects(table, m):
				return nil
			}
		}
	}
	ownRoutes, _ := table.RowsOf(own, maxOwnRoutes)
	for _, r := range ownRoutes {
		if copies(r) && (r.Selector != "" || r.When != "") {
			routes = append(routes, r)
		}
	}
	if len(routes) > 0 && table.PassesHub(name) { // The hub holds the jobs for the consumers.
		return nil
	}
	return routes
}

// hasOtherTakers reports whether a name's messages would be accepted without its competing consumers.
func hasOtherTakers(table *routetable.Snapshot, name string) bool {
	return hasSubscriber(table, name) || len(copyingRoutes(table, name)) > 0
}

// isSubscription reports whether a route leads to receivers of copies, here or at a member.
func isSubscription(r *routetable.Route) bool {
	return r.Pick == routetable.PickAll && isRequired(r) && !routetable.Configured(r.Origin)
}

// hasSubscriber reports whether a name has a receiver of copies. Of those with a selector, it finds the ones that are
// attached to the name itself.
func hasSubscriber(table *routetable.Snapshot, name string) bool {
	for _, g := range table.LookupUncached(nil, name, nil) {
		if slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return isSubscription(m.Route) }) {
			return true
		}
	}
	own, _ := routetable.QuotePattern(name)
	ownRoutes, _ := table.RowsOf(own, maxOwnRoutes)
	return slices.ContainsFunc(ownRoutes, isSubscription)
}

// countCopies returns how many copies some routes make. A failover or a split makes one.
func countCopies(routes []*routetable.Route) int {
	type group struct {
		pattern string
		pick    routetable.Pick
		address string // only with PickAll
	}
	groups := map[group]bool{}
	for _, r := range routes {
		g := group{pattern: r.Pattern, pick: r.Pick}
		if r.Pick == routetable.PickAll {
			g.address = r.Address
		}
		groups[g] = true
	}
	return len(groups)
}

func nameOf(r *routetable.Route) string { return problem.OfRoute(r.Pattern, r.Address).Name }

// safeForms says how a name's workers and its copying routes can both have the messages. It offers the
// alias only if no such route has a wildcard, which might match the alias's name too.
func safeForms(name string, routes []*routetable.Route) string {
	own, _ := routetable.QuotePattern(name)
	hasWildcard := slices.ContainsFunc(routes, func(r *routetable.Route) bool { return r.Pattern != own })
	if hasWildcard || own != name || strings.Contains(name, ":") {
		return advice
	}
	return fmt.Sprintf("%s, or add the route %s --> route:queue://%[2]s, which holds their jobs", advice, name)
}

func isRequired(r *routetable.Route) bool {
	return !r.Optional && !r.Fallback && r.Mode == routetable.ModeMessage
}

// protects reports whether an alias holds the place of absent consumers in a fan-out. It does not if
// only configured routes, such as a wildcard, take the other spelling of the name.
func protects(table *routetable.Snapshot, alias routetable.Match) bool {
	var routes []*routetable.Route
	for _, g := range table.Behind(alias.Route, alias.Hop.LookupName()).Inner(nil, alias.Hop, nil) {
		for _, m := range g.Matches {
			if isRequired(m.Route) {
				routes = append(routes, m.Route)
			}
		}
	}
	return len(routes) == 0 || slices.ContainsFunc(routes, func(r *routetable.Route) bool { return !routetable.Configured(r.Origin) })
}
