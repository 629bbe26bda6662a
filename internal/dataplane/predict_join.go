package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Both ends of a broken line keep its routes for joinWait, and their messages wait. The routes then
// leave the table, and the messages are routed again. So their fate is the one that the table
// without those routes gives.

// joinOutage describes the routes of a broken line that a message waits for.
type joinOutage struct {
	routes []*routetable.Route
	awaits string // as in pick.Prediction
	reason string
	left   time.Duration
}

// addWaitForJoin corrects the prediction of a message that waits for a lost site, or for this site's hub.
func (v *routeView) addWaitForJoin(f *forecast, m supposedMessage) {
	outage := v.findLostSites(f)
	if len(outage.routes) == 0 {
		outage = v.findLostHub(f)
	}
	if len(outage.routes) == 0 {
		return
	}
	table, err := v.table.Without(outage.routes)
	if err != nil {
		return
	}
	later := v.observer.newView(table)
	later.drains = v.drains
	x := later.predict(m).Prediction
	if x.Fate != pick.Waits {
		x.Then = x.Fate
		x.Fate = pick.Waits
	}
	x.Awaits = outage.awaits
	x.Reason = outage.reason
	x.WaitMillis = max(x.WaitMillis, outage.left.Round(time.Second).Milliseconds(), time.Second.Milliseconds())
	x.NeedsTarget = false
	f.Prediction = x
}

// findLostSites returns the lost routes in the plan of a hub.
func (v *routeView) findLostSites(f *forecast) (outage joinOutage) {
	x := &v.observer.node.sites
	if !x.hasAny.Load() {
		return outage
	}
	var names []string
	for _, t := range f.plan.targets {
		h, isHop := t.outlet.(*hopView)
		if !isHop || t.optional || t.route == nil {
			continue
		}
		sub := x.lostAt(h.text)
		if sub == nil {
			continue
		}
		if r := v.table.Row(t.route.id); r != nil {
			outage.add(r)
			outage.left = max(outage.left, x.waitLeft(sub.site))
			names = append(names, sub.site.Name)
		}
	}
	outage.awaits = "the subscribers at the site " + problem.ListSome(names)
	outage.reason = pick.DownUnreachable
	return outage
}

// waitLeft returns how much longer messages wait for a lost site.
func (x *siteSet) waitLeft(s *site) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.awaited[s] { // The wait begins a moment after the lost routes are added.
		return joinWait
	}
	return time.Duration(s.awaitedUntil - now())
}

// findLostHub returns the learned routes that a site's message takes to a hub which cannot be reached.
func (v *routeView) findLostHub(f *forecast) (outage joinOutage) {
	hub, isSite := v.observer.node.Hub()
	if !isSite || hub.IsJoined || hub.IsAlone || f.Fate != pick.Waits {
		return outage
	}
	for _, t := range f.hops {
		if t.optional || t.route == nil || viewOfTarget(t).Present() {
			continue
		}
		if r := v.table.Row(t.route.id); r != nil && r.Origin == routetable.OriginJoin {
			outage.add(r)
			outage.awaits = viewOfTarget(t).text
			outage.reason = viewOfTarget(t).downReason
		}
	}
	outage.left = joinWait - time.Since(hub.Since)
	return outage
}

func (o *joinOutage) add(r *routetable.Route) {
	if !slices.ContainsFunc(o.routes, func(other *routetable.Route) bool { return other.ID == r.ID }) {
		o.routes = append(o.routes, r)
	}
}

// explain names the sites behind the hops of an explanation.
func (x *siteSet) explain(e *routetable.Explanation) {
	if !x.hasAny.Load() {
		return
	}
	e.Sites = map[string]string{}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, hop := range e.Hops {
		if s := x.byOrigin[hop]; s != nil { // A receiver's route has its address as its origin.
			e.Sites[hop] = s.Name
		}
	}
}
