package dataplane

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeCount holds the counters of one route. It is made when the route is first planned, and removed
// with the route.
//
// Invariant, unless the route discards: copies in flight = copied - delivered - released - dropped.
type routeCount struct {
	matched   atomic.Uint64 // messages whose lookup used the route
	copied    atomic.Uint64 // copies handed to an outlet
	delivered atomic.Uint64 // copies accepted, or messages discarded by a null route
	released  atomic.Uint64 // copies released, modified, or moved to another route
	dropped   atomic.Uint64 // copies rejected, refused or timed out, and lost pre-settled ones
	lastUsed  atomic.Int64  // 0 means never
	isActive  atomic.Bool   // the route is in routeCounts.active
	isOther   bool          // the route has no metric series, so it also counts in routeCounts.other
	isCaused  bool          // this is the field caused of a route's counters

	followed atomic.Uint64 // messages for which a group picked it, if it leads to a name
	// isPicked is set if the route's group picks one route, so that only some matched messages use
	// it.
	isPicked atomic.Bool
	place    int32         // the 1-based position in activeRoutes.all, or 0
	received atomic.Uint32 // the matched messages that passed receivers got; wraps around
	failures failureLog
	cursor   pick.Cursor // the cursor of the group that begins with this route
	id       uint64      // Route.ID
	receiver *string     // the address of an attached receiver, or nil: see receiverAddressOf

	preSettled atomic.Uint64              // the delivered copies of pre-settled messages
	skipped    atomic.Uint64              // the messages that were accepted without it: see fanout.go
	caused     atomic.Pointer[routeCount] // nil unless the route has led to a name: see stats_names.go
}

// routeCounts maps routes to their counters.
type routeCounts struct {
	mu   sync.Mutex             // a leaf
	byID map[uint64]*routeCount // keyed by Route.ID

	series map[uint64]routeName // the routes that have their own metric series
	other  routeCount           // the sum of all other routes

	receivers receiverFailures

	// firsts has the configured routes with pick first, and what each had matched when it got that pick.
	firsts map[uint64]uint64

	active  activeRoutes
	pending pendingMatches
}

// find returns the counters of the matched routes, in their order.
func (c *routeCounts) find(matches []routetable.Match) []*routeCount {
	found := make([]*routeCount, len(matches))
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range matches {
		found[i] = c.one(matches[i].Route)
	}
	return found
}

// one returns the counters of a route. The caller holds mu.
func (c *routeCounts) one(route *routetable.Route) *routeCount {
	r := c.byID[route.ID]
	if r == nil {
		r = c.newCount(route)
		r.id = route.ID
		c.byID[route.ID] = r
		c.noteFirst(route, r)
	}
	return r
}

// RowCounter updates the counters of one route, for an adapter that routes messages without the
// node. It is valid while the route is in the table.
type RowCounter struct {
	route *routeCount
	all   *routeCounts
}

// CounterOf returns the counter of a route. It takes a lock that all routes share, but no
// connection's lock.
func (n *Node) CounterOf(route *routetable.Route) RowCounter { return n.stats.routes.counterOf(route) }

func (c *routeCounts) counterOf(route *routetable.Route) RowCounter {
	c.mu.Lock()
	defer c.mu.Unlock()
	return RowCounter{c.one(route), c}
}

// Cursor returns the cursor of the group that begins with the route. An adapter that picks routes
// itself uses it, so that it shares the rotation with the node and with Choose.
func (c RowCounter) Cursor() *pick.Cursor { return &c.route.cursor }

// Add adds x to the route's counters without taking a lock. x.LastUsed must be set.
func (c RowCounter) Add(x admin.RowCounters) {
	t := routeTally{
		route:     c.route,
		matched:   uint32(x.Matched),
		copied:    uint32(x.Copied),
		delivered: uint32(x.Delivered),
		released:  uint32(x.Released),
		dropped:   uint32(x.Dropped),
	}
	var other routeTally
	t.add(x.LastUsed.UnixNano()-wallClockLead(), &c.all.active, &other)
	other.addTo(&c.all.other)
}

// forget drops the counters of removed routes.
func (c *routeCounts) forget(removed routetable.RouteList) {
	if removed.Len() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := range removed.All() {
		delete(c.byID, r.ID)
		delete(c.series, r.ID)
	}
}

