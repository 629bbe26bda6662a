package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Some hops take only the messages of one adapter, and reject all others. The table cannot tell who
// has sent a message to a plain name, so the planner keeps such a hop from failing a message that
// another route carries.

// isClosed reports whether a route's hop rejects everything that the plan's sender sends.
func (b *planner) isClosed(m *routetable.Match) bool {
	if m.Hop == nil {
		return false
	}
	only := routetable.OnlyFrom(m.Hop.Scheme)
	return only != "" && only != b.from.inlet.inside
}

// givesWay reports whether a route's hop is closed, and another route of the same lookup counts.
func (b *planner) givesWay(m *routetable.Match, groups []routetable.Group) bool {
	carries := func(o routetable.Match) bool { return o.Hop != nil && !o.Route.Optional && !b.isClosed(&o) }
	return b.isClosed(m) && slices.ContainsFunc(groups, func(g routetable.Group) bool { return slices.ContainsFunc(g.Matches, carries) })
}
