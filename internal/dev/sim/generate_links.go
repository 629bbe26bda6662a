package sim

import (
	"fmt"
	"slices"
	"strings"
)

// linkAddresses are the names that the clients of link routes use.
var linkAddresses = []string{"orders", "jobs"}

// linkGenerator writes a scenario of link routes. Clients use n1, which may lead to n2.
type linkGenerator struct {
	*generator
	others              []func() // the edits and faults that the seed enables
	hasHome             bool
	apps, tasks, makers []string // makers are the tasks that send
}

func (g *generator) links() {
	x := &linkGenerator{generator: g, hasHome: g.IntN(3) > 0}
	x.setUp()
	var actions []func()
	for _, action := range []func(){
		x.task, x.edit, x.edit, x.moveHome, x.moveHome, x.threeCommands, x.rollBack, x.drain, x.quit,
		x.flood, x.slowMove, x.subscribe, x.standBy, x.moveTopic, x.joinLate, x.workApart, x.veto, x.suspend, x.halt, x.decline, x.holdUp, x.holdUp, x.silence,
		x.sendEarly,
	} {
		if g.Float64() < g.share+0.1 {
			actions = append(actions, action)
		}
	}
	if g.IntN(2) == 0 { // The other half must lose nothing, and see no error.
		for _, action := range []func(){x.deny, x.claim, x.expel, x.expel, x.kill, x.cut, x.outage, x.dismiss} {
			if g.Float64() < g.share+0.2 {
				actions = append(actions, action)
			}
		}
	}
	x.others = actions
	actions = append(actions, x.publish, x.publish, x.stock, x.move, x.rush, x.rush)
	for range 4 + g.IntN(16) {
		oneOf(g, actions...)()
		x.pause()
	}
}

// pause lets time pass, or lets the next step race with the previous one.
func (g *linkGenerator) pause() {
	if g.IntN(4) > 0 {
		g.add("wait", oneOf(g.generator, "1ms", "1ms", "30ms", "200ms", "300ms", "1100ms", "3s", g.when("long waits", "12s", "100ms")))
	}
}

func (g *linkGenerator) one(values ...string) string { return oneOf(g.generator, values...) }

func (g *linkGenerator) limits() string {
	return g.maybe("frame", "512", "4096") + " " + g.maybe("window", "1", "2", "16") + " " + g.maybe("lag", "2ms", "20ms", "100ms", "300ms")
}

func (g *linkGenerator) setUp() {
	for i := range 2 + g.IntN(2) {
		g.add("store", name(&g.brokers, "b"), g.one("", "credit=1", "credit=4", "credit=500"), g.one("", g.maybe("delay", "5ms", "400ms", "3s")),
			g.limits(), g.maybe("no-echo"), g.one("", g.maybe("gap", "5ms", "400ms")), []string{"", "", "no-transactions"}[i])
	}
	options := func() string { return g.when("memory", "memory=16", "") + " " + g.maybe("frame", "512", "4096") }
	if g.IntN(5) == 0 {
		g.add("gateway n2 home=MAIN", options())
		g.add("edit n2 add MAIN", "amqp://"+g.one(g.brokers...), "mode=link")
		g.nodes = append(g.nodes, "n2")
	}
	if g.hasHome {
		g.add("gateway n1 home=MAIN", options())
	} else {
		g.add("gateway n1", options())
	}
	g.renewals()
	if g.hasHome || g.IntN(2) == 0 {
		g.homeOf("n1")
	}
	for range g.IntN(3) {
		oneOf(g.generator, g.replace, g.move)()
	}
	for range 1 + g.IntN(2) {
		g.add("app", name(&g.apps, "a"), "n1", g.limits())
	}
	for range 2 + g.IntN(4) {
		g.task()
	}
	g.add("wait 1ms")
}

// renewals gives n1 tokens for some of the brokers. A broker may end a login in either way.
func (g *linkGenerator) renewals() {
	for _, broker := range g.brokers {
		if g.has("renewal") && g.IntN(3) > 0 {
			g.add("renew n1", broker, "life="+g.one("300ms", "2s", "2s", "7s"), "for=30s",
				g.one("", "", "expires", "denies", "denies", "in-place", "keep", "keep denies"))
		}
	}
}

// gateway returns the node of an edit.
func (g *linkGenerator) gateway() string {
	if len(g.nodes) > 0 && g.IntN(4) == 0 {
		return "n2"
	}
	return "n1"
}

