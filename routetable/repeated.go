package routetable

import (
	"fmt"
	"math/bits"

	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// seen is a hash table that finds the routes that a list has twice. An entry is an index in the list, plus 1.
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
		return atLine(r, &RefusedError{What: fmt.Sprintf("%s --> %s is listed twice, with another %s", arrowField(r.Pattern), arrowField(MaskUserinfo(r.Address)), c)})
	}
	e.warn = append(e.warn, Warning{Line: r.line, Pattern: r.Pattern, Address: r.Address, What: "the route is listed twice"})
	return nil
}
