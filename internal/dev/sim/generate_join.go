package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// joinGenerator writes the scenario of one router, which is the hub, and then spreads the clients
// over the hub and its sites. So the embedded generator's nodes are only the hub or its members.
type joinGenerator struct {
	*generator
	sites []string
}

// GenerateJoin returns the scenario of a hub with up to four sites. These have seeds of their own.
// Only the even ones have faults of nodes and lines. A third have a fan-out whose receivers restart.
func GenerateJoin(seed uint64) Scenario {
	g := joinGenerator{generator: &generator{
		Rand: rand.New(rand.NewPCG(seed, 3)), features: map[string]bool{}, targets: map[string]string{},
		isCluster: true, hasStores: seed/6%4 == 1,
	}}
	g.share = oneOf(g.generator, 0.15, 0.3, 0.5, 0.7)
	g.features["match"] = false // The model does not know in which order the hub learns of receivers.
	g.addNodes()
	actions := []func(){g.send, g.trickle, g.restartUnderTraffic}
	if seed%3 == 0 {
		g.addresses = []string{fanOutAddress}
		g.setUpNames()
		actions = append(actions, g.restartWorker)
	} else {
		g.setUpClients()
	}
	for _, action := range []func(){g.route, g.unroute, g.drain, g.memberReceiver, g.sender, g.pause, g.answer, g.detach} {
		if g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	if seed%2 == 0 {
		actions = append(actions, slices.Repeat([]func(){g.outageUnderTraffic}, 1+len(actions)/2)...)
	}
	for range 2 + g.IntN(6) {
		oneOf(g.generator, actions...)()
		g.add("wait", oneOf(g.generator, "1ms", "200ms", "1100ms", "3s", "8s", "14s"))
	}
	g.spreadClients()
	return g.steps
}

// addNodes starts the hub and its sites, which have the same limits. Each may be a cluster of two.
func (j *joinGenerator) addNodes() {
	g := j.generator
	limits := fmt.Sprint(oneOf(g, "", "credit=16"), " ", g.maybe("timeout", "10s", "30s"), " ", g.maybe("routeWait", "0s", "1s"))
	options := fmt.Sprint(limits, " ", g.maybe("deadLetter", "DLQ"), " ", g.maybe("lenient"))
	if g.IntN(4) == 0 {
		g.add("member", name(&g.nodes, "n"), options)
		g.add("member", name(&g.nodes, "n"), options)
		g.members = slices.Clone(g.nodes)
	} else {
		g.add("hub", name(&g.nodes, "n"), options)
	}
	for i := range oneOf(g, 1, 2, 2, 3, 4) {
		line := oneOf(g, "", "delay=1ms", "delay=40ms", "delay=300ms")
		cluster := oneOf(g, "", "", "", "", "", fmt.Sprint("of=c", i+1))
		for range 1 + min(len(cluster), 1) {
			failover := ""
			if len(g.members) > 0 {
				failover = oneOf(g, "", "failover")
			}
			g.add("site", name(&j.sites, "e"), g.node(), limits, line, cluster, failover)
		}
	}
	g.add("wait", oneOf(g, "1ms", "15s", "15s", "15s"))
}

func (j *joinGenerator) setUpClients() {
	g := j.generator
	for range oneOf(g, 1, 1, 2) {
		g.addresses = append(g.addresses, oneOf(g, "orders", "orders", "jobs", "eu/x", "topic:news"))
	}
	g.add("broker", name(&g.brokers, "b"))
	g.setUpLetters()
	g.setUpTable()
	for range 1 + g.IntN(4) {
		g.attach(g.node())
	}
	for range 2 + g.IntN(2) {
		g.sender()
	}
	g.add("wait", oneOf(g, "1ms", "4s", "4s"))
	if g.IntN(6) == 0 {
		g.sources = append(g.sources, g.add("source", g.node(), "b1 in1 to="+g.address(), g.maybe("prefetch", "1", "8")))
	}
}

// spreadClients moves each client to any node. Some sites then list the scenario's names one by one.
func (j *joinGenerator) spreadClients() {
	g := j.generator
	names := slices.Clone(addresses) // The probes use these.
	node := oneOf(g, j.sites...)
	for _, s := range g.steps {
		if s[0] == "receiver" || s[0] == "sender" {
			node = oneOf(g, node, g.node(), oneOf(g, j.sites...), oneOf(g, j.sites...))
			s[2] = node
		}
		if s[0] == "receiver" {
			names = append(names, s[3])
		}
	}
	slices.Sort(names)
	for i, s := range g.steps {
		if s[0] == "site" && g.IntN(3) == 0 {
			g.steps[i] = append(s, "names="+strings.Join(slices.Compact(slices.Clone(names)), ","))
		}
	}
}

// outageUnderTraffic sends steadily while the hub, a site or the line between them fails. Half of the
// faults are brief. Sometimes a second fault or a receiver's restart falls into the first.
func (j *joinGenerator) outageUnderTraffic() {
	g := j.generator
	g.sendEverywhere()
	g.add("wait", oneOf(g, "0s", "1ms", "200ms", "1100ms"))
	if g.IntN(2) == 0 {
		j.fault(oneOf(g, "for=0s", "for=600ms", "for=2s", "for=2s"))
		g.trickleEvery(oneOf(g, "300ms", "1100ms"))
		return
	}
	j.fault(oneOf(g, "for=7s", "for=13s", "for=13s", "for=28s"))
	g.trickleEvery(oneOf(g, "1100ms", "1700ms"))
	switch g.IntN(6) {
	case 0:
		j.fault(g.apart())
	case 1:
		g.restartUnderTraffic()
	}
	g.trickleEvery(oneOf(g, "300ms", "1700ms"))
}

// fault cuts or freezes a line, or freezes, stops or kills a node.
func (j *joinGenerator) fault(lasting string) {
	g := j.generator
	site := oneOf(g, j.sites...)
	node := oneOf(g, site, g.node())
	switch g.IntN(7) {
	case 0, 1:
		for _, hub := range oneOf(g, g.nodes, []string{g.node()}) {
			g.add("block", hub, "with="+site, g.maybe("hangup"), lasting)
			g.add("cut", hub, "with="+site, "for=0s")
		}
	case 2:
		g.add("silence", site, "with="+g.node(), g.maybe("dead"), lasting)
	case 3:
		g.add("silence", node, g.maybe("dead"), lasting)
	case 4:
		g.add("kill", node, lasting)
	default:
		g.add("stop", node, g.maybe("grace", "0s", "1s"), lasting)
	}
}
