package sim

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A sender with a store of its own, such as a shovel, is not timed out. Its node routes its messages
// again instead, as it does a source's (docs/reference/delivery.md).

// shovelProperties are those by which a node knows RabbitMQ's shovel.
var shovelProperties = wire.Map{{Key: wire.Symbol("product"), Value: "AMQP 1.0 client"}}

// store returns the option of a sender that has a store, in the seeds that play those.
func (g *generator) store() string {
	if g.hasStores && len(g.senders)%3 != 2 {
		return "store"
	}
	return ""
}

// replaceDeadHop has a sender wait for a hop that never answers, until an edit replaces it.
func (g *generator) replaceDeadHop() {
	node := g.node()
	sender := name(&g.senders, "s")
	address := "to-" + sender
	g.add("route", node, address, "amqp://absent/q1")
	g.add("sender", sender, node, "target="+address, g.maybe("store"))
	g.add("send", sender, oneOf(g, "n=1", "n=20"))
	g.add("wait", oneOf(g, "1ms", "25s"))
	g.add("route", node, address, "amqp://"+oneOf(g, g.brokers...)+"/q1")
	g.add("unroute", node, address, "amqp://absent/q1")
}

// isTriedAgain reports whether the message's first node routes it again after a failure.
func (m *message) isTriedAgain() bool { return m.isPulled() || m.durable || m.stored }

// checkStoredRelease checks that a sender with a store is told released only for a reason that the
// manual gives.
func (w *world) checkStoredRelease(a *attempt, f fate) {
	hasLimit := func(r *route) bool { return r.timeout > 0 || r.limitsRetries() }
	isBounded := w.settings[a.node].boundsStores || slices.ContainsFunc(w.routes, hasLimit)
	isDismissed := w.hasStop(a.node, a.span) || w.wasRemoved(a.node, span{a.to, a.to}) // Its connection ends too.
	isDeclined := f.mayDecline || (f.changed && f.mayBeUnwanted)                       // The subscriber that wanted it may have left.
	isOff := isBounded || isDismissed || a.target == "" || isDeclined || a.message.isStreamed() || w.hasLargeMessages(a.span)
	w.noteCheck("no timeout, of the releases to senders with a store", a.message, isOff)
	if !isOff {
		w.violate(storesWait, "released", a.message, "was released to a sender with a store")
	}
}

// dismissStores disconnects the senders whose messages still wait after the faults have ended, since they
// would hold up the probes. The first such message of each must have no way to go.
func (w *world) dismissStores() {
	var waiting []*sender
	var first []*attempt
	for _, x := range w.senders {
		if a := x.firstUnanswered(); a != nil && a.message.stored {
			waiting = append(waiting, x)
			first = append(first, a)
		}
	}
	if len(waiting) == 0 {
		return
	}
	isStuck := func(a *attempt) bool {
		return w.waitsBehindFanOut(a) || !w.isSafe(message{to: a.message.to, colour: a.message.colour}, attempt{node: a.node, target: a.target})
	}
	if !slices.ContainsFunc(first, isStuck) { // One that is may fill a link between nodes for the others.
		w.violate(storesWait, "stuck", first[0].message, "still waits, although the table leads it to healthy receivers")
	}
	for _, x := range waiting {
		x.kill(nil)
	}
	w.wait(2 * time.Minute)
}

func (x *sender) firstUnanswered() *attempt {
	for _, a := range x.sent {
		if !a.message.settled && a.to == never {
			return a
		}
	}
	return nil
}

// waitsBehindFanOut reports whether a later router has delivered one copy of a message, and may lack a receiver for
// another. That copy waits there, and follows no change at the earlier routers.
func (w *world) waitsBehindFanOut(a *attempt) bool {
	f := w.fateOf(a, w.now())
	isDeliveredAhead := func(x *arrival) bool { return x.answer == accept && f.paths.to(x.place).areRemote() }
	return f.mayMiss && f.changed && slices.ContainsFunc(a.message.arrivals, isDeliveredAhead)
}