func (g *linkGenerator) hop(node string) string {
	if node == "n1" && len(g.nodes) > 0 && g.IntN(2) == 0 {
		return "amqp://n2"
	}
	return "amqp://" + g.one(g.one(g.brokers...), "b1", "b2")
}

// destinations returns the addresses of a link route, and its columns.
func (g *linkGenerator) destinations(node, name, mode string) string {
	first := g.hop(node)
	second := g.hop(node)
	if first == second || !g.has("pick") || g.IntN(2) == 0 {
		return first + name + " mode=" + mode
	}
	return fmt.Sprintf("%s%s,%s%s mode=%s pick=%s", first, name, second, name, mode, g.one("first", "any"))
}

// queue returns the path of an address at a broker.
func (g *linkGenerator) queue(node, address string) string {
	if node == "n2" || (len(g.nodes) == 0 && g.has("other names") && g.IntN(2) == 0) {
		return g.one("/"+address, "/q-"+address, "//queues/"+address)
	}
	return "/" + address
}

func (g *linkGenerator) homeOf(node string) {
	if node == "n1" && !g.hasHome {
		g.add("edit n1 replace *", g.destinations(node, "/$1", "link"))
	} else {
		g.add("edit", node, "replace MAIN", g.destinations(node, "", "link"))
	}
}

func (g *linkGenerator) moveHome() { g.homeOf(g.gateway()) }

// move leads the links of one address, or all links, to another broker.
func (g *linkGenerator) move() {
	node := g.gateway()
	address := g.one(linkAddresses...)
	if g.has("only homes") {
		g.homeOf(node)
	} else {
		g.add("edit", node, "replace", address, g.destinations(node, g.queue(node, address), g.one("link", "link", "link-senders")))
	}
}

// rush moves links while all queues and senders are busy, and runs other actions during the move.
func (g *linkGenerator) rush() {
	for _, b := range g.brokers {
		g.add("stock", b, g.one(linkAddresses...), g.one("n=3", "n=15"))
	}
	g.publish()
	other := func() {
		if i := g.IntN(len(g.others) + 1); i < len(g.others) {
			g.others[i]()
		}
	}
	for _, action := range []func(){other, oneOf(g.generator, g.move, g.moveHome, g.edit), other} {
		if g.IntN(3) > 0 {
			g.add("wait", g.one("1ms", "10ms", "50ms", "120ms", "350ms"))
		}
		action()
	}
}

// flood sends more than a small memory budget holds towards a peer that accepts nothing.
func (g *linkGenerator) flood() {
	if !g.has("memory") || g.has("frame") || g.bytes > 1<<20 {
		return
	}
	const burst = "n=24 size=600000"
	g.bytes += 14 << 20
	if g.IntN(2) == 0 {
		g.add(g.one("shut", "silence"), g.one("b1", "b2"), g.lasting())
		g.add("publish", g.one(g.makers...), burst, g.maybe("settled"), g.maybe("then", "link", "session", "connection"))
	} else {
		g.add("silence", g.one(g.apps...), g.lasting())
		g.add("stock", g.one("b1", "b2"), g.one(linkAddresses...), burst)
	}
}

// slowMove moves a pre-settled receiver off a broker whose messages are still in flight.
func (g *linkGenerator) slowMove() {
	address := g.one(linkAddresses...)
	from := "b1"
	to := "b2"
	if g.IntN(2) == 0 {
		from, to = to, from
	}
	g.add("edit n1 replace", address, "amqp://"+from+"/"+address, "mode=link")
	g.add("consume", name(&g.tasks, "r"), g.one(g.apps...), address, "session=s3 settled", g.one("credit=3", "credit=200"))
	g.add("wait", g.one("10ms", "3s"))
	g.add("stock", from, address, "n=12", g.one("", "every=100ms", "size=1500"))
	g.add("silence", from, g.one("for=1s", "for=3s", "for=8s"))
	g.add("edit n1 replace", address, "amqp://"+to+"/"+address, "mode=link")
}

// claim gives a sender's address a link route whose broker refuses it for a while. The link route hides
// the message route, or replaces it.
func (g *linkGenerator) claim() {
	address := g.one(linkAddresses...)
	task := name(&g.tasks, "s")
	g.add("edit n1 replace", address, "amqp://b1/"+address)
	g.add("produce", task, g.one(g.apps...), "session=s4", g.one("", "target="+address, "target="+address))
	g.add("wait", g.one("10ms", "3s"))
	g.add("deny b2", g.one("for=1s", "for=8s", "for=35s"))
	g.add("edit n1", g.one("add", "add", "replace"), address, "amqp://b2/"+address, "mode=link")
	g.pause()
	g.add("publish", task, "n=5 every=150ms to="+address, g.maybe("settled"), g.maybe("then", "link", "session"))
	g.add("wait", g.one("1100ms", "3s"))
}

