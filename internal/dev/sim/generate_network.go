package sim

import "slices"

func isNetwork(seed uint64) bool { return seed%16 == 12 }

// network writes a scenario of routers that forward to each other, and whose receivers restart or change site.
func (g *generator) network() {
	g.setUpNetwork()
	actions := []func(){g.send, g.restartUnderTraffic, g.restartUnderTraffic, g.restartUnderTraffic}
	others := []func(){g.pause, g.answer, g.detach, g.kill, g.stop, g.cut, g.silence, g.unroute, g.blockHub}
	if len(g.members) == 0 {
		others = append(others, g.route)
	}
	for _, action := range others {
		if g.has("faults") && g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	for range 2 + g.IntN(4) {
		oneOf(g, actions...)()
		g.add("wait", oneOf(g, "1ms", "200ms", "1100ms", "3s", "8s", "14s"))
	}
}

func (g *generator) setUpNetwork() {
	g.addresses = []string{"orders", "jobs"}[:oneOf(g, 1, 1, 2)]
	link := oneOf(g, g.linkHub, g.linkHub, g.linkChain, g.linkRing)
	isHubCluster := g.IntN(3) == 0
	if isHubCluster {
		g.addMembers(2)
	} else {
		g.addNode()
	}
	for range 2 {
		g.addNode(oneOf(g, "", "delay=1ms", "delay=40ms", "delay=300ms"))
	}
	g.add("broker", name(&g.brokers, "b"))
	if g.has("deadLetter") {
		g.add("receiver", name(&g.receivers, "r"), g.node(), "DLQ")
	}
	for _, address := range g.addresses {
		for _, node := range link(address) {
			g.attached = append(g.attached, g.add("receiver", name(&g.receivers, "r"), node, address,
				g.maybe("share"), oneOf(g, "", "", g.maybe("selector", colours[:]...)), g.when("appetites", g.appetite(), "")))
		}
	}
	for range 1 + g.IntN(2) {
		target := "target=" + g.address()
		s := g.add("sender", name(&g.senders, "s"), g.node(), oneOf(g, target, target, target, ""), g.store())
		g.targets[s[1]] = s.text("target")
	}
	g.add("wait", oneOf(g, "1ms", "4s", "4s"))
	if g.IntN(4) == 0 {
		g.sources = append(g.sources, g.add("source", g.node(), "b1 in1 to="+g.address(), g.maybe("prefetch", "1", "8")))
	}
}

// hub returns the first router of a network, or any of its members.
func (g *generator) hub() string { return oneOf(g, g.nodes[:len(g.nodes)-2]...) }

// sites returns the other two routers.
func (g *generator) sites() (east, west string) {
	return g.nodes[len(g.nodes)-2], g.nodes[len(g.nodes)-1]
}

// forward adds a route for an address from one router to another, with or without a name.
func (g *generator) forward(from, to, address string) {
	g.addRoute(from, address, "amqp://"+to+oneOf(g, "", "", "/"+address))
}

// forwardByDefault is forward, or gives a router without one a default route.
func (g *generator) forwardByDefault(from, to, address string) {
	switch {
	case slices.ContainsFunc(g.routes, func(r Step) bool {
		return r[2] == "*" && (r[1] == from || slices.Contains(g.members, r[1]) && slices.Contains(g.members, from))
	}):
	case g.IntN(3) == 0:
		g.forward(from, to, address)
	default:
		g.addRoute(from, "*", "amqp://"+to, oneOf(g, "", "fallback"))
	}
}

// linkHub leads an address from the sites to the hub, and from there to one site, to both, or to either. The one
// site may have an audit beside it. Like linkChain and linkRing, it returns the nodes at which the address needs a receiver.
func (g *generator) linkHub(address string) []string {
	east, west := g.sites()
	g.forwardByDefault(east, g.hub(), address)
	g.forwardByDefault(west, g.hub(), address)
	switch g.IntN(6) {
	case 0:
		pick := oneOf(g, "pick=first", "pick=any")
		g.addRoute(g.hub(), address, "amqp://"+east, pick)
		g.addRoute(g.hub(), address, "amqp://"+west, pick)
		return []string{east, west}
	case 1, 2:
		g.forward(g.hub(), east, address)
		g.forward(g.hub(), west, address)
		return []string{east, west}
	}
	g.forward(g.hub(), west, address)
	if g.IntN(2) == 0 {
		g.addRoute(g.hub(), address, "amqp://b1/audit", oneOf(g, "", "", "optional"))
	}
	return []string{west, g.hub()}[:oneOf(g, 1, 1, 2)]
}

func (g *generator) linkChain(address string) []string {
	east, west := g.sites()
	g.forwardByDefault(east, g.hub(), address)
	g.forwardByDefault(g.hub(), west, address)
	return []string{west, g.hub()}[:oneOf(g, 1, 1, 2)]
}

func (g *generator) linkRing(address string) []string {
	east, west := g.sites()
	g.linkChain(address)
	g.forwardByDefault(west, east, address)
	return []string{west, east, g.hub()}[:oneOf(g, 1, 2, 3, 3)]
}

// restartUnderTraffic sends steadily while a receiver leaves, and mostly comes back at the same router.
func (g *generator) restartUnderTraffic() {
	i := g.IntN(len(g.attached))
	pause := oneOf(g, "7ms", "50ms", "170ms")
	send := func() { g.add("send", oneOf(g, g.senders...), "to="+g.attached[i][3]) }
	if s := oneOf(g, g.senders...); g.targets[s] != "" {
		to := g.when("to", "to="+g.targets[s], "")
		send = func() { g.add("send", s, "n=3", to) }
	}
	if len(g.sources) > 0 && g.IntN(2) == 0 {
		send = func() { g.add("fill b1 in1 n=3") }
	}
	trickle := func(n int) {
		for range n {
			send()
			g.add("wait", pause)
		}
	}
	trickle(g.IntN(3))
	g.add(oneOf(g, "detach", "kill"), g.attached[i][1])
	trickle(1 + g.IntN(4))
	g.add("wait", oneOf(g, "0s", "0s", "200ms", "2100ms", "12s"))
	if g.IntN(8) > 0 {
		r := slices.Clone(g.attached[i])
		r[1] = name(&g.receivers, "r")
		r[2] = oneOf(g, r[2], r[2], r[2], g.when("moves", g.node(), r[2]))
		g.attached[i] = g.add(r...)
	}
	trickle(1 + g.IntN(4))
}

// blockHub keeps a site from dialling the hub.
func (g *generator) blockHub() {
	_, west := g.sites()
	hub := g.hub()
	g.add("block", hub, "with="+west, g.lasting())
	g.add("cut", hub, "with="+west, "for=0s")
}
