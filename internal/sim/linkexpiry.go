package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// If a broker takes no new token, the router stands in for it around a renewal. Tags, credit and the time of outcomes
// are then the router's. A run in which the broker "expires" or "outlives" tokens has one consumer for each address, no
// fault and no edit. It promises that each message is consumed once, and that no client loses a link. A message that is
// rejected reaches the broker's dead letters, unless that has ended a login. A run whose hop has keepConnections promises
// this too, beside all the other promises of link routes.

// isStoodInFor reports whether the run is of that kind.
func (w *linkWorld) isStoodInFor() bool {
	return slices.ContainsFunc(w.stores, func(b *store) bool { return (b.tokens.enforced != nil || b.tokens.areOutlived) && b.tokens.reconnect() })
}

// isRedelivery reports whether the router gives a client a message again, as it may during a renewal in any run.
func (w *linkWorld) isRedelivery(l *appLink, p *parcel) bool {
	return bytes.HasPrefix(l.arriving.Tag, []byte("kept")) && slices.ContainsFunc(l.ends, func(end *storeLink) bool {
		return end.c.b.tokens.reconnect() && slices.ContainsFunc(end.handouts, func(h *handout) bool { return h.parcel == p && h.isReceived })
	})
}

// retagged returns the handout of a message that arrives for the first time with a tag of the router, or nil. The router
// gives those while a client has deliveries of two far ends.
func (l *appLink) retagged(p *parcel) (h *handout) {
	for _, end := range l.ends {
		for _, x := range end.handouts {
			if x.parcel == p && end.c.b.tokens.reconnect() && bytes.HasPrefix(l.arriving.Tag, []byte("kept")) {
				h = x
			}
		}
	}
	return h
}

// reattachesAtRenewals reports whether the link is a durable subscription, which has to leave its broker before it is
// attached there again.
func (l *appLink) reattachesAtRenewals() bool {
	return l.task.options.has("durable") && slices.ContainsFunc(l.ends, func(end *storeLink) bool { return end.c.b.tokens.reconnect() })
}

// mayBeStoodInFor reports whether a broker may hear of a delivery later than the client has settled it: the message has
// returned to the router, or that has waited for a commit.
func (h *handout) mayBeStoodInFor() bool {
	return h.end.c.b.tokens.reconnect() && (!h.isReceived && h.handouts > 1 || h.isRedelivered) || h.hasWaitedForCommit()
}

// isPresettledByRouter reports whether the router has accepted a message in order to pass it on pre-settled.
func (h *handout) isPresettledByRouter() bool {
	return h.end.c.b.tokens.reconnect() && h.end.of != nil && h.end.of.task.options.has("settled") && isAccepted(h.heard)
}

func (h *handout) hasWaitedForCommit() bool {
	return h.end.c.b.tokens.reconnect() && h.givenIn != nil && h.givenIn.mayBeCommitted() && h.heardIn == nil && isAccepted(h.heard)
}

// consumptions counts how often a client has rejected a message, or accepted it without a rollback.
func (p *parcel) consumptions() int {
	return p.rejections + len(slices.DeleteFunc(slices.Clone(p.acceptedIn), func(x *appTxn) bool { return x != nil && !x.mayBeCommitted() }))
}

// checkHeardLater checks that a queue is told "accepted" only of a message that its consumer has accepted.
func (w *linkWorld) checkHeardLater(h *handout) {
	if !isTopic(h.end.queue) && isAccepted(h.heard) && h.heardIn == nil && h.consumptions() == 0 {
		w.fail(queuesAreSafe, "outcome", h.parcel, "is accepted at %v, and not by its consumer", h.end)
	}
}

// maxRollbacks is how often a message of a subscription may fail before the router rejects it.
const maxRollbacks = 10

// checkConsumed checks each message that was stocked for a receiver that has kept its link.
func (w *linkWorld) checkConsumed() {
	for _, p := range w.parcels {
		switch n := p.consumptions(); {
		case p.owedTo == nil || !p.owedTo.isLive():
		case p.rejections > 0 && !p.isDeadLetter && !w.hasEndedLogin:
			w.fail(nothingLost, "renewal", p, "was rejected, and is no dead letter")
		case n == 0 && !(p.isDeadLetter && len(p.acceptedIn) >= maxRollbacks):
			w.fail(nothingLost, "renewal", p, "was never consumed")
		case n > 1:
			w.fail(nothingLost, "renewal", p, "was consumed %d times", n)
		}
	}
}

// consumerOf returns the receiver that is attached to an address, or nil.
func (w *linkWorld) consumerOf(address string) *appLink {
	for _, l := range w.appLinks {
		if l == l.task.in && l.address == address && l.isLive() && len(l.ends) > 0 {
			return l
		}
	}
	return nil
}

func declaredSource(address string) *wire.Source {
	if isTopic(address) {
		return &wire.Source{Address: address, Capabilities: []wire.Symbol{"topic"}}
	}
	return &wire.Source{Address: address, Capabilities: []wire.Symbol{"queue"}}
}

