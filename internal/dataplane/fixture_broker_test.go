package dataplane_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// broker is a scripted hop with RabbitMQ's habits: it stores a message at once and confirms it
// later, confirms nothing when it fails, and takes an aborted message for a whole one.
type broker struct {
	t    *testing.T
	url  string
	stop func() // closes its port and its connections

	frozen atomic.Pointer[chan struct{}] // closed when the broker goes on; nil before whileFrozen

	mu       sync.Mutex // also the lock of its connections
	script   brokerScript
	stored   []stored
	targets  []wire.Target
	browsers []string      // the address and the capabilities of each
	hosts    []string      // of the open frames
	open     int           // connections
	ids      []string      // the container ids of the open frames
	links    []grant       // those that it has taken
	partial  int           // bytes of the last message that is not whole
	fail     func(failure) // ends the link of that message
}

type brokerScript struct {
	config      engine.Config
	connections int                                  // that it takes at once; 0 is any number
	refuses     func(*wire.Target) *engine.LinkError // nil or a nil result takes the link
	fails       func(*wire.Message) failure          // nil or a nil result stores the message
	kinds       map[string]wire.Symbol               // it refuses a browser that asks for the other kind, as Artemis does
	mute        bool                                 // it confirms nothing
	releases    bool                                 // it releases a message before it fails
	answers     func() *wire.State                   // a result other than nil is the outcome of a message that it does not store
	starves     string                               // the links to this target get no credit
	endsSession bool                                 // it refuses a link by ending the session, as RabbitMQ 4.0 does
}

// grant is a link that a broker has taken.
type grant struct {
	conn *amqp.Conn
	link *engine.Link
}

// steer calls f for each of the broker's links, and sends what follows from that.
func (b *broker) steer(f func(*engine.Link)) {
	var links []grant
	b.do(func() { links = slices.Clone(b.links) })
	for _, x := range links {
		x.conn.Do(func() { f(x.link) })
	}
}

type stored struct {
	target  string
	message *wire.Message // nil: truncated

	capabilities []wire.Symbol // of its link
}

// failure is how a broker answers a message that it does not store.
type failure func(*amqp.Conn, *engine.Link)

func endsLink(cond wire.Symbol) failure {
	return func(_ *amqp.Conn, l *engine.Link) { l.Detach(&engine.LinkError{Condition: cond, Text: "no\nthanks"}) }
}

func endsSession(cond wire.Symbol) failure {
	return func(_ *amqp.Conn, l *engine.Link) {
		l.Session().End(&engine.SessionError{Condition: cond, Text: "no\nthanks"})
	}
}

func endsConnection(cond wire.Symbol, text string) failure {
	return func(c *amqp.Conn, _ *engine.Link) {
		c.CloseLocked(&engine.ConnectionError{Condition: cond, Text: text})
	}
}

func startBroker(t *testing.T, script brokerScript) *broker {
	ln := listen(t)
	b := &broker{t: t, url: "amqp://" + ln.Addr().String(), script: script}
	var serving sync.WaitGroup
	serving.Go(func() {
		ln.Serve(b.take, func(*amqp.Conn, error) { b.do(func() { b.open-- }) })
	})
	b.stop = sync.OnceFunc(func() {
		ln.Close(context.Background())
		serving.Wait()
	})
	t.Cleanup(b.stop)
	return b
}

func (b *broker) take(nc net.Conn) *amqp.Conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	config := b.script.config
	if b.open++; b.script.connections > 0 && b.open > b.script.connections {
		config.Refuse = &engine.ConnectionError{Condition: wire.CondResourceLimitExceeded}
	}
	return amqp.NewConn(freezable{nc, b}, config, &b.mu, func(c *amqp.Conn) amqp.Owner { return &brokerConn{b: b, c: c} })
}

func (b *broker) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// whileFrozen calls f while the broker neither reads nor writes its sockets.
func (b *broker) whileFrozen(f func()) {
	thawed := make(chan struct{})
	defer close(thawed)
	b.frozen.Store(&thawed)
	f()
}

func (b *broker) awaitThaw() {
	if thawed := b.frozen.Load(); thawed != nil {
		<-*thawed
	}
}

// freezable is a socket of a broker.
type freezable struct {
	net.Conn
	b *broker
}

func (c freezable) Read(p []byte) (int, error) {
	defer c.b.awaitThaw()
	return c.Conn.Read(p)
}

func (c freezable) Write(p []byte) (int, error) {
	c.b.awaitThaw()
	return c.Conn.Write(p)
}

