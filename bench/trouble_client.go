package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/Azure/go-amqp"

	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// meanJob is the mean time for which a worker holds a job.
const meanJob = 3 * time.Second

// slowPeer is a connection of senders that keep a backlog, and of workers that take seconds for a
// job. It can also be the broker of a source. The connection's lock guards its fields.
type slowPeer struct {
	transport.IdleOwner
	conn *transport.Conn

	message []byte
	backlog int // unsettled messages of each sending link

	links    []engine.AttachOptions // what it attaches
	answered int
	attached chan struct{}

	unsettled map[*engine.Link]int
	jobs      map[*engine.InDelivery]*time.Timer
}

func newSlowPeer(to string, backlog int, links []engine.AttachOptions) *slowPeer {
	m := amqp.Message{Properties: &amqp.MessageProperties{To: &to}, Data: [][]byte{make([]byte, 100)}}
	return &slowPeer{
		message: must(m.MarshalBinary()), backlog: backlog, links: links, attached: make(chan struct{}),
		unsettled: map[*engine.Link]int{}, jobs: map[*engine.InDelivery]*time.Timer{},
	}
}

func (p *slowPeer) own(c *transport.Conn) transport.Owner {
	p.conn = c
	return p
}

// attachAll connects to a router, and returns when all links are attached.
func attachAll(at amqpRouter, backlog int, links []engine.AttachOptions) *transport.Conn {
	p := newSlowPeer("", backlog, links)
	o := transport.DialOptions{Address: at.address, Engine: engine.Config{ContainerID: fmt.Sprint("peer-", rand.Int())}}
	must(transport.Dial(context.Background(), o, p.own))
	select {
	case <-p.attached:
	case <-p.conn.Done():
		check(fmt.Errorf("attach %d links: %w", len(links), p.conn.Err()))
	}
	return p.conn
}

// startQueue starts a broker that offers each source a backlog of messages for an address.
func startQueue(to string, backlog int) net.Listener {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			go transport.NewConn(nc, engine.Config{ContainerID: "queue"}, nil, newSlowPeer(to, backlog, nil).own).Serve()
		}
	}()
	return l
}

func senderTo(address string) engine.AttachOptions {
	return engine.AttachOptions{Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: address, HasAddress: true}}
}

func workerAt(address string, credit uint32) engine.AttachOptions {
	source := &wire.Source{Address: address, Capabilities: []wire.Symbol{"queue"}}
	return engine.AttachOptions{Role: engine.RoleReceiver, Source: source, Target: &wire.Target{}, Credit: credit}
}

func (p *slowPeer) Opened() {
	if len(p.links) == 0 {
		return
	}
	s := must(p.conn.Engine.Begin())
	for i, o := range p.links {
		o.Name = fmt.Sprint("link-", i)
		must(s.Attach(o))
	}
}

func (p *slowPeer) Attached(l *engine.Link) {
	if !l.Local() {
		l.Accept(l.Remote().Source, l.Remote().Target, 0, engine.AttachOptions{Credit: 1})
		return
	}
	p.answered++
	if p.answered == len(p.links) {
		close(p.attached)
	}
}

// Flow fills a link's backlog.
func (p *slowPeer) Flow(l *engine.Link) {
	for l.IsSender() && p.unsettled[l] < p.backlog {
		if l.Send(&engine.OutDelivery{Context: l}, false, 0, p.message, nil) == engine.Refused {
			return
		}
		p.unsettled[l]++
	}
}

func (p *slowPeer) Settled(d *engine.OutDelivery, _ wire.StateKind, _ []byte) {
	l := d.Context.(*engine.Link)
	p.unsettled[l]--
	p.Flow(l)
}

// Transfer begins a job. The worker asks for the next one when it has accepted this one.
func (p *slowPeer) Transfer(d *engine.InDelivery, _ []byte, last bool) {
	if !last {
		return
	}
	l := d.Link()
	var job *time.Timer
	finish := func() {
		if p.jobs[d] == job {
			delete(p.jobs, d)
			d.SettleAs(wire.Accepted)
			l.Grant(1)
		}
	}
	job = time.AfterFunc(meanJob/2+rand.N(meanJob), func() { p.conn.Do(finish) })
	p.jobs[d] = job
}

func (p *slowPeer) InDropped(d *engine.InDelivery)               { delete(p.jobs, d) }
func (p *slowPeer) RemoteSettled(d *engine.InDelivery, _ []byte) { delete(p.jobs, d) }
