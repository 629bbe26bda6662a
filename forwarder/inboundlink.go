package forwarder

import (
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// inboundLink is a link on which messages arrive. The lock of its connection guards it, except for
// the atomics.
type inboundLink struct {
	c         *conn
	l         *engine.Link // nil for an inlet, and after the detach
	kind      linkKind
	hasTarget bool // false for an anonymous link, where each message has its own address
	isDynamic bool // the node generated the target
	target    string
	gone      atomic.Bool // set by the detach

	source   *source         // nil unless kind is sourceLink
	session  *inboundSession // nil for an inlet
	seq      uint64          // the number of the latest message
	messages uint64          // counts the messages, for operators

	credit     linkCredit
	plans      planCache
	sampler    addressSampler
	recent     recentHops
	reassembly linkReassembly
	wait       routeWait
	inlet      inletTraits

	shard       uint16 // toward hops without a name; 0 until it needs one
	shardQueues *shardCache
}

// linkKind says who sends on an inbound link, and so which checks its messages get (see screen).
type linkKind uint8

const (
	senderLink     linkKind = iota // a client, a broker, or a router that dialled this one
	managementLink                 // a client that sends requests to $management
	replyLink                      // a router that this one dialled, which returns replies
	neighbourLink                  // a router of the mesh
	memberLink                     // a member of the cluster, which has routed the message
	sourceLink                     // a broker that this node pulls from
	inletLink                      // an adapter of another protocol; it has no AMQP link and no credit
)

// kindOfSender returns the kind of a link that the other end attaches to a target.
func (c *conn) kindOfSender(target string) linkKind {
	switch {
	case c.member != nil:
		return memberLink
	case target == managementAddress:
		return managementLink
	case c.dialled != nil && c.dialled.neighbour != nil:
		return neighbourLink
	}
	return senderLink
}

// handleSenderAttach answers a peer that wants to send.
func (c *conn) handleSenderAttach(l *engine.Link) {
	t := l.Remote().Target
	if t == nil {
		l.Refuse(&engine.LinkError{Condition: wire.CondInvalidField, Text: "a sender needs a target; for the anonymous terminus, one without an address"})
		return
	}
	if err := checkNotRabbitManagement(l, t.Address); err != nil {
		l.Refuse(err)
		return
	}
	answer := &wire.Target{Address: t.Address, HasAddress: t.HasAddress, ExpiryPolicy: wire.ExpireLinkDetach}
	if t.Dynamic {
		answer.Address, answer.HasAddress = c.n.newReplyAddress(), true
		answer.Dynamic, answer.DynamicNodeProperties = true, deleteOnClose()
	}
	in := &inboundLink{c: c, l: l, kind: c.kindOfSender(answer.Address), target: answer.Address, hasTarget: answer.HasAddress && answer.Address != ""}
	if err := c.mayName(in); err != nil {
		l.Refuse(err)
		return
	}
	c.commitRoutes()
	l.Context = in
	in.joinSession()
	if t.Dynamic {
		answer.Capabilities = temporaryCapability(t.Capabilities)
		c.n.addDynamicTarget(in, answer.Capabilities)
	}
	in.credit.limited = in.hasTarget && in.kind != managementLink && !in.targetHasRoute()
	l.Accept(l.Remote().Source, answer, 0, engine.AttachOptions{})
	c.n.count.by.links[in.class()].Add(1)
	if in.credit.limited {
		c.n.watchLimited(in)
	}
	if len(c.reassembly.streams) > 0 {
		c.updateWindow(l.Session())
	}
	in.scheduleCredit()
}

// handleMessage makes a delivery of a whole message, or of the first part of a stream, and forwards
// it. Unless owned is set, the payload is in the reader's buffer.
func (c *conn) handleMessage(l *inboundLink, in *engine.InDelivery, payload []byte, owned bool, s *stream) {
	if len(c.pendingRoutes) > 0 {
		c.commitRoutes()
	}
	d := newDelivery(c, l, in)
	if s != nil {
		d.stream, s.d = s, d
	}
	d.Payload, d.owned, d.Format, d.Settled = payload, owned, in.Format, in.Settled
	if owned {
		d.buf = payload[:0]
	}
	if in.Settled {
		d.in = nil
	} else {
		in.Context = d
	}
	if l.l.Credit() == 0 { // Its window may allow more than it was given.
		l.scheduleCredit()
	}
	l.credit.noteSize(len(payload))
	l.take(d)

	if c.memory.overrunning == l.session && c.isUnreadTooLong() {
		c.n.log.Warn("messages are given back: they came after their session window was closed, and limits.memory is used up", "from", c.caller.Remote)
		d.fail(cause.NoMemory, nil)
		return
	}
	if !c.scanHead(d) || (!l.hasTarget || l.plans.changed) && c.deferLookup(l, d) {
		return
	}
	if len(c.reader.pending) > 0 {
		c.forwardPending()
	}
	c.forward(l, d)
}

// scanHead finds the sections of a message, and reports whether it could. If not, the message has failed.
func (c *conn) scanHead(d *delivery) bool {
	if d.Format != 0 {
		d.scanOpaque(c.peerID != "")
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
	d.seq, d.receivedAt = l.seq, l.c.clock()
	l.countMessages(1)
	if l.c.memory.throttled {
		l.noteComplete()
	}
	d.charge(deliveryBytes + d.bufferBytes())
}

// close ends a link that is gone. Messages that wait for a route end with it; their sender was not
// told that they were taken.
func (l *inboundLink) close() {
	l.dropPlans()
	l.c.n.removeDynamicTarget(l)
	l.l = nil
	l.gone.Store(true)
	l.leaveShard()
	l.dropParts()
	l.leaveSession()
	if l.reassembly.stream != nil {
		l.reassembly.stream.abort()
	}
	for _, d := range slices.Concat(l.wait.messages, l.wait.replies) {
		d.in = nil
		d.fail(cause.SenderGone, nil)
	}
	if l.wait.messages, l.wait.replies = nil, nil; l.wait.watched { // Otherwise links that come and go would accumulate.
		l.c.n.unwatch(l)
	}
}
