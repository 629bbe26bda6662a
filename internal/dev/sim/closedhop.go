package sim

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// closedScheme is the scheme of hops that accept only events. Scenarios send no events, so a route
// to such a hop must not change an outcome while another route carries the message. The model does
// not know these routes.
const closedScheme = "event-conn"

// closedHop is every hop of closedScheme. It rejects what it gets.
type closedHop struct{}

func (h closedHop) Outlet(*routetable.Hop, *routetable.Route, string) dataplane.Outlet { return h }

func (closedHop) Present() bool { return true }
func (closedHop) Busy() int     { return 0 }

func (closedHop) Deliver(copies []*dataplane.Copy) (int, error) {
	for _, c := range copies {
		c.Settle(dataplane.Outcome{Kind: wire.Rejected})
	}
	return len(copies), nil
}

// addClosedRoute adds a route to a closed hop. Its option is the route's "pick".
func (n *node) addClosedRoute(s Step) {
	var columns []routetable.Column
	if s.has("pick") {
		columns = append(columns, func(op *routetable.Op) { must(op, routetable.SetColumn(op, "pick", s.text("pick"))) })
	}
	must(n.table.Add(s[2], closedScheme+":x", columns...))
}
