package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

const (
	// troubleRound is the length of a round, unless its work takes longer.
	troubleRound = 6 * time.Second

	// troubleOnset is long enough for copies to count as stuck.
	troubleOnset = 2 * time.Second
)

// trouble is a state that costs the router work for as long as it lasts.
type trouble struct {
	what    string // a format, with %s for the size
	size    int    // the smaller size
	members int    // 0 for a single router
	begin   func(x *troubleSite, n int)
}

var troubles = []trouble{
	{"A fan-out to %s names without a receiver", 900, 0, beginFanOut},
	{"A source that waits for %s names", 900, 0, beginWaitingFanOut},
	{"%s sources that wait", 800, 0, beginWaitingSources},
	{"A pool of %s with a backlog", 500, 0, beginPushedPool},
	{"A pool of %s behind a source", 300, 0, beginPulledPool},
	{"A pool of %s across members", 300, 3, beginPushedPool},
	{"A pool of %s behind a source, across members", 300, 3, beginPulledPool},
	{"A pool of %s that gives no credit", 1000, 0, beginStalledPool},
	{"%s receivers that give no credit", 1000, 0, beginStalledReceivers},
	{"%s hops that are down", 300, 0, beginDownHops},
}

// measureTrouble compares each trouble with the same at a tenth of its size. The two run side by side.
func measureTrouble(s settings) (figures []figure) {
	for _, t := range troubles {
		idle := &troubleSite{settings: s, members: t.members}
		idle.start("", "")
		_, idleMemory := idle.usage()
		idle.end()

		sites := []*troubleSite{{settings: s, members: t.members}, {settings: s, members: t.members}}
		t.begin(sites[0], 10*t.size)
		t.begin(sites[1], t.size)
		time.Sleep(troubleOnset)
		var cpu, grown [2][]float64
		for range s.memoryRounds() {
			var both sync.WaitGroup
			for i, x := range sites {
				both.Go(func() {
					before, _ := x.usage()
					x.runRound()
					after, resident := x.usage()
					cpu[i] = append(cpu[i], after-before)
					grown[i] = append(grown[i], resident-idleMemory)
				})
			}
			both.Wait()
		}
		for _, x := range sites {
			x.end()
		}
		what := fmt.Sprintf(t.what, thousands(10*t.size))
		figures = append(figures,
			compare(what+": CPU", ns, cpu[0], thousands(t.size), cpu[1]),
			compare(what+": memory", memory, grown[0], thousands(t.size), grown[1]))
	}
	return figures
}

// troubleSite is a router or a cluster, with the peers that trouble it.
type troubleSite struct {
	settings settings
	members  int

	routers []amqpRouter // the first has the table, the sources and the senders
	metrics string       // the URL at the first router
	closers []func()

	change  func() // what happens while the trouble lasts
	changes int    // how often that happens in a round
}

// start starts the routers, with a table and further configuration for the first.
func (x *troubleSite) start(table, config string) {
	config += "limits: {linkCredit: 10000}\n"
	args := []string{"--http", "127.0.0.1:0"}
	if table != "" {
		args = append(args, "--table", writeFile(x.settings, "*.routes", table))
	}
	if x.members == 0 {
		x.routers = []amqpRouter{startAMQPRouter(x.settings, config, args...)}
	} else {
		x.routers = startMembersWith(x.settings, x.members, config, args...)
	}
	x.metrics = "http://" + x.routers[0].ready("ready http://") + "/metrics"
}

func (x *troubleSite) end() {
	for _, r := range x.routers {
		r.end() // That also ends the connections of its peers.
	}
	for _, f := range x.closers {
		f()
	}
}

// usage returns the CPU time and the resident memory of all routers.
func (x *troubleSite) usage() (cpu, resident float64) {
	for _, r := range x.routers {
		cpu += float64(r.cpu())
		resident += r.rss()
	}
	return cpu, resident
}

// runRound does what an operator and a monitor would, and then the site's changes at even intervals.
func (x *troubleSite) runRound() {
	began := time.Now()
	routectl := filepath.Join(filepath.Dir(x.settings.router()), "routectl")
	if out, err := exec.Command(routectl, "--url", "amqp://"+x.routers[0].address, "status").CombinedOutput(); err != nil {
		check(fmt.Errorf("routectl status: %w: %s", err, out))
	}
	scrape := must(http.Get(x.metrics))
	must(io.Copy(io.Discard, scrape.Body))
	check(scrape.Body.Close())
	if scrape.StatusCode != http.StatusOK {
		check(fmt.Errorf("%s: %s", x.metrics, scrape.Status))
	}
	for i := range x.changes {
		time.Sleep(time.Until(began.Add(troubleRound * time.Duration(i) / time.Duration(x.changes))))
		x.change()
	}
	time.Sleep(time.Until(began.Add(troubleRound)))
}

// session opens a connection to the last router.
func (x *troubleSite) session() *amqp.Session {
	ctx := context.Background()
	url := "amqp://" + x.routers[len(x.routers)-1].address
	conn := must(amqp.Dial(ctx, url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))
	x.closers = append(x.closers, func() { conn.Close() })
	return must(conn.NewSession(ctx, nil))
}

// queue starts a broker, and returns the URL of its queue.
func (x *troubleSite) queue(to string, backlog int) string {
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
	x.start(fanOutTable(n), "")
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
