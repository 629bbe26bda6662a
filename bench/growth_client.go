package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/Azure/go-amqp"

	transport "github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// longestWait is how long a row waits for its messages, before it ends the run.
const longestWait = time.Minute

// quickPeer is a connection that sends given messages once, and answers at once. It is a client of a
// router, or its broker. The connection's lock guards the fields that are not atomic.
type quickPeer struct {
	transport.IdleOwner
	conn *transport.Conn

	// receive handles a message that has arrived. If it is nil, messages stay unsettled.
	receive func(d *engine.InDelivery, payload []byte)

	session   *engine.Session         // a client's
	dynamic   []string                // the addresses that the router has made for a client
	jobs      [][]byte                // what a broker offers to the first source
	temporary map[string]*engine.Link // a broker's temporary queues
	unsent    map[*engine.Link][][]byte

	opened, attached, received, accepted counter
}

// counter counts the events of a quickPeer.
type counter struct{ atomic.Int64 }

// await waits until there have been n events.
func (c *counter) await(n int) {
	for began := time.Now(); c.Load() < int64(n); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > longestWait {
			check(fmt.Errorf("only %d of %d links or messages have had an answer after %v", c.Load(), n, longestWait))
		}
	}
}

func newQuickPeer(receive func(*engine.InDelivery, []byte)) *quickPeer {
	return &quickPeer{receive: receive, temporary: map[string]*engine.Link{}, unsent: map[*engine.Link][][]byte{}}
}

func (p *quickPeer) own(c *transport.Conn) transport.Owner {
	p.conn = c
	return p
}

// connect connects a client to a router.
func connect(at amqpRouter, receive func(*engine.InDelivery, []byte)) *quickPeer {
	p := newQuickPeer(receive)
	o := transport.DialOptions{Address: at.address, Engine: engine.Config{ContainerID: fmt.Sprint("peer-", rand.Int())}}
	must(transport.Dial(context.Background(), o, p.own))
	p.opened.await(1)
	p.conn.Do(func() { p.session = must(p.conn.Engine.Begin()) })
	return p
}

// startBroker makes a peer the broker of one connection, and returns the URL of its queue.
func (x *site) startBroker(p *quickPeer) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	x.closers = append(x.closers, func() { l.Close() })
	go func() {
		if nc, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			config := engine.Config{ContainerID: "broker", OfferedCapabilities: []wire.Symbol{"ANONYMOUS-RELAY"}}
			transport.NewConn(must(nc, err), config, nil, p.own).Serve()
		}
	}()
	return fmt.Sprintf("amqp://%s/in", l.Addr())
}

// attach attaches a client's links, and returns when the router has answered.
func (p *quickPeer) attach(options ...engine.AttachOptions) (links []*engine.Link) {
	before := int(p.attached.Load())
	p.conn.Do(func() {
		for i, o := range options {
			o.Name = fmt.Sprint("link-", before+i)
			links = append(links, must(p.session.Attach(o)))
		}
	})
	p.attached.await(before + len(options))
	return links
}

// send sends messages on a link, as its credit allows.
func (p *quickPeer) send(l *engine.Link, messages ...[]byte) {
	p.conn.Do(func() { p.enqueue(l, messages...) })
}

// enqueue is like send for a caller that holds the lock.
func (p *quickPeer) enqueue(l *engine.Link, messages ...[]byte) {
	p.unsent[l] = append(p.unsent[l], messages...)
	p.Flow(l)
}

func (p *quickPeer) Opened() { p.opened.Add(1) }

func (p *quickPeer) Attached(l *engine.Link) {
	source, target := l.Remote().Source, l.Remote().Target
	switch {
	case l.Local():
		if source != nil && source.Dynamic {
			p.dynamic = append(p.dynamic, source.Address)
		}
		p.attached.Add(1)
	case !l.IsSender():
		l.Accept(source, target, 1000, engine.AttachOptions{})
	case source.Dynamic:
		name := fmt.Sprint("temporary-", len(p.temporary))
		p.temporary[name] = l
		l.Accept(&wire.Source{Address: name, HasAddress: true, Dynamic: true}, target, 0, engine.AttachOptions{})
	default:
		l.Accept(source, target, 0, engine.AttachOptions{})
		p.enqueue(l, p.jobs...)
		p.jobs = nil
	}
}

func (p *quickPeer) Flow(l *engine.Link) {
	for len(p.unsent[l]) > 0 && l.Send(&engine.OutDelivery{}, false, 0, p.unsent[l][0], nil) != engine.Refused {
		p.unsent[l] = p.unsent[l][1:]
	}
}

func (p *quickPeer) Settled(_ *engine.OutDelivery, kind wire.StateKind, _ []byte) {
	if kind == wire.Accepted {
		p.accepted.Add(1)
	}
}

// Transfer takes a message of one frame.
func (p *quickPeer) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	if p.receive != nil {
		p.receive(d, payload)
	}
	p.received.Add(1)
}

// answer settles a message, and renews the credit that it has used.
func answer(d *engine.InDelivery, state wire.State) {
	l := d.Link()
	d.Settle(&state)
	l.Grant(1)
}

func answerAll(state wire.State) func(*engine.InDelivery, []byte) {
	return func(d *engine.InDelivery, _ []byte) { answer(d, state) }
}

func acceptAll(d *engine.InDelivery, _ []byte) { answer(d, wire.State{Kind: wire.Accepted}) }

// encoded returns n messages that are like m, each with a body of its own.
func encoded(n int, m amqp.Message) [][]byte {
	return numbered(n, func(i int) []byte {
		m.Value = i
		return must(m.MarshalBinary())
	})
}
