package main

import (
	"cmp"
	"io"
	"net"
	"slices"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// heartbeat is more frequent than any peer asks for.
const heartbeat = 4 * time.Second

// brokerConn is a connection of a broker, whose lock guards it.
type brokerConn struct {
	engine.NoHandler
	broker *broker
	socket net.Conn
	engine *engine.Conn
	wake   chan struct{} // holds a signal while there is output
}

// anonymous is the SASL mechanism of that name.
type anonymous struct{}

func (anonymous) Step([]byte) ([]byte, string, bool, error) { return nil, "", true, nil }

func (b *broker) serve(socket net.Conn) {
	c := &brokerConn{broker: b, socket: socket, wake: make(chan struct{}, 1)}
	c.engine = engine.NewConn(engine.Config{
		ContainerID: b.address,
		IdleTimeout: -1,
		Mechanisms:  []engine.Mechanism{{Name: "ANONYMOUS", Start: func() engine.Exchange { return anonymous{} }}},
		Properties:  wire.Map{{Key: wire.Symbol("product"), Value: string(b.product)}},
	}, c)
	b.conns = append(b.conns, c)
	go c.read()
	go c.write()
}

func (c *brokerConn) read() {
	var input []byte
	for {
		input = slices.Grow(input, 4096)
		n, err := c.socket.Read(input[len(input):cap(input)])
		if err != nil {
			c.broker.do(func() { c.end(err) })
			return
		}
		input = input[:len(input)+n]
		c.broker.do(func() {
			if !c.hasEnded() {
				used, _ := c.engine.Input(input) // After an error the engine closes the connection.
				input = input[used:]
			}
		})
	}
}

func (c *brokerConn) write() {
	beats := time.Tick(heartbeat)
	for isDone := false; !isDone; {
		select {
		case <-c.wake:
		case <-beats:
		}
		var output []byte
		c.broker.do(func() {
			c.engine.Tick(time.Now())
			output = c.engine.Output(nil)
			c.engine.Wrote(len(output))
			isDone = c.hasEnded() || c.engine.Done()
		})
		if len(output) > 0 {
			c.socket.Write(output) // The reader reports a failure.
		}
	}
	c.broker.do(func() { c.end(io.EOF) })
}

func (c *brokerConn) wakeWriter() {
	if c.engine.HasOutput() {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

func (c *brokerConn) hasEnded() bool { return !slices.Contains(c.broker.conns, c) }

func (c *brokerConn) end(err error) {
	if i := slices.Index(c.broker.conns, c); i >= 0 {
		c.broker.conns = slices.Delete(c.broker.conns, i, i+1)
		c.socket.Close()
		c.engine.Terminate(err)
	}
}

func (c *brokerConn) Attached(l *engine.Link) {
	remote := l.Remote()
	switch {
	case !l.IsSender():
		l.Context = cmp.Or(remote.Target, &wire.Target{}).Address
		l.Accept(remote.Source, remote.Target, brokerCredit, engine.AttachOptions{})
	case remote.Source.Address == "jobs":
		l.Accept(remote.Source, remote.Target, 0, engine.AttachOptions{})
		c.broker.consumers = append(c.broker.consumers, l)
	default:
		l.Refuse(&engine.LinkError{Condition: wire.CondNotFound, Text: "no such queue"})
	}
}

func (c *brokerConn) Detached(l *engine.Link, _ error) {
	c.broker.consumers = slices.DeleteFunc(c.broker.consumers, func(x *engine.Link) bool { return x == l })
}

// Flow delivers at once, because the answer to a drain follows it.
func (c *brokerConn) Flow(*engine.Link) { c.broker.deliver() }

// Transfer takes a whole message, since a job fits into one frame.
func (c *brokerConn) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	m := new(amqp.Message)
	must(m.UnmarshalBinary(payload))
	link := d.Link()
	outcome := c.broker.receive(link.Context.(string), m)
	if link.Credit() < brokerCredit/2 {
		link.Grant(brokerCredit)
	}
	if d.Settled {
		return
	}
	isOpen := true
	d.Context = &isOpen
	c.broker.after(c.broker.confirm, func() {
		if isOpen {
			d.Settle(&outcome)
		}
	})
}

func (c *brokerConn) RemoteSettled(d *engine.InDelivery, _ []byte) { c.InDropped(d) }

func (c *brokerConn) InDropped(d *engine.InDelivery) {
	if isOpen, ok := d.Context.(*bool); ok {
		*isOpen = false
	}
}

func (c *brokerConn) Settled(d *engine.OutDelivery, kind wire.StateKind, encoded []byte) {
	e := d.Context.(*entry)
	if kind == wire.Accepted || kind == wire.Rejected {
		c.broker.remove(e)
		return
	}
	var state wire.State
	hasFailed := state.Parse(encoded) != nil || state.DeliveryFailed
	c.broker.after(requeuePause, func() { c.broker.requeue(e, hasFailed) })
}

func (c *brokerConn) OutDropped(d *engine.OutDelivery, _ bool) {
	c.broker.requeue(d.Context.(*entry), true)
}