// bodies gives the bodies of what is stored, in order; that of a large message is cut short.
func (b *broker) bodies() (all []string) {
	b.do(func() {
		for _, s := range b.stored {
			if s.message == nil {
				all = append(all, "truncated")
			} else {
				all = append(all, string(s.message.Data[0][:min(len(s.message.Data[0]), 20)]))
			}
		}
	})
	return all
}

// settings gives the options of a node that dials the broker with them.
func (b *broker) settings(h dataplane.Hop) dataplane.Options {
	return dataplane.Options{Hops: dataplane.Hops{By: map[string]*dataplane.Hop{b.url: &h}}}
}

type brokerConn struct {
	engine.NoHandler
	b           *broker
	c           *amqp.Conn
	unconfirmed []*engine.InDelivery
}

type brokerLink struct {
	conn   *brokerConn
	target string
	parts  []byte

	capabilities []wire.Symbol
}

func (c *brokerConn) Opened() {
	open := c.c.Engine.Remote()
	c.b.hosts, c.b.ids = append(c.b.hosts, open.Hostname), append(c.b.ids, open.ContainerID)
}

func (c *brokerConn) Attached(l *engine.Link) {
	target := l.Remote().Target
	if source := l.Remote().Source; l.IsSender() && source.DistributionMode == "copy" {
		c.b.browsers = append(c.b.browsers, fmt.Sprint(source.Address, source.Capabilities))
		if kind, exists := c.b.script.kinds[source.Address]; exists && !slices.Contains(source.Capabilities, kind) {
			l.Refuse(&engine.LinkError{Condition: wire.CondIllegalState})
		} else {
			l.Accept(source, target, 0, engine.AttachOptions{})
		}
		return
	}
	c.b.targets = append(c.b.targets, *target)
	if refuses := c.b.script.refuses; refuses != nil && refuses(target) != nil {
		if e := refuses(target); c.b.script.endsSession {
			l.Session().End(&engine.SessionError{Condition: e.Condition, Text: e.Text})
		} else {
			l.Refuse(e)
		}
		return
	}
	l.Context = &brokerLink{conn: c, target: target.Address, capabilities: target.Capabilities}
	c.b.links = append(c.b.links, grant{c.c, l})
	credit := uint32(1 << 20)
	if target.HasAddress && target.Address == c.b.script.starves {
		credit = 0
	}
	l.Accept(l.Remote().Source, target, credit, engine.AttachOptions{})
}

func (c *brokerConn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l := d.Link().Context.(*brokerLink)
	l.parts = append(l.parts, payload...)
	if c.b.partial = len(l.parts); !last {
		link := d.Link()
		c.b.fail = func(how failure) { c.c.Do(func() { how(c.c, link) }) }
		return
	}
	m := &wire.Message{}
	if err := m.Parse(l.parts); err != nil {
		c.b.t.Error(err)
	}
	l.parts, c.b.partial = nil, 0
	if answers := c.b.script.answers; answers != nil {
		if state := answers(); state != nil {
			d.Settle(state)
			return
		}
	}
	if fails := c.b.script.fails; fails != nil {
		if fail := fails(m); fail != nil {
			link := d.Link()
			if c.b.script.releases {
				d.Settle(isReleased)
			}
			fail(c.c, link)
			return
		}
	}
	c.b.stored = append(c.b.stored, stored{l.target, m, l.capabilities})
	if !d.Settled {
		c.unconfirmed = append(c.unconfirmed, d)
	}
}

func (c *brokerConn) Aborted(d *engine.InDelivery) {
	l := d.Link().Context.(*brokerLink)
	c.b.stored, l.parts = append(c.b.stored, stored{target: l.target}), nil
}

func (c *brokerConn) InDropped(d *engine.InDelivery) {
	c.unconfirmed = slices.DeleteFunc(c.unconfirmed, func(x *engine.InDelivery) bool { return x == d })
}

func (c *brokerConn) BeforeFlush() {
	if c.b.script.mute || !c.c.Engine.IsOpen() {
		return
	}
	for _, d := range c.unconfirmed {
		d.Settle(isAccepted)
	}
	c.unconfirmed = nil
}

func (*brokerConn) AfterInput(bool)     {}
func (*brokerConn) TakeWork() amqp.Work { return nil }

func text(to, s string) *wire.Message {
	m := body(to, 0)
	m.Data[0] = []byte(s)
	return m
}
