package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// routeError reports that the table which an edit would produce is invalid. It names the route that
// causes the error.
type routeError struct {
	error
	route *Route
}

func (e *routeError) Unwrap() error { return e.error }

// byOp attributes the error to the last op of a batch that could have written the route.
func (e *routeError) byOp(ops []Op) error {
	for i, op := range slices.Backward(ops) {
		switch op.Verb {
		case VerbAdd, VerbInsert, VerbReplace, VerbReplaceAll:
			if op.Route.Pattern != e.route.Pattern || (op.Verb != VerbReplaceAll && keyFor(op.Route.Mode, key(op.Route.Address)) != e.route.compiled.key) {
				continue
			}
		case VerbLoad:
			if origin := op.Origin; e.route.line == 0 || (origin != e.route.Origin && !(origin == "" && e.route.Origin == OriginOperator)) {
				continue
			}
		default:
			continue
		}
		return &OpError{i, op.Verb, e.error}
	}
	return e.error
}

// checkCycles refuses a name that leads back to itself through literal routes alone. Each
// alternative of a glob that has no wildcard counts as a literal name. The search visits only the
// routes that are reachable from the changed routes.
func (e *edit) checkCycles(changed ChangeLists) error {
	search := cycleSearch{snapshot: e.snapshot, state: map[string]visit{}}
	for _, routes := range [...]RouteList{changed.Added, changed.Updated} {
		for i := routes.Len() - 1; i >= 0; i-- {
			next, ok := routes.nextName(i)
			if !ok {
				continue
			}
			// Decoded ops must have the same result in every release, and earlier releases did not
			// start a search at a glob.
			if e.isDecoded && routes.isWild(i) && !routes.compiled(i).compiled.pattern.IsLiteral() {
				continue
			}
			if !search.leadsOn(next) {
				continue
			}
			r := routes.compiled(i)
			for _, name := range r.compiled.pattern.Literals {
				if ring := search.findRing(name); ring != nil {
					return &routeError{atLine(r, errRing(ring)), r}
				}
			}
		}
	}
	return nil
}

// cycleSearch is a depth-first search among names, which visits each name once.
type cycleSearch struct {
	snapshot *Snapshot
	state    map[string]visit
}

type visit uint8

const (
	unvisited visit = iota
	onPath
	hasNoRing
)

// leadsOn reports whether a name may lead to further names. Most names do not, and so cannot be
// part of a cycle.
func (c *cycleSearch) leadsOn(name string) bool {
	if c.state[name] == unvisited && c.snapshot.index.Count(index.Exact, name) > 0 {
		if len(c.snapshot.namesBehind(name)) > 0 {
			return true
		}
		c.state[name] = hasNoRing
	}
	return false
}

// findRing returns the names of a cycle that is reachable from start, or nil. The first name is
// repeated at the end.
func (c *cycleSearch) findRing(start string) (ring []string) {
	type step struct {
		name string
		next []string
	}
	if c.state[start] != unvisited {
		return nil
	}
	c.state[start] = onPath
	path := []step{{start, c.snapshot.namesBehind(start)}}
	for len(path) > 0 {
		top := &path[len(path)-1]
		if len(top.next) == 0 {
			c.state[top.name] = hasNoRing
			path = path[:len(path)-1]
			continue
		}
		name := top.next[0]
		top.next = top.next[1:]
		switch c.state[name] {
		case onPath:
			first := slices.IndexFunc(path, func(s step) bool { return s.name == name })
			for _, s := range path[first:] {
				ring = append(ring, s.name)
			}
			return append(ring, name)
		case unvisited:
			c.state[name] = onPath
			path = append(path, step{name, c.snapshot.namesBehind(name)})
		}
	}
	return nil
}

func errRing(ring []string) *RefusedError {
	var fields []string
	for _, name := range ring {
		fields = append(fields, arrowField(name))
	}
	if len(fields) > MaxDepth {
		fields = slices.Replace(fields, MaxDepth/2, len(fields)-MaxDepth/2, "…")
	}
	return &RefusedError{What: "the names form a loop: " + strings.Join(fields, " --> "), Where: "address"}
}

// namesBehind lists the names that the literal routes of a name lead to.
func (s *Snapshot) namesBehind(name string) []string {
	var names []string
	for _, w := range s.index.Slots(index.Exact, name) {
		r := s.routeOf(uint32(w))
		if next, ok := nextName(r); ok && slices.Contains(r.compiled.pattern.Literals, name) {
			names = append(names, next)
		}
	}
	return names
}

// nextName returns the name that a route with a literal address leads to, and false if it leads to
// no name.
func nextName(r *Route) (string, bool) {
	h := r.compiled.match[0].Hop
	if h == nil || !h.IsName() {
		return "", false
	}
	return h.LookupName(), true
}

// nextName calls the function nextName for route i. It compiles a record only if the address is
// unusual.
func (l RouteList) nextName(i int) (string, bool) {
	if l.records != nil {
		text := l.records[i].address()
		if strings.HasPrefix(text, "amqp") {
			return "", false
		}
		if strings.IndexByte(text, '$') < 0 {
			var h address.Parsed
			if h.Parse(text) != nil || h.Problem != "" || !h.IsName() {
				return "", false
			}
			return h.LookupName(), true
		}
	}
	return nextName(l.compiled(i))
}
