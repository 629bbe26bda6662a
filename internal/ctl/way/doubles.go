package way

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Leg is the part of a way from one router to the next.
type Leg[R comparable] struct {
	From *Step[R]
	routetable.Exit
}

// Double is two ways on which copies of one message reach a router under the same name. Both begin where they part.
type Double[R comparable] struct {
	At            *Step[R]
	First, Second []Leg[R]
}

// Doubles yields the ways from s that meet again, once for each router and name.
func (s *Step[R]) Doubles(yield func(Double[R]) bool) {
	type arrival struct {
		router R
		name   string
	}
	ways := map[arrival][][]Leg[R]{}
	isFound := map[arrival]bool{}
	for from := range s.All {
		for _, b := range from.Branches {
			if b.Kind != Onward && b.Kind != Repeated {
				continue
			}
			at := arrival{b.Next.Router, b.Next.Arrives}
			if isFound[at] {
				continue
			}
			way := from.wayThrough(b.Exit)
			for _, earlier := range ways[at] {
				if first, second := whereCopiesPart(earlier, way); first != nil {
					if !yield(Double[R]{b.Next, first, second}) {
						return
					}
					isFound[at] = true
					break
				}
			}
			ways[at] = append(ways[at], way)
		}
	}
}

// wayThrough returns the legs from the first router to the hop of an exit of s.
func (s *Step[R]) wayThrough(exit routetable.Exit) (way []Leg[R]) {
	for ; s != nil; exit, s = s.taken, s.Previous {
		way = append(way, Leg[R]{s, exit})
	}
	slices.Reverse(way)
	return way
}

// whereCopiesPart returns the rests of two ways from the router at which they part, or nil unless one message takes
// both. A fallback behind that router is not taken if the receiver is there, which files do not show.
func whereCopiesPart[R comparable](a, b []Leg[R]) (restOfA, restOfB []Leg[R]) {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	if len(a) == 0 || len(b) == 0 || (a[0].PicksOne && b[0].PicksOne) {
		return nil, nil
	}
	isFallback := func(leg Leg[R]) bool { return leg.Fallback }
	if slices.ContainsFunc(a[1:], isFallback) || slices.ContainsFunc(b[1:], isFallback) {
		return nil, nil
	}
	return a, b
}
