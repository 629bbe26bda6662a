package sim

import (
	"fmt"
	"slices"
	"strings"
)

// clusterSize is the number of members, each of which has one of the first senders.
const clusterSize = 3

// cluster writes a scenario of three members with one table.
func (g *generator) cluster() {
	g.setUpCluster()
	actions := []func(){g.send, g.send, g.sendEverywhere, g.trickle, g.partition}
	for _, action := range []func(){
		g.partition, g.block, g.amnesia, g.cutMembers, g.restartMember, g.restartMembers, g.replace, g.remove, g.jam,
		g.memberReceiver, g.sender, g.memberSource, g.pause, g.answer, g.detach, g.route, g.unroute, g.failover,
	} {
		if g.Float64() < g.share {
			actions = append(actions, action)
		}
	}
	for range 4 + g.IntN(12) {
		oneOf(g, actions...)()
		if g.IntN(5) > 0 {
			g.add("wait", oneOf(g, "1ms", "200ms", "1100ms", "3s", "8s", "14s", g.when("long waits", "40s", "1ms")))
		}
	}
}

func (g *generator) setUpCluster() {
	for range 1 + g.IntN(2) {
		g.addresses = append(g.addresses, oneOf(g, oneOf(g, addresses...), oneOf(g, addresses...), "topic:news"))
	}
	g.addMembers(clusterSize)
	g.add("broker", name(&g.brokers, "b"))
	g.setUpLetters()
	g.setUpTable()
	for _, node := range g.nodes {
		g.attach(node)
		s := g.add("sender", name(&g.senders, "s"), node, oneOf(g, "", "target="+g.address()), g.store())
		g.targets[s[1]] = s.text("target")
	}
	for range g.IntN(3) {
		g.memberReceiver()
	}
	g.add("wait", oneOf(g, "1ms", "1100ms", "4s", "4s"))
}

func (g *generator) addMembers(n int) {
	options := fmt.Sprint(oneOf(g, "forgetAfter=0s", "forgetAfter=4s", "forgetAfter=4s", ""), " ", oneOf(g, "", "credit=16"), " ",
		g.maybe("timeout", "2s", "10s"), " ", g.maybe("routeWait", "0s", "1s"), " ", g.maybe("deadLetter", "DLQ"))
	for range n {
		g.add("member", name(&g.nodes, "n"), options, g.leniency())
	}
	g.members = slices.Clone(g.nodes)
}

// maxClusterReceivers bounds the cost of the model, which tries each subset of the unreachable
// receivers.
const maxClusterReceivers = 7

func (g *generator) memberReceiver() {
	if len(g.receivers) < maxClusterReceivers {
		g.attach(g.node())
	}
}

// memberSource adds a source. All members get that of the queue in2, as they do from one configuration file.
func (g *generator) memberSource() {
	g.source()
	s := g.sources[len(g.sources)-1]
	for _, member := range g.members {
		if s[3] == "in2" && member != s[1] {
			g.add(slices.Concat([]string{"source", member}, s[2:])...)
		}
	}
}

func (g *generator) attach(node string) {
	g.attached = append(g.attached, g.add("receiver", name(&g.receivers, "r"), node, g.address(),
		oneOf(g, "", g.maybe("share"), g.maybe("share"), g.maybe("tap")), g.maybe("selector", colours[:]...), g.when("appetites", g.appetite(), "")))
}

func (g *generator) sendEverywhere() {
	for _, s := range g.senders[:min(len(g.senders), clusterSize)] {
		to := ""
		if g.targets[s] == "" {
			to = "to=" + g.address()
		}
		g.add("send", s, oneOf(g, "n=1", "n=1", "n=3"), to)
	}
}

// trickle sends steadily, so that messages are in flight while members disconnect, forget each
// other or reconnect.
func (g *generator) trickle() { g.trickleEvery(oneOf(g, "300ms", "1100ms", "1700ms")) }

func (g *generator) trickleEvery(pause string) {
	for range 8 {
		g.sendEverywhere()
		g.add("wait", pause)
	}
}

// pair returns a member, and an option that names another member.
func (g *generator) pair() (node, with string) {
	i := g.IntN(len(g.nodes))
	return g.nodes[i], "with=" + oneOf(g, slices.Delete(slices.Clone(g.nodes), i, i+1)...)
}

// apart returns the option for how long members are separated. They close a silent connection after
// 6 s.
func (g *generator) apart() string {
	return "for=" + oneOf(g, "600ms", "3s", "7s", "13s", "13s", "28s", "45s")
}

// partition silences a member's connections with one other member, or with both.
func (g *generator) partition() {
	node, with := g.pair()
	lasting := g.apart()
	direction := oneOf(g, "", "", "dialled")
	for _, other := range g.nodes {
		if "with="+other == with || (other != node && g.IntN(3) == 0) {
			g.add("silence", node, "with="+other, direction, lasting)
		}
	}
}

func (g *generator) block() {
	node, with := g.pair()
	g.add("block", node, oneOf(g, with, with, ""), g.maybe("hangup"), g.apart())
	g.add("cut", node, with, "for=0s")
}

func (g *generator) cutMembers() {
	node, with := g.pair()
	g.add("cut", node, oneOf(g, with, with, ""), fmt.Sprint("after=", g.IntN(oneOf(g, 1, 100, 1000))), "for=1100ms")
}

func (g *generator) restartMember() {
	g.add(oneOf(g, "kill", "stop", "stop"), g.node(), oneOf(g, "for=0s", g.apart()))
}

// restartMembers has restarts overlap, with messages between them.
func (g *generator) restartMembers() {
	for range 4 {
		g.restartMember()
		g.add("wait", oneOf(g, "1ms", "1100ms", "3s"))
		g.sendEverywhere()
		g.add("wait", oneOf(g, "1ms", "3s"))
	}
}

func (g *generator) replace() {
	g.add("replace", g.node(), oneOf(g, "for=0s", g.apart()), g.maybe("unlisted", "1s", "5s"))
}

func (g *generator) remove() { g.add("remove", g.node(), g.apart()) }

func (g *generator) jam() { g.add("jam", g.node(), g.apart()) }

// amnesia makes a member route messages while separated from another, and then ends its process
// before the two reconnect.
func (g *generator) amnesia() {
	node, with := g.pair()
	other := strings.TrimPrefix(with, "with=")
	if g.IntN(2) == 0 {
		g.add("silence", node, with, oneOf(g, "", "dialled"), "for=45s")
		g.add("wait", oneOf(g, "7s", "13s", "40s"))
	} else {
		g.add("block", other, "with="+node, "for=13s")
		g.add("cut", node, with, "for=0s")
		g.add("wait 3s")
	}
	if g.has("jams") {
		g.add("jam", node, g.apart())
	}
	g.sendEverywhere()
	g.add("wait", oneOf(g, "1ms", "3s"))
	g.add(oneOf(g, "kill", "stop", "replace"), node, oneOf(g, "for=0s", g.apart()))
}
