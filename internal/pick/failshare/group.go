package failshare

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// reading holds the totals of some routes. It is never changed once it is complete, and windows share it.
type reading struct {
	of map[uint64]Counts // by Route.ID
}

// group holds the counters of routes that are compared with each other, or of a single route.
type group struct {
	present, earlier *reading

	sharing map[uint64]bool     // the members that are compared now
	sums    map[*reading]Counts // the copies of all those members since a reading; filled on demand
}

// since returns the copies that a member has had since a reading.
func (g *group) since(old *reading, member uint64) Counts {
	from, wasRead := old.of[member]
	if !wasRead { // The route has joined since.
		from = g.earlier.of[member]
	}
	return g.present.of[member].Minus(from) // Another goroutine may have made a newer reading than this.
}

// competitorsSince is since for the routes with which a member shares its traffic now. The group is summed
// once for each reading, so that judging all its members is linear.
func (g *group) competitorsSince(old *reading, member uint64) (competitors Counts, hasCompetitors bool) {
	if !g.sharing[member] {
		return Counts{}, false
	}
	sum, isKnown := g.sums[old]
	if !isKnown {
		for id := range g.sharing {
			sum.add(g.since(old, id), 1)
		}
		g.sums[old] = sum
	}
	return sum.Minus(g.since(old, member)), len(g.sharing) > 1
}

// routes reads the groups of a table, each once.
type routes struct {
	table    *routetable.Snapshot
	roles    *pick.Roles
	counters Counters
	groups   map[uint64]*group // by the Route.ID of each member
}

// competes reports whether a route is compared with others. The routes of receivers are not, since
// they come and go.
func competes(r *routetable.Route) bool {
	return r.Pick == routetable.PickAny && routetable.Configured(r.Origin)
}

func (x *routes) groupOf(r *routetable.Route) *group {
	if x.groups[r.ID] == nil && competes(r) {
		x.readPattern(r.Pattern)
	}
	if x.groups[r.ID] == nil {
		x.groups[r.ID] = x.read([]routetable.Match{{Route: r}})
	}
	return x.groups[r.ID]
}

func (x *routes) readPattern(pattern string) {
	for _, found := range pick.GroupsOf(x.table, pattern) {
		members := slices.DeleteFunc(found.Matches, func(m routetable.Match) bool { return !competes(m.Route) })
		g := x.read(members)
		g.sharing = map[uint64]bool{}
		g.sums = map[*reading]Counts{}
		for _, m := range members {
			if x.isCompared(g, m.Route) {
				g.sharing[m.Route.ID] = true
			}
			if found.Owns(m.Route) {
				x.groups[m.Route.ID] = g
			}
		}
	}
}

// isCompared reports whether a member gets a share now, or has only just lost its receiver after a
// failure. A worker that crashes again and again is away for much of the time.
func (x *routes) isCompared(g *group, r *routetable.Route) bool {
	role := x.roles.Of(r)
	return role.Share > 0 || (role.DownReason == pick.DownNoReceiver && g.since(g.earlier, r.ID).Failed > 0)
}

func (x *routes) read(members []routetable.Match) *group {
	g := &group{
		present: &reading{make(map[uint64]Counts, len(members))},
		earlier: &reading{make(map[uint64]Counts, len(members))},
	}
	for _, m := range members {
		present, earlier := x.counters.Read(m.Route.ID)
		if earlier.Failed == 0 && earlier.Accepted < leastCopies { // A slow canary needs its first copies too.
			earlier = Counts{}
		}
		g.present.of[m.Route.ID] = present
		g.earlier.of[m.Route.ID] = earlier
	}
	return g
}
