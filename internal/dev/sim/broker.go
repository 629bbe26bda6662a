package sim

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// broker is a simulated broker. It consumes messages for any target, and has queues from which
// sources pull.
type broker struct {
	consumer
	relay    bool // the broker accepts anonymous links
	limit    int  // a message that returns to its queue more often is discarded
	listener *listener
	conns    []*brokerConn
	queues   map[string]*[]*message // the ready messages of each queue, oldest first
	outlets  []*outlet
	refusals int
	isKnown  bool
	deaths   int
	poisons  []Step                // the poison steps that are in effect
	tokens   map[string]tokenRules // keyed by node
}

// outlet is a link on which a broker delivers from a queue or a subscription.
type outlet struct {
	*pull
	conn     *conn
	link     *engine.Link
	ready    *[]*message // the queue, or the backlog of the subscription
	returned []*message  // messages that were unsettled when the link ended

	takenBack   int  // requeued deliveries that are still unsettled
	isSuspended bool // see takeBack
}

// addBroker starts a broker. "credit" and "delay" are as for a receiver. "limit" is the delivery
// limit of its queues, and with "relay" it accepts anonymous links. With "known" it names a product
// that nodes know as a broker.
func (w *world) addBroker(s Step) {
	b := &broker{
		consumer: newConsumer(w, s), relay: s.has("relay"), isKnown: s.has("known"), limit: s.number("limit", 20),
		queues: map[string]*[]*message{}, tokens: map[string]tokenRules{},
	}
	if w.enrol(b.owner, b) {
		b.listener = w.net.listen(b.owner)
		b.onAccept = b.store
		w.brokers = append(w.brokers, b)
	}
}

func (b *broker) accept() {
	for _, s := range b.listener.takeBacklog() {
		c := &brokerConn{broker: b, node: s.other.owner, rules: b.tokens[s.other.owner]}
		config := engine.Config{Mechanisms: anyLogin(), OfferedCapabilities: c.rules.offers(), Claimer: c}
		if b.relay {
			config.OfferedCapabilities = append(config.OfferedCapabilities, "ANONYMOUS-RELAY")
		}
		if b.isKnown {
			config.Properties = wire.Map{{Key: wire.Symbol("product"), Value: "ActiveMQ"}}
		}
		c.conn = b.world.newConn(s, config, c)
		if c.rules.isSingle && slices.ContainsFunc(b.conns, func(x *brokerConn) bool { return x.conn.IsOpen() }) {
			s.Close()
		}
		b.conns = append(b.conns, c)
	}
}

// ready returns the messages that a new link to an address would get.
func (b *broker) ready(address string) *[]*message {
	if b.queues[address] == nil || isTopic(address) {
		b.queues[address] = new([]*message)
	}
	return b.queues[address]
}

// fill puts new messages into a queue, or publishes them at a topic.
func (b *broker) fill(s Step) {
	messages := b.world.newMessages(s)
	*b.ready(s[2]) = append(*b.ready(s[2]), messages...)
	for _, o := range b.outlets {
		if o.queue == s[2] && isTopic(s[2]) {
			*o.ready = append(*o.ready, messages...)
		}
	}
	b.deliver()
}

// maxForebears limits how many generations of new messages one message can cause by re-entering
// queues.
const maxForebears = 2

// store enqueues a copy that was sent to a queue whose name begins with "in". The copy becomes a
// new message for the checker, but keeps the header and the annotations by which routers recognise
// it.
func (b *broker) store(x *arrival) {
	queue := strings.TrimPrefix(x.place, b.owner+"/")
	if !strings.HasPrefix(queue, "in") || strings.HasSuffix(queue, asLetter) || x.message.forebears == maxForebears {
		return
	}
	m := b.world.newMessage(x.message.to, x.message.colour, 10)
	m.head = x.head
	m.ttl = x.message.ttl
	m.forebears = x.message.forebears + 1
	b.world.log("%s enters %s as %s", x.message.id, x.place, m.id)
	*b.ready(queue) = append(*b.ready(queue), m)
	b.world.after(0, b.deliver)
}

