package sim

import (
	"slices"
	"strings"
	"time"
)

// reassignAfter is how long a copy waits for one competing consumer before it may move to another.
const reassignAfter = time.Second

// mayTakeOver reports whether a receiver may get a copy, although it attached after the message was routed
// (tryNewConsumers in internal/dataplane).
func (f *flight) mayTakeOver(later *route) bool {
	return competes(later) && slices.ContainsFunc(f.routes, func(r *route) bool { return f.mayPassOn(r, later) })
}

// mayPassOn reports whether a consumer may have had a copy, and a competitor may get that: the consumer has
// released it or has left, or the copy has had time to move.
func (f *flight) mayPassOn(r, later *route) bool {
	isCompetitor := competes(r) && r.pattern == later.pattern && f.hasRoute(later.node, r)
	mayHaveCopy := f.holds(r) && r.added.from <= f.routedBy && r.removed.to >= later.added.from
	takesAsMuch := len(later.colours) == 0 || slices.Equal(later.colours, r.colours)
	mayBeReassigned := takesAsMuch && f.to-f.from >= reassignAfter
	isReleased := strings.Contains(f.released, ","+r.address+",")
	return isCompetitor && mayHaveCopy && (mayBeReassigned || isReleased || f.contains(r.removed.to))
}

// earlierConsumers returns "PLACE," for each consumer whose copy a new competitor may have accepted in its place.
// The message owes nothing to the other receivers that have attached since it was routed.
func (f *flight) earlierConsumers(x *arrival) (places string) {
	later := f.routeOf(x.place)
	if x.isLetter() || later == nil || !competes(later) || later.added.to+knownAfter < f.from {
		return ""
	}
	for _, r := range f.routes {
		if r.added.from < later.added.from && f.mayPassOn(r, later) {
			places += r.address + ","
		}
	}
	return places
}
