package sim

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// The verb "feed" plays an adapter that acknowledges its messages, as the Rembus mesh does with QoS.

// feed is the address of all publishes. No wildcard of a scenario matches it.
const feed = "topic:feed"

// feedAdapter is a name whose adapter takes publishes over, and sends them on to feed.
const feedAdapter = "event:req/feed"

var publishOptions = dataplane.InletOptions{Account: &access.Account{Send: access.GrantsOfSchemes("topic", "event")}}

// secondAdapter handles feedAdapter, as the event router would.
type secondAdapter struct{ inlet *dataplane.Inlet }

func (a secondAdapter) Outlet(*routetable.Hop, *routetable.Route, string) dataplane.Outlet { return a }
func (a secondAdapter) Present() bool                                                      { return true }
func (a secondAdapter) Busy() int                                                          { return 0 }

func (a secondAdapter) Deliver(copies []*dataplane.Copy) (int, error) {
	for _, c := range copies {
		var receipt *dataplane.Receipt
		if m := c.Message(); m.Settled {
			must(a, a.inlet.SendAs(feed, m.Payload, nil))
		} else {
			receipt = must(a.inlet.SendDurable(feed, m.Payload, m.Retry()))
		}
		a.inlet.Flush()
		if receipt != nil {
			receipt.Then(c.Settle)
		} else {
			c.Settle(dataplane.Outcome{Kind: wire.Accepted})
		}
	}
	return len(copies), nil
}

// publisher is a node's adapter.
type publisher struct {
	inlet     *dataplane.Inlet
	outboxDir string // empty if the node stores no publishes

	mu   sync.Mutex // The node acknowledges from its own goroutines.
	acks map[*attempt]time.Duration
}

// attachPublisher prepares a newly created router.
func (n *node) attachPublisher() {
	n.publisher.inlet = n.router.NewInlet(publishOptions)
	n.router.Handle("event", secondAdapter{n.router.NewInlet(publishOptions)})
	n.router.SetResendOptions("topic", publishOptions)
	if n.publisher.outboxDir != "" {
		must(n, n.router.OpenOutbox(n.publisher.outboxDir))
	}
}

// storePublishes gives the node a directory for its outbox.
func (n *node) storePublishes(Step) {
	if n.router != nil && n.publisher.acks == nil && n.publisher.outboxDir == "" {
		n.publisher.outboxDir = must(os.MkdirTemp("", "fingerpost-sim-"))
		n.attachPublisher()
	}
}

// publish sends "n" durable messages, once each. With "handover" they pass a second adapter.
func (n *node) publish(s Step) {
	if n.router == nil {
		return
	}
	w := n.world
	p := &n.publisher
	power := n.host.power
	if p.acks == nil {
		p.acks = map[*attempt]time.Duration{}
	}
	address := feed
	if s.has("handover") {
		address = feedAdapter
	}
	for i := range s.number("n", 1) {
		m := w.newMessage(feed, colours[i%len(colours)], s.number("size", 10))
		a := &attempt{span: span{w.now(), never}, message: m, link: n.name + "#publisher", node: n.name}
		m.durable = true
		m.attempts = []*attempt{a}
		w.log("%s publishes %s: %s", n.name, m.id, m.colour)
		acknowledge := func(dataplane.Outcome) {
			p.mu.Lock()
			defer p.mu.Unlock()
			if power.Err() == nil {
				p.acks[a] = w.now()
				w.log("%s acknowledges %s", n.name, m.id)
			}
		}
		if receipt := must(p.inlet.SendDurable(address, m.bare, dataplane.RetryAll)); receipt != nil {
			receipt.Then(acknowledge)
		} else {
			acknowledge(dataplane.Outcome{})
		}
	}
	p.inlet.Flush()
}

// noteAcknowledgements gives the node's publishes their outcomes, at the end of a run. The
// acknowledgement of a stored publish only promises that its hops have it by now, so it counts from
// now.
func (n *node) noteAcknowledgements() {
	p := &n.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	for a, at := range p.acks {
		a.outcome = wire.Accepted
		a.to = at
		if p.outboxDir != "" {
			a.to = n.world.now()
		}
	}
}

// checkAcknowledged checks that a publish has its acknowledgement once its hops are healthy, unless its node has
// stopped, or a route has gone.
func (w *world) checkAcknowledged(a *attempt) {
	isGone := func(r *route) bool { return r.pattern == feed && r.receiver == "" && a.contains(r.removed.to) }
	if a.outcome == wire.StateNone && !slices.ContainsFunc(w.settings[a.node].stops, a.overlaps) && !slices.ContainsFunc(w.routes, isGone) {
		w.violate(oneOutcome, "unacknowledged", a.message, "was never acknowledged")
	}
}

// feedBrokers routes the publishes of the first node to brokers, and perhaps to a subscriber.
// It returns the actions that publish.
func (g *generator) feedBrokers() (actions []func()) {
	actions = []func(){g.publish, g.publish, g.publish}
	if g.IntN(3) > 0 {
		g.add("outbox n1")
		actions = append(actions, g.restartWithBacklog, g.restartWithBacklog)
	}
	pick := oneOf(g, "", "", "pick=any", "pick=first")
	for _, queue := range []string{"/f1", "/f2", "/f3"}[:1+g.IntN(3)] {
		g.routes = append(g.routes, g.add("route n1", feed, "amqp://"+oneOf(g, g.brokers...)+queue, pick,
			g.maybe("timeout", "500ms", "3s"), g.maybe("retry", "0", "1", "3"), g.maybe("dead-letter", "DLQ2")))
	}
	if g.IntN(2) == 0 {
		g.add("receiver", name(&g.receivers, "r"), "n1", feed, g.maybe("tap"), g.appetite())
	}
	g.add("wait 1ms")
	return actions
}

func (g *generator) publish() {
	if g.IntN(6) == 0 { // Only a failed attempt shows whether a publish is sent again.
		g.add("answer", oneOf(g, g.brokers...), string(oneOf(g, reject, modify)), "n=1")
	}
	g.add("feed n1", oneOf(g, "n=1", "n=6", "n=40"), g.maybe("size", "1500"), g.maybe("handover"))
}

// restartWithBacklog restarts the first node while publishes wait in its outbox for a broker. A step that
// follows another at once may find records that are not written yet.
func (g *generator) restartWithBacklog() {
	fault := oneOf(g, "kill %s", "kill %s", "pause %s", "answer %s full", "answer %s ignore")
	g.add(fmt.Sprintf(fault, oneOf(g, g.brokers...)), oneOf(g, "for=2100ms", "for=7s"))
	for range 1 + g.IntN(3) {
		g.add("feed n1", oneOf(g, "n=1", "n=3", "n=6"), g.maybe("handover"))
		if g.IntN(4) > 0 {
			g.add("wait", oneOf(g, "1ms", "200ms"))
		}
		g.add(oneOf(g, "kill n1", "kill n1", "stop n1 grace=0s", "stop n1 grace=1s"), "for=0s")
		g.add("wait", oneOf(g, "200ms", "1100ms"))
	}
}
