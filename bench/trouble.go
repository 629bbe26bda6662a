package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	// troubleRound is the length of a round, unless its work takes longer.
	troubleRound = 6 * time.Second

	// troubleOnset is long enough for copies to count as stuck.
	troubleOnset = 2 * time.Second
)

// troubles are states that cost the router work for as long as they last.
var troubles = []operation{
	{"Trouble: a fan-out to n names without a receiver", 900, during(0, beginFanOut)},
	{"Trouble: a source that waits for n names", 900, during(0, beginWaitingFanOut)},
	{"Trouble: n sources that wait", 800, during(0, beginWaitingSources)},
	{"Trouble: a pool of n with a backlog", 500, during(0, beginPushedPool)},
	{"Trouble: a pool of n behind a source", 300, during(0, beginPulledPool)},
	{"Trouble: a pool of n across members", 300, during(3, beginPushedPool)},
	{"Trouble: a pool of n behind a source, across members", 300, during(3, beginPulledPool)},
	{"Trouble: a pool of n that gives no credit", 1000, during(0, beginStalledPool)},
	{"Trouble: n receivers that give no credit", 1000, during(0, beginStalledReceivers)},
	{"Trouble: n hops that are down", 300, during(0, beginDownHops)},
	{"Trouble: n receivers with idle backlogs, 100 on a connection", 900, during(0, beginIdleBacklogs)},
	{"Trouble: n callers that do not read their replies, 100 on a connection", 900, during(0, beginUnreadReplies)},
	{"Trouble: 2 n messages wait under a wildcard", 900, during(0, beginWaitUnderWildcard)},
	{"Trouble: a second router hands back the messages of n names", 300, during(0, beginHandBacks)},
}

// troubleSite is a site with the peers that trouble it.
type troubleSite struct {
	*site
	members int // 0 for a single router

	change  func() // what happens while the trouble lasts
	changes int    // how often that happens in a round
}

// during returns the run of an operation that measures one round of a trouble.
func during(members int, begin func(x *troubleSite, n int)) func(*site, int) {
	return func(s *site, n int) {
		x := &troubleSite{site: s, members: members}
		begin(x, n)
		time.Sleep(troubleOnset)
		x.measureDuring(x.runRound)
	}
}

// start starts the routers, with a table and further configuration and arguments for the first.
func (x *troubleSite) start(table, config string, args ...string) {
	if table != "" {
		args = append(args, "--table", x.write("table.routes", table))
	}
	x.startMembers(x.members, config, args...)
}

// runRound does what an operator and a monitor would, and then the site's changes at even intervals.
func (x *troubleSite) runRound() {
	began := time.Now()
	x.ctl("status")
	x.get("/metrics")
	for i := range x.changes {
		time.Sleep(time.Until(began.Add(troubleRound * time.Duration(i) / time.Duration(x.changes))))
		x.change()
	}
	time.Sleep(time.Until(began.Add(troubleRound)))
}

// session opens a connection to the last router.
func (x *site) session() *amqp.Session {
	ctx := context.Background()
	url := "amqp://" + x.routers[len(x.routers)-1].address
	conn := must(amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))
	x.closers = append(x.closers, func() { conn.Close() })
	return must(conn.NewSession(ctx, nil))
}

// queue starts a broker, and returns the URL of its queue.
func (x *site) queue(to string, backlog int) string {
	l := startQueue(to, backlog)
	x.closers = append(x.closers, func() { l.Close() })
	return fmt.Sprintf("amqp://%s/in", l.Addr())
}

// comeAndGo attaches a competing consumer without credit, and detaches it. That outdates the plans.
func comeAndGo(s *amqp.Session, address string) {
	ctx := context.Background()
	r := must(s.NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: -1, SourceCapabilities: []string{"queue"}}))
	check(r.Close(ctx))
}

// numbered returns what f makes of the numbers below n.
func numbered[T any](n int, f func(i int) T) (all []T) {
	for i := range n {
		all = append(all, f(i))
	}
	return all
}

func shop(i int) string { return fmt.Sprint("shop-", i) }

func fanOutTable(n int) string {
	return strings.Join(numbered(n, func(i int) string { return "all --> route:" + shop(i) + "\n" }), "")
}

// beginFanOut gives only the first name a receiver. Another name gets one and loses it before each message.
func beginFanOut(x *troubleSite, n int) {
	ctx := context.Background()
	x.start(fanOutTable(n), "", "--fan-out", "lenient") // Otherwise no message would pass.
	s := x.session()
	r := must(s.NewReceiver(ctx, shop(0), nil))
	sender := must(s.NewSender(ctx, "all", nil))
	x.changes = 40
	x.change = func() {
		comeAndGo(s, shop(1))
		receipt := must(sender.SendWithReceipt(ctx, amqp.NewMessage(nil), nil))
		check(r.AcceptMessage(ctx, must(r.Receive(ctx, nil))))
		must(receipt.Wait(ctx))
	}
}

