package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

const (
	// brokerTurns is how many times longer a turn against a real broker is. A broker's garbage
	// collections and disk writes would decide a short one.
	brokerTurns = 5

	// brokerWarmup gives a broker's runtime the time to compile its hot code.
	brokerWarmup = 15 * time.Second

	brokerStartup = 2 * time.Minute
)

// measureLinkRoutes compares the CPU time of a passed message with the CPU time of a message
// between attached clients. Another router stands in for the broker, because a slower peer would
// make the router read and write smaller batches than in the yardstick. One client connects to that
// router directly, so a message passes once.
func measureLinkRoutes(s settings) (figures []figure) {
	broker := startPlainRouter(s)
	plain := startPlainRouter(s)
	defer broker.end()
	defer plain.end()
	passing := startPassingRouter(s, broker.addr)
	defer passing.end()
	perMessage := func(f *load.Figures) float64 { return f.PerMsg * 1e3 }
	for _, mode := range []string{"pre-settled", "unsettled"} {
		turn := func(senders, receivers, measured *part) func() (*load.Figures, error) {
			o := load.Options{Size: 100, Settled: mode == "pre-settled"}
			return load.Across(senders.addr, receivers.addr, measured.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
		}
		r := must(load.Alternate(3*s.count, turn(passing, broker, passing), turn(plain, plain, plain), turn(broker, passing, passing)))
		for _, way := range []struct {
			name   string
			rounds []*load.Figures
		}{{"to", r[0]}, {"from", r[2]}} {
			figures = append(figures, compare(fmt.Sprintf("100 B, %s, passed %s the broker: CPU per message", mode, way.name),
				ns, load.Column(way.rounds, perMessage), "attached clients", load.Column(r[1], perMessage)))
		}
	}
	return figures
}

// measureBrokers compares the throughput of each real broker behind a link route and behind a TCP relay.
func measureBrokers(s settings) (figures []figure) {
	for _, b := range []struct {
		name, queue string
		start       func(settings) *part
	}{{"Artemis", "orders", startArtemis}, {"RabbitMQ", "/queues/orders", startRabbit}} {
		broker := b.start(s)
		passing := startPassingRouter(s, broker.addr)
		relay := startPart(os.Args[0], "part-tcp", broker.addr)
		relay.addr = relay.ready("ready ")
		turn := func(via *part, size int, d time.Duration) func() (*load.Figures, error) {
			o := load.Options{Size: size, Address: b.queue}
			o.Dial.PLAIN = true
			o.Dial.User = brokers.User
			o.Dial.Password = brokers.Password
			return (&load.Router{Address: via.addr}).Turn(context.Background(), o, d)
		}
		must(turn(relay, 100, brokerWarmup)())
		received := func(f *load.Figures) float64 { return f.CopiesPer }
		for _, size := range []int{100, 10_000} {
			r := must(load.Alternate(s.count, turn(passing, size, brokerTurns*s.turn), turn(relay, size, brokerTurns*s.turn)))
			figures = append(figures, compare(fmt.Sprintf("%s, %s B, unsettled: throughput", b.name, thousands(size)),
				perSecond, load.Column(r[0], received), "TCP relay", load.Column(r[1], received)))
		}
		passing.end()
		relay.end()
		broker.end()
	}
	return figures
}

func startPlainRouter(s settings) *part {
	p := startRouter(s, `listeners: [{url: "amqp://127.0.0.1:0"}]`)
	p.addr = p.ready("ready amqp://")
	return p
}

// startPassingRouter starts a router whose listener has a broker as its home.
func startPassingRouter(s settings, broker string) *part {
	return startPassingProgram(s, s.router(), broker)
}

func startPassingProgram(s settings, program, broker string) *part {
	table := writeFile(s, "*.routes", "MAIN --> amqp://"+broker+" ; mode=link\n")
	config := writeFile(s, "*.yaml", fmt.Sprintf(`
listeners: [{url: "amqp://127.0.0.1:0", home: MAIN}]
hops: [{url: "amqp://%s", login: client}]
tables: [%q]`, broker, table))
	p := startPart(program, "--config", config, "--log-level", "error")
	p.addr = p.ready("ready amqp://")
	return p
}

func startArtemis(s settings) *part {
	addr := freeAddress()
	return startBroker(addr, must(brokers.Artemis{Dir: must(os.MkdirTemp(s.dir, "artemis")), Addr: addr, Optimize: true}.Prepare()))
}

// startRabbit starts RabbitMQ with the classic queue "orders".
func startRabbit(s settings) *part {
	freePort := func() string { _, port, _ := strings.Cut(freeAddress(), ":"); return port }
	setup := &brokers.Rabbit{
		Dir: must(os.MkdirTemp(s.dir, "rabbit")), Addr: freeAddress(), MapperPort: freePort(), NodePort: freePort(), CtlPort: freePort(),
	}
	check(setup.Prepare())
	startPart(setup.Mapper()[0], setup.Mapper()[1:]...)
	p := startBroker(setup.Addr, setup.Server())
	const queue = `{"queues": [{"name": "orders", "vhost": "/", "durable": true, "auto_delete": false, "arguments": {}}]}`
	declare := setup.Ctl("import_definitions", writeFile(s, "*.json", queue))
	if out, err := exec.Command(declare[0], declare[1:]...).CombinedOutput(); err != nil {
		check(fmt.Errorf("declare a queue: %w: %s", err, out))
	}
	return p
}

// startBroker runs a command and waits until a client can log in at addr.
func startBroker(addr string, command []string) *part {
	p := startPart(command[0], command[1:]...)
	p.addr = addr
	ctx, cancel := context.WithTimeout(context.Background(), brokerStartup)
	defer cancel()
	for ; ; time.Sleep(200 * time.Millisecond) {
		conn, err := amqp.Dial(ctx, "amqp://"+addr, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(brokers.User, brokers.Password)})
		if err == nil {
			conn.Close()
			return p
		}
		if ctx.Err() != nil {
			check(fmt.Errorf("%s does not start: %w", p.cmd, err))
		}
	}
}

// partTCP is the yardstick of measureBrokers. It copies bytes between each client and a connection of
// its own to the broker, with reads and writes of up to 64 KiB.
func partTCP(broker string) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("ready", ln.Addr())
	go func() { io.Copy(io.Discard, os.Stdin); os.Exit(0) }()
	for {
		near := must(ln.Accept())
		far := must(net.Dial("tcp", broker))
		hangUp := sync.OnceFunc(func() { near.Close(); far.Close() })
		for _, way := range [][2]net.Conn{{near, far}, {far, near}} {
			go func() {
				defer hangUp()
				// The wrappers hide the sockets, which io would otherwise splice.
				io.CopyBuffer(struct{ io.Writer }{way[0]}, struct{ io.Reader }{way[1]}, make([]byte, 64<<10))
			}()
		}
	}
}
