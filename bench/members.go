package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/Azure/go-amqp"

	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// amqpRouter is a router process with an AMQP listener.
type amqpRouter struct {
	*part
	address string // host:port
}

func startAMQPRouter(s settings, config string, args ...string) amqpRouter {
	p := startRouter(s, "listeners: [{url: 'amqp://127.0.0.1:0'}]\n"+config, append([]string{"--http", "off"}, args...)...)
	return amqpRouter{p, p.ready("ready amqp://")}
}

// startMembers starts a cluster of n routers, and waits until each reaches the receivers of all.
func startMembers(s settings, n int) []amqpRouter { return startMembersWith(s, n, "") }

// startMembersWith is like startMembers, with further configuration and arguments for the first member.
func startMembersWith(s settings, n int, config string, args ...string) (members []amqpRouter) {
	var ports []string
	for range n {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		ports = append(ports, l.Addr().String())
		check(l.Close())
	}
	token := writeFile(s, "token", "bench")
	for i, port := range ports {
		members = append(members, startAMQPRouter(s, config+fmt.Sprintf(
			"name: m%d\nstate: %q\ncluster: {name: bench}\nnats: {cluster: %q, routes: ['nats://%s'], tokenFile: %q}\n",
			i, must(os.MkdirTemp(s.dir, "state")), port, strings.Join(ports, "', 'nats://"), token), args...))
		config = ""
		args = nil
	}
	for _, at := range members {
		p := newProbe(at, members...)
		p.reach("started")
		p.close()
	}
	return members
}

// probe is a connection for receivers at one router, and a sender at each of some others.
type probe struct {
	conns     []*amqp.Conn
	receivers *amqp.Session
	senders   []*amqp.Sender
}

func newProbe(receivers amqpRouter, senders ...amqpRouter) *probe {
	ctx := context.Background()
	p := &probe{}
	session := func(r amqpRouter) *amqp.Session {
		c := must(amqp.Dial(ctx, "amqp://"+r.address, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))
		p.conns = append(p.conns, c)
		return must(c.NewSession(ctx, nil))
	}
	p.receivers = session(receivers)
	for _, r := range senders {
		p.senders = append(p.senders, must(session(r).NewSender(ctx, "", nil)))
	}
	return p
}

func (p *probe) close() {
	for _, c := range p.conns {
		check(c.Close())
	}
}

// reach attaches a receiver, and returns when it has accepted a message from every sender.
func (p *probe) reach(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	address := fmt.Sprint(name, "/", time.Now().UnixNano())
	r := must(p.receivers.NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: 10}))
	go func() {
		for m, err := r.Receive(ctx, nil); err == nil; m, err = r.Receive(ctx, nil) {
			r.AcceptMessage(ctx, m)
		}
	}()
	m := &amqp.Message{Properties: &amqp.MessageProperties{To: &address}, Data: [][]byte{{}}}
	for _, s := range p.senders {
		for s.Send(ctx, m, nil) != nil {
			check(ctx.Err())
			time.Sleep(200 * time.Microsecond) // The routers share the processors with this loop.
		}
	}
}

// crowd is a connection that attaches many receivers at once, each to its own address. It uses the
// router's engine, because a client library would take longer for that than the routers do.
type crowd struct {
	engine.NoHandler
	conn     *transport.Conn
	left     int // receivers whose attach is not answered yet
	attached chan struct{}
}

// attachMany returns when all n receivers are attached.
func attachMany(at amqpRouter, n int) *transport.Conn {
	x := &crowd{left: n, attached: make(chan struct{})}
	o := transport.DialOptions{Address: at.address, Engine: engine.Config{ContainerID: "crowd"}}
	must(transport.Dial(context.Background(), o, func(c *transport.Conn) transport.Owner { x.conn = c; return x }))
	select {
	case <-x.attached:
	case <-x.conn.Done():
		check(fmt.Errorf("attach %d receivers: %w", n, x.conn.Err()))
	}
	return x.conn
}

func (x *crowd) Opened() {
	s := must(x.conn.Engine.Begin())
	for i := range x.left {
		name := fmt.Sprint("many/", i)
		must(s.Attach(engine.AttachOptions{
			Name:   name,
			Role:   engine.RoleReceiver,
			Source: &wire.Source{Address: name},
			Target: &wire.Target{},
		}))
	}
}

func (x *crowd) Attached(*engine.Link) {
	x.left--
	if x.left == 0 {
		close(x.attached)
	}
}

func (*crowd) AfterInput(bool)          {}
func (*crowd) BeforeFlush()             {}
func (*crowd) TakeWork() transport.Work { return nil }

