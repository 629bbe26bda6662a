package sim

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// carriedName is the "to" of a scenario's carrier. Only wildcards and the carrier's own routes match it.
const carriedName = "moved"

// carry adds a carrier, and a broker for it to carry to. It returns an action that replaces the
// route of the carrier's name, as a move, a move back or a load does.
func (g *generator) carry() (reroute func()) {
	node := g.node()
	old := oneOf(g, g.brokers...)
	next := g.add("broker", name(&g.brokers, "b"), g.appetite())[1]
	g.add("route", node, "DLQ3", "amqp://"+old+"/dead")
	route := g.add("route", node, carriedName, "amqp://"+next+"/q1", "dead-letter=DLQ3")
	g.sources = append(g.sources, g.add("source", node, old, "in6", "to="+carriedName, "carry", oneOf(g, "", "declared")))
	return func() {
		g.add("answer", next, string(oneOf(g, release, modify, reject)), oneOf(g, "n=1", "n=4"))
		g.add("fill", old, "in6", g.messages(true))
		g.add("wait", oneOf(g, "0s", "1ms", "200ms", "3s"))
		g.add("unroute", node, carriedName, route[3])
		onward := "amqp://" + next + oneOf(g, "/q1", "/q2")
		if address := oneOf(g, onward, onward, onward+" fallback", "amqp://"+old+"/in6", "null", ""); address != "" {
			route = g.add("route", node, carriedName, address, "dead-letter=DLQ3")
		}
	}
}

// checkCarried checks that a carrier leaves the fate of its messages to the brokers. Messages that
// reach another node are exempt, because that node treats them like any others.
func (w *world) checkCarried(p *pull) {
	for _, a := range p.attempts {
		if a.outcome == wire.Rejected {
			w.violate(queuesAreSafe, "carried", a.message, "was rejected to its broker by a carrier")
		}
		if w.fateUntil(a.message, w.now()).remote {
			continue
		}
		isAtNewBroker := false
		for _, x := range a.message.arrivals {
			switch {
			case x.isLetter():
				w.violate(queuesAreSafe, "carried", a.message, "was made a dead letter by a carrier")
			case x.consumer == p.broker:
				w.violate(queuesAreSafe, "carried", a.message, "was carried to its own broker")
			case a.message.forebears == 0 && bytes.Contains(x.head, []byte("x-opt-via")):
				w.violate(nothingMadeUp, "carried", a.message, "got a loop mark from a carrier")
			}
			_, isBroker := w.actors[x.consumer].(*broker)
			isAtNewBroker = isAtNewBroker || (isBroker && x.answer == accept)
		}
		if a.outcome == wire.Accepted && !isAtNewBroker {
			w.violate(acceptedIsTrue, "carried", a.message, "was accepted, but by no other broker")
		}
	}
}

// carrierLeadsOn reports whether the name of a node's carrier now leads to a broker other than the
// carrier's own. isKnown is false if that depends on a wildcard route.
func (w *world) carrierLeadsOn(node, own string) (leadsOn, isKnown bool) {
	routes := slices.DeleteFunc(slices.Clone(w.routes), func(r *route) bool {
		return r.node != node || r.removed.to != never || captures(r.pattern, carriedName) == nil
	})
	if slices.ContainsFunc(routes, func(r *route) bool { return r.pattern != carriedName }) {
		return false, false
	}
	for _, r := range routes {
		if strings.HasPrefix(r.address, "amqp://"+own+"/") {
			return false, true
		}
		leadsOn = leadsOn || (!r.fallback && r.address != "null")
	}
	return leadsOn, true
}
