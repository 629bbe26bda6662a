package dataplane

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick/failshare"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// These functions give the package failshare the counts by which it finds degraded routes and receivers.

func (o *routeObserver) DegradedRoutes() (all []problem.Problem) {
	for _, v := range o.newView(o.node.table.Snapshot()).lookAtFailures().Degraded() {
		if problem.MayBeDegraded(v.Route) {
			p := problem.OfRoute(v.Route.Pattern, v.Route.Address)
			all = append(all, p.AsDegraded(v.Own.Total(), v.Own.FaultShare(), o.node.RouteTraffic(v.Route.ID).LastError))
		}
	}
	for _, pool := range o.node.stats.routes.active.degradedPools() {
		p := problem.Problem{Type: problem.TypeReceiver, Name: pool.Name}
		all = append(all, p.AsDegraded(pool.Total(), pool.FaultShare(), pool.LastError))
	}
	return all
}

// receiverAddressOf returns the address under which a receiver's copies are counted. It returns nil for any
// other route, for taps and reply addresses, and for another member's receivers, which that member counts.
func receiverAddressOf(r *routetable.Route) *string {
	if !strings.HasPrefix(r.Origin, "link:") || r.Optional || isReplyPattern(r.Pattern) {
		return nil
	}
	name, isLiteral := pattern.LiteralOf(r.Pattern)
	if !isLiteral {
		name = r.Pattern
	}
	return new(strings.Clone(masked(name)))
}

// addToPool adds the copies that a receiver has had since the previous reading to those of its name.
func (r *activeRoute) addToPool(pools map[string]failshare.Pool, latest reading, f *failures) {
	old := r.forRates[1]
	counts := failshare.Counts{
		Accepted: uint64(latest.accepted - old.accepted),
		Failed:   uint64(latest.faults - old.faults), // Requeued copies are left out, since each crash requeues the whole backlog.
		Faults:   uint64(latest.faults - old.faults),
	}
	if r.receiver == nil || strings.HasPrefix(*r.receiver, "$") || counts.Total() == 0 {
		return
	}
	pool := pools[*r.receiver]
	pool.Add(failshare.Pool{Name: *r.receiver, Counts: counts, LastError: f.report(0).LastError})
	pools[*r.receiver] = pool
}