// sweep drops counters that have no route. A plan that is made while its route is being removed
// leaves such a counter. sweep acts only when there are more counters than routes, which is enough
// to bound them.
func (c *routeCounts) sweep(t *routetable.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Taken under the lock, the snapshot is at least as new as any plan that has counters here.
	s := t.Snapshot()
	if len(c.byID) <= s.Len() {
		return
	}
	kept := make(map[uint64]*routeCount, s.Len())
	for r := range s.Routes() {
		if count := c.byID[r.ID]; count != nil {
			kept[r.ID] = count
		}
	}
	c.byID = kept
	maps.DeleteFunc(c.series, func(id uint64, _ routeName) bool { return kept[id] == nil })
}

// update follows the names and picks of changed routes.
func (c *routeCounts) update(updated routetable.RouteList) {
	if updated.Len() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for r := range updated.All() {
		if _, ok := c.series[r.ID]; ok {
			c.series[r.ID] = nameOf(r)
		}
		if count := c.byID[r.ID]; count != nil {
			c.noteFirst(r, count)
		}
	}
}

// RowCounters returns the counters of a route.
func (n *Node) RowCounters(r *routetable.Route) admin.RowCounters { return n.stats.routes.totals(r.ID) }

func (c *routeCounts) totals(id uint64) admin.RowCounters {
	c.flushMatches()
	r, _ := c.counts(id)
	if r == nil {
		return admin.RowCounters{}
	}
	x := admin.RowCounters{
		Matched: r.matched.Load(), Copied: r.copied.Load(), Delivered: r.delivered.Load(),
		Released: r.released.Load(), Dropped: r.dropped.Load(),
	}
	if at := r.lastUsed.Load(); at != 0 {
		x.LastUsed = wallTime(at)
	}
	return x
}

// routeTally is what one connection will add to a route's counters at the next flush.
type routeTally struct {
	route *routeCount

	matched, copied, delivered, released, dropped, followed, preSettled uint32
}

func (t *routeTally) countAccepted(cp *Copy) {
	t.delivered++
	if cp.delivery.Settled {
		t.preSettled++
	}
}

// tallies holds a connection's route tallies, under its lock. With many routes no routeCount is in
// the processor's cache, so each is prefetched here and written only at the flush.
type tallies struct {
	used    int            // how many slots are in use
	index   [1 << 12]uint8 // the likely slot by hash; on a collision a route takes a new slot
	slots   [tallySlots]routeTally
	noRoute routeTally
	other   routeTally // the sum for routes that have no metric series
}

// tallySlots lets a read's messages for a large pool share their additions to each worker's counters.
const tallySlots = 256

// freeTallies has empty tallies. A connection has some only from a message until its next flush.
var freeTallies = sync.Pool{New: func() any { return new(tallies) }}

// countFollowed counts a message for a route that a group has picked and that leads to another
// name. It also counts the routes that this name matches. The caller holds the lock.
func (c *conn) countFollowed(name *planTarget) {
	c.tally(name.route).followed++
	c.countMatches(name.lookup, 1)
}

// countLookup counts a message that got no copies from its plan. The caller holds the lock.
func (c *conn) countLookup(p *plan) {
	c.countMatches(&p.lookup, 1)
	addTo(&c.node.stats.count.problems, uint32(p.unreachable))
}

// planRun is a run of consecutive messages with one plan. Their lookup and fixed copies are tallied
// once.
type planRun struct {
	plan  *plan
	count uint32
}

// countPlanUse counts a message that gets its copies from a plan. The caller holds the lock.
func (c *conn) countPlanUse(p *plan) {
	if c.counters.run.plan != p {
		c.endRun()
		c.counters.run.plan = p
	}
	c.counters.run.count++
}

func (c *conn) endRun() {
	p := c.counters.run.plan
	n := c.counters.run.count
	if p == nil {
		return
	}
	c.counters.run = planRun{}
	if p.single {
		t := c.tally(p.target.route)
		t.matched += n
		t.copied += n
		if p.via != nil {
			c.tally(p.via).matched += n
		}
	} else {
		c.countMatches(&p.lookup, n)
		for _, x := range p.fixed {
			c.tally(x.to.route).copied += n
		}
	}
	addTo(&c.node.stats.count.problems, n*uint32(p.unreachable))
}