// outage gives a broker that is down a new link, or the messages of an anonymous sender. It may outlast the
// delivery timeout.
func (g *linkGenerator) outage() {
	address := g.one(linkAddresses...)
	broker := g.one(g.brokers...)
	task := name(&g.tasks, "s")
	g.add("kill", broker, g.one("for=1s", "for=8s", "for=25s", "for=40s"))
	g.add("edit n1 replace", address, "amqp://"+broker+"/"+address, "mode=link")
	g.add("produce", task, g.one(g.apps...), "session=s4", g.one("", "target="+address))
	g.add("publish", task, "n=3 to="+address, g.maybe("settled"), g.maybe("then", "link", "session"))
	g.add("wait", g.one("1100ms", "3s", "33s"))
}

// sendEarly attaches a sender whose first message is ahead of its broker's credit.
func (g *linkGenerator) sendEarly() {
	address := g.one(linkAddresses...)
	task := name(&g.tasks, "s")
	for _, b := range g.brokers {
		g.add("starve", b, g.one("for=100ms", "for=1s", "for=3s"))
	}
	g.add("edit n1 replace", address, g.hop("n1")+"/"+address, "mode=link")
	g.add("produce", task, g.one(g.apps...), "session=s5 eager target="+address)
	g.add("publish", task, "n=3 to="+address, g.maybe("settled"), g.maybe("then", "link", "session"))
}

// subscribe attaches a subscriber of a topic, and publishes there for a while.
func (g *linkGenerator) subscribe() {
	g.add("edit n1 replace news", g.destinations("n1", "/news", "link"))
	task := name(&g.tasks, "r")
	g.add("consume", task, g.one(g.apps...), "news", g.one("", "session=s2"), g.one("durable", "durable", "declared", ""), g.maybe("delay", "300ms"))
	for _, b := range g.brokers {
		g.add("stock", b, "news n=10", g.one("every=50ms", "every=700ms"))
	}
	if g.IntN(2) == 0 {
		g.pause()
		g.add("suspend", task)
	}
}

// standBy adds a standby at a broker for the links of one address, or for all links.
func (g *linkGenerator) standBy() {
	to := "amqp://" + g.one(g.brokers...)
	address := g.one(linkAddresses...)
	if g.IntN(3) == 0 {
		g.add("edit n1 add *", to+"/$1", "mode=link-standby")
	} else {
		g.add("edit n1 add", address, to+"/"+address, "mode=link-standby")
	}
}

// crowdedTasks ends the nesting of moveTopic. If it is a scenario's only other action, each move would begin
// one more on average, and the probes' work grows with the square of the subscribers.
const crowdedTasks = 30

// moveTopic moves a topic by the three modes, while its subscribers have a backlog at the old broker.
// Something else may happen between the steps.
func (g *linkGenerator) moveTopic() {
	from := "b1"
	to := "b2"
	if g.IntN(2) == 0 {
		from, to = to, from
	}
	edit := func(how, broker, mode string) {
		g.add("edit n1", how, "news amqp://"+broker+"/news mode="+mode)
		g.pause()
		if g.IntN(4) == 0 && len(g.tasks) < crowdedTasks {
			oneOf(g.generator, g.others...)()
		}
	}
	g.add("edit n1 replace news amqp://" + from + "/news mode=link")
	var subscriber string
	for range 1 + g.IntN(2) {
		subscriber = name(&g.tasks, "r")
		g.add("consume", subscriber, g.one(g.apps...), "news", g.one("", "session=s2"), g.one("durable", "declared"),
			g.one("", "credit=1", "credit=3"), g.one("", "delay=300ms", "delay=3s"), g.maybe("drain"), g.maybe("release", "3"))
	}
	if g.IntN(3) == 0 {
		g.add("listen", name(&g.tasks, "l"), g.one(g.apps...), "from=news declared", g.one("", "target="+g.one(linkAddresses...)),
			g.one("", "credit=1"), g.maybe("batch", "2"), g.maybe("rollback", "2", "5"))
	}
	g.add("wait", g.one("10ms", "3s"))
	edit("add", to, "link-standby")
	if g.IntN(2) == 0 { // Without credit it gets nothing, although its subscription is not empty.
		g.add("halt", subscriber, g.one("for=3s", "for=8s", "for=25s"))
	}
	g.add("stock", from, "news n=8")
	edit("add", to, "link-senders")
	g.add("stock", to, "news n=8", g.one("", "every=700ms"))
	edit("replace", to, "link")
}

