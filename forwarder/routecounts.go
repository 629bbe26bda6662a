package forwarder

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/prefetch"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeCount is what the node counts for one row. It is made when the row is first planned, and goes with the row.
//
// Invariant, where the address is not null: copied - delivered - released - dropped copies are on their way.
type routeCount struct {
	matched   atomic.Uint64 // messages whose lookup used the row
	copied    atomic.Uint64 // copies handed to an outlet for it
	delivered atomic.Uint64 // copies accepted; of a null row, messages discarded
	released  atomic.Uint64 // copies that a receiver released or modified, or that went on to another row
	dropped   atomic.Uint64 // copies rejected, not taken, not sent in time; pre-settled ones that nobody took
	lastUsed  atomic.Int64  // Unix nanoseconds of the batch; 0 never
	cursor    pick.Cursor   // of the group that begins with this route

	isOther bool // it has no series of its own: what it counts is counted in rowCounts.other too
}

// routeCounts finds the counters of rows.
type routeCounts struct {
	mu sync.Mutex             // a leaf
	of map[uint64]*routeCount // by Route.ID

	series map[uint64]routeName // rows with metrics of their own
	other  routeCount           // of all others
}

// find gives the counters of rows, in their order.
func (c *routeCounts) find(matches []routetable.Match) []*routeCount {
	found := make([]*routeCount, len(matches))
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range matches {
		found[i] = c.one(matches[i].Route)
	}
	return found
}

// one gives the counters of a row. Called with mu.
func (c *routeCounts) one(route *routetable.Route) *routeCount {
	r := c.of[route.ID]
	if r == nil {
		r = c.newCount(route)
		c.of[route.ID] = r
	}
	return r
}

// RowCounter counts what an adapter has done by a row itself, without the node. It is good for as long as the row is in the table.
type RowCounter struct{ row, other *routeCount }

// CounterOf finds the counter of a row, under a lock that all rows share. It takes no lock of a connection.
func (n *Node) CounterOf(route *routetable.Route) RowCounter {
	n.routeCounts.mu.Lock()
	defer n.routeCounts.mu.Unlock()
	return RowCounter{n.routeCounts.one(route), &n.routeCounts.other}
}

// Cursor is the position of a group of routes in its rotation.
type Cursor = pick.Cursor

// Cursor returns the cursor of the group that begins with the route. An adapter that picks routes
// itself uses it, so that it shares the rotation with the node and with Choose.
func (c RowCounter) Cursor() *Cursor { return &c.row.cursor }

// Add counts, without a lock. LastUsed is not the zero time.
func (c RowCounter) Add(x admin.RowCounters) {
	t := routeTally{route: c.row, matched: uint32(x.Matched), copied: uint32(x.Copied), delivered: uint32(x.Delivered), released: uint32(x.Released), dropped: uint32(x.Dropped)}
	var other routeTally
	t.add(x.LastUsed.UnixNano(), &other)
	other.addTo(c.other)
}

// forget lets go of the counters of rows that were removed.
func (c *routeCounts) forget(removed []*routetable.Route) {
	if len(removed) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range removed {
		delete(c.of, r.ID)
		delete(c.series, r.ID)
	}
}

// sweep lets go of counters without a row: a plan that was made while its row was removed leaves one. It looks only where
// there are more counters than rows, which bounds them.
func (c *routeCounts) sweep(t *routetable.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := t.Snapshot() // under the lock: not older than that of any plan whose counters are here
	if len(c.of) <= s.Len() {
		return
	}
	kept := make(map[uint64]*routeCount, s.Len())
	for r := range s.Routes() {
		if count := c.of[r.ID]; count != nil {
			kept[r.ID] = count
		}
	}
	c.of = kept
	maps.DeleteFunc(c.series, func(id uint64, _ routeName) bool { return kept[id] == nil })
}

// rename keeps the names of series up to date with rows that changed.
func (c *routeCounts) rename(updated []*routetable.Route) {
	if len(updated) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range updated {
		if _, ok := c.series[r.ID]; ok {
			c.series[r.ID] = nameOf(r)
		}
	}
}

// RowCounters gives the counters of a row.
func (n *Node) RowCounters(r *routetable.Route) admin.RowCounters {
	n.routeCounts.mu.Lock()
	c := n.routeCounts.of[r.ID]
	n.routeCounts.mu.Unlock()
	if c == nil {
		return admin.RowCounters{}
	}
	x := admin.RowCounters{
		Matched: c.matched.Load(), Copied: c.copied.Load(), Delivered: c.delivered.Load(),
		Released: c.released.Load(), Dropped: c.dropped.Load(),
	}
	if at := c.lastUsed.Load(); at != 0 {
		x.LastUsed = time.Unix(0, at)
	}
	return x
}

