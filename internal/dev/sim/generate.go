package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// addresses are the names that messages are sent to.
var addresses = []string{"orders", "jobs", "eu/x", "eu/y/z", "topic:news", "via/b1"}

// generator writes a scenario. Each seed enables a random subset of the features (swarm testing). A
// bug that needs three features many times over would be rare in a scenario that has a little of
// everything.
type generator struct {
	*rand.Rand
	features map[string]bool // decided when they are first asked for
	share    float64         // the fraction of features that are enabled
	steps    Scenario

	hasStores    bool     // most senders have a store
	isCluster    bool     // all nodes are members
	members      []string // the nodes that share their table
	lenientNodes uint64   // has one bit for each node, which makes it lenient

	nodes, brokers, senders, receivers, addresses []string
	targets                                       map[string]string // the target of each sender
	routes, sources, attached                     []Step
	// total size of all messages, to bound the cost
	bytes int
}

// Generate returns the scenario of a seed. Three seeds in 16 are clusters, one is a network, a quarter test link
// routes, and a sixteenth compare runs with and without optional routes. Three in 32 have publishes.
// A sixteenth each have a source that reads a topic, a carrier, and failovers. In another eighth,
// most scenarios end with a queue whose broker cannot send a message. One seed in 32 has a large group,
// and one has requests and replies.
// A third of the clusters, and a sixteenth of all seeds besides, have a fan-out whose receivers restart.
// In a quarter of the seeds, most senders have a store.
func Generate(seed uint64) Scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), features: map[string]bool{}, targets: map[string]string{}}
	g.share = oneOf(g, 0.15, 0.3, 0.5, 0.7)
	g.lenientNodes = rand.NewPCG(seed, 2).Uint64() &^ rand.NewPCG(seed, 1).Uint64()
	g.hasStores = seed/32%4 == 1
	if seed%64 == 60 {
		g.pulling()
		return g.steps
	}
	if isNetwork(seed) {
		g.network()
		return g.steps
	}
	g.isCluster = seed%4 == 0
	if seed%16 == 4 || seed%32 == 17 || seed%32 == 27 {
		g.fanOut()
		return g.steps
	}
	if g.isCluster {
		g.cluster()
		return g.steps
	}
	if seed%4 == 2 {
		g.links()
		return g.steps
	}
	if seed%16 == 3 {
		g.watched()
		return g.steps
	}
	if seed%32 == 11 {
		g.crowd()
		return g.steps
	}
	if seed%32 == 29 {
		g.calls()
		return g.steps
	}
	if seed%16 == 7 {
		g.features["renewal"] = true
	}
	g.setUp()
	actions := []func(){g.send, g.send, g.send}
	if seed%8 == 5 {
		actions = append(actions, g.feedBrokers()...)
	}
	if seed%16 == 15 {
		actions = append(actions, g.failover, g.failover, g.takeover, g.takeover, g.illNode)
	}
	if seed%16 == 7 {
		publish := g.subscribe()
		actions = append(actions, publish, publish, publish)
	}
	if seed%16 == 9 {
		reroute := g.carry()
		actions = append(actions, reroute, reroute, reroute)
	}
	for _, action := range []func(){
		g.route, g.unroute, g.drain, g.receiver, g.sender, g.source, g.unsource,
		g.pause, g.pause, g.answer, g.answer, g.refuse, g.detach, g.kill, g.stop, g.restarts, g.cut, g.silence,
		g.outage, g.rejection, g.withdrawal,
	} {
		if g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	for range 4 + g.IntN(20) {
		oneOf(g, actions...)()
		if g.IntN(4) > 0 { // Otherwise the next step races with this one.
			g.add("wait", oneOf(g, "1ms", "1ms", "30ms", "200ms", "1100ms", "3s", g.when("long waits", "25s", "1ms")))
		}
	}
	if g.hasStores {
		oneOf(g, g.replaceDeadHop, g.slowWorker)()
	} else if g.IntN(4) == 0 {
		g.lateReceiver()
	} else if seed%8 == 1 {
		g.poison()
	}
	return g.steps
}

