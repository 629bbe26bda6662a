package dataplane

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/product"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// inboundLink is a link on which messages arrive. The lock of its connection guards it, except for
// the atomics.
type inboundLink struct {
	conn       *conn
	link       *engine.Link // nil for an inlet, and after the detach
	kind       linkKind
	hasTarget  bool // false for an anonymous link, where each message has its own address
	isDynamic  bool // the node generated the target
	target     string
	targetKind string      // "queue" or "topic" if the target's capabilities say so
	gone       atomic.Bool // set by the detach

	readsFailures bool // its sender takes released and modified for failures: see settle_rejection.go
	hasStore      bool // see keeper.go; it never changes, so any goroutine may read it

	asked      askedAttach
	attachedAt uint64 // the table's revision at the attach
	// unclaimedAt is 1 plus the table's revision when the link's latest message was found to need
	// no link route.
	unclaimedAt uint64

	owner    linkOwner       // nil if the other end has attached the link
	session  *inboundSession // nil for an inlet
	seq      uint64          // the sequence number of the latest message
	messages uint64          // counts the messages, for operators

	// clientSession is nil unless a client sends on the link. It never changes, so any goroutine may read it.
	clientSession *engine.Session

	credit     linkCredit
	lookup     linkLookup
	plans      planCache
	sampler    addressSampler
	recent     recentHops
	reassembly linkReassembly
	held       heldList
	wait       routeWait
	handBack   linkHandBack
	inlet      inletTraits

	shard       uint16 // the shard at hops without a name; 0 until needed
	sharesShard bool   // see targetShard
	shardQueues *shardCache
}

// handleSenderAttach answers a peer that wants to send.
func (c *conn) handleSenderAttach(l *engine.Link) *engine.LinkError {
	t := l.Remote().Target
	if t == nil {
		return &engine.LinkError{
			Condition: wire.CondInvalidField,
			Text:      "a sender needs a target; for the anonymous terminus, one without an address",
		}
	}
	if err := checkNotRabbitManagement(l, t.Address); err != nil {
		return err
	}
	answer := &wire.Target{Address: t.Address, HasAddress: t.HasAddress, ExpiryPolicy: wire.ExpireLinkDetach}
	if t.Dynamic {
		answer.Address = c.node.newReplyAddress()
		answer.HasAddress = true
		answer.Dynamic = true
		answer.DynamicNodeProperties = wire.DeleteOnClose()
	}
	target, _ := c.node.replyQueues.aliases.resolve(answer.Address)
	in := &inboundLink{
		conn:       c,
		link:       l,
		kind:       c.kindOfSender(answer.Address),
		target:     target,
		hasTarget:  answer.HasAddress && answer.Address != "",
		isDynamic:  t.Dynamic,
		targetKind: product.KindOfTarget(t),
	}
	in.readsFailures = c.readsFailures(l.Remote().Source)
	in.hasStore = in.kind == senderLink && product.HasStore(c.transport.Engine.Remote())
	if in.kind == neighbourLink {
		in.inlet.filter = c.dialled.neighbour.Filter
	}
	if in.kind == senderLink && !c.claimsRouter() {
		in.clientSession = l.Session()
	}
	if err := c.mayName(in); err != nil {
		return err
	}
	l.Context = in
	if in.kind == senderLink && !t.Dynamic {
		in.asked = c.rememberAttach(l)
		in.attachedAt = c.node.table.Snapshot().Revision()
	}
	in.chooseOrder(l)
	in.readWaits(l)
	in.joinSession()
	if t.Dynamic {
		answer.Capabilities = temporaryCapability(t.Capabilities)
		c.node.dynamic.add(in.target, &dynamicAddress{isTarget: true, capabilities: answer.Capabilities})
	}
	in.credit.limited = in.hasTarget && in.rules().isTraffic && !in.targetHasRoute()
	l.Accept(l.Remote().Source, answer, 0, engine.AttachOptions{})
	c.node.stats.count.by.links[in.class()].Add(1)
	if in.credit.limited {
		in.watch()
	}
	if len(c.reassembly.streams) > 0 {
		c.updateWindow(l.Session())
	}
	in.scheduleCredit()
	return nil
}

// handleMessage makes a delivery of a whole message, or of the first part of a stream, and forwards
// it. Unless owned is set, the payload is in the reader's buffer.
func (c *conn) handleMessage(l *inboundLink, in *engine.InDelivery, payload []byte, owned bool, s *stream) {
	d := newDelivery(c, l, in)
	if s != nil {
		d.stream = s
		s.delivery = d
	}
	d.Payload = payload
	d.owned = owned
	d.Format = in.Format
	d.Settled = in.Settled
	if owned {
		d.buf = payload[:0]
	}
	if in.Settled {
		d.forgetSender()
	} else {
		in.Context = d
	}
	l.credit.noteSize(len(payload))
	l.scheduleCredit() // The window follows the size of messages, also while none of them ends.
	l.take(d)

	if c.memory.overrunning == l.session && c.isUnreadTooLong() {
		c.node.log.Warn("messages released: limits.memory is exhausted, and they arrived after their session window was closed",
			"from", c.caller.Remote)
		d.fail(cause.NoMemory, nil)
		return
	}
	if c.memory.throttled && l.isStuck() && l.countHeld() > l.maxInFlight() {
		d.fail(cause.NoMemory, nil)
		return
	}
	if !c.scanHead(d) {
		return
	}
	planMayDiffer := !l.hasTarget || l.plans.changed
	if planMayDiffer && c.deferLookup(l, d) {
		return
	}
	if len(c.reader.pending) > 0 {
		c.forwardPending()
	}
	c.forward(l, d)
}

// isOpaque reports whether the message has a message-format other than 0, which is AMQP's own. The
// router cannot read the sections of such a message.
func (m *Message) isOpaque() bool { return m.Format != 0 }

// scanHead finds the sections of a message, and reports whether it could. If not, the message has
// failed.
func (c *conn) scanHead(d *delivery) bool {
	if d.isOpaque() {
		d.scanOpaque(c.claimsRouter())
	} else if err := wire.ScanHead(d.Payload, &d.scan); err != nil {
		d.reject(cause.Refused, wire.CondDecodeError, err.Error())
		return false
	}
	return true
}

// take counts a new message against the link's credit and the memory budget. delivery.settle
// returns both.
func (l *inboundLink) take(d *delivery) {
	l.credit.inFlight++
	l.credit.preSettled = d.Settled
	l.seq++
	d.seq = l.seq
	d.receivedAt = l.conn.clock()
	l.countMessages(1)
	if l.conn.memory.throttled {
		l.noteComplete()
	}
	d.charge(deliveryBytes + d.bufferBytes())
}

// close cleans up after the link has ended.
func (l *inboundLink) close() {
	l.leave()
	l.dropHeld()
}

// leave releases what the link needs only for future messages.
func (l *inboundLink) leave() {
	l.dropPlans()
	if l.isDynamic {
		l.conn.node.dynamic.remove(l.target)
	}
	l.notePromise(0)
	l.link = nil
	l.gone.Store(true)
	l.leaveShard()
	l.dropParts()
	l.leaveSession()
	if l.reassembly.stream != nil {
		l.reassembly.stream.abort()
	}
}
