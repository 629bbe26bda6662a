package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/absentworkers"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/downroute"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/missedroute"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/standby"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeObserver joins the node to the packages that watch routes. It is the node's
// admin.RouteObserver. The path of a message comes here only from fanout_report.go.
type routeObserver struct {
	node          *Node
	failures      failshare.Watch
	standbys      *standby.Watch
	down          downroute.Watch
	missed        missedroute.Watch
	absentWorkers absentworkers.Watch
}

func (o *routeObserver) init(n *Node) {
	o.node = n
	o.absentWorkers.AllowWait(n.options.RouteWait)
	o.standbys = standby.NewWatch(n.log, n.hops.addresses, n.hops.failoverHop)
}

// readFailuresEvery is less than readEvery, so that no failure leaves the routes' readings unseen.
const readFailuresEvery = 4 * time.Second

// loop keeps the watches up to date. It is not part of the node's clock, since a round over many
// routes takes long. It then rests longer too.
func (o *routeObserver) loop() {
	n := o.node
	var failuresReadAt time.Time
	for pause := time.Second; ; {
		if !wake.After(n.ctx.Done(), pause) {
			return
		}
		began := time.Now()
		v := o.newView(n.table.Snapshot())
		v.isForProblems = true
		o.standbys.Follow(v.table, v.roles, n.stats.routes.usedFirsts())
		o.down.Follow(began, v.table, v.roles, n.stats.routes.activeTotals())
		o.missed.Follow(v.table, n.log)
		o.absentWorkers.Follow(v.table)
		if began.Sub(failuresReadAt) >= readFailuresEvery {
			failuresReadAt = began
			v.lookAtFailures().Advance()
		}
		pause = max(time.Second, 20*time.Since(began))
	}
}

func (o *routeObserver) newView(table *routetable.Snapshot) *routeView {
	v := &routeView{observer: o, table: table, drains: pick.DrainsOf(table)}
	v.peers = map[routetable.Hop]*peerView{}
	v.hops = map[hopAndName]*hopView{}
	v.roles = pick.NewRoles(table, v.downReason)
	v.roles.Consumers = v.consumers
	return v
}

func (o *routeObserver) Observe(table *routetable.Snapshot) admin.RouteView { return o.newView(table) }

func (o *routeObserver) DownStandbys() []problem.Problem { return o.standbys.Problems() }

func (o *routeObserver) DownRoutes() []problem.Problem { return o.down.Problems() }

func (o *routeObserver) Outliers() (all []problem.Problem) {
	for _, v := range o.newView(o.node.table.Snapshot()).lookAtFailures().Outliers() {
		sum := failshare.Sum{Copies: v.Own.Total(), Share: v.Own.Share(), CompetitorsShare: v.Competitors.Share()}
		all = append(all, admin.OutlierProblem(v.Route, sum, o.node.RouteTraffic(v.Route.ID).LastError))
	}
	return all
}

func (o *routeObserver) FailingRoutes() []problem.Problem { return o.node.failingRoutes() }

// withDownStandbys adds the standbys that cannot be reached to the list of hops.
func (o *routeObserver) withDownStandbys(hops []HopState) []HopState {
	for _, p := range o.standbys.Problems() {
		i := slices.IndexFunc(hops, func(h HopState) bool { return h.Hop == p.Name })
		if i < 0 {
			i = len(hops)
			hops = append(hops, HopState{Hop: p.Name, State: string(problem.HopIdle)})
		}
		hops[i].offerReason(problem.Finding{Reason: p.Reason, Error: p.Error})
	}
	return hops
}

// noteFirst lists a route if it belongs to a failover group. The caller holds mu.
func (c *routeCounts) noteFirst(route *routetable.Route, count *routeCount) {
	if route.Pick != routetable.PickFirst || !routetable.Configured(route.Origin) {
		delete(c.firsts, route.ID)
	} else if _, isListed := c.firsts[route.ID]; !isListed {
		c.firsts[route.ID] = count.matched.Load()
	}
}

// usedFirsts returns the routes that have matched a message while they were in a failover group.
func (c *routeCounts) usedFirsts() map[uint64]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	used := map[uint64]bool{}
	for id, before := range c.firsts {
		if count := c.byID[id]; count == nil {
			delete(c.firsts, id)
		} else if count.matched.Load() > before {
			used[id] = true
		}
	}
	return used
}

// activeTotals returns the totals of the routes that have recently had messages.
func (c *routeCounts) activeTotals() map[uint64]downroute.Counts {
	c.flushMatches()
	c.active.lock()
	defer c.active.mu.Unlock()
	totals := make(map[uint64]downroute.Counts, len(c.active.all))
	for _, r := range c.active.all {
		if r.isCaused {
			continue
		}
		sum := downroute.Counts{Matched: r.matched.Load()}
		sum.MatchedLately = uint64(uint32(sum.Matched) - r.forRates[0].matched)
		for _, part := range [...]*routeCount{r.routeCount, r.caused.Load()} {
			if part == nil {
				continue
			}
			f := part.failures.read()
			accepted := part.delivered.Load()
			sum.Accepted += accepted
			sum.Failed += f.total()
			sum.TimedOut += f.timedOut
			if part.place > 0 {
				sum.AcceptedLately += uint64(uint32(accepted) - c.active.all[part.place-1].forRates[0].accepted)
			}
		}
		totals[r.id] = sum
	}
	return totals
}

// isMatched reports whether messages have come for a route in the last few seconds.
func (c *routeCounts) isMatched(id uint64) bool {
	r, _ := c.counts(id)
	c.active.lock()
	defer c.active.mu.Unlock()
	return r != nil && r.place > 0 && uint32(r.matched.Load()) != c.active.all[r.place-1].forRates[0].matched
}

// Suspects implements failshare.Counters.
func (c *routeCounts) Suspects() (failed []uint64) {
	c.active.lock()
	defer c.active.mu.Unlock()
	for i := range c.active.all {
		r := &c.active.all[i]
		if f := r.failures.read(); uint32(f.total()) != r.forRates[0].failed {
			failed = append(failed, r.id)
		}
	}
	return failed
}

// Read implements failshare.Counters.
func (c *routeCounts) Read(id uint64) (present, earlier failshare.Counts) {
	own, caused := c.counts(id)
	c.active.lock()
	defer c.active.mu.Unlock()
	var recent failshare.Counts
	for _, r := range [...]*routeCount{own, caused} {
		if r == nil {
			continue
		}
		f := r.failures.read()
		accepted := r.delivered.Load()
		present.Accepted += accepted
		present.Failed += f.total()
		present.Faults += f.faults
		received := r.received.Load()
		present.Received += uint64(received)
		if r.place > 0 {
			old := c.active.all[r.place-1].forRates[0]
			recent.Accepted += uint64(uint32(accepted) - old.accepted)
			recent.Failed += uint64(uint32(f.total()) - old.failed)
			recent.Faults += uint64(uint32(f.faults) - old.faults)
			recent.Received += uint64(received - old.received)
		}
	}
	return present, present.Minus(recent)
}
