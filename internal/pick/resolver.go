package pick

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Status is what a caller knows about the address of a route.
type Status uint8

// The statuses.
const (
	Missing Status = iota // The caller has no such hop. The route counts as absent.
	Down                  // The hop cannot take a copy now, but a copy can wait for it.
	Up                    // The hop can take a copy.
	Name                  // The address is a name, and the Resolver finds its status.
)

// Hop describes the address of a route.
type Hop struct {
	Status      Status
	Busy        func() int // counts the hop's unsettled copies; nil if it never has any
	PreferFirst bool       // see Group.PreferFirst, which holds if all members ask for it
}

func (h Hop) busy() int {
	if h.Busy == nil {
		return 0
	}
	return h.Busy()
}

// Resolver finds the hops of one message, for callers that keep no plan. It chooses as the
// data plane does, but allocates where a group picks one of its routes. Use it once.
type Resolver struct {
	Table    *routetable.Snapshot
	Property func(name string) (string, bool)
	Hop      func(*routetable.Match) Hop
	Cursor   func(first *routetable.Route) *Cursor
	DryRun   bool // see Input.DryRun

	// Single treats pick all as pick first, for a protocol in which a message has one recipient.
	// The recipient is an optional route only if the first lookup has found no other route.
	Single bool

	// WholeTier follows every route that a "pick any" group could pick now, instead of just one.
	// Cursor is not used then.
	WholeTier bool

	// Every follows all routes of every group.
	Every bool

	// Keeps, if not nil, reports whether the caller has chosen a route's hop before. A group then
	// picks the member that leads there, provided that it could pick it now. With KeepsStandby it
	// does so in any case.
	Keeps        func(*routetable.Match) bool
	KeepsStandby bool

	// Resolve lists in Picked the routes that any and first groups have chosen. It sets Balanced if
	// a group had several routes to choose from, so that the next message may go elsewhere.
	Picked   []*routetable.Route
	Balanced bool

	roots []routetable.Group
	taken []routetable.Match // the routes that were followed since the first group picked
}

// Resolve appends to dst the ends of the routes that the message takes from groups, which are the
// result of its first lookup. A hop may be listed more than once, and still gets one copy.
func (r *Resolver) Resolve(dst []routetable.Candidate, groups []routetable.Group) []routetable.Candidate {
	r.roots = groups
	return r.Table.Resolve(dst, groups, r.Choose, r.Property)
}

func isOptional(m routetable.Match) bool { return m.Route.Optional }

// HasRequired reports whether a group has a route that is not optional.
func HasRequired(g routetable.Group) bool {
	return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool { return !isOptional(m) })
}

// Choose returns the matches of one group that the message takes.
func (r *Resolver) Choose(g *routetable.Group) []routetable.Match {
	if r.Every {
		return r.existing(g)
	}
	if g.HasStandIns() {
		return r.choosePart(g)
	}
	if r.Single && slices.ContainsFunc(g.Matches, isOptional) && slices.ContainsFunc(r.roots, HasRequired) {
		required := *g
		required.Matches = slices.DeleteFunc(slices.Clone(g.Matches), isOptional)
		g = &required
	}
	if r.Single && All(g) {
		g = new(*g)
		g.Pick = routetable.PickFirst
	}
	var chosen []routetable.Match
	prefersFirst := g.Pick == routetable.PickFirst && len(g.Matches) > 0 && !r.KeepsStandby
	if prefersFirst && g.Matches[0].Hop != nil && r.Hop(&g.Matches[0]).Status == Up {
		chosen = g.Matches[:1] // This saves a look at every standby.
	} else if chosen = r.existing(g); !All(g) && len(chosen) > 0 {
		chosen = r.chooseOne(g, chosen)
	}
	if !All(g) && len(chosen) > 0 {
		r.Picked = append(r.Picked, chosen[0].Route)
	}
	if !All(g) || len(r.Picked) > 0 {
		r.taken = append(r.taken, chosen...)
	}
	return chosen
}

// choosePart is Choose for a group that has stand-ins.
func (r *Resolver) choosePart(g *routetable.Group) []routetable.Match {
	parts := g.Parts()
	part := &parts[0]
	if status := r.bestStatus(part); status != Up && r.bestStatus(&parts[1]) > status {
		part = &parts[1]
	}
	return r.Choose(part)
}

// bestStatus returns Up if a route of g is up, or else Down if one is down, or else Missing.
func (r *Resolver) bestStatus(g *routetable.Group) (best Status) {
	matches := r.existing(g)
	for i := range matches {
		best = max(best, r.describe(g, &matches[i]).Status)
	}
	return best
}

