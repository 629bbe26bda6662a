package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

func isStepOfCanary(r routetable.Revision) bool { return r.Purpose().Kind == routetable.RevisionCanary }

func requiredRoutesOf(table *routetable.Snapshot, pattern string) []*routetable.Route {
	return slices.DeleteFunc(configuredRoutesOf(table, pattern, maxPatternRoutes), func(r *routetable.Route) bool { return !isRequired(r) })
}

// summariesOfRevision is summariesOf for a change in the history. It tells the end of a canary by its result.
func (c *Core) summariesOfRevision(r routetable.Revision, before, after *routetable.Snapshot, patterns []string) []summary {
	list := c.summariesOf(before, after, patterns, maxChangeRows)
	result := r.Purpose().Result
	if result == "" || len(list) != 1 {
		return list
	}
	if routes := requiredRoutesOf(after, list[0].pattern); len(routes) == 1 {
		list[0].text = result + ": " + labelsFor(nil)(routeChange{new: routes[0]}) + " gets all messages"
	}
	return list
}
