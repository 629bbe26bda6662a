package forwarder

import (
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// activeRoutes lists the routes that have recently had messages, each with its window. Idle routes
// therefore add no cost to finding the busiest routes.
type activeRoutes struct {
	freshMu sync.Mutex // guards fresh; a leaf, and the only lock here that a connection waits for
	fresh   []activeRoute

	mu  sync.Mutex // guards all, and routeCount.place
	all []activeRoute
}

type activeRoute struct {
	*routeCount
	window
}

// failuresListedFor is how long an idle route stays listed after a failure.
const failuresListedFor = time.Hour

// activate lists a route whose counters are about to grow.
func (x *activeRoutes) activate(r *routeCount, at int64) {
	if r.isActive.Swap(true) {
		return
	}
	first, _ := r.read(at)
	x.freshMu.Lock()
	defer x.freshMu.Unlock()
	x.fresh = append(x.fresh, activeRoute{r, newWindow(first)})
}

// lock locks mu, and moves the fresh routes to all.
func (x *activeRoutes) lock() {
	x.mu.Lock()
	x.freshMu.Lock()
	fresh := x.fresh
	x.fresh = nil
	x.freshMu.Unlock()
	for _, r := range fresh {
		x.all = append(x.all, r)
		r.place = int32(len(x.all))
	}
}

// advance takes a reading of each route, and drops the idle routes. A failure keeps a route listed
// only while it is in the table.
func (x *activeRoutes) advance(at int64, table *routetable.Snapshot) {
	x.lock()
	defer x.mu.Unlock()
	kept := x.all[:0]
	for _, r := range x.all {
		latest, f := r.read(at)
		isOver := r.isIdle(latest)
		if at-f.at <= int64(failuresListedFor) {
			isOver = table.Row(r.id) == nil
		}
		if isOver {
			r.place = 0
			r.isActive.Store(false)
			continue
		}
		r.advance(latest)
		kept = append(kept, r)
		r.place = int32(len(kept))
	}
	clear(x.all[len(kept):])
	x.all = kept
	if len(kept) <= cap(kept)/4 { // This frees the memory of a burst.
		x.all = append([]activeRoute(nil), kept...)
	}
}

func (r *routeCount) read(at int64) (reading, failures) {
	f := r.failures.read()
	delivered := r.delivered.Load()
	return reading{
		at: at, matched: uint32(r.matched.Load()), picked: uint32(max(r.copied.Load(), delivered) + r.followed.Load()),
		accepted: uint32(delivered), failed: uint32(f.total()), refused: uint32(f.refused), received: r.received.Load(),
	}, f
}

func (r *activeRoute) report(at int64) admin.ActiveRoute {
	latest, f := r.read(at)
	old := &r.forRates[0]
	used := latest.matched - old.matched
	if r.isPicked.Load() {
		used = latest.picked - old.picked
	}
	_, _, isFailing := r.judge(latest, f.at)
	return admin.ActiveRoute{
		ID: r.id, Rate: r.perSecond(used, at), ReceiveRate: r.perSecond(latest.received-old.received, at),
		FailureRate: r.perSecond(latest.failed-old.failed, at), Failed: f.total(), Failing: isFailing,
	}
}

// addFailures adds to the failures of a route.
func (c *routeCounts) addFailures(r *routeCount, f *failures) {
	c.active.activate(r, f.at)
	r.failures.add(f)
	if r.isOther {
		c.other.failures.add(f)
	}
}

// ActiveRoutes returns the routes that have had messages in the last few seconds, or failures in
// the last hour, in no particular order. Some of them may have been removed from the table just now.
func (n *Node) ActiveRoutes() []ActiveRoute {
	return n.stats.routes.active.list(func(ActiveRoute) bool { return true })
}

func (x *activeRoutes) list(takes func(ActiveRoute) bool) (all []ActiveRoute) {
	x.lock()
	defer x.mu.Unlock()
	at := now()
	for i := range x.all {
		if r := x.all[i].report(at); takes(r) {
			all = append(all, r)
		}
	}
	return all
}

// FailingRoute describes a route whose recent copies were mostly refused.
type FailingRoute struct {
	// Name is the route as written in a table file, without any password.
	Name string
	// Reason describes the failure, and includes the last error.
	Reason string
	// Optional reports that the route is optional.
	Optional bool
}

const maxFailingRoutes = 20

// FailingRoutes returns up to 20 failing routes, the worst first. It omits a route whose dialled
// hop is failing as a whole. A listed route therefore leads to a receiver, or to a failing queue of
// a broker that otherwise works.
func (n *Node) FailingRoutes() (all []FailingRoute) {
	failing := n.stats.routes.active.list(func(r ActiveRoute) bool { return r.Failing })
	if len(failing) == 0 {
		return nil
	}
	table := n.table.Snapshot()
	hops := slices.DeleteFunc(n.Hops(), func(h HopState) bool { return !h.Failing })
	for _, id := range admin.ByFailures.Rank(failing) {
		r := table.Row(id)
		if r == nil {
			continue
		}
		if name := HopName(r.Address); slices.ContainsFunc(hops, func(h HopState) bool { return h.Hop == name }) {
			continue
		}
		reason := "most of its copies fail; last error: " + n.RouteTraffic(id).LastError
		all = append(all, FailingRoute{r.Pattern + " --> " + routetable.MaskUserinfo(r.Address), reason, r.Optional})
		if len(all) == maxFailingRoutes {
			break
		}
	}
	return all
}

// RouteTraffic returns the outcomes and the rates of the route with the given
// [routetable.Route.ID]. The result is zero for a route that has not been used.
func (n *Node) RouteTraffic(id uint64) Traffic {
	c := &n.stats.routes
	c.mu.Lock()
	r := c.byID[id]
	c.mu.Unlock()
	if r == nil {
		return Traffic{}
	}
	f := r.failures.read()
	t := f.report(r.delivered.Load())
	c.active.lock()
	defer c.active.mu.Unlock()
	if r.place > 0 {
		x := c.active.all[r.place-1].report(now())
		t.Rate = x.Rate
		t.FailureRate = x.FailureRate
		t.Failing = x.Failing
		t.ReceiveRate = x.ReceiveRate
	}
	return t
}
