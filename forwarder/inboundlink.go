package forwarder

import (
	"sync/atomic"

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
	target    string
	gone      atomic.Bool // set by the detach

	session  *inboundSession // nil for an inlet
	seq      uint64          // the number of the latest message
	messages uint64          // counts the messages, for operators

	credit     linkCredit
	plans      planCache
	recent     recentHops
	reassembly linkReassembly
	wait       routeWait
	inlet      inletTraits

	shard       uint16 // of an anonymous link, toward hops without a name; 0 until it needs one
	shardQueues *shardCache
}

// linkKind says who sends on an inbound link, and so which checks its messages get (see screen).
type linkKind uint8

const (
	senderLink     linkKind = iota // a client, a broker, or a router that dialled this one
	managementLink                 // a client that sends requests to $management
	replyLink                      // a router that this one dialled, which returns replies
	neighbourLink                  // a router of the mesh
	inletLink                      // an adapter of another protocol; it has no AMQP link and no credit
)

// kindOfSender returns the kind of a link that the other end attaches to a target.
func (c *conn) kindOfSender(target string) linkKind {
	switch {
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
	if t.Dynamic {
		l.Refuse(&engine.LinkError{Condition: wire.CondNotImplemented, Text: "dynamic targets are not offered; a receiver can have a dynamic source"})
		return
	}
	in := &inboundLink{c: c, l: l, kind: c.kindOfSender(t.Address), target: t.Address, hasTarget: t.HasAddress && t.Address != ""}
	if err := c.mayName(in); err != nil {
		l.Refuse(err)
		return
	}
	c.commitRoutes()
	l.Context = in
	in.joinSession()
	in.credit.limited = in.hasTarget && in.kind != managementLink && !in.targetHasRoute()
	answer := &wire.Target{Address: t.Address, HasAddress: t.HasAddress, ExpiryPolicy: wire.ExpireLinkDetach}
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

// close forgets a link that is gone. What waited goes with it: nobody was told that it was taken.
func (l *inboundLink) close() {
	l.dropPlans()
	l.l = nil
	l.gone.Store(true)
	l.leaveShard()
	l.dropParts()
	l.leaveSession()
	if l.reassembly.stream != nil {
		l.reassembly.stream.abort()
	}
	for _, d := range l.wait.messages {
		if d.Settled {
			l.c.n.count.droppedGone.Add(1)
		}
		d.relieveSender()
		d.recycle()
	}
	if l.wait.messages = nil; l.wait.watched { // who comes and goes often is not to leave many until the table changes
		l.c.n.unwatch(l)
	}
}