// measureMembers compares the address space of a cluster with single routers and with a chain.
func measureMembers(s settings) (figures []figure) {
	const address, many = "orders", 10_000
	members := startMembers(s, 3)
	first, last := startChain(s, address)
	for _, r := range append(members, first, last) {
		defer r.end()
	}

	cost := func(senders, receivers, measured amqpRouter, settled bool) func() float64 {
		o := load.Options{Size: 100, Address: address, Settled: settled}
		turn := load.Across(senders.address, receivers.address, measured.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
		return func() float64 { return must(turn()).PerCopy * 1e3 }
	}
	for _, mode := range []string{"unsettled", "pre-settled"} {
		settled := mode == "pre-settled"
		a := members[0]
		b := members[1]
		r := interleave(s.count,
			cost(a, b, a, settled), cost(first, last, first, settled),
			cost(a, b, b, settled), cost(first, last, last, settled),
			cost(a, a, a, settled), cost(last, last, last, settled))
		figures = append(figures,
			compare("Across two members, "+mode+": CPU per message at the sender's", ns, r[0], "first of a chain", r[1]),
			compare("Across two members, "+mode+": CPU per message at the receiver's", ns, r[2], "second of a chain", r[3]),
			compare("Within one member, "+mode+": CPU per message", ns, r[4], "a single router", r[5]))
	}

	// A member announces its receivers in attach order, so reaching the last one implies reaching
	// all.
	reach := func(before int, receivers amqpRouter, senders ...amqpRouter) func() float64 {
		return func() float64 {
			p := newProbe(receivers, senders...)
			defer p.close()
			p.reach("warm")
			if before == 0 {
				return timed(func() { p.reach("new") })
			}
			var c *transport.Conn
			took := timed(func() { c = attachMany(receivers, before); p.reach("last") })
			c.Close(nil)
			<-c.Done()
			p.reach("after") // The next turn must not wait for these routes to be removed.
			return took
		}
	}
	one := interleave(5*s.count, reach(0, members[0], members[1]), reach(0, last, last))
	all := interleave(s.count, reach(many, members[0], members[1:]...), reach(many, last, last))
	return append(figures,
		compare("A new receiver: time from its attach until another member reaches it", ns, one[0], "a single router", one[1]),
		compare(thousands(many)+" new receivers: time until both other members reach all", ns, all[0], "a single router", all[1]))
}

// measureReleaseCluster compares a cluster of this router with one of another build.
func measureReleaseCluster(s settings) (figures []figure) {
	other := s
	other.router = func() string { return s.against }
	clusters := [][]amqpRouter{startMembers(s, 3), startMembers(other, 3)}
	for _, r := range slices.Concat(clusters...) {
		defer r.end()
	}
	for _, mode := range []string{"pre-settled", "unsettled"} {
		o := load.Options{Size: 100, Address: "orders", Settled: mode == "pre-settled"}
		cost := func(members []amqpRouter) func() float64 {
			a := members[0]
			b := members[1]
			atSender := load.Across(a.address, b.address, a.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
			atReceiver := load.Across(a.address, b.address, b.cmd.Process.Pid).Turn(context.Background(), o, s.turn)
			return func() float64 { return (must(atSender()).PerCopy + must(atReceiver()).PerCopy) * 1e3 }
		}
		r := interleave(3*s.count, cost(clusters[0]), cost(clusters[1]))
		figures = append(figures, compare("Across two members, "+mode+": CPU per message at both", ns, r[0], otherBuild, r[1]))
	}
	return figures
}

// measureReleaseSharing compares two builds' clusters that have quick consumers at two members, and
// a sender at one of these.
func measureReleaseSharing(s settings) []figure {
	other := s
	other.router = func() string { return s.against }
	var turns []func() (*load.Figures, error)
	for _, build := range []settings{s, other} {
		members := startMembers(build, 3)
		for _, r := range members {
			defer r.end()
		}
		a := members[0]
		b := members[1]
		o := load.Options{Size: 100, Address: "work", Receivers: 2, Consumers: 4}
		turns = append(turns, load.Sharing(a.address, b.address, a.cmd.Process.Pid, b.cmd.Process.Pid).Turn(context.Background(), o, s.turn))
	}
	r := must(load.Alternate(3*s.count, turns...))
	const what = "Quick consumers at two members, unsettled: "
	received := func(f *load.Figures) float64 { return f.CopiesPer }
	return []figure{
		compare(what+"CPU per message at both", ns, cpuPerCopy(r[0]), otherBuild, cpuPerCopy(r[1])),
		compare(what+"throughput", perSecond, load.Column(r[0], received), otherBuild, load.Column(r[1], received)),
	}
}