// describe is Hop for a match of g, but finds the status of a name.
func (r *Resolver) describe(g *routetable.Group, m *routetable.Match) Hop {
	hop := r.Hop(m)
	if hop.Status == Name {
		hop.Status = r.statusOfName(g, m)
	}
	return hop
}

// existing returns the matches of g whose hop is not missing.
func (r *Resolver) existing(g *routetable.Group) []routetable.Match {
	missing := func(m routetable.Match) bool { return m.Hop == nil || r.Hop(&m).Status == Missing }
	for i := range g.Matches {
		if m := &g.Matches[i]; m.Hop == nil || r.Hop(m).Status == Missing {
			return slices.DeleteFunc(slices.Clone(g.Matches), missing)
		}
	}
	return g.Matches
}

func (r *Resolver) chooseOne(g *routetable.Group, matches []routetable.Match) []routetable.Match {
	members := make([]routetable.Match, 0, len(matches))
	hops := make([]Hop, 0, len(matches))
	preferFirst := true
	for i := range matches {
		hop := r.describe(g, &matches[i])
		if hop.Status != Missing {
			members = append(members, matches[i])
			hops = append(hops, hop)
			preferFirst = preferFirst && hop.PreferFirst
		}
	}
	if len(members) == 0 {
		return matches[:1] // Snapshot.Resolve reports why the name leads nowhere.
	}
	up := func(i int) bool { return hops[i].Status != Down }
	if r.WholeTier {
		rule := New(g, members, new(Cursor))
		lo, hi := rule.ActiveTier(up)
		return members[lo:hi]
	}
	rule := New(g, members, r.Cursor(g.Matches[0].Route))
	rule.PreferFirst = preferFirst
	r.Balanced = r.Balanced || (rule.Competing() && len(members) > 1)
	i := r.keptMember(g, &rule, members, up)
	if i < 0 && rule.ReusesCopies() {
		copied := r.copied(!HasRequired(*g))
		i = slices.IndexFunc(members, func(m routetable.Match) bool { return copied[m.Hop.Key] })
	}
	if i < 0 {
		i = rule.Choose(&Input{
			Up:       up,
			Busy:     func(i int) (int, bool) { return hops[i].busy(), up(i) },
			Property: r.Property,
			DryRun:   r.DryRun,
		})
	}
	return members[i : i+1]
}

// keptMember returns the member that Keeps asks for, or -1.
func (r *Resolver) keptMember(g *routetable.Group, rule *Group, members []routetable.Match, up func(int) bool) int {
	if r.Keeps == nil {
		return -1
	}
	lo, hi := rule.ActiveTier(up)
	for i := range members {
		isAllowed := lo <= i && i < hi && up(i)
		if !isAllowed && !r.KeepsStandby {
			continue
		}
		for _, end := range r.hopsOf(g, &members[i]) {
			if r.Keeps(&routetable.Match{Route: end.Route, Hop: end.Hop}) && end.Optional == members[i].Route.Optional {
				return i
			}
		}
	}
	return -1
}

// hopsOf returns all the hops that a match of g may lead to.
func (r *Resolver) hopsOf(g *routetable.Group, m *routetable.Match) []routetable.Candidate {
	one := *g // The group knows which routes are spent.
	one.Matches = []routetable.Match{*m}
	ends := r.Table.Resolve(nil, []routetable.Group{one}, r.existing, r.Property)
	return slices.DeleteFunc(ends, func(end routetable.Candidate) bool { return end.End != routetable.EndHop })
}

// statusOfName returns Missing for a name that leads to no hop, Up if one of its hops is up, and
// otherwise Down. The hops of optional routes do not make a required name up.
func (r *Resolver) statusOfName(g *routetable.Group, name *routetable.Match) Status {
	status := Missing
	for _, end := range r.hopsOf(g, name) {
		if end.Optional == name.Route.Optional && r.Hop(&routetable.Match{Route: end.Route, Hop: end.Hop}).Status != Down {
			return Up
		}
		status = Down
	}
	return status
}

// copied returns the keys of the hops that get a copy in any case, or by an earlier choice.
// Optional copies count only if withOptional is true, since they must not decide for a required
// group.
func (r *Resolver) copied(withOptional bool) map[string]bool {
	keys := map[string]bool{}
	for _, c := range r.Table.Resolve(nil, r.roots, Certain, r.Property) {
		if c.End == routetable.EndHop && (withOptional || !c.Optional) {
			keys[c.Hop.Key] = true
		}
	}
	for _, m := range r.taken {
		if withOptional || !isOptional(m) {
			keys[m.Hop.Key] = !m.Hop.IsName()
		}
	}
	delete(keys, routetable.NullAddress) // It gets no copy.
	return keys
}