func (b *broker) deliver() {
	for _, o := range b.outlets {
		if i := slices.IndexFunc(b.poisons, func(s Step) bool { return s[2] == o.queue }); i >= 0 {
			hangsUp := b.poisons[i].has("hangup")
			b.world.after(0, func() { o.failToSend(hangsUp) })
			continue
		}
		for len(*o.ready) > 0 && !o.link.Gone() && !o.isSuspended {
			a := &attempt{message: (*o.ready)[0], link: b.owner + "/" + o.queue, node: o.node, target: o.source.To, pull: o.pull}
			if !b.world.transfer(o.link, a) {
				break
			}
			*o.ready = (*o.ready)[1:]
			o.attempts = append(o.attempts, a)
		}
	}
}

// requeue puts messages back at the head of their queue, as a quorum queue does.
func (b *broker) requeue(ready *[]*message, messages ...*message) {
	messages = slices.DeleteFunc(messages, func(m *message) bool {
		isDiscarded := len(m.attempts) > b.limit
		if isDiscarded {
			b.world.log("%s discards %s at its delivery limit", b.owner, m.id)
		}
		return isDiscarded
	})
	*ready = append(messages, *ready...)
	b.world.after(0, b.deliver)
}

func (b *broker) outletOf(p *pull) *outlet {
	return b.outlets[slices.IndexFunc(b.outlets, func(o *outlet) bool { return o.pull == p })]
}

// refuse makes the broker refuse new links.
func (b *broker) refuse(s Step) {
	b.refusals++
	b.holdUp(s, func() { b.refusals-- })
}

// detach ends all links of the broker.
func (b *broker) detach(Step) {
	b.markForced()
	var links []*engine.Link
	for _, c := range b.conns {
		c.conn.Links(func(l *engine.Link) { links = append(links, l) })
	}
	for _, l := range links {
		l.Detach(&engine.LinkError{Condition: wire.CondDetachForced, Text: "an operator has closed the link"})
	}
}

// markForced notes that the broker itself is about to end the links of all sources.
func (b *broker) markForced() {
	for _, o := range b.outlets {
		o.isForced = true
	}
}

// kill takes the broker down. Its queues survive.
func (b *broker) kill(s Step) {
	b.markForced()
	for _, o := range b.outlets {
		o.isOutage = s.duration("for", never) >= noticedOutage
	}
	b.deaths++
	b.listener.Close()
	for _, c := range b.conns {
		c.conn.end(io.EOF)
	}
	b.conns = nil
	b.holdUp(s, func() {
		b.deaths--
		if b.deaths == 0 {
			b.listener = b.world.net.listen(b.owner)
		}
	})
}

// brokerConn handles one connection of a broker.
type brokerConn struct {
	engine.NoHandler
	broker *broker
	conn   *conn
	node   string // the node that dialled it
	rules  tokenRules
	token  tokenClock

	attachedAt time.Duration // when it got its latest link
}

func (c *brokerConn) Attached(l *engine.Link) {
	b := c.broker
	w := c.broker.world
	remote := l.Remote()
	target := cmp.Or(remote.Target, &wire.Target{}).Address
	if c.token.isDenied(c.rules) {
		w.log("%s denies a link", b.owner)
		l.Refuse(&engine.LinkError{Condition: wire.CondUnauthorizedAccess, Text: "no permission"})
		return
	}
	if b.refusals > 0 || (!l.IsSender() && target == "" && !b.relay) {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotFound, Text: "no such queue"})
		return
	}
	c.attachedAt = w.now()
	l.Accept(remote.Source, remote.Target, 0, engine.AttachOptions{})
	if !l.IsSender() {
		b.addIntake(l, c.node, func(m *message) string { return b.owner + "/" + cmp.Or(target, m.to) })
		return
	}
	queue := remote.Source.Address
	source, isSource := w.actors[c.node].(*node).known[b.owner+"/"+queue]
	if !isSource { // The link asks for replies.
		return
	}
	c.checkNotDeleted(source.Name)
	o := &outlet{conn: c.conn, link: l, ready: b.ready(queue), pull: &pull{
		span: span{w.now(), never}, creditedAt: never, broker: b.owner, queue: queue, node: c.node, source: source,
		mayFollow: c.rules.reconnect() && slices.Contains(source.Capabilities, "queue"),
	}}
	l.Context = o
	b.outlets = append(b.outlets, o)
	w.pulls = append(w.pulls, o.pull)
	w.log("%s/%s has a consumer at %s", b.owner, o.queue, c.node)
}

