package sim

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// callBroker is a broker with a service, which answers each request at once. As Artemis does, it accepts a
// reply to an address that is none of its temporary queues, and discards it.
type callBroker struct {
	world    *world
	listener *listener
	queues   map[string]*temporaryQueue
	made     int
}

type temporaryQueue struct {
	name    string
	link    *engine.Link
	replies [][]byte // the unsent ones
}

func newCallBroker(w *world) *callBroker {
	return &callBroker{world: w, listener: w.net.listen("b1"), queues: map[string]*temporaryQueue{}}
}

func (b *callBroker) accept() {
	for _, s := range b.listener.takeBacklog() {
		config := engine.Config{Mechanisms: anyLogin(), OfferedCapabilities: []wire.Symbol{"ANONYMOUS-RELAY"}}
		b.world.newConn(s, config, &callBrokerConn{broker: b})
	}
}

type callBrokerConn struct {
	engine.NoHandler
	broker *callBroker
}

func (c *callBrokerConn) Attached(l *engine.Link) {
	b := c.broker
	if !l.IsSender() {
		l.Accept(l.Remote().Source, l.Remote().Target, 1<<20, engine.AttachOptions{})
		return
	}
	b.made++
	q := &temporaryQueue{name: fmt.Sprint("temp-queue://", b.made), link: l}
	b.queues[q.name] = q
	b.world.log("b1 makes %s", q.name)
	l.Context = q
	l.Accept(&wire.Source{Address: q.name, HasAddress: true, Dynamic: true}, l.Remote().Target, 0, engine.AttachOptions{})
}

func (c *callBrokerConn) Detached(l *engine.Link, _ error) {
	if q, ok := l.Context.(*temporaryQueue); ok {
		c.broker.world.log("b1 deletes %s", q.name)
		delete(c.broker.queues, q.name)
	}
}

// Transfer takes a request, which is small enough for one frame.
func (c *callBrokerConn) Transfer(d *engine.InDelivery, payload []byte, _ bool) {
	b := c.broker
	request := &wire.Message{}
	must(request, request.Parse(payload))
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
	if request.Properties == nil {
		return
	}
	call := b.world.calls.byID[request.Properties.MessageID.(string)]
	b.world.log("the service at b1 replies to %s at %s", call.id, request.Properties.ReplyTo)
	b.world.calls.noteAccepted(call)
	if q := b.queues[request.Properties.ReplyTo]; q != nil {
		q.replies = append(q.replies, must(call.replyTo(request).Append(nil)))
		c.Flow(q.link)
	}
}

func (c *callBrokerConn) Flow(l *engine.Link) {
	q, ok := l.Context.(*temporaryQueue)
	for ok && len(q.replies) > 0 && l.Send(&engine.OutDelivery{}, false, 0, nil, q.replies[0]) != engine.Refused {
		q.replies = q.replies[1:]
	}
}

func (c *callBrokerConn) Sent(d *engine.OutDelivery) {
	l := d.Link()
	c.broker.world.after(0, func() { c.Flow(l) })
}

// Settled gives up a reply that has failed. The node must not count on the broker to send it again.
func (c *callBrokerConn) Settled(d *engine.OutDelivery, kind wire.StateKind, _ []byte) {
	if kind != wire.Accepted {
		c.broker.world.log("b1 is told that a reply is %v", kind)
	}
}