// expiries writes such a run. With a lag, a message every 10 ms leaves no gap.
func (g *generator) expiries() {
	limits := func() string { return g.maybe("frame", "512", "4096") + " " + g.maybe("window", "2", "16") }
	g.add("store b1", limits(), oneOf(g, "", "lag=5ms", "lag=20ms"), g.maybe("no-echo"))
	isSmall := g.IntN(4) == 0 // A backlog goes to the spool.
	g.add("gateway n1", map[bool]string{true: "memory=16"}[isSmall])
	const long = "life=6m for=200s" // Its first renewal begins before it is late, and its last is over before the final checks.
	life := oneOf(g, "life=8s", "life=8s", "life=14s", "life=14s", long)
	shares, ending := g.sharing(), oneOf(g, "expires", "expires", "outlives")
	if shares.keepsLinks() {
		ending = "outlives"
	}
	if ending == "outlives" && shares == "" {
		ending = oneOf(g, ending, "keep")
	}
	g.add("renew n1 b1", life, ending, shares.option())
	g.add("edit n1 replace * amqp://b1/$1 mode=link")
	g.add("app a1 n1", limits())
	var addresses []string
	for i := range 1 + g.IntN(3) {
		address := fmt.Sprint(oneOf(g, "news", "news", "jobs"), i)
		addresses = append(addresses, address)
		options := fmt.Sprint(oneOf(g, "credit=1", "credit=10", "credit=500"), oneOf(g, "", " declared"), oneOf(g, "", "", "", " drain"))
		durable := ""
		if !isTopic(address) { // To its receiver a durable subscription is a queue.
			durable = g.maybe("durable")
		}
		if g.IntN(4) == 0 {
			g.add("listen", fmt.Sprint("t", i), "a1", "from="+address, options, oneOf(g, "", "delay=40ms", "delay=300ms"), g.maybe("batch", "3"), g.maybe("rollback", "5"),
				oneOf(g, "", "target=orders", "to=orders"), g.maybe("answer-first"))
		} else {
			g.add("consume", fmt.Sprint("t", i), "a1", address, options, oneOf(g, "", "delay=40ms", "delay=700ms", "delay=9s"),
				oneOf(g, "", fmt.Sprint("session=s", i)), g.maybe("second"), g.maybe("release", "7"), g.maybe("reject", "11"), g.maybe("hoard", "5"), durable)
		}
	}
	hasIdleTopic := g.IntN(3) == 0 // Its backlog outlasts the first token, and messages return all the time.
	if hasIdleTopic {
		g.add(oneOf(g, "listen idle a1 from=news9 batch=3 rollback=5", "consume idle a1 news9 session=idle release=2"), "credit=1 delay=40ms")
	}
	if g.IntN(3) == 0 {
		addresses = append(addresses, oneOf(g, "news6", "jobs6"))
		g.add("consume quick a1", addresses[len(addresses)-1], "session=quick settled declared", oneOf(g, "credit=1", "credit=500"))
	}
	if isSmall {
		g.add("consume big a1 news8 session=big credit=1 declared delay=700ms")
	}
	hasSender := g.IntN(2) == 0 // It shares the session of a slow consumer, and sends across the first expiry.
	if hasSender {
		g.add("consume slow a1 jobs8 declared delay=9s")
		g.add("produce out a1", oneOf(g, "", "target=orders"))
	}
	hasCommits := ending == "keep" || !isSmall && g.IntN(2) == 0 // A publisher's transactions are open at every renewal.
	if hasCommits {
		g.add("consume fast a1 news7 session=fast declared", oneOf(g, "credit=1", "credit=500"))
	}
	if life == long {
		g.add("wait 175s")
	}
	if g.add("wait 300ms"); hasCommits {
		commit := "commit=400ms"
		if shares != "" {
			commit = oneOf(g, commit, "commit=20s")
		} else if ending == "keep" {
			commit = "commit=20s"
		}
		g.add("stock b1 news7", commit, oneOf(g, "n=40 every=450ms", "n=300 every=60ms"))
	}
	if hasSender {
		g.add("stock b1 jobs8 n=2")
		g.add("publish out to=orders n=500 every=30ms", g.maybe("settled"))
	}
	if isSmall {
		g.add("stock b1 news8", oneOf(g, "n=90 size=90000", "n=8 size=1900000"))
	}
	if hasIdleTopic {
		g.add("stock b1 news9 n=400")
	}
	for range 2 + g.IntN(5) {
		g.add("stock b1", oneOf(g, addresses...), oneOf(g, "n=1", "n=40", "n=12 size=9000", "n=20 every=600ms", "n=900 every=10ms"))
		g.add("wait", oneOf(g, "1ms", "300ms", "3s", "9s"))
	}
	if g.add("wait 9s"); life == long {
		g.add("wait 4m")
	}
}
