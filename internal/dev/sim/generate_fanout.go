package sim

import (
	"slices"
	"strings"
)

// fanOutAddress is the address of the messages in a scenario of [generator.fanOut].
const fanOutAddress = "orders"

// fanOut writes a scenario in which an address fans out to names whose receivers come and go. It plays at
// one node, at the second of two, or in a cluster.
func (g *generator) fanOut() {
	g.setUpFanOut()
	actions := []func(){g.send, g.restartWorker, g.restartWorker}
	others := []func(){g.route, g.unroute, g.pause, g.answer, g.detach, g.kill, g.stop, g.competitor}
	if g.isCluster {
		actions = append(actions, g.leaveUnnoticed, g.leaveUnnoticed)
		others = append(others, g.partition, g.cutMembers)
	} else {
		others = append(others, g.cut, g.silence)
	}
	for _, action := range others {
		if g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	for range 3 + g.IntN(6) {
		oneOf(g, actions...)()
		if g.IntN(5) > 0 {
			g.add("wait", oneOf(g, "1ms", "200ms", "1100ms", "3s", "8s"))
		}
	}
}

func (g *generator) setUpFanOut() {
	g.addresses = []string{fanOutAddress}
	if g.isCluster {
		g.addMembers(3)
	} else {
		for range oneOf(g, 1, 1, 2) {
			g.addNode()
		}
		g.features["ring"] = false
		g.linkNodes()
	}
	g.setUpNames()
}

// setUpNames writes the table of the fan-out, and its clients.
func (g *generator) setUpNames() {
	g.add("broker", name(&g.brokers, "b"), g.appetite())
	g.setUpLetters()
	top := fanOutAddress
	if g.has("name above") {
		top = "work"
		pick := oneOf(g, "", "pick=first", "pick=any")
		g.lead(fanOutAddress, "route:"+top, pick)
		if pick != "" {
			g.leadToName(fanOutAddress, "other", pick, "order=1")
		}
	}
	g.leadToName(top, "jobs")
	for _, to := range []string{"audit", "index"}[:oneOf(g, 1, 1, 2)] {
		pattern := g.when("wildcards", oneOf(g, top, top+"*"), top)
		if g.IntN(5) == 0 {
			g.lead(pattern, oneOf(g, "amqp://b1/q1", "amqp://b1/q1", "null"))
		} else {
			g.leadToName(pattern, oneOf(g, to, to, g.when("topics", "topic:"+to, to)), oneOf(g, "", g.maybe("optional"), g.maybe("selector", "red")))
		}
	}
	if g.has("own receiver") {
		g.worker(top)
	}
	for _, target := range []string{"target=" + fanOutAddress, oneOf(g, "", "target="+fanOutAddress)} {
		s := g.add("sender", name(&g.senders, "s"), oneOf(g, "n1", g.node()), target, g.store())
		g.targets[s[1]] = s.text("target")
	}
	g.add("wait", oneOf(g, "1ms", "4s", "4s"))
	if g.IntN(2) == 0 {
		g.sources = append(g.sources, g.add("source n1 b1 in1", oneOf(g, "", "to="+fanOutAddress),
			g.maybe("prefetch", "1", "8"), g.maybe("detachWhenIdle")))
	}
}

// lead adds a route at the node that has the fan-out.
func (g *generator) lead(words ...string) { g.addRoute(g.nodes[len(g.nodes)-1], words...) }

// leadToName adds a route to a name. That name gets a receiver and perhaps a fallback, or it leads on to
// two names as a fan-out, a split or a failover.
func (g *generator) leadToName(pattern, to string, columns ...string) {
	address := to
	if !strings.HasPrefix(to, "topic:") {
		address = "route:" + to
	}
	g.lead(pattern, address, strings.Join(columns, " "), g.maybe("dead-letter", "DLQ2"))
	isLast := strings.ContainsAny(to, "-:")
	if !isLast && g.has("names below") && g.IntN(2) == 0 {
		pick := oneOf(g, "", "pick=first", "pick=any", "pick=any balance=weighted")
		g.leadToName(to, to+"-a", pick, g.maybe("when", "red"))
		g.leadToName(to, to+"-b", pick, g.maybe("when", "blue"))
		return
	}
	g.worker(to)
	if !isLast && g.IntN(3) == 0 {
		if g.IntN(2) == 0 {
			g.leadToName(to, to+"-spare", "fallback")
		} else {
			g.lead(to, oneOf(g, "amqp://b1/q2", "null"), "fallback")
		}
	}
}

// workersNode returns a node at which a receiver gets the copies of the fan-out.
func (g *generator) workersNode() string {
	if g.isCluster {
		return g.node()
	}
	return g.nodes[len(g.nodes)-1]
}

// worker attaches a receiver to a name, and perhaps a tap, which is no substitute for it.
func (g *generator) worker(address string) {
	g.attached = append(g.attached, g.add("receiver", name(&g.receivers, "r"), g.workersNode(), address,
		g.maybe("share"), oneOf(g, "", g.maybe("selector", colours[:]...)), g.when("appetites", g.appetite(), "")))
	if g.has("tap") && g.IntN(3) == 0 {
		g.add("receiver", name(&g.receivers, "r"), g.workersNode(), address, "tap")
	}
}

// competitor gives a name one more receiver.
func (g *generator) competitor() { g.worker(oneOf(g, g.attached...)[3]) }

// restartWorker sends messages while a receiver is away.
func (g *generator) restartWorker() {
	i := g.IntN(len(g.attached))
	if g.IntN(2) == 0 {
		g.send()
	}
	g.add(oneOf(g, "detach", "kill"), g.attached[i][1])
	if g.IntN(4) > 0 {
		g.add("wait", oneOf(g, "1ms", "1100ms"))
	}
	g.send()
	g.replaceWorker(i)
}

// leaveUnnoticed detaches a receiver while its member is silent, so that the others still send it copies.
func (g *generator) leaveUnnoticed() {
	i := g.IntN(len(g.attached))
	r := g.attached[i]
	for _, other := range g.nodes {
		if other != r[2] {
			g.add("silence", other, "with="+r[2], "for=600ms")
		}
	}
	g.send()
	g.add("detach", r[1])
	g.replaceWorker(i)
}

// replaceWorker waits, and then mostly attaches a receiver like one that has left.
func (g *generator) replaceWorker(i int) {
	g.add("wait", oneOf(g, "1ms", "200ms", "2100ms", "2100ms", "12s", g.when("long waits", "40s", "2100ms")))
	if g.IntN(6) > 0 {
		r := slices.Clone(g.attached[i])
		r[1] = name(&g.receivers, "r")
		r[2] = g.workersNode()
		g.attached[i] = g.add(r...)
	}
}