func (c *brokerConn) Detached(l *engine.Link, err error) {
	b := c.broker
	w := c.broker.world
	isClosed := c.token.hasExpired && !c.rules.denies
	isRenewal := err == nil && !isClosed && c.hasSuccessor()
	switch x := l.Context.(type) {
	case *intake:
		w.log("a link to %s is detached: %v", b.owner, err)
		if isRenewal && c.rules.areKept {
			w.violate(tokensAreRenewed, "hop", nil, "%s has moved a link to %s, which should stay on its connection", c.node, b.owner)
		}
		if !isRenewal {
			x.brokenAt = w.now()
			w.breaks = append(w.breaks, linkBreak{between{c.node, b.owner}, span{w.now(), w.now()}})
		}
	case *outlet:
		x.to = w.now()
		x.isRenewed = isRenewal
		x.isForced = x.isForced || isClosed
		if c.rules.takesNew && w.isDisturbed(c.conn, x.span) { // The renewal in place may have failed.
			x.mayFollow = slices.Contains(x.source.Capabilities, "queue")
		}
		w.log("%s/%s loses its consumer, and takes %d messages back: %v", b.owner, x.queue, len(x.returned), err)
		b.outlets = slices.DeleteFunc(b.outlets, func(o *outlet) bool { return o == x })
		b.requeue(x.ready, x.returned...)
	}
}

// Flow delivers at once for a drain, because the answer to a drain means that nothing is left.
func (c *brokerConn) Flow(l *engine.Link) {
	o, isOutlet := l.Context.(*outlet)
	if isOutlet && o.takenBack == 0 {
		o.isSuspended = false
	}
	if isOutlet && l.Credit() > 0 {
		o.creditedAt = min(o.creditedAt, c.broker.world.now())
	}
	if isOutlet && l.Draining() {
		c.broker.deliver()
	}
	c.broker.world.after(0, c.broker.deliver)
}

func (c *brokerConn) Settled(d *engine.OutDelivery, kind wire.StateKind, state []byte) {
	a := d.Context.(*attempt)
	if a.isTakenBack {
		c.broker.outletOf(a.pull).takenBack--
		return
	}
	c.broker.world.noteOutcome(a, kind, state)
	if kind == wire.Released || kind == wire.Modified {
		c.broker.requeue(c.broker.outletOf(a.pull).ready, a.message)
	}
}

func (c *brokerConn) OutDropped(d *engine.OutDelivery, _ bool) {
	a := d.Context.(*attempt)
	if a.isTakenBack {
		return
	}
	a.to = c.broker.world.now()
	o := c.broker.outletOf(a.pull)
	o.returned = append(o.returned, a.message)
}

func (c *brokerConn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	in := d.Link().Context.(*intake)
	in.isDenied = (in.isDenied && !d.First) || c.token.isDenied(c.rules)
	if !in.isDenied {
		c.broker.take(d, payload, last)
	} else if last {
		c.deny(d)
	}
}

// RemoteSettled counts a complete copy of a pre-settled message as accepted. The node sends such
// messages unsettled once its token has expired, and need not wait for the outcome.
func (c *brokerConn) RemoteSettled(d *engine.InDelivery, _ []byte) {
	if held, ok := d.Context.(*heldCopy); ok && held.delivery == d && held.message.settled {
		held.answer = accept
	}
	c.broker.lose(d)
}

func (c *brokerConn) InDropped(d *engine.InDelivery) { c.broker.lose(d) }
func (c *brokerConn) Aborted(d *engine.InDelivery)   { c.broker.abort(d) }