// joinLate moves a queue while a listener has a transaction open there, and has yet to attach its sender.
func (g *linkGenerator) joinLate() {
	address := g.one(linkAddresses...)
	from := "b1"
	to := "b2"
	if g.IntN(2) == 0 {
		from, to = to, from
	}
	g.add("edit n1 replace", address, "amqp://"+from+"/"+address, "mode=link")
	g.add("listen", name(&g.tasks, "l"), g.one(g.apps...), "from="+address, "target="+address, "late batch=5", g.one("linger=1s", "linger=5s"))
	g.add("wait", g.one("10ms", "3s"))
	g.add("stock", from, address, "n=4")
	g.add("wait", g.one("10ms", "300ms"))
	g.add("edit n1 replace", address, "amqp://"+to+"/"+address, "mode=link")
	g.add("wait", g.one("10ms", "1100ms"))
}

// workApart moves the queue of listeners that have a session for each link, while they hold
// prefetched messages. A renewal could part those sessions before their first transaction.
func (g *linkGenerator) workApart() {
	if g.has("renewal") {
		return
	}
	address := g.one(linkAddresses...)
	g.add("edit n1 replace", address, "amqp://b1/"+address, "mode=link")
	g.add("wait 10ms")
	for range 1 + g.IntN(2) {
		g.add("listen", name(&g.tasks, "l"), g.one(g.apps...), "from="+address, g.one("target=", g.when("anonymous", "to=", "target="))+address,
			"apart delay=300ms", g.maybe("batch", "2"), g.maybe("lazy"), g.maybe("pipelined"), g.one("", "answer-first"))
	}
	g.add("stock b1", address, "n=12")
	g.add("wait", g.one("1100ms", "3s"))
	g.add("edit n1 replace", address, "amqp://b2/"+address, "mode=link")
	g.add("wait", g.one("10ms", "3s"))
}

// veto has the brokers refuse a declare or a commit, and gives the listeners work.
func (g *linkGenerator) veto() {
	for _, b := range g.brokers {
		g.add("veto", b, g.one("commit", "commit", "declare"), g.one("", "n=2"))
	}
	g.stock()
}

func (g *linkGenerator) suspend() { g.add("suspend", g.one(g.tasks...)) }

func (g *linkGenerator) halt() { g.add("halt", g.one(g.tasks...), g.lasting()) }

// replace gives an address a message route.
func (g *linkGenerator) replace() {
	address := g.one(linkAddresses...)
	g.add("edit n1 replace", address, "amqp://"+g.one(g.brokers...)+"/"+address)
}

func (g *linkGenerator) edit() {
	node := g.gateway()
	address := g.one(linkAddresses...)
	switch to := "amqp://" + g.one(g.brokers...) + "/" + address; g.IntN(8) {
	case 0, 1, 2:
		g.replace()
	case 3:
		g.add("edit n1 add", address, to, g.one("", "mode=link", "mode=link-senders"))
	case 4:
		g.add("edit n1 delete", g.one("MAIN", "*", address), "-")
	default:
		g.add("edit", node, "delete", address, "-")
	}
}

// threeCommands moves a queue as the manual does: the senders first, and then the consumers.
func (g *linkGenerator) threeCommands() {
	address := g.one(linkAddresses...)
	to := g.hop("n1") + "/" + address
	g.add("edit n1 delete", address, "-")
	g.add("edit n1 add", address, to, "mode=link-senders")
	g.publish()
	g.pause()
	g.add("edit n1 set", address, to, "mode=link")
}

func (g *linkGenerator) rollBack() { g.add("rollback", g.gateway(), g.one("", "", "back=2")) }

func (g *linkGenerator) lasting() string {
	return "for=" + g.one("100ms", "1s", "3s", "3s", "8s", "25s")
}

func (g *linkGenerator) drain() {
	node := g.gateway()
	g.add("drain", node, g.hop(node)+g.one("", "", "/"+g.one(linkAddresses...)), g.lasting())
}

