package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// routeError is a refusal of the table that an edit would make, with the route of the edit that causes it.
type routeError struct {
	error
	route *Route
}

func (e *routeError) Unwrap() error { return e.error }

// byOp names, in a batch, the op that wrote the route: the last that could have.
func (e *routeError) byOp(ops []Op) error {
	for i, op := range slices.Backward(ops) {
		switch op.Verb {
		case VerbAdd, VerbInsert, VerbReplace, VerbReplaceAll:
			if op.Route.Pattern != e.route.Pattern || op.Verb != VerbReplaceAll && keyFor(op.Route.Mode, key(op.Route.Address)) != e.route.c.key {
				continue
			}
		case VerbLoad:
			if origin := op.Origin; e.route.line == 0 || origin != e.route.Origin && !(origin == "" && e.route.Origin == OriginOperator) {
				continue
			}
		default:
			continue
		}
		return &OpError{i, op.Verb, e.error}
	}
	return e.error
}

// checkCycles refuses names that lead back to themselves by literal routes alone. Only routes reachable from the given ones are looked at.
func (s *Snapshot) checkCycles(changed ChangeLists) error {
	const (
		open = 1
		done = 2
	)
	state := map[string]int{}
	type step struct {
		name string
		next []string
	}
	// leadsOn reports whether a name may lead to further names. Most do not, and no cycle goes through them.
	leadsOn := func(name string) bool {
		if state[name] == 0 && s.index.Count(index.Exact, name) > 0 {
			if len(s.namesBehind(name)) > 0 {
				return true
			}
			state[name] = done
		}
		return false
	}
	for _, routes := range [...]RouteList{changed.Added, changed.Updated} {
		for i := routes.Len() - 1; i >= 0; i-- {
			next, ok := routes.nextName(i)
			if !ok || routes.isWild(i) && !routes.compiled(i).c.pattern.IsLiteral() || !leadsOn(next) {
				continue
			}
			r := routes.compiled(i)
			name := r.c.pattern.Literals[0]
			if state[name] != 0 {
				continue
			}
			state[name] = open
			path := []step{{name, s.namesBehind(name)}}
			for len(path) > 0 {
				top := &path[len(path)-1]
				if len(top.next) == 0 {
					state[top.name] = done
					path = path[:len(path)-1]
					continue
				}
				name, top.next = top.next[0], top.next[1:]
				switch state[name] {
				case open:
					var ring []string
					for i := len(path) - 1; i >= 0; i-- {
						ring = append([]string{arrowField(path[i].name)}, ring...)
						if path[i].name == name {
							break
						}
					}
					ring = append(ring, arrowField(name))
					if len(ring) > MaxDepth {
						ring = append(ring[:MaxDepth/2], append([]string{"…"}, ring[len(ring)-MaxDepth/2:]...)...)
					}
					refused := &RefusedError{What: "the names form a loop: " + strings.Join(ring, " --> "), Where: "address"}
					return &routeError{atLine(r, refused), r}
				case 0:
					state[name] = open
					path = append(path, step{name, s.namesBehind(name)})
				}
			}
		}
	}
	return nil
}

// namesBehind lists the names that the literal routes of a name lead to.
func (s *Snapshot) namesBehind(name string) []string {
	var names []string
	for _, w := range s.index.Slots(index.Exact, name) {
		r := s.routeOf(uint32(w))
		if next, ok := nextName(r); ok && slices.Contains(r.c.pattern.Literals, name) {
			names = append(names, next)
		}
	}
	return names
}

// nextName is the name that a route with a literal address leads to.
func nextName(r *Route) (string, bool) {
	h := r.c.match[0].Hop
	if h == nil || !h.IsName() {
		return "", false
	}
	return h.LookupName(), true
}

// nextName is the function nextName for route i. It compiles a record only for an unusual address.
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
