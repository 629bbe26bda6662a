package dataplane_test

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// queueBroker is a scripted broker with one queue, q. It records what its consumers do to each message.
type queueBroker struct {
	t   testing.TB
	url string // of the queue

	mu        sync.Mutex // guards queueState; also the lock of the connections
	consumers []*queueConn
	queueState
}

type queueState struct {
	ready     []*queued
	unsettled int
	accepted  int
	others    []wire.StateKind // every outcome but accepted
	returned  int              // messages that came back because their link ended

	product  string      // in its open frame
	capacity int         // of the queue, if whenFull is set
	whenFull *wire.State // its answer to a message that does not fit
	refused  int

	confirmsLater bool // it answers a message only in confirm
	unconfirmed   []*engine.InDelivery
	producer      *amqp.Conn

	missing       bool // an attach is refused
	isTopic       bool // a consumer that asks for a queue is refused, as at Artemis
	echoesFilters bool
	offered       []wire.Symbol // the capabilities of a consumer's link
	attaches      int
	terminus      wire.Source // of the latest consumer
}

type queued struct {
	out     engine.OutDelivery
	payload []byte
}

func startQueueBroker(t testing.TB, messages ...*wire.Message) *queueBroker {
	ln := listen(t)
	b := &queueBroker{t: t, url: "amqp://" + ln.Addr().String() + "/q"}
	var serving sync.WaitGroup
	serving.Go(func() {
		ln.Serve(func(nc net.Conn) *amqp.Conn {
			config := engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: b.state().product}}}
			return amqp.NewConn(nc, config, &b.mu, func(c *amqp.Conn) amqp.Owner { return &queueConn{b: b, conn: c} })
		}, func(*amqp.Conn, error) { b.change(func() {}) }) // Its messages may go to another consumer.
	})
	t.Cleanup(func() { ln.Close(context.Background()); serving.Wait() })
	b.put(messages...)
	return b
}

// change runs f under the lock, and then sends what the consumers have credit for.
func (b *queueBroker) change(f func()) {
	b.mu.Lock()
	f()
	consumers := slices.Clone(b.consumers)
	b.mu.Unlock()
	for _, c := range consumers {
		c.conn.Do(c.pump)
	}
}

func (b *queueBroker) put(messages ...*wire.Message) {
	b.change(func() {
		for _, m := range messages {
			payload, err := m.Append(nil)
			if err != nil {
				b.t.Error(err)
			}
			b.ready = append(b.ready, &queued{payload: payload})
		}
	})
}

func (b *queueBroker) state() queueState {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queueState
}

// credit returns the credit of all consumers.
func (b *queueBroker) credit() (sum int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.consumers {
		sum += int(c.link.Credit())
	}
	return sum
}

// attached returns the number of consumers.
func (b *queueBroker) attached() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.consumers)
}

// disconnect closes the consumers' connections, as a restart does.
func (b *queueBroker) disconnect() {
	b.mu.Lock()
	consumers := slices.Clone(b.consumers)
	b.mu.Unlock()
	for _, c := range consumers {
		c.conn.Close(&engine.ConnectionError{Condition: wire.CondConnectionForced, Text: "restart"})
		<-c.conn.Done()
	}
}

type queueConn struct {
	engine.NoHandler
	b        *queueBroker
	conn     *amqp.Conn
	link     *engine.Link // of a consumer
	returned int          // how many messages of link went back to the queue
}

func (c *queueConn) Attached(l *engine.Link) {
	b, source := c.b, *l.Remote().Source
	if !l.IsSender() {
		l.Accept(&source, l.Remote().Target, 1<<20, engine.AttachOptions{})
		return
	}
	b.attaches, b.terminus = b.attaches+1, source
	if b.missing || source.Address != "q" {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotFound, Text: "no such queue"})
		return
	}
	if b.isTopic && slices.Contains(source.Capabilities, "queue") {
		l.Refuse(&engine.LinkError{Condition: wire.CondIllegalState})
		return
	}
	if !b.echoesFilters {
		source.Filter = nil
	}
	l.Accept(&source, l.Remote().Target, 0, engine.AttachOptions{Capabilities: b.offered})
	c.link, b.consumers = l, append(b.consumers, c)
}

func (c *queueConn) Detached(*engine.Link, error) {
	c.b.consumers = slices.DeleteFunc(c.b.consumers, func(x *queueConn) bool { return x == c })
	c.link, c.returned = nil, 0
}

// Transfer stores a message of one frame. Consumers get it with the next change.
func (c *queueConn) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	if b := c.b; b.whenFull != nil && len(b.ready) >= b.capacity {
		b.refused++
		d.Settle(b.whenFull)
		return
	}
	c.b.ready = append(c.b.ready, &queued{payload: slices.Clone(payload)})
	if c.b.confirmsLater {
		c.b.unconfirmed, c.b.producer = append(c.b.unconfirmed, d), c.conn
	} else {
		d.SettleAs(wire.Accepted)
	}
}

// confirm accepts the messages that have come so far.
func (b *queueBroker) confirm() {
	b.state().producer.Do(func() {
		for _, d := range b.unconfirmed {
			d.SettleAs(wire.Accepted)
		}
		b.unconfirmed = nil
	})
}

func (c *queueConn) Flow(*engine.Link)        { c.pump() }
func (c *queueConn) Sent(*engine.OutDelivery) { c.pump() }

func (c *queueConn) pump() {
	for b := c.b; len(b.ready) > 0 && c.link != nil; b.ready = b.ready[1:] {
		m := b.ready[0]
		m.out = engine.OutDelivery{Context: m}
		if c.link.Send(&m.out, false, 0, nil, m.payload) == engine.Refused {
			return
		}
		b.unsettled++
	}
}

func (c *queueConn) Settled(_ *engine.OutDelivery, kind wire.StateKind, _ []byte) {
	if c.b.unsettled--; kind == wire.Accepted {
		c.b.accepted++
	} else {
		c.b.others = append(c.b.others, kind)
	}
}

func (c *queueConn) OutDropped(d *engine.OutDelivery, _ bool) {
	b := c.b
	b.ready = slices.Insert(b.ready, min(c.returned, len(b.ready)), &queued{payload: d.Context.(*queued).payload})
	c.returned++
	b.returned++
	b.unsettled--
}

func (*queueConn) AfterInput(bool)     {}
func (*queueConn) BeforeFlush()        {}
func (*queueConn) TakeWork() amqp.Work { return nil }