func oneOf[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) has(feature string) bool {
	if _, ok := g.features[feature]; !ok {
		g.features[feature] = g.Float64() < g.share
	}
	return g.features[feature]
}

// when chooses between two values by a feature.
func (g *generator) when(feature, with, without string) string {
	if g.has(feature) {
		return with
	}
	return without
}

// maybe returns an option with one of the values, or "". If the seed enables the option, it is
// returned half of the time.
func (g *generator) maybe(key string, values ...string) string {
	if !g.has(key) || g.IntN(2) == 0 {
		return ""
	}
	if len(values) == 0 {
		return key
	}
	return key + "=" + oneOf(g, values...)
}

// add appends a step. An argument may be empty, or hold several words.
func (g *generator) add(words ...string) Step {
	s := Step(strings.Fields(strings.Join(words, " ")))
	g.steps = append(g.steps, s)
	return s
}

// edit appends a step that changes a node's table. In a cluster, each member gets that step.
func (g *generator) edit(verb, node string, words ...string) (s Step) {
	for _, other := range g.nodes {
		if other == node || (slices.Contains(g.members, node) && slices.Contains(g.members, other)) {
			s = g.add(verb, other, strings.Join(words, " "))
		}
	}
	return s
}

// addRoute adds a route that a later step may delete.
func (g *generator) addRoute(node string, words ...string) {
	g.routes = append(g.routes, g.edit("route", node, words...))
}

// leniency returns the option that makes the latest node lenient, or "".
func (g *generator) leniency() string {
	if g.lenientNodes>>len(g.nodes)&1 == 0 {
		return ""
	}
	return "lenient"
}

// name adds a name such as r3 to a list.
func name(list *[]string, letter string) string {
	*list = append(*list, fmt.Sprint(letter, len(*list)+1))
	return (*list)[len(*list)-1]
}

func (g *generator) setUp() {
	for range 1 + g.IntN(3) {
		g.addresses = append(g.addresses, oneOf(g, addresses...))
	}
	for range oneOf(g, 1, 1, 1, 2, 2, 3) {
		g.addNode()
	}
	for range oneOf(g, 1, 1, 2) {
		g.add("broker", name(&g.brokers, "b"), g.appetite(), g.maybe("relay"), g.maybe("limit", "3"))
	}
	g.renewals(g.nodes...)
	g.linkNodes()
	g.setUpLetters()
	g.setUpTable()
	for range 1 + g.IntN(4) {
		g.receiver()
	}
	for range 1 + g.IntN(2) {
		g.sender()
	}
	g.add("wait 1ms")
	if g.IntN(5) < 2 {
		g.source()
	}
}

func (g *generator) addNode(options ...string) {
	g.add("node", name(&g.nodes, "n"), oneOf(g, "", "credit=4", "credit=16", "credit=16"), g.maybe("queue", "4", "20"),
		g.when("memory", "memory=16", ""), g.maybe("frame", "512", "4096"), g.maybe("timeout", "2s", "10s"),
		g.maybe("routeWait", "0s", "1s"), g.maybe("deadLetter", "DLQ"), g.leniency(), strings.Join(options, " "))
}

// setUpLetters gives the names of dead letters a receiver or a route.
func (g *generator) setUpLetters() {
	for _, letters := range []struct{ feature, name string }{{"deadLetter", "DLQ"}, {"dead-letter", "DLQ2"}} {
		if g.has(letters.feature) && g.IntN(2) == 0 {
			g.add("receiver", name(&g.receivers, "r"), g.node(), letters.name, g.appetite())
		} else if g.has(letters.feature) {
			g.addRoute(g.node(), letters.name, "amqp://"+oneOf(g, slices.Concat(g.brokers, g.dialledNodes())...)+"/dead")
		}
	}
}

func (g *generator) setUpTable() {
	for range oneOf(g, 0, 0, 1, 2, 4) {
		g.route()
	}
	if g.has("match") && g.IntN(3) == 0 {
		g.edit("match", g.node(), "first")
	}
}

// dialledNodes returns the nodes that a route may lead to. The manual forbids a route to a member's address.
func (g *generator) dialledNodes() []string {
	if g.isCluster {
		return nil
	}
	return g.nodes
}

