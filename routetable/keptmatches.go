package routetable

// keptMatches is the memory of the results of [Snapshot.LookupUncached], which callers may keep. It is
// handed out piece by piece and never used again, so one allocation serves many lookups.
type keptMatches struct {
	block *keptBlock
	used  int // elements of each array of block
}

// keptBlockSize makes a block just under 32 KiB, the largest size that the runtime allocates without a lock.
const keptBlockSize = 64

// keptBlock holds matches, and at the same indexes the routes and hops that they point to. It points
// to no other block, so a result that a caller keeps holds one block in memory.
type keptBlock struct {
	matches [keptBlockSize]Match
	routes  [keptBlockSize]Route
	hops    [keptBlockSize]Hop
}

// keep returns matches that stay valid, given those of a group that may be in a Matcher's memory.
func (k *keptMatches) keep(list []Match) []Match {
	if r := list[0].Route; &list[0] == &r.c.match[0] && !r.isBorrowed() {
		return list
	}
	matches, routes, hops := k.take(len(list))
	for i, m := range list {
		if m.Route.isBorrowed() {
			routes[i] = *m.Route
			routes[i].c, routes[i].group = nil, nil // It has no predicate, and callers can reach nothing else in them.
			if m.Route = &routes[i]; m.Hop != nil {
				hops[i] = *m.Hop
				m.Hop = &hops[i]
			}
		}
		matches[i] = m
	}
	return matches
}

// take returns unused memory for n matches.
func (k *keptMatches) take(n int) ([]Match, []Route, []Hop) {
	if n > keptBlockSize {
		return make([]Match, n), make([]Route, n), make([]Hop, n)
	}
	if k.block == nil || k.used+n > keptBlockSize {
		k.block, k.used = new(keptBlock), 0
	}
	from, to := k.used, k.used+n
	k.used = to
	return k.block.matches[from:to:to], k.block.routes[from:to], k.block.hops[from:to]
}

// isBorrowed reports whether a route that a lookup has found is in the memory of its Matcher.
func (r *Route) isBorrowed() bool { return r.key == 0 }
