package dataplane_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// replyBroker is a broker with queues and temporary queues. Like Artemis, it accepts a message for an address
// that it does not have.
type replyBroker struct {
	t   testing.TB
	url string

	mu     sync.Mutex // also the lock of its connections
	script replyBrokerScript
	queues map[string]*brokerQueue
	conns  []*amqp.Conn
	asked  []*engine.Link // the dynamic links, oldest first
}

type replyBrokerScript struct {
	config  engine.Config
	isApp   bool   // it offers no anonymous terminus
	refuses bool   // it refuses dynamic links
	isSlow  bool   // it answers them only in grantAll
	name    string // the name of every temporary queue, in place of a new one
	missing string // a queue to which it refuses senders
}

type brokerQueue struct {
	isTemporary bool
	messages    [][]byte
	consumer    *engine.Link
}

func startReplyBroker(t testing.TB, script replyBrokerScript) *replyBroker {
	if !script.isApp {
		script.config.OfferedCapabilities = []wire.Symbol{"ANONYMOUS-RELAY"}
	}
	ln := listen(t)
	b := &replyBroker{t: t, url: "amqp://" + ln.Addr().String(), script: script, queues: map[string]*brokerQueue{}}
	var serving sync.WaitGroup
	serving.Go(func() { ln.Serve(b.take, func(*amqp.Conn, error) {}) })
	t.Cleanup(func() { ln.Close(context.Background()); serving.Wait() })
	return b
}

func (b *replyBroker) take(nc net.Conn) *amqp.Conn {
	c := amqp.NewConn(nc, b.script.config, &b.mu, func(*amqp.Conn) amqp.Owner { return &replyBrokerConn{b: b} })
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conns = append(b.conns, c)
	return c
}

// do calls f under the lock once the routers are idle, and then serves the consumers.
func (b *replyBroker) do(f func()) {
	pass(0)
	b.mu.Lock()
	f()
	conns := slices.Clone(b.conns)
	b.mu.Unlock()
	for _, c := range conns {
		c.Do(b.pump)
	}
	pass(0)
}

func (b *replyBroker) pump() {
	for _, q := range b.queues {
		for q.consumer != nil && len(q.messages) > 0 &&
			q.consumer.Send(&engine.OutDelivery{}, false, 0, nil, q.messages[0]) != engine.Refused {
			q.messages = q.messages[1:]
		}
	}
}

func (b *replyBroker) queue(name string) *brokerQueue {
	if b.queues[name] == nil {
		b.queues[name] = &brokerQueue{}
	}
	return b.queues[name]
}

// consume takes all messages of a queue, as a service at the broker does.
func (b *replyBroker) consume(name string) (all []*wire.Message) {
	b.do(func() {
		for _, payload := range b.queue(name).messages {
			m := &wire.Message{}
			if err := m.Parse(payload); err != nil {
				b.t.Error(err)
			}
			all = append(all, m)
		}
		b.queue(name).messages = nil
	})
	return all
}

func (b *replyBroker) put(name string, m *wire.Message) {
	b.do(func() { b.queue(name).messages = append(b.queue(name).messages, encoded(b.t, m)) })
}

// temporaries counts the temporary queues that exist, and those that were ever asked for.
func (b *replyBroker) temporaries() (present, asked int) {
	b.do(func() {
		asked = len(b.asked)
		for _, q := range b.queues {
			if q.isTemporary {
				present++
			}
		}
	})
	return present, asked
}

func (b *replyBroker) grantAll() {
	b.do(func() {
		for i, l := range b.asked {
			if l.Context == nil {
				b.grant(l, i)
			}
		}
	})
}

func (b *replyBroker) grant(l *engine.Link, number int) {
	name := b.script.name
	if name == "" {
		name = fmt.Sprintf("00000000-0000-4000-8000-%012d", number)
	}
	b.queue(name).isTemporary = true
	b.serve(l, name)
}

func (b *replyBroker) serve(l *engine.Link, name string) {
	b.queue(name).consumer = l
	l.Context = name
	l.Accept(&wire.Source{Address: name, HasAddress: true}, l.Remote().Target, 0, engine.AttachOptions{})
}

type replyBrokerConn struct {
	engine.NoHandler
	b     *replyBroker
	parts []byte
}

func (c *replyBrokerConn) Attached(l *engine.Link) {
	b := c.b
	switch a := l.Remote(); {
	case l.Local():
	case !l.IsSender() && a.Target.HasAddress && a.Target.Address == b.script.missing:
		l.Refuse(&engine.LinkError{Condition: wire.CondNotFound, Text: "no such queue"})
	case !l.IsSender():
		l.Context = b.queue(a.Target.Address)
		l.Accept(a.Source, a.Target, 1<<20, engine.AttachOptions{})
	case !a.Source.Dynamic:
		b.serve(l, a.Source.Address)
	case b.script.refuses:
		b.asked = append(b.asked, l)
		l.Refuse(&engine.LinkError{Condition: wire.CondUnauthorizedAccess, Text: "no temporary queues"})
	default:
		b.asked = append(b.asked, l)
		if !b.script.isSlow {
			b.grant(l, len(b.asked)-1)
		}
	}
}

func (c *replyBrokerConn) Detached(l *engine.Link, _ error) {
	name, _ := l.Context.(string)
	if q := c.b.queues[name]; q != nil && q.isTemporary {
		delete(c.b.queues, name)
	} else if q != nil && q.consumer == l {
		q.consumer = nil
	}
}

func (c *replyBrokerConn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	c.parts = append(c.parts, payload...)
	if !last {
		return
	}
	q := d.Link().Context.(*brokerQueue)
	q.messages = append(q.messages, c.parts)
	c.parts = nil
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
}

func (c *replyBrokerConn) Settled(d *engine.OutDelivery, kind wire.StateKind, _ []byte) {
	if kind != wire.Accepted {
		c.b.t.Errorf("the broker is told that a message is %v", kind)
	}
}

func (c *replyBrokerConn) Flow(l *engine.Link) {
	if l.IsSender() {
		c.b.pump()
	}
}

func (c *replyBrokerConn) Sent(*engine.OutDelivery) { c.b.pump() }
func (*replyBrokerConn) AfterInput(bool)            {}
func (*replyBrokerConn) BeforeFlush()               {}
func (*replyBrokerConn) TakeWork() amqp.Work        { return nil }
