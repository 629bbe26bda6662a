package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// If each message has its own address, a source learns where a message goes only by pulling it. So it
// remembers where recent messages went, and expects the next ones to go there too.
//
// For example, a queue has messages for "slow" and for "fast". While both are destinations, the
// source keeps pulling for "fast" although "slow" has no credit, up to maxHeld. If it has seen only
// "slow", its window fills. After lookAroundAfter it notices that the route to "fast" has had no
// message, and pulls a few more at a time to look for one.

// destination is a set of hops that messages have gone to.
type destination struct {
	plan   *plan  // the latest plan that led there
	hops   uint32 // a hash of the hops
	usedAt int64

	isStale bool // the plan is invalid, and its copies were withdrawn from competing consumers
}

const (
	// maxDestinations bounds the destinations that a source tracks, and so the work of granting
	// credit.
	maxDestinations = 32

	// forgetDestinationAfter is how long a destination that gets no messages keeps the source pulling.
	forgetDestinationAfter = 10 * time.Second

	// lookAroundAfter is how long the window must be full before the source checks whether messages
	// for another route may be waiting at the broker.
	lookAroundAfter = 5 * time.Second
)

// noteDestination records where a message is about to go, and asks its receivers to publish their
// credit.
func (w *pullWindow) noteDestination(p *plan, at int64) {
	if n := len(w.destinations); n > 0 && w.destinations[n-1].plan == p {
		w.destinations[n-1].usedAt = at
		return
	}
	x := destination{plan: p, usedAt: at}
	for _, t := range p.targets {
		if !t.optional {
			x.hops += t.hash
		}
		if q := t.queue; q != nil && q.peer == nil && !q.isPulledFor.Load() {
			q.isPulledFor.Store(true)
		}
	}
	all := slices.DeleteFunc(w.destinations, func(y destination) bool { return y.hops == x.hops })
	if len(all) == maxDestinations {
		all = slices.Delete(all, 0, 1)
	}
	w.destinations = append(all, x)
}

// checkWindow forgets the destinations that are out of date. If the window has long been full, it
// looks for a route whose messages may be stuck in the queue behind the waiting messages. The
// caller holds the lock.
func (s *source) checkWindow(at int64) {
	w := &s.window
	if w.markStale(s.node) {
		s.node.clock.scheduleWithdrawal()
	}
	w.forgetDestinations(at)
	w.pace.ForgetHeadroom(at)
	if w.fullSince != 0 && at-w.fullSince >= int64(lookAroundAfter) && s.onlyPlan() == nil {
		w.noteLookAround(at, s.hasRouteBeside(w.destinations))
	}
}

// markStale marks the first destination whose plan has become invalid, and reports whether there was
// one.
func (w *pullWindow) markStale(n *Node) bool {
	table := n.table.Snapshot()
	i := slices.IndexFunc(w.destinations, func(x destination) bool { return !x.isStale && !x.plan.isValid(n, table) })
	if i >= 0 {
		w.destinations[i].isStale = true
	}
	return i >= 0
}

// forgetDestinations forgets the destinations that are stale or idle, except for the latest.
func (w *pullWindow) forgetDestinations(at int64) {
	if len(w.destinations) <= 1 {
		return
	}
	latest := w.destinations[len(w.destinations)-1]
	w.destinations = slices.DeleteFunc(w.destinations, func(x destination) bool {
		isIdle := at-x.usedAt > int64(forgetDestinationAfter) && w.demandOf(x.plan).spare > 0
		return x != latest && (isIdle || x.isStale)
	})
}

// maxRoutesAround bounds the routes that hasRouteBeside reads. With more routes, it returns true.
const maxRoutesAround = 1000

// hasRouteBeside reports whether a later message may match a route that none of the destinations
// uses.
func (s *source) hasRouteBeside(destinations []destination) bool {
	table := s.node.table.Snapshot()
	read := 0
	routes := table.Routes()
	if pattern, ok := routetable.QuotePattern(s.config.To); ok && s.config.To != "" {
		own, _ := table.RowsOf(pattern, maxRoutesAround)
		routes = slices.Values(own)
	}
	for r := range routes {
		uses := func(x destination) bool {
			return slices.ContainsFunc(x.plan.lookup.routes, func(used *routeCount) bool { return used.id == r.ID })
		}
		isForMessages := !r.Optional && !isReplyPattern(r.Pattern) && r.Pattern != s.node.deadLetterName("")
		read++
		if read > maxRoutesAround || (isForMessages && !slices.ContainsFunc(destinations, uses)) {
			return true
		}
	}
	return false
}
