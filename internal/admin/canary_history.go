package admin

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// The command of a canary's last edit ends with one of these.
const (
	CanaryPromoted  = "promoted"
	CanaryTakenBack = "taken back"
)

func isStepOfCanary(r routetable.Revision) bool { return strings.HasPrefix(r.Command, "canary ") }

func requiredRoutesOf(table *routetable.Snapshot, pattern string) []*routetable.Route {
	return slices.DeleteFunc(configuredRoutesOf(table, pattern, maxPatternRoutes), func(r *routetable.Route) bool { return !isRequired(r) })
}

// summariesOfRevision is summariesOf for a change in the history. It tells the end of a canary by its result.
func (c *Core) summariesOfRevision(r routetable.Revision, before, after *routetable.Snapshot, patterns []string) []summary {
	list := c.summariesOf(before, after, patterns, maxChangeRows)
	if !isStepOfCanary(r) || len(list) != 1 {
		return list
	}
	routes := requiredRoutesOf(after, list[0].pattern)
	for _, result := range []string{CanaryPromoted, CanaryTakenBack} {
		if strings.HasSuffix(r.Command, result) && len(routes) == 1 {
			list[0].text = result + ": " + labelsFor(nil)(routeChange{new: routes[0]}) + " gets all messages"
		}
	}
	return list
}
