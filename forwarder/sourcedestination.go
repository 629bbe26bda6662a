package forwarder

import (
	"cmp"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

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
	table := s.node.table.Snapshot()
	if i := slices.IndexFunc(w.destinations, func(x destination) bool { return !x.isStale && !x.plan.isValid(s.node, table) }); i >= 0 {
		w.destinations[i].isStale = true
		s.node.clock.schedule(s.node.withdrawCopies)
	}
	if len(w.destinations) > 1 {
		latest := w.destinations[len(w.destinations)-1]
		w.destinations = slices.DeleteFunc(w.destinations, func(x destination) bool {
			isIdle := at-x.usedAt > int64(forgetDestinationAfter) && w.demandOf(x.plan).spare > 0
			return x != latest && (isIdle || x.isStale)
		})
	}
	if w.fullSince != 0 && at-w.fullSince >= int64(lookAroundAfter) && s.onlyPlan() == nil {
		w.fullSince = at
		w.othersWait = s.hasRouteBeside(w.destinations)
	}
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

// drainWait is how long a drain waits for a source to fetch its messages. If a drain ends with
// credit left, the client concludes that the queue is empty.
const drainWait = 100 * time.Millisecond

// awaitPulled keeps a receiver's drain open for drainWait, if a source pulls for it. The caller holds the lock.
func (q *sendQueue) awaitPulled() {
	if !q.isPulledFor.Load() || q.backlog == nil {
		return
	}
	at := q.conn.clock()
	q.drainUntil = cmp.Or(q.drainUntil, at+int64(drainWait))
	if q.link.Draining() && q.link.Credit() > 0 && at < q.drainUntil {
		q.setAlarm(q.drainUntil)
	} else {
		q.drainUntil = 0
	}
	q.link.HoldDrain(q.drainUntil != 0)
}
