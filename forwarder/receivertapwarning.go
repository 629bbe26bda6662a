package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/linkroute"
)

// tapProperties returns the link properties that answer a tap. The messages of passed links are never
// looked up, so a tap on their address is told that it waits in vain.
func (n *Node) tapProperties(r *receiver) wire.Map {
	properties := wire.Map{{Key: capTap, Value: true}}
	table := n.table.Snapshot()
	isPassedWith := func(home string) bool { return n.links.ClaimsSender(table, linkroute.Naming{Home: home}, r.address) }
	var warning string
	switch home := n.someHome.Load(); {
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
