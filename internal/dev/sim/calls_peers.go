package sim

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// party is what a caller and the service share. The client's link is its receiver, or the link that
// holds a temporary queue. No fault ends its connection.
type party struct {
	client
	parts    []byte
	unsent   []func() (isSent bool) // oldest first
	sender   *engine.Link           // anonymous
	attaches int
}

func (p *party) attach(o engine.AttachOptions) *engine.Link {
	p.attaches++
	o.Name = fmt.Sprint(p.name, "/", p.attaches)
	return must(p.link.Session().Attach(o))
}

func (p *party) attachSender(mode uint8) {
	p.sender = p.attach(engine.AttachOptions{
		Role: engine.RoleSender, ReceiverMode: mode, Source: wire.SendersSource("", false), Target: &wire.Target{},
	})
}

// send sends a message when there is credit, and calls done with its outcome.
func (p *party) send(m *wire.Message, done func(wire.StateKind)) {
	payload := must(m.Append(nil))
	p.unsent = append(p.unsent, func() bool {
		return p.sender.Send(&engine.OutDelivery{Context: done}, false, 0, nil, payload) != engine.Refused
	})
	p.Flow(nil)
}

func (p *party) Flow(*engine.Link) {
	for len(p.unsent) > 0 && p.sender != nil && p.unsent[0]() {
		p.unsent = p.unsent[1:]
	}
}

func (p *party) Sent(*engine.OutDelivery) { p.world.after(0, func() { p.Flow(nil) }) }

func (p *party) Settled(d *engine.OutDelivery, kind wire.StateKind, state []byte) {
	if kind != wire.Accepted {
		p.world.log("%s reads: %s", p.name, describeState(state))
	}
	d.Context.(func(wire.StateKind))(kind)
}

func (p *party) Detached(_ *engine.Link, err error) {
	p.world.log("a link of %s ends: %v", p.name, err)
}

// assemble returns a message with its last frame, and nil before that.
func (p *party) assemble(payload []byte, last bool) *wire.Message {
	p.parts = append(p.parts, payload...)
	if !last {
		return nil
	}
	m := &wire.Message{}
	must(m, m.Parse(p.parts))
	p.parts = nil
	return m
}

// service replies to each request, and accepts the request when it has the reply's outcome.
type service struct {
	party
	step    Step
	pending int // replies without an outcome
}

func newService(w *world, node string, s Step) *service {
	x := &service{party: party{client: client{world: w, name: "service", node: node}}, step: s}
	x.role = x
	x.connect()
	return x
}

func (x *service) attachOptions() engine.AttachOptions {
	return engine.AttachOptions{
		Name: x.name, Role: engine.RoleReceiver, Credit: 1 << 20,
		Source: &wire.Source{Address: serviceName, HasAddress: true}, Target: &wire.Target{},
	}
}

func (x *service) Attached(*engine.Link) {}

func (x *service) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	request := x.assemble(payload, last)
	if request == nil {
		return
	}
	if x.sender == nil && x.step.has("second") {
		x.attachSender(engine.ReceiverSecond)
	} else if x.sender == nil {
		x.attachSender(engine.ReceiverFirst)
	}
	c := x.world.calls.byID[request.Properties.MessageID.(string)]
	x.pending++
	d.Context = c
	x.send(c.replyTo(request), func(kind wire.StateKind) {
		x.world.log("the service is told that the reply to %s is %v", c.id, kind)
		if kind == wire.Accepted {
			x.world.calls.noteAccepted(c)
		}
		c.isRefused = c.isRefused || (kind != wire.Accepted && !c.caller.left)
		d.SettleAs(wire.Accepted)
		if x.pending--; x.pending == 0 && x.step.has("relinks") {
			x.world.after(0, x.relink)
		}
	})
}

func (x *service) relink() {
	if x.pending == 0 && x.sender != nil {
		x.sender.Detach(nil)
		x.sender = nil
	}
}