// onward returns an address at which a message is routed again: another node, or a name in a cluster.
func (g *generator) onward() string {
	if g.isCluster {
		return "route:" + g.address()
	}
	return "amqp://" + g.node() + oneOf(g, "", "/"+g.address())
}

// linkNodes makes a chain of the nodes, or a ring.
func (g *generator) linkNodes() {
	for i, from := range g.nodes {
		if len(g.nodes) == 1 || (i == len(g.nodes)-1 && !g.has("ring")) {
			return
		}
		hop := "amqp://" + g.nodes[(i+1)%len(g.nodes)]
		for _, address := range g.addresses {
			route := oneOf(g, address+" "+hop, address+" "+hop+"/"+address, "* "+hop, "* "+hop+"/$1")
			g.addRoute(from, route, g.maybe("fallback"))
		}
	}
}

func (g *generator) node() string    { return oneOf(g, g.nodes...) }
func (g *generator) address() string { return oneOf(g, g.addresses...) }
func (g *generator) consumer() string {
	return oneOf(g, oneOf(g, g.receivers...), oneOf(g, g.receivers...), oneOf(g, g.brokers...))
}
func (g *generator) anybody() string { return oneOf(g, g.consumer(), g.node(), oneOf(g, g.senders...)) }
func (g *generator) lasting() string {
	return "for=" + oneOf(g, "50ms", "600ms", "1300ms", "2100ms", "7s", g.when("long faults", "200s", "3s"))
}

func (g *generator) appetite() string {
	return oneOf(g, "credit=1", "credit=1", "credit=3", "", "credit=200") + " " + oneOf(g, "", "", "delay=1ms", "delay=40ms", "delay=400ms")
}

func (g *generator) receiver() {
	at := oneOf(g, g.node(), g.nodes[len(g.nodes)-1])
	g.attached = append(g.attached, g.add("receiver", name(&g.receivers, "r"), at, g.address(),
		oneOf(g, g.maybe("share"), g.maybe("share"), g.maybe("tap")), g.maybe("selector", colours[:]...), g.appetite(), g.maybe("default-released")))
}

// entrance returns a node and an address to send messages to. Most such addresses have a receiver.
func (g *generator) entrance() (node, address string) {
	r := oneOf(g, g.attached...)
	return oneOf(g, r[2], r[2], "n1", g.node()), oneOf(g, r[3], r[3], g.address())
}

func (g *generator) sender() {
	node, address := g.entrance()
	s := g.add("sender", name(&g.senders, "s"), node, oneOf(g, "", "target="+address), g.store())
	g.targets[s[1]] = s.text("target")
}

func (g *generator) route() {
	pattern := oneOf(g, g.address(), g.address(), g.when("wildcards", oneOf(g, "*", "eu/%", "eu/*"), g.address()))
	hop := "amqp://" + oneOf(g, g.brokers...)
	address := oneOf(g, hop+"/q1", hop+"/q2", hop+"/$0", hop, g.onward(),
		g.when("null", "null", hop+"/q1"), g.when("aliases", oneOf(g, "route:"+g.address(), "topic:news"), hop+"/q2"))
	if g.has("dynamic-host") && slices.Contains(g.addresses, "via/b1") && g.IntN(2) == 0 {
		pattern = "via/%"
		address = "amqp://$1/q1"
	}
	if strings.ContainsAny(pattern, "*%") && g.has("encode") && g.IntN(2) == 0 {
		address = hop + "/$1 encode=percent"
	}
	if g.has("globs") && !strings.Contains(address, "$1") && g.IntN(2) == 0 {
		pattern = oneOf(g, slices.Sorted(maps.Keys(globs))...)
	}
	pick := g.maybe("pick", "any", "first")
	if pick == "pick=any" {
		pick += " " + oneOf(g, "", "balance=round-robin", "balance=weighted weight=3", "balance=hash", "balance=hash hash-key=colour")
	}
	g.addRoute(g.node(), pattern, address, pick, g.maybe("order", "1", "2"),
		oneOf(g, g.maybe("selector", colours[:]...), g.maybe("when", colours[:]...)), oneOf(g, g.maybe("fallback"), g.maybe("optional"), ""),
		g.maybe("timeout", "500ms", "3s"), g.maybe("retry", "0", "1", "3"), g.maybe("dead-letter", "DLQ2"),
		oneOf(g, g.maybe("capabilities", "queue"), g.maybe("durability", "configuration"), g.maybe("note", "x")))
}

