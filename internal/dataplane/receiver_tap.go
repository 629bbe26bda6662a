package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
)

// A tap is a receiver whose route is optional: it gets a copy of each message, and no sender waits for
// it (optional.go). It sees only messages that are looked up in the table. If a link route passes the
// links of orders to a broker, a tap on orders stays silent, so its attach is answered with a warning.

// tapProperties returns the link properties that answer a tap.
func (pa *passing) tapProperties(r *receiver) wire.Map {
	properties := wire.Map{{Key: capTap, Value: true}}
	table := pa.node.table.Snapshot()
	isPassedWith := func(home string) bool { return pa.links.ClaimsSender(table, linkroute.Naming{Home: home}, r.address) }
	var warning string
	switch home := pa.someHome.Load(); {
	case !table.HasLinkRoutes():
		return properties
	case r.isPattern:
		warning = "the tap will see nothing of the links that a link route or a home passes to a broker"
	case isPassedWith(""):
		warning = "the tap will see nothing: a link route passes the links of this address to a broker"
	case home != nil && isPassedWith(*home):
		warning = "the tap will see nothing from listeners with a home: they pass the links of this address to a broker"
	default:
		return properties
	}
	return append(properties, wire.Map{{Key: wire.Symbol("fingerpost:warning"), Value: warning}}...)
}
