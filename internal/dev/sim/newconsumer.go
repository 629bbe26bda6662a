package sim

import (
	"slices"
	"strings"
	"time"
)

// reassignAfter is how long a copy waits for one competing consumer before it may move to another.
const reassignAfter = time.Second

// mayTakeOver reports whether a receiver competes with one that was attached when the message was routed,
// and the copy was released or has had time to move. The receiver may then get that copy, although it
// attached later (internal/dataplane/README.md, "A job that changes consumers").
func (f *flight) mayTakeOver(later *route) bool {
	if !competes(later) {
		return false
	}
	return slices.ContainsFunc(f.routes, func(r *route) bool {
		isCompetitor := competes(r) && r.pattern == later.pattern && f.hasRoute(later.node, r)
		mayHaveCopy := f.holds(r) && r.added.from <= f.routedBy && r.removed.to >= later.added.from
		takesAsMuch := len(later.colours) == 0 || slices.Equal(later.colours, r.colours)
		mayBeReassigned := takesAsMuch && f.to-f.from >= reassignAfter
		isReleased := strings.Contains(f.released, ","+r.address+",")
		return isCompetitor && mayHaveCopy && (mayBeReassigned || isReleased)
	})
}