func (g *generator) unroute() {
	if len(g.routes) > 0 {
		r := oneOf(g, g.routes...)
		g.edit("unroute", r[1], r[2], r[3])
	}
}

func (g *generator) drain() {
	g.add("drain", g.node(), "amqp://"+oneOf(g, oneOf(g, g.brokers...)+oneOf(g, "", "/q1"), g.node()), g.lasting())
}

func (g *generator) source() {
	node, address := g.entrance()
	s := g.add("source", node, oneOf(g, g.brokers...), oneOf(g, "in1", "in2"), oneOf(g, "", "to="+address, "to="+address),
		g.maybe("prefetch", "1", "8"), g.maybe("detachWhenIdle"), oneOf(g, "", "declared"))
	g.sources = append(g.sources, s)
	if g.has("returns") && g.IntN(2) == 0 { // Messages enter the queue through a hop.
		g.addRoute(oneOf(g, node, g.node()), g.address(), "amqp://"+s[2]+"/"+s[3])
	}
	g.add("fill", s[2], s[3], g.messages(true))
}

func (g *generator) unsource() {
	if len(g.sources) > 0 {
		g.add("unsource", strings.Join(oneOf(g, g.sources...)[1:4], " "))
	}
}

func (g *generator) send() {
	if len(g.sources) > 0 && g.IntN(3) > 0 {
		s := oneOf(g, g.sources...)
		g.add("fill", s[2], s[3], g.messages(true))
		return
	}
	s := oneOf(g, g.senders...)
	g.add("send", s, g.messages(g.targets[s] == "" || (g.has("to") && g.IntN(3) == 0)), g.maybe("settled"), oneOf(g, "", "", g.maybe("leave")))
}

// messages returns the options for a burst of messages.
func (g *generator) messages(withTo bool) string {
	n := oneOf(g, 1, 2, 6, 15, 40)
	size := 0
	to := ""
	if g.has("large") && g.has("memory") && g.bytes < 16<<20 && g.IntN(3) == 0 {
		size = 300_000
	} else if g.has("streams") && g.bytes < 4<<20 && g.IntN(3) == 0 {
		n = min(n, 2)
		size = oneOf(g, 1_100_000, 1_100_000, 2_500_000)
	} else if g.has("frames") {
		size = oneOf(g, 0, 1500)
	}
	if withTo {
		to = "to=" + oneOf(g, g.address(), strings.Join(g.addresses, ","))
	}
	options := fmt.Sprint("n=", n, " ", to, " ", g.maybe("ttl", "100ms", "3s"), " ", g.maybe("priority", "0", "9"))
	g.bytes += n * size
	if size > 0 {
		options += fmt.Sprint(" size=", size)
	}
	return options
}

func (g *generator) pause()  { g.add("pause", g.consumer(), g.lasting()) }
func (g *generator) refuse() { g.add("refuse", oneOf(g, g.brokers...), g.lasting()) }
func (g *generator) detach() {
	g.add("detach", oneOf(g, g.consumer(), g.consumer(), oneOf(g, g.senders...)))
}
func (g *generator) kill() { g.add("kill", g.anybody(), g.lasting()) }

func (g *generator) answer() {
	how := oneOf(g, release, release, modify, undeliverable, reject, mimic, full, ignore, choke, spit)
	g.add("answer", g.consumer(), string(how), oneOf(g, "n=1", "n=4", g.lasting()))
}

func (g *generator) stop() {
	g.add("stop", g.node(), g.maybe("grace", "0s", "1s"), oneOf(g, "for=0s", g.lasting()))
}

// outage takes a hop down for longer than the timeouts, while it has messages.
func (g *generator) outage() {
	node, address := g.entrance()
	hop := oneOf(g, g.brokers...)
	sender := name(&g.senders, "s")
	g.addRoute(node, address, "amqp://"+hop+"/q1", g.maybe("pick", "any", "first"))
	g.add("sender", sender, node)
	g.add("send", sender, "n=6 to="+address)
	g.add("wait 1ms")
	g.add(oneOf(g, "kill", "kill", "silence"), hop, "for=12s")
	g.add("wait", oneOf(g, "1ms", "12s"))
}

