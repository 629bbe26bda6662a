package sim

import (
	"maps"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// setHop replaces the node's settings for a broker.
func (n *node) setHop(broker string, hop *dataplane.Hop) {
	hops := map[string]*dataplane.Hop{}
	maps.Copy(hops, n.options.Hops.By)
	hops["amqp://"+broker+":5672"] = hop
	n.options.Hops.By = hops
	if n.router != nil {
		n.router.SetHops(n.options.Hops)
	}
}

// spread makes a broker a spread hop with two addresses. The network ignores ports, so both serve the
// same queues, as the nodes of a cluster do.
func (n *node) spread(s Step) {
	second := must(routetable.ParseHop("amqp://" + s[2] + ":5673"))
	n.setHop(s[2], &dataplane.Hop{Spread: true, Failover: []*routetable.Hop{second}})
}

// illNode sends to a spread hop that leaves some copies, or all, without an outcome.
func (g *generator) illNode() {
	node := g.node()
	sender := name(&g.senders, "s")
	broker := name(&g.brokers, "b")
	address := "to-" + sender
	g.add("broker", broker, g.appetite())
	g.add("spread", node, broker)
	g.routes = append(g.routes, g.add("route", node, address, "amqp://"+broker+"/q1", g.maybe("retry", "0", "1")))
	g.add("sender", sender, node, "target="+address)
	g.add("answer", broker, string(ignore), g.maybe("n", "3"), "for=20s")
	g.add("send", sender, "n=3")
	g.add("wait", oneOf(g, "3s", "12s"))
}