func (g *linkGenerator) task() {
	app := g.one(g.apps...)
	session := g.one("", "session=s2")
	address := g.one(linkAddresses...)
	appetite := strings.Join([]string{
		g.one("", "credit=1", "credit=3", "credit=200"), g.one("", g.maybe("delay", "5ms", "300ms", "3s")), g.one("", g.maybe("drain")),
		g.when("renewal", g.one("declared", "declared", ""), ""),
	}, " ")
	switch kind := g.IntN(3); {
	case kind == 0 || len(g.makers) == 0:
		g.makers = append(g.makers, g.add("produce", name(&g.tasks, "s"), app, session, g.one("target="+address, g.when("anonymous", "", "target="+address)))[1])
	case g.has("bridges") && g.IntN(2) == 0:
		g.add("bridge", name(&g.tasks, "x"), app, address, session, "target="+g.one(linkAddresses...), appetite)
	case kind == 1 || (g.has("no listeners") && g.IntN(2) == 0):
		g.add("consume", name(&g.tasks, "r"), app, address, session, appetite, g.one(g.maybe("settled"), g.maybe("second")),
			g.one(g.maybe("hoard", "2", "5"), g.maybe("release", "3"), ""), g.one(g.maybe("durable"), g.maybe("dynamic"), "", ""))
	default:
		to := g.one(linkAddresses...)
		s := g.add("listen", name(&g.tasks, "l"), app, g.one("from="+address, "from="+address, "from="+address, ""),
			g.one("target="+to, "target="+to, g.when("anonymous", "to="+to, "target="+to), ""), appetite,
			g.maybe("batch", "2", "5"), g.maybe("linger", "1s", "5s"), g.maybe("rollback", "2", "5"), g.maybe("lazy"), g.maybe("pipelined"), g.one("", "answer-first"))
		if s.has("target") || s.has("to") {
			g.makers = append(g.makers, s[1])
		}
	}
}

// burst returns the number and the size of messages.
func (g *linkGenerator) burst() string {
	n := oneOf(g.generator, 1, 3, 8, 20, 40)
	size := oneOf(g.generator, 10, 10, 10, 1500)
	if g.has("size") && g.IntN(3) == 0 {
		n = min(n, 8)
		size = 70_000
	}
	g.bytes += n * size
	if g.bytes > 1<<20 {
		size = 10
	}
	return fmt.Sprintf("n=%d size=%d", n, size)
}

func (g *linkGenerator) publish() {
	g.add("publish", g.one(g.makers...), g.burst(), "to="+g.one("orders", "jobs", "orders,jobs"), g.maybe("settled"),
		g.one("", "every=20ms", "every=150ms"), g.one("", g.maybe("gap", "5ms", "400ms")), g.one("", g.maybe("abort")),
		g.one("", "", g.maybe("then", "link", "session", "connection")))
}

func (g *linkGenerator) stock() {
	g.add("stock", g.one(g.brokers...), g.one(linkAddresses...), g.burst())
}

func (g *linkGenerator) quit() {
	g.add("quit", g.one(g.tasks...), g.one("link", "link", "session", "session", "connection"))
}

func (g *linkGenerator) decline() {
	g.add("decline", g.one(g.brokers...), g.one("reject", "release", "modify"), g.one("", "n=3"))
}

func (g *linkGenerator) holdUp() {
	if g.IntN(2) == 0 {
		g.add("starve", g.one(g.brokers...), g.one("", "revoke", "drain"), g.lasting())
	} else {
		g.add("shut", g.one(g.brokers...), g.lasting())
	}
}

func (g *linkGenerator) peer() string { return g.one(slices.Concat(g.brokers, g.apps, g.nodes)...) }

func (g *linkGenerator) silence() {
	g.add("silence", g.peer(), g.one(g.lasting(), g.lasting(), "dead for=9s", "for=24s"))
}
func (g *linkGenerator) deny() { g.add("deny", g.one(g.brokers...), g.lasting()) }

func (g *linkGenerator) expel() {
	g.add("expel", g.one(g.brokers...), g.one("link", "link", "session", "connection"), fmt.Sprint("nth=", g.IntN(6)))
}

func (g *linkGenerator) kill() {
	if g.IntN(4) == 0 {
		g.add("kill", g.one(g.apps...))
	} else {
		g.add("kill", g.one(g.brokers...), g.lasting())
	}
}

func (g *linkGenerator) cut() {
	g.add("cut", g.peer(), fmt.Sprint("after=", g.IntN(oneOf(g.generator, 1, 100, 1000, 5000))), "for=1s")
}
