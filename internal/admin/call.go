package admin

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// Request is a management request that does not arrive as an AMQP message.
type Request struct {
	Operation string // the operation's name, in upper case
	Type      string // the entity type; empty for an operation of the table
	Name      string // the entity's name
	Arguments map[string]any
}

// Call runs a request as $management would, and returns the body of the answer. An error is an *Error.
func Call(c *Core, caller Caller, r Request) (any, error) {
	a, err := c.handle(caller, request{operation: r.Operation, kind: r.Type, name: r.Name, properties: args{}, body: r.Arguments})
	if err != nil {
		return nil, AsError(err)
	}
	return a.body, nil
}

// AsError converts an error of the table or of this package to the status and text that a caller
// gets.
func AsError(err error) *Error {
	status, text := statusOf(err)
	return &Error{Status: status, Text: text, Err: err}
}

// WatchAs begins a watch whose events are encoded by format, and returns the body of the answer to
// WATCH. With snapshot, the first events are the table itself.
func WatchAs(c *Core, caller Caller, snapshot bool, format func(event map[string]any) []byte) (*Watch, any, error) {
	a, err := c.handle(caller, request{operation: "WATCH", replyTo: "caller", body: map[string]any{"snapshot": snapshot}})
	if err != nil {
		return nil, nil, AsError(err)
	}
	a.watch.format = format
	return a.watch, a.body, nil
}

// Entities returns the entities of a type as the caller may see them, or nil for an unknown type.
// Use Routes to list routes.
func Entities(c *Core, caller Caller, kind string) ([]Entity, error) {
	if err := caller.may(access.RoleViewer, "QUERY"); err != nil {
		return nil, err
	}
	if p := c.Provider(kind); p != nil {
		return listed{p}.list(caller), nil
	}
	return nil, nil
}

// PageQuery selects one page of routes or of names.
type PageQuery struct {
	Text          string // see routetable.Search and Names
	Order         RouteOrder
	Offset, Limit int
	Gathered      *GatheredRoutes // nil for this member's figures alone
}

// CountedRoute is a route as a caller may see it, with its counters.
type CountedRoute struct {
	routetable.Route
	Counters RowCounters
	Traffic  Traffic
	Standing Standing
	Cluster  *ClusterFigures // nil unless the query has gathered
}

// Routes returns a page of routes, and how many routes the query selects in all.
func Routes(c *Core, caller Caller, filter RouteFilter, q PageQuery) (page []CountedRoute, total int, err error) {
	if err := caller.may(access.RoleViewer, "QUERY"); err != nil {
		return nil, 0, err
	}
	search := routetable.Search{Text: q.Text, Masked: caller.masksLogins()}
	if filter != (RouteFilter{}) {
		search.Takes = func(pattern, origin string) bool {
			return filter.Takes(pattern, cmp.Or(origin, routetable.OriginOperator))
		}
	}
	if q.Order != "" && c.node().Traffic != nil {
		search.First = q.Order.Rank(ActiveRoutes(c, q.Gathered))
	}
	table := c.table.Snapshot()
	routes, total := table.Search(search, q.Offset, q.Limit)
	standings := c.standingsIn(table)
	standings.gathered = q.Gathered
	return c.countRoutes(caller, standings, routes), total, nil
}

// countRoutes returns some routes as a caller may see them, with their counters.
func (c *Core) countRoutes(caller Caller, standings standings, routes []*routetable.Route) []CountedRoute {
	page := make([]CountedRoute, len(routes))
	for i, r := range routes {
		page[i].Route = *r
		page[i].Standing = standings.of(r)
		if caller.masksLogins() {
			page[i].Pattern = caller.ShownText(r.Pattern)
			page[i].Address = caller.ShownAddress(r.Address)
		}
		if c.options.RowCounters != nil {
			page[i].Counters = c.options.RowCounters(r)
		}
		if c.node().Traffic != nil {
			page[i].Traffic = c.node().Traffic.RouteTraffic(r.ID)
			page[i].Traffic.LastError = caller.ShownText(page[i].Traffic.LastError)
		}
		if figures := c.clusterFiguresOf(standings, r); figures != nil {
			figures.LastError = caller.ShownText(figures.LastError)
			page[i].Cluster = figures
		}
	}
	return page
}

// RouteOf returns the route that a map in a diff or a watch describes, or nil for any other map.
func RouteOf(m map[string]any) *routetable.Route {
	a := args(m)
	if !a.has("order") || !a.has("origin") {
		return nil
	}
	op, err := a.row(true)
	if err != nil {
		return nil
	}
	op.Route.Origin, _ = a.Text("origin") // row has checked it.
	return &op.Route
}