// beginWaitingFanOut makes a source hold 100 messages for a fan-out, whose first name alone has a receiver.
func beginWaitingFanOut(x *troubleSite, n int) {
	x.start(fanOutTable(n), fmt.Sprintf("sources: [{name: in, url: %q}]\n", x.queue("all", 100)))
	attachAll(x.routers[0], 0, []engine.AttachOptions{workerAt(shop(0), 1)})
}

// beginWaitingSources makes each source wait for a name of its own.
func beginWaitingSources(x *troubleSite, n int) {
	url := x.queue("", 1)
	sources := numbered(n, func(i int) string {
		return fmt.Sprintf("- {name: in-%d, url: '%s-%[1]d', to: %[3]s}\n", i, url, shop(i))
	})
	x.start("", "sources:\n"+strings.Join(sources, ""))
}

// attachPool divides n workers among the routers. One more comes and goes each second.
func (x *troubleSite) attachPool(n int, credit uint32) {
	for i := range groupConnections {
		attachAll(x.routers[i%len(x.routers)], 0, slices.Repeat([]engine.AttachOptions{workerAt("jobs", credit)}, n/groupConnections))
	}
	s := x.session()
	x.changes = int(troubleRound / time.Second)
	x.change = func() { comeAndGo(s, "jobs") }
}

// pushJobs attaches eight senders, which together keep four jobs unsettled for each of n workers.
func (x *troubleSite) pushJobs(n int) {
	attachAll(x.routers[0], n/2, slices.Repeat([]engine.AttachOptions{senderTo("jobs")}, 8))
}

func beginPushedPool(x *troubleSite, n int) {
	x.start("", "")
	x.attachPool(n, 1)
	x.pushJobs(n)
}

func beginPulledPool(x *troubleSite, n int) {
	x.start("", fmt.Sprintf("sources: [{name: in, url: %q, to: jobs}]\n", x.queue("", 4*n)))
	x.attachPool(n, 1)
}

func beginStalledPool(x *troubleSite, n int) {
	x.start("", "")
	x.attachPool(n, 0)
	x.pushJobs(n)
}

// sendToEach keeps one message unsettled for each of n names.
func (x *troubleSite) sendToEach(n int) {
	attachAll(x.routers[0], 1, numbered(n, func(i int) engine.AttachOptions { return senderTo(shop(i)) }))
}

func beginStalledReceivers(x *troubleSite, n int) {
	x.start("", "")
	attachAll(x.routers[0], 0, numbered(n, func(i int) engine.AttachOptions { return workerAt(shop(i), 0) }))
	x.sendToEach(n)
}

// beginDownHops routes each name to a loopback address of its own, where the connection is refused.
func beginDownHops(x *troubleSite, n int) {
	reserved := must(net.Listen("tcp", "127.0.0.1:0")) // No other program can take this port for all addresses.
	x.closers = append(x.closers, func() { reserved.Close() })
	port := reserved.Addr().(*net.TCPAddr).Port
	routes := numbered(n, func(i int) string {
		return fmt.Sprintf("%s --> amqp://127.1.%d.%d:%d/q\n", shop(i), i/250, 1+i%250, port)
	})
	x.start(strings.Join(routes, ""), "")
	x.sendToEach(n)
}

// linksOfConnection is how many receivers share a connection in the rows that say so.
const linksOfConnection = 100

// beginIdleBacklogs gives each receiver a message that it does not answer, and one that waits for credit.
func beginIdleBacklogs(x *troubleSite, n int) {
	x.start("", "")
	workers := numbered(n, func(i int) engine.AttachOptions { return workerAt(shop(i), 1) })
	for some := range slices.Chunk(workers, linksOfConnection) {
		connect(x.routers[0], nil).attach(some...)
	}
	attachAll(x.routers[0], 2, numbered(n, func(i int) engine.AttachOptions { return senderTo(shop(i)) }))
}

// beginUnreadReplies does the same for dynamic addresses, whose messages the router has accepted.
func beginUnreadReplies(x *troubleSite, n int) {
	x.start("", "")
	service := connect(x.routers[0], nil)
	replies := service.attach(engine.AttachOptions{Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{}})[0]
	for range n / linksOfConnection {
		for _, address := range attachCallers(connect(x.routers[0], nil), linksOfConnection, 1) {
			service.send(replies, encoded(2, amqp.Message{Properties: &amqp.MessageProperties{To: &address}})...)
		}
	}
	service.accepted.await(2 * n)
}

// beginWaitUnderWildcard leads n names to a receiver without credit. Receivers of other names come and go.
func beginWaitUnderWildcard(x *troubleSite, n int) {
	x.start("shop-* --> route:stalled", "")
	attachAll(x.routers[0], 0, []engine.AttachOptions{workerAt("stalled", 0)})
	x.sendBacklogs(n)
	s := x.session()
	x.changes = 40
	x.change = func() { comeAndGo(s, fmt.Sprint("other-", x.random.Int())) }
}

func beginHandBacks(x *troubleSite, n int) {
	x.startChain()
	x.sendBacklogs(n)
}