// tally returns the tally of a route, which may be nil. The caller holds the lock.
func (c *conn) tally(r *routeCount) *routeTally {
	if c.counters.tallies == nil {
		c.counters.tallies = freeTallies.Get().(*tallies)
	}
	if r == nil {
		return &c.counters.tallies.noRoute
	}
	x := c.counters.tallies
	at := &x.index[hashOf(r)>>12%uint32(len(x.index))]
	if t := &x.slots[*at]; t.route == r {
		return t
	}
	if x.used == tallySlots {
		c.flushTallies()
	}
	prefetch.Start(r)
	*at = uint8(x.used)
	x.used++
	x.slots[*at].route = r
	return &x.slots[*at]
}

// countEnded counts the end of a copy. The caller holds the lock.
func (c *conn) countEnded(cp *Copy) {
	if c.counters.hasNames {
		c.countEndedForNames(cp)
	}
	t := c.tally(cp.route)
	if cp.outcome.Kind == wire.Accepted {
		t.countAccepted(cp)
		return
	}
	c.node.stats.count.ended(cp)
	c.countFailedCopy(cp.route, cp)
	if cp.isOrdered() {
		c.node.stats.countMissed(cp)
	}
	if (cp.cause.Rule().GivenBack && !cp.delivery.Settled) || cp.cause == cause.Withdrawn || cp.cause == cause.Bounced || (cp.cause == cause.Late && cp.extras().releases > 0) {
		t.released++
	} else {
		t.dropped++
	}
}

// flushCounters adds the connection's counts to the routes, the node and the memory budget. The
// caller holds the lock.
func (c *conn) flushCounters() {
	if copies := c.counters.pending.copies[linkHop]; copies|c.counters.accepted != 0 {
		c.dialled.count.add(copies, c.counters.accepted)
		c.counters.accepted = 0
	}
	if c.counters.failures != nil {
		c.flushRouteFailures()
		c.flushHopFailures()
	}
	c.counters.addTo(&c.node.stats.count)
	c.countMemory()
	c.endRun()
	if x := c.counters.tallies; x != nil {
		c.flushTallies()
		x.other.addTo(&c.node.stats.routes.other)
		x.other = routeTally{}
		c.counters.tallies = nil
		freeTallies.Put(x)
	}
}

// flushTallies empties the slots.
func (c *conn) flushTallies() {
	x := c.counters.tallies
	at := c.clock()
	for i := range x.used {
		x.slots[i].add(at, &c.node.stats.routes.active, &x.other)
	}
	clear(x.slots[:x.used])
	x.used = 0
}

// add adds the tally to its route, and to other if the route has no metric series.
func (t *routeTally) add(at int64, active *activeRoutes, other *routeTally) {
	if !t.route.isActive.Load() {
		active.activate(t.route, at)
	}
	t.addTo(t.route)
	used := t.matched
	if t.route.isPicked.Load() { // It is also matched by the messages that take another route.
		used = t.copied | t.delivered | t.followed
	}
	if used > 0 {
		t.route.lastUsed.Store(at)
	}
	if t.route.isOther {
		other.matched += t.matched
		other.copied += t.copied
		other.delivered += t.delivered
		other.released += t.released
		other.dropped += t.dropped
	}
}

func (t *routeTally) addTo(r *routeCount) {
	addTo(&r.matched, t.matched)
	addTo(&r.copied, t.copied)
	addTo(&r.delivered, t.delivered)
	addTo(&r.released, t.released)
	addTo(&r.dropped, t.dropped)
	addTo(&r.followed, t.followed)
	addTo(&r.preSettled, t.preSettled)
}