// failover sends to a group whose standby is a hop, or a name with several hops. Other routes may
// lead to the same hops.
func (g *generator) failover() {
	node := g.node()
	sender := name(&g.senders, "s")
	address := "to-" + sender
	standby := "standby-" + sender
	hop := func() string { return "amqp://" + oneOf(g, g.brokers...) + "/" + oneOf(g, "q1", "q2", "q3") }
	route := func(words ...string) { g.addRoute(node, words...) }
	pick := oneOf(g, "pick=first", "pick=any")
	route(address, oneOf(g, "amqp://absent/q1", hop()), pick)
	spare := hop()
	route(address, oneOf(g, "route:"+standby, spare), pick, "order=1")
	route(standby, spare)
	for range 1 + g.IntN(2) {
		route(standby, hop(), oneOf(g, "", "", "", "optional"))
	}
	for range g.IntN(3) {
		route(address+"*", oneOf(g, spare, hop()), oneOf(g, "", "", "optional", "optional timeout=500ms", "pick=first", "pick=first"))
	}
	g.add("sender", sender, node, "target="+address)
	g.add("answer", oneOf(g, g.brokers...), string(oneOf(g, release, release, reject)), oneOf(g, "n=1", "n=4"))
	g.add("send", sender, g.messages(false))
}

// rejection has a receiver reject a pulled message while nothing else changes.
func (g *generator) rejection() {
	r := oneOf(g, g.attached...)
	broker := oneOf(g, g.brokers...)
	g.add("source", r[2], broker, "in3")
	g.add("wait 30ms")
	g.add("answer", r[1], string(oneOf(g, reject, mimic)), "n=4")
	g.add("fill", broker, "in3", "to="+r[3])
	g.add("wait 1100ms")
}

// withdrawal ends the link of a source while its messages wait for a receiver's credit.
func (g *generator) withdrawal() {
	node, address := g.entrance()
	broker := oneOf(g, g.brokers...)
	slow := name(&g.receivers, "r")
	g.add("receiver", slow, node, address, g.maybe("share"), "credit=1 delay=400ms")
	g.add("source", node, broker, "in5", "to="+address, oneOf(g, "", "declared"))
	g.add("fill", broker, "in5", "n=6")
	g.add("wait 200ms")
	g.add(oneOf(g, "unsource "+node+" "+broker+" in5", "kill "+broker+" for=2100ms", "detach "+broker))
}

// lateReceiver pauses a source under a wildcard route, which has served another address before. The
// address of the refused message then gets a receiver. This ends a scenario, because most steps end a pause.
func (g *generator) lateReceiver() {
	node := g.nodes[len(g.nodes)-1]
	broker := oneOf(g, g.brokers...)
	first := name(&g.receivers, "r")
	g.add("receiver", first, node, "stock", g.maybe("share"))
	g.add("route", node, "us/* route:stock")
	g.add("source", node, broker, "in4")
	g.add("fill", broker, "in4", "to=us/x")
	g.add("wait 3s")
	g.add("answer", first, string(reject), "n=4")
	g.add("fill", broker, "in4", "to=us/y")
	g.add("wait 1100ms")
	g.add("receiver", name(&g.receivers, "r"), node, "us/y", g.maybe("share"))
}

// restarts shuts one node down gracefully, several times.
func (g *generator) restarts() {
	node := g.node()
	for range 4 {
		g.add("stop", node, "for=0s")
		g.add("wait", oneOf(g, "1100ms", "3s"))
	}
}

func (g *generator) cut() {
	g.add("cut", g.anybody(), g.maybe("with", g.nodes...), fmt.Sprint("after=", g.IntN(oneOf(g, 1, 100, 1000, 5000, g.bytes+1))))
}

func (g *generator) silence() {
	g.add("silence", g.anybody(), g.maybe("with", g.nodes...), g.maybe("dead"), g.lasting())
}
