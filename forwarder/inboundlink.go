package forwarder

import (
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// inboundLink is a link by which messages come in.
type inboundLink struct {
	c         *conn
	l         *engine.Link
	target    string
	hasTarget bool   // else the link is anonymous: each message says where to
	door      bool   // target $management
	replies   bool   // attached by us at another node, for what comes back from there
	limited   bool   // nothing matches the target: one message at a time
	timedOut  bool   // one message has waited in vain for a receiver that left, so no other does
	watched   bool   // it is on Node.limited
	scheduled bool   // on conn.thirsty
	inlet     bool   // what an Inlet sends by: no link, and no credit
	quiet     bool   // of an inlet: what finds no row is not unrouted
	shard     uint16 // of an anonymous link, toward hops without a name; 0: it has needed none
	source    any    // of an inlet
	inside    string // of an inlet: names of this scheme are looked up here, though they have an outlet
	own       string // of an inlet: hops of this scheme are its adapter's, and reached by their outlets

	session     *inboundSession // of its session; nil for an inlet
	plans       planCache
	shardQueues *shardCache // nil: it has needed none

	messages uint64 // that came

	inFlight   int         // messages taken and not yet done with
	uncredited int         // of these, those that hold no credit: see setAside
	meanSize   int         // of the link's messages, a running mean; 0 none has come
	borrowed   []byte      // the first part of a message, in the reader's buffer; nil but for conn.lying
	parts      []byte      // of a message that comes in several frames
	stream     *stream     // of a large message that comes in
	frame      int         // bytes of the largest frame of one in several frames
	waiting    []*delivery // for a row, in order

	seq        uint64       // of the last message
	preSettled bool         // the last message was pre-settled
	lastPlan   *plan        // of the last message that was sent on
	fastHop    *sendQueue   // a hop that was not slow when a pre-settled message went there
	fastHopAt  int64        // when
	firstHop   *sendQueue   // of the last message that had one; of several the first
	lastHop    *sendQueue   // and the last
	changedAt  atomic.Int64 // Unix nanoseconds: when the link's messages last went elsewhere than those before, about
	window     atomic.Int32 // what the link may have in flight
	blocked    bool         // on Node.held

	unmatched uint64 // the latest generation of the table at which nothing is known to have matched the target; that of an empty table is 0

	resuming bool // messages that waited are on their way to their outlets

	gone      atomic.Bool  // it was closed: what it has left holds no credit
	overflows atomic.Int32 // of its messages: one that comes behind them overflows from its first part on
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
	in := &inboundLink{c: c, l: l, target: t.Address, hasTarget: t.HasAddress && t.Address != ""}
	if err := c.mayName(in); err != nil {
		l.Refuse(err)
		return
	}
	c.commitRoutes()
	l.Context = in
	in.joinSession()
	in.door = in.target == managementAddress
	in.limited = in.hasTarget && !in.door && !in.targetHasRoute()
	answer := &wire.Target{Address: t.Address, HasAddress: t.HasAddress, ExpiryPolicy: wire.ExpireLinkDetach}
	l.Accept(l.Remote().Source, answer, 0, engine.AttachOptions{})
	c.n.count.by.links[in.class()].Add(1)
	if in.limited {
		c.n.watchLimited(in)
	}
	if len(c.streams) > 0 {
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
	if l.stream != nil {
		l.stream.abort()
	}
	for _, d := range l.waiting {
		if d.Settled {
			l.c.n.count.droppedGone.Add(1)
		}
		d.relieveSender()
		d.recycle()
	}
	if l.waiting = nil; l.watched { // who comes and goes often is not to leave many until the table changes
		l.c.n.unwatch(l)
	}
}