// routeTally is what one connection adds to a row with the next flush.
type routeTally struct {
	route *routeCount // nil: none

	matched, copied, delivered, released, dropped uint32
}

// tallies are those of one connection, under its lock. A row's own memory is not touched until they are added, all together: of many rows, none
// is in the processor's cache, and there is time to ask for it.
type tallies struct {
	used    int        // of slots
	index   [256]uint8 // by the hash of a row: the slot that it may have. Of two rows with one hash, each takes a new slot after the other
	slots   [tallySlots]routeTally
	noRoute routeTally
	other   routeTally // of the rows without a series of their own that were added to
}

const tallySlots = 64

// lookup is the rows that a lookup used; each is matched once for each message.
type lookup struct {
	routes []*routeCount
	nulls  []*routeCount // those of rows that discard, where they make no copy
}

// countMatches notes that n messages used the rows of a lookup. Called under the lock.
func (c *conn) countMatches(l *lookup, n uint32) {
	for _, r := range l.routes {
		c.tally(r).matched += n
	}
	for _, r := range l.nulls {
		c.tally(r).delivered += n
	}
}

// countLookup notes that a message was looked up by a plan, and gets no copies by it. Called under the lock.
func (c *conn) countLookup(p *plan) {
	c.countMatches(&p.lookup, 1)
	addTo(&c.n.count.problems, uint32(p.unreachable))
}

// planRun is messages in a row that followed one plan. What they all have, the lookup and the copies that go in any case, is tallied once.
type planRun struct {
	plan *plan
	n    uint32
}

// countPlanUse notes that a message gets its copies by a plan. Called under the lock.
func (c *conn) countPlanUse(p *plan) {
	if c.counters.run.plan != p {
		c.endRun()
		c.counters.run.plan = p
	}
	c.counters.run.n++
}

func (c *conn) endRun() {
	p, n := c.counters.run.plan, c.counters.run.n
	if p == nil {
		return
	}
	if c.counters.run = (planRun{}); p.single {
		t := c.tally(p.target.route)
		t.matched += n
		t.copied += n
	} else {
		c.countMatches(&p.lookup, n)
		for _, x := range p.fixed {
			c.tally(x.to.route).copied += n
		}
	}
	addTo(&c.n.count.problems, n*uint32(p.unreachable))
}

// tally gives the tally of a row, to be added to; nil is no row of the table. Called under the lock.
func (c *conn) tally(r *routeCount) *routeTally {
	if c.counters.tallies == nil {
		c.counters.tallies = &tallies{}
	}
	if r == nil {
		return &c.counters.tallies.noRoute
	}
	x := c.counters.tallies
	at := &x.index[uint8(hashOf(r)>>16)]
	if t := &x.slots[*at%tallySlots]; t.route == r {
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

// countEnded tallies what became of a copy. Called under the lock.
func (c *conn) countEnded(cp *Copy) {
	t := c.tally(cp.route)
	if cp.outcome.Kind == wire.Accepted {
		t.delivered++
		return
	}
	c.n.count.ended(cp)
	if cp.isOrdered() {
		c.n.missed(cp)
	}
	switch {
	case cp.reason == endedLate && cp.extras().releases > 0:
		t.released++
	case cp.outcome.Kind == wire.Rejected, cp.reason != endedByReceiver, cp.in.Settled:
		t.dropped++
	default:
		t.released++
	}
}

// flushCounters adds what was tallied since the last time to the rows, and what was counted to the node's counters. Called under the lock, before it is released.
func (c *conn) flushCounters() {
	c.counters.addTo(&c.n.count)
	c.countMemory()
	c.endRun()
	if x := c.counters.tallies; x != nil && x.used > 0 {
		c.flushTallies()
		x.other.addTo(&c.n.routeCounts.other)
		x.other = routeTally{}
	}
}

// flushTallies empties the slots.
func (c *conn) flushTallies() {
	x, at := c.counters.tallies, c.clock()
	for i := range x.used {
		x.slots[i].add(at, &x.other)
	}
	clear(x.slots[:x.used])
	x.used = 0
}

// add adds the tally to its row, and to other where that has no series of its own.
func (t *routeTally) add(at int64, other *routeTally) {
	t.addTo(t.route)
	if t.matched > 0 {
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
}

// dedupe takes out rows that a message's names led to more than once.
func (l *lookup) dedupe() {
	seen := make(map[*routeCount]struct{}, len(l.routes))
	routes := l.routes[:0]
	for _, r := range l.routes {
		if _, ok := seen[r]; !ok {
			seen[r] = struct{}{}
			routes = append(routes, r)
		}
	}
	l.routes = routes
}
