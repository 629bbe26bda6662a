package failshare

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// reading holds the totals of some routes, by Route.ID. It is never changed once it is complete.
type reading map[uint64]Counts

// group holds the counters of routes that are compared with each other, or of a single route.
type group struct {
	sharing []uint64            // the members that get a share now
	behind  map[uint64][]uint64 // for each member, the routes that make its copies

	present, earlier reading
}

// since returns the copies that a member has had since a reading.
func (g *group) since(old reading, member uint64) (sum Counts) {
	for _, id := range g.behind[member] {
		from, wasRead := old[id]
		if !wasRead { // The route has joined since.
			from = g.earlier[id]
		}
		to := g.present[id] // Another goroutine may have made a newer reading than this.
		sum.Accepted += max(to.Accepted, from.Accepted) - from.Accepted
		sum.Failed += max(to.Failed, from.Failed) - from.Failed
	}
	return sum
}

// rivalsSince is since for the routes with which a member shares its traffic now.
func (g *group) rivalsSince(old reading, member uint64) (sum Counts, hasRivals bool) {
	if !slices.Contains(g.sharing, member) {
		return Counts{}, false
	}
	for _, id := range g.sharing {
		if id != member {
			c := g.since(old, id)
			sum.Accepted += c.Accepted
			sum.Failed += c.Failed
		}
	}
	return sum, len(g.sharing) > 1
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
		x.groups[r.ID] = x.read([]routetable.Match{pick.WrittenMatch(r)})
	}
	return x.groups[r.ID]
}

func (x *routes) readPattern(pattern string) {
	for _, found := range pick.GroupsOf(x.table, pattern) {
		members := slices.DeleteFunc(found.Matches, func(m routetable.Match) bool { return !competes(m.Route) })
		g := x.read(members)
		for _, m := range members {
			if x.roles.Of(m.Route).Share > 0 {
				g.sharing = append(g.sharing, m.Route.ID)
			}
			if found.Owns(m.Route) {
				x.groups[m.Route.ID] = g
			}
		}
	}
}

func (x *routes) read(members []routetable.Match) *group {
	g := &group{behind: map[uint64][]uint64{}, present: reading{}, earlier: reading{}}
	for _, m := range members {
		for _, id := range x.findBehind(m) {
			g.behind[m.Route.ID] = append(g.behind[m.Route.ID], id)
			present, earlier := x.counters.Read(id)
			if earlier.Failed == 0 && earlier.Accepted < leastCopies { // A slow canary needs its first copies too.
				earlier = Counts{}
			}
			g.present[id] = present
			g.earlier[id] = earlier
		}
	}
	return g
}

// findBehind returns the routes that count the copies of a match. A route to a name makes no copies
// itself, so the routes behind that name stand for it.
func (x *routes) findBehind(m routetable.Match) []uint64 {
	ids := []uint64{m.Route.ID}
	if m.Hop == nil || !m.Hop.IsName() {
		return ids
	}
	for _, end := range x.table.Resolve(nil, x.table.Inner(nil, m.Hop, nil), nil, nil) {
		if end.End == routetable.EndHop && !end.Optional && !slices.Contains(ids, end.Route.ID) {
			ids = append(ids, end.Route.ID)
		}
	}
	return ids
}
