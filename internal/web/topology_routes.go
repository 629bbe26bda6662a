package web

import (
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

type routeView struct {
	Pattern string `json:"pattern"`
	Address string `json:"address"`
	Pick    string `json:"pick"`
	Origin  string `json:"origin"`
	// Hop is the hop that is dialled for the route, under the name that hopView uses.
	Hop string `json:"hop,omitempty"`

	Selector string          `json:"selector,omitempty"`
	Mode     routetable.Mode `json:"mode,omitempty"`

	// Capabilities and Durability describe the target of the dialled link.
	Capabilities string                `json:"capabilities,omitempty"`
	Durability   routetable.Durability `json:"durability,omitempty"`

	Matched uint64  `json:"matched"` // a count of messages
	Copied  uint64  `json:"copied"`
	Rate    float64 `json:"rate"`
	Failing bool    `json:"failing"`

	ReceiveRate float64 `json:"receiveRate,omitempty"` // the part of Rate that passed receivers got

	admin.Standing

	// Only the console's picture has these. The last three are those of a namepath.Step.
	Member   string `json:"member,omitempty"` // the member that has learned the route
	Name     string `json:"name,omitempty"`
	Result   string `json:"result,omitempty"`
	IsShared bool   `json:"isShared,omitempty"`
}

// maxKeptTogether is how many routes a pattern may have, and still be listed whole for one of them.
const maxKeptTogether = 16

func (t *Topology) standingsIn(table *routetable.Snapshot) func(*routetable.Route) admin.Standing {
	if t.Core == nil {
		return func(*routetable.Route) admin.Standing { return admin.Standing{} }
	}
	return admin.StandingsIn(t.Core, table)
}

// readReceivers adds to each receiver's link what is known of its route.
func (v *view) readReceivers(t *Topology) {
	table := t.Table.Snapshot()
	standingOf := t.standingsIn(table)
	for i := range v.AMQP {
		link := &v.AMQP[i]
		if link.origin == "" {
			continue
		}
		for _, r := range table.OfOrigin(link.origin) {
			link.Failing = link.Failing || t.Node.RouteTraffic(r.ID).Failing
			link.Standing = standingOf(r)
			link.route = r.Address
		}
	}
}

// readRoutes lists the routes that the lists of components and links do not already cover.
func (v *view) readRoutes(t *Topology) {
	table := t.Table.Snapshot()
	standingOf := t.standingsIn(table)
	for _, r := range routesToShow(table, t.Node.ActiveRoutes(), standingOf) {
		if len(v.Routes) == maxShownRoutes {
			return
		}
		if strings.HasPrefix(r.Origin, "event:") || strings.HasPrefix(r.Origin, "link:") || strings.HasPrefix(r.Pattern, "$") {
			continue
		}
		v.Routes = append(v.Routes, t.routeView(r, standingOf(r)))
	}
}

func (t *Topology) routeView(r *routetable.Route, standing admin.Standing) routeView {
	count := t.Node.RowCounters(r)
	traffic := t.Node.RouteTraffic(r.ID)
	return routeView{
		Pattern: r.Pattern, Address: routetable.MaskUserinfo(r.Address), Pick: r.Pick.String(), Origin: r.Origin, Hop: dataplane.HopName(r.Address),
		Selector: r.Selector, Mode: r.Mode, Capabilities: r.Capabilities, Durability: r.Durability,
		Matched: count.Matched, Copied: count.Copied, Rate: traffic.Rate, Failing: traffic.Failing, ReceiveRate: traffic.ReceiveRate,
		Standing: standing,
	}
}

// routesToShow returns a small table in its order. Of a large one, failing routes come first, and
// then the busiest. Each brings the other routes of its pattern along, since a standby is idle.
func routesToShow(table *routetable.Snapshot, active []admin.ActiveRoute, standingOf func(*routetable.Route) admin.Standing) []*routetable.Route {
	if table.Len() <= maxShownRoutes {
		return slices.Collect(table.Routes())
	}
	for i, a := range active {
		if r := table.Row(a.ID); a.Failing || (a.Failed > 0 && r != nil && standingOf(r).Outlier) {
			active[i].Rate = math.Inf(1)
		}
	}
	ranked, _ := table.Search(routetable.Search{First: admin.ByRate.Rank(active)}, 0, 10*maxShownRoutes)
	var routes []*routetable.Route
	isWhole := map[string]bool{} // by pattern
	for _, r := range ranked {
		if isWhole[r.Pattern] {
			continue
		}
		together, ok := table.RowsOf(r.Pattern, maxKeptTogether)
		if !ok {
			together = []*routetable.Route{r}
		}
		isWhole[r.Pattern] = ok
		routes = append(routes, together...)
	}
	return routes
}
