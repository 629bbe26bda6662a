package routetable

import (
	"cmp"
	"fmt"
	"math/bits"
	"sync"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

func (e *edit) load(op *Op) error {
	origin := op.Origin
	origin = cmp.Or(origin, OriginOperator)
	if err := checkOrigin(origin); err != nil {
		return err
	}
	if op.Match > MatchFirst {
		return &RefusedError{What: "unknown match mode", Where: "match", Hint: "use all or first"}
	}
	if op.SetMatch && op.Match != e.snapshot.match {
		e.snapshot.match = op.Match
		e.note("match is %s now", op.Match)
	}
	routes, err := e.loadList(op)
	if err != nil {
		return err
	}
	l := e.newLoading(routes, origin)
	l.chunks = op.chunks
	if origin != OriginOperator && op.Mode == LoadReplace {
		l.noteFirstPlaces()
	}
	if op.TakeOver {
		e.reloads = true
		l.takeOver()
	}
	if op.Mode == LoadReplace {
		return l.replace()
	}
	return l.merge()
}

// loadList returns the routes of a load, without duplicates.
func (e *edit) loadList(op *Op) (RouteList, error) {
	if op.records != nil {
		e.packed = true
		return RouteList{records: op.records}, nil
	}
	routes, err := e.compileList(op)
	return RouteList{routes: routes}, err
}

// compileList compiles the Routes of a load, and removes duplicates.
func (e *edit) compileList(op *Op) ([]*Route, error) {
	routes := make([]*Route, len(op.Routes))
	list := make([]*compiled, len(op.Routes))
	var mu sync.Mutex
	var failed error
	first := len(routes)
	changed := len(op.compiled) < len(routes)
	inParts(len(routes), func(from, to int) {
		err := e.loadRoutes(op, routes, list, from, to)
		mu.Lock()
		defer mu.Unlock()
		for i := from; i < to && !changed && err == nil; i++ {
			changed = list[i] != op.compiled[i]
		}
		if err != nil && from < first {
			first = from
			failed = err
		}
	})
	if failed != nil {
		return nil, failed
	}
	if op.once && !changed {
		return routes, nil
	}
	seen := newSeen(len(routes))
	n := 0
	for i, r := range routes {
		if o := seen.putRoute(op.Routes, list, i, routeHash(r.Pattern, r.compiled.key)); o >= 0 {
			if err := e.twice(&op.Routes[o], r); err != nil {
				return nil, err
			}
			continue
		}
		routes[n] = r
		n++
	}
	return routes[:n], nil
}

// loadRoutes compiles op.Routes[from:to] into routes and list.
func (e *edit) loadRoutes(op *Op, routes []*Route, list []*compiled, from, to int) error {
	origin := op.Origin
	origin = cmp.Or(origin, OriginOperator)
	var block []Route
	for i := from; i < to; i++ {
		if len(block) == 0 {
			block = make([]Route, min(to-i, 64))
		}
		routes[i] = &block[0]
		block = block[1:]
		var c *compiled
		if i < len(op.compiled) {
			c = op.compiled[i]
		}
		if err := e.loadRoute(routes[i], &op.Routes[i], origin, c); err != nil {
			return err
		}
		list[i] = routes[i].compiled
	}
	return nil
}

// bulk is the number of routes from which an edit counts as large. A large edit gives no warnings
// about individual routes; ParseFile and Lint give those warnings.
const bulk = 1000

// loadRoute makes r a compiled copy of from, for a load. c is the compiled form from parsing the
// file, or nil.
func (e *edit) loadRoute(r, from *Route, origin string, c *compiled) error {
	*r = *from
	if r.Retry < 0 {
		r.Retry = -1
	}
	r.Origin = origin
	r.ID = 0
	r.pos = 0
	r.compiled = nil
	r.key = 0
	err := checkColumns(r)
	if err == nil && c != nil && c.holds(r) {
		r.compiled = c // shared with the file
		return nil
	}
	var p *pattern.Pattern
	if err == nil {
		p, err = pattern.Compile(r.Pattern)
	}
	if err == nil {
		err = e.compile(r, p)
	}
	if err != nil {
		return atLine(r, err)
	}
	return nil
}

// atLine adds to an error the line of the file that r was read from.
func atLine(r *Route, err error) error {
	if r.line == 0 {
		return err
	}
	return &RefusedError{What: err.Error(), Where: fmt.Sprintf("line %d, column %d", r.line, r.column)}
}

// seen is a hash table that finds duplicate routes in a list. An entry is an index in the list,
// plus 1.
type seen []int32

func newSeen(n int) seen {
	size := 16
	for size < 2*n {
		size *= 2
	}
	return make(seen, size)
}

// routeHash is the hash of the pattern and the normalised address of a route.
func routeHash(pattern, key string) uint64 {
	return index.Hash(pattern) ^ bits.RotateLeft64(index.Hash(key), 32)
}

// putRoute is put for compiled routes.
func (s seen) putRoute(routes []Route, compiled []*compiled, i int, hash uint64) int {
	return s.put(i, hash, func(o int) bool { return routes[o].Pattern == routes[i].Pattern && compiled[o].key == compiled[i].key })
}

// put notes route i. It returns the index of an earlier route that is the same, or -1.
func (s seen) put(i int, hash uint64, same func(o int) bool) int {
	for ; ; hash++ {
		at := &s[hash&uint64(len(s)-1)]
		if *at == 0 {
			*at = int32(i + 1)
			return -1
		}
		if o := int(*at - 1); same(o) {
			return o
		}
	}
}

// twice warns that r repeats o, or refuses r if their columns differ.
func (e *edit) twice(o, r *Route) error {
	if c := differingColumn(o, r, AllColumns); c != "" {
		return atLine(r, &RefusedError{What: fmt.Sprintf("%s --> %s is listed twice, with another %s",
			arrowField(r.Pattern), arrowField(MaskUserinfo(r.Address)), c)})
	}
	e.warn = append(e.warn, Warning{Line: r.line, Pattern: r.Pattern, Address: r.Address, What: "the route is listed twice"})
	return nil
}
