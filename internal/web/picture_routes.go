package web

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/web/namepath"
	"github.com/fingerpost/fingerpost/routetable"
)

// withRoutes returns a picture with the routes that its messages take, as the table has them now. They
// include those of a name and of a pattern, which may be empty.
func (t *Topology) withRoutes(p picture, gathered *admin.GatheredRoutes, name, pattern string) picture {
	table := t.Table.Snapshot()
	standingOf := admin.StandingsIn(t.Core, table)
	figuresOf := admin.ClusterFiguresIn(t.Core, table, gathered)
	asked, _ := table.RowsOf(pattern, maxShownRoutes)
	busiest := slices.DeleteFunc(routesToShow(table, admin.ActiveRoutes(t.Core, gathered), standingOf), p.omits)
	query := namepath.Query{Routes: slices.Concat(asked, busiest[:min(len(busiest), maxShownRoutes)]), Focus: name}
	query.Names, query.Sample = p.usedNames()
	steps, drawnAs := namepath.Follow(table, admin.RouteObserverOf(t.Core).Observe(table).Roles(), query)

	self := admin.MemberName(t.Core)
	routes := []routeView{}
	for _, step := range steps {
		if step.Name == "" && p.omits(step.Route) {
			continue
		}
		r := t.routeView(step.Route, standingOf(step.Route))
		if routetable.Learned(r.Origin) {
			r.Member = self
		}
		r.setFigures(figuresOf(step.Route))
		r.fillIn(step)
		routes = append(routes, r)
	}
	p.Unread = slices.Clone(p.Unread) // Other requests share the list.
	p.findUnreadRoutes(t.Node, routes)
	for _, r := range p.Routes {
		isSame := func(x routeView) bool {
			return x.Pattern == r.Pattern && x.Address == r.Address && x.Mode == r.Mode && x.Member == r.Member
		}
		if !slices.Contains(p.memberHops, r.Address) && !slices.ContainsFunc(routes, isSame) {
			routes = append(routes, r)
		}
	}
	p.Routes = routes
	p.findShared()
	p.findUnreadNames(t.Node, append(query.Names, name))
	p.DrawnAs = drawnAs
	p.Router.Rows = table.Len()
	return p
}

// findUnreadNames lists, as route:NAME, each drawn name that has no receiver. It asks the table, since
// the picture may merely have left a receiver out. names are those that senders use.
func (p *picture) findUnreadNames(n *dataplane.Node, names []string) {
	p.Unread = slices.DeleteFunc(p.Unread, func(address string) bool { return strings.HasPrefix(address, "route:") })
	for _, r := range p.Routes {
		names = append(names, nameBehind(r.Address), nameBehind(r.Result))
	}
	for _, lost := range p.Lost {
		names = append(names, lost.Address)
	}
	for _, name := range sorted(names) {
		if name != "" && n.Unread("route:"+name) {
			p.Unread = append(p.Unread, "route:"+name)
		}
	}
}

// omits reports whether a route is the router's own, or leads to a client that the picture has anyway.
func (p *picture) omits(r *routetable.Route) bool {
	if strings.HasPrefix(r.Origin, routetable.OriginMember) {
		return p.hasAnswered(problem.HolderOf(r.Address)) || strings.HasPrefix(r.Pattern, "$")
	}
	return namepath.IsOfClient(r) || strings.HasPrefix(r.Pattern, "$") || slices.Contains(p.memberHops, r.Address)
}

// usedNames returns the names that senders are attached to, or have sent to lately. sample has the latter,
// unless they are also among the former.
func (p *picture) usedNames() (names []string, sample map[string]bool) {
	sample = map[string]bool{}
	for _, sent := range p.Sent {
		names = append(names, sent.Name)
		sample[sent.Name] = true
	}
	for _, l := range p.AMQP {
		if l.Address != "" && l.Outbound == nil {
			names = append(names, l.Address)
			delete(sample, l.Address)
		}
	}
	return sorted(names), sample
}

// setFigures replaces this member's figures by the cluster's, unless those are nil.
func (r *routeView) setFigures(f *admin.ClusterFigures) {
	if f == nil {
		return
	}
	r.Rate = f.Rate
	r.ReceiveRate = f.ReceiveRate
	r.Failing = f.Failing
	r.FailedShare = f.FailedShare
	r.Outlier = f.Outlier
	if f.Role != "" {
		r.Role = f.Role
		r.DownReason = f.DownReason
	}
}

// fillIn makes the route that of a step's name, if the step has one.
func (r *routeView) fillIn(step namepath.Step) {
	if step.Name == "" {
		return
	}
	r.Name = step.Name
	r.Result = step.Result
	r.IsShared = step.IsShared
	r.Hop = dataplane.HopName(step.Result)
	if r.DownReason == "" { // Another member may know better that a hop is down.
		r.Role = step.Role.String()
		r.DownReason = step.Role.DownReason
	}
}