// caller sends requests, and takes their replies only when a step says so.
type caller struct {
	party
	step     Step
	address  string
	consumer *engine.Link
	abandons bool

	mostUnread int // the most accepted replies that have waited for it
}

// addCaller connects a caller to n1. Its address is a dynamic source, or a "temporary" queue. With
// "unsettled", it takes no pre-settled messages, as a JMS consumer does.
func (w *world) addCaller(s Step) {
	x := &caller{party: party{client: client{world: w, name: s[1], node: "n1"}}, step: s}
	x.role = x
	if w.calls != nil && w.enrol(x.name, x) {
		w.calls.callers = append(w.calls.callers, x)
		x.connect()
		w.wait(0)
	}
}

func (x *caller) attachOptions() engine.AttachOptions {
	if x.step.has("temporary") {
		target := &wire.Target{Dynamic: true, Capabilities: []wire.Symbol{"temporary-queue"}}
		return engine.AttachOptions{Name: x.name, Role: engine.RoleSender, Source: wire.SendersSource("", false), Target: target}
	}
	return x.receiverOptions(&wire.Source{Dynamic: true})
}

func (x *caller) receiverOptions(source *wire.Source) engine.AttachOptions {
	o := engine.AttachOptions{Name: x.name, Role: engine.RoleReceiver, SenderMode: engine.SenderMixed, Source: source, Target: &wire.Target{}}
	if x.step.has("unsettled") {
		o.SenderMode = engine.SenderUnsettled
	}
	return o
}

func (x *caller) Attached(l *engine.Link) {
	switch {
	case l != x.link:
		return
	case l.IsSender():
		x.address = l.Remote().Target.Address
	default:
		x.address = l.Remote().Source.Address
		x.consumer = l
	}
	x.attachSender(engine.ReceiverFirst)
}

// call sends "n" requests, whose replies have a body of "size" bytes.
func (x *caller) call(s Step) {
	for range s.number("n", 1) {
		if x.left {
			return
		}
		c := &call{message: x.world.newMessage(serviceName, "", 0), caller: x, size: s.number("size", 10)}
		x.world.calls.byID[c.id] = c
		x.world.log("%s sends the request %s", x.name, c.id)
		request := &wire.Message{Properties: &wire.Properties{MessageID: c.id, To: serviceName, ReplyTo: x.address}, Data: [][]byte{nil}}
		x.send(request, func(kind wire.StateKind) {
			x.world.log("%s is told that the request %s is %v", x.name, c.id, kind)
			c.isTaken = kind == wire.Accepted
		})
	}
}

// read gives credit for all replies. If the caller has a temporary queue and "abandons" them, its consumer
// detaches without settling any, as a JMS consumer does with those that it has prefetched.
func (x *caller) read(s Step) {
	if x.left {
		return
	}
	if x.consumer == nil {
		x.consumer = x.attach(x.receiverOptions(&wire.Source{Address: x.address, HasAddress: true}))
	}
	x.consumer.Grant(1 << 20)
	x.abandons = s.has("abandons") && x.step.has("temporary") && x.step.has("unsettled")
	if x.abandons {
		x.world.wait(0)
		x.consumer.Detach(nil)
		x.consumer = nil
		x.world.wait(0)
		x.parts = nil
		x.abandons = false
	}
}

func (x *caller) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	reply := x.assemble(payload, last)
	if reply == nil {
		return
	}
	c := x.world.calls.byID[reply.Properties.CorrelationID.(string)]
	if x.abandons && c.size < streamedSize { // The router may not have the bytes of a larger one.
		x.world.log("%s abandons the reply to %s", x.name, c.id)
		return
	}
	x.world.log("%s gets the reply to %s", x.name, c.id)
	c.arrivals++
	if !d.Settled {
		d.SettleAs(wire.Accepted)
	}
}

// streamedSize is the size from which a node may stream a message.
const streamedSize = 1 << 20

// kill lets the replies that are under way arrive first, so that it is known which the caller has had.
func (x *caller) kill(s Step) {
	x.world.wait(0)
	x.client.kill(s)
}