// activeRoutes lists the routes that have recently had messages, each with its window. Idle routes
// therefore add no cost to finding the busiest routes.
type activeRoutes struct {
	freshMu sync.Mutex // guards fresh; a leaf, and the only lock here that a connection waits for
	fresh   []activeRoute

	mu  sync.Mutex // guards all, and routeCount.place
	all []activeRoute

	pools failshare.Pools // guarded by mu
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
	pools := map[string]failshare.Pool{}
	for _, r := range x.all {
		latest, f := r.read(at)
		r.addToPool(pools, latest, &f)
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
	x.pools.Advance(wallTime(at), pools)
	clear(x.all[len(kept):])
	x.all = kept
	if len(kept) <= cap(kept)/4 { // This frees the memory of a burst.
		x.all = append([]activeRoute(nil), kept...)
	}
}

// degradedPools returns the names whose receivers fail a share of their copies.
func (x *activeRoutes) degradedPools() []failshare.Pool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.pools.Degraded()
}

func (r *routeCount) read(at int64) (reading, failures) {
	f := r.failures.read()
	delivered := r.delivered.Load()
	return reading{
		at: at, matched: uint32(r.matched.Load()), picked: uint32(max(r.copied.Load(), delivered) + r.followed.Load()),
		accepted: uint32(delivered), failed: uint32(f.total()), refused: uint32(f.refused), received: r.received.Load(),
		faults: uint32(f.faults),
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
	if r.receiver != nil && f.total() > 0 {
		c.receivers.add(label(*r.receiver), f)
	}
}

// ActiveRoutes returns the routes that have had messages in the last few seconds, or failures in
// the last hour, in no particular order. Some of them may have been removed from the table just now.
func (n *Node) ActiveRoutes() []admin.ActiveRoute {
	return n.stats.routes.active.list(func(admin.ActiveRoute) bool { return true })
}

func (x *activeRoutes) list(takes func(admin.ActiveRoute) bool) (all []admin.ActiveRoute) {
	x.lock()
	defer x.mu.Unlock()
	at := now()
	for i := range x.all {
		if x.all[i].isCaused {
			continue
		}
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
	problems := n.failingRoutes()
	for _, p := range problems[:min(len(problems), maxFailingRoutes)] {
		all = append(all, FailingRoute{Name: p.Name, Reason: p.Statement(), Optional: p.Severity == problem.SeverityWarning})
	}
	return all
}

func (n *Node) failingRoutes() (all []problem.Problem) {
	failing := n.stats.routes.active.list(func(r admin.ActiveRoute) bool { return r.Failing })
	if len(failing) == 0 {
		return nil
	}
	table := n.table.Snapshot()
	hops := slices.DeleteFunc(n.Hops(), func(h HopState) bool { return !h.Failing })
	for _, id := range admin.ByFailures.Rank(failing) {
		r := table.Row(id)
		if r == nil || n.isStopping(r) {
			continue
		}
		if name := HopName(r.Address); slices.ContainsFunc(hops, func(h HopState) bool { return h.Hop == name }) {
			continue
		}
		p := problem.OfRoute(r.Pattern, r.Address)
		p.Severity = problem.SeverityError
		if r.Optional {
			p.Severity = problem.SeverityWarning
		}
		p.State = problem.StateFailing
		p.Reason = "most of its copies fail"
		p.Error = n.RouteTraffic(id).LastError
		p.Needs = HopName(r.Address)
		all = append(all, p)
	}
	return all
}

// isStopping reports whether a route's receiver has released its copies and asks for no more, as a worker
// does before it leaves.
func (n *Node) isStopping(r *routetable.Route) bool {
	to := n.receiver(strings.TrimPrefix(r.Origin, "link:"))
	own, _ := n.stats.routes.counts(r.ID)
	if to == nil || own == nil || own.failures.read().why.Rule().State.Kind != wire.Released {
		return false
	}
	to.mu.Lock()
	defer to.mu.Unlock()
	return to.link == nil || to.link.Draining() || (to.link.Credit() == 0 && to.countUnsettled() == 0)
}

// RouteTraffic returns the outcomes and the rates of the route with the given
// [routetable.Route.ID]. The result is zero for a route that has not been used. A route to a name has
// no outcomes, but has the last error of the copies that it caused.
func (n *Node) RouteTraffic(id uint64) admin.Traffic { return n.stats.routes.traffic(id) }

func (c *routeCounts) traffic(id uint64) admin.Traffic {
	r, caused := c.counts(id)
	if r == nil {
		return admin.Traffic{}
	}
	f := failuresOf(r, caused)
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
