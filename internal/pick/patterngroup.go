package pick

import (
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// PatternGroup is a group as the table shows it without a message: the routes of one pattern and pick
// that have one predicate, and those that have none, since they apply to the same messages.
// Its matches are those of [WrittenMatch].
type PatternGroup struct {
	routetable.Group
	predicate predicate
}

type predicate struct{ when, selector string }

func predicateOf(r *routetable.Route) predicate { return predicate{r.When, r.Selector} }

// Owns reports whether a route of the group has the group's predicate. Each route has one owner.
func (g *PatternGroup) Owns(r *routetable.Route) bool { return predicateOf(r) == g.predicate }

// groupKey is what the routes of a group have in common, as in the table's lookup.
type groupKey struct {
	pick               routetable.Pick
	fallback, optional bool
	mode               routetable.Mode
	predicate          predicate
}

func keyOf(r *routetable.Route) groupKey {
	k := groupKey{pick: r.Pick, fallback: r.Fallback, optional: r.Optional, mode: r.Mode, predicate: predicateOf(r)}
	if r.Mode == routetable.ModeLinkSenders && r.Pick != routetable.PickAll {
		k.mode = routetable.ModeLink
	}
	return k
}

// GroupsOf returns the groups of a pattern, in the table order of the first route that each owns.
func GroupsOf(table *routetable.Snapshot, pattern string) []PatternGroup {
	routes, _ := table.RowsOf(pattern, math.MaxInt)
	matches := make([]routetable.Match, len(routes))
	var keys []groupKey
	members := map[groupKey][]int{} // indexes into routes
	for i, r := range routes {
		matches[i] = WrittenMatch(r)
		key := keyOf(r)
		earlier := members[key]
		if earlier == nil {
			keys = append(keys, key)
		}
		members[key] = append(earlier, i)
	}
	groups := make([]PatternGroup, len(keys))
	for i, key := range keys {
		indexes := members[key]
		plain := key
		plain.predicate = predicate{}
		if key != plain && key.pick != routetable.PickAll { // The routes of a fan-out do not affect each other.
			indexes = slices.Concat(indexes, members[plain])
			slices.Sort(indexes)
		}
		g := &groups[i]
		g.predicate = key.predicate
		g.Group = routetable.Group{Pattern: pattern, Pick: key.pick, Balance: routes[indexes[0]].Balance, Fallback: key.fallback}
		g.Matches = make([]routetable.Match, len(indexes))
		for at, j := range indexes {
			g.Matches[at] = matches[j]
		}
	}
	return groups
}

// WrittenRoles returns the roles that the configured routes of a pattern have while all hops are up, by
// Route.ID.
func WrittenRoles(table *routetable.Snapshot, pattern string) map[uint64]Role {
	roles := map[uint64]Role{}
	for _, g := range GroupsOf(table, pattern) {
		isConfigured := func(i int) bool { return routetable.Configured(g.Matches[i].Route.Origin) }
		for i, share := range Shares(&g.Group, isConfigured) {
			if r := g.Matches[i].Route; g.Owns(r) && isConfigured(i) {
				roles[r.ID] = roleOf(&g.Group, r, "", share)
			}
		}
	}
	return roles
}

// WrittenMatch returns a route with its hop, as far as that is known without a message. A capture in
// the target of a dialled hop stays as it is written. With any other capture there is no Hop.
func WrittenMatch(r *routetable.Route) routetable.Match {
	hop, err := routetable.ParseHop(r.Address)
	if err != nil {
		return routetable.Match{Route: r}
	}
	if r.HasCaptures() {
		if endpoint, isDialled := EndpointOf(hop); !isDialled || strings.Contains(endpoint.Endpoint, "$") {
			return routetable.Match{Route: r}
		}
	}
	return routetable.Match{Route: r, Hop: hop}
}
