package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// handleMessage takes a whole message, or the first part of one that cuts through, and sends it on its way.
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
	l.credit.inFlight++
	l.seq++
	if l.l.Credit() == 0 { // it may have more than it was given
		l.scheduleCredit()
	}
	d.seq, d.receivedAt, l.credit.preSettled = l.seq, c.clock(), in.Settled
	l.credit.noteSize(len(payload))
	l.countMessages(1)
	if c.memory.throttled {
		l.noteComplete()
	}
	if d.charge(deliveryBytes + d.bufferBytes()); c.memory.overrunning == l.session && c.isUnreadTooLong() {
		c.turnAway(d)
		return
	}
	if d.Format != 0 {
		d.scanOpaque(c.peerID != "")
	} else if err := wire.ScanHead(d.Payload, &d.scan); err != nil {
		c.refuse(d, wire.CondDecodeError, err.Error())
		return
	}
	d.findRouterAnnotations()
	if l.kind == replyLink && !c.checkReply(d) {
		return
	}
	if d.annotated && !c.checkReturn(l, d) {
		return
	}
	if d.readHeader(); d.expiresAt != 0 && d.expiresAt <= d.receivedAt {
		c.expired(d)
		return
	}
	if l.kind == neighbourLink {
		d.ensureExtras().lookupAs = l.target
	}
	if c.isDuplicate(l, d) {
		d.settle(Outcome{Kind: wire.Accepted})
		return
	}
	c.learnReplyRoute(d)
	if c.deferLookup(l, d) {
		return
	}
	c.forwardInOrder(l, d)
}

// forwardInOrder sends a message on, behind those that came before it. Called by the reader, under the lock.
func (c *conn) forwardInOrder(l *inboundLink, d *delivery) {
	if len(c.reader.pending) > 0 {
		c.forwardPending()
	}
	d.retainIfUnsettled()
	if l.kind == managementLink {
		c.handleRequest(d)
		return
	}
	if len(l.wait.messages) > 0 || l.wait.resuming {
		l.waitForRoute(d) // behind those that came before
		return
	}
	c.forward(l, d)
}

// forward looks the message up and gives its copies to the batch; a message that matches nothing is refused, or waits.
func (c *conn) forward(l *inboundLink, d *delivery) {
	p := c.n.findPlan(l, &d.Message, &c.reader.groups)
	if !c.mayUse(l, d, p) {
		c.refuseUnauthorized(d)
		return
	}
	if l.isRouted(p) {
		c.follow(l, d, p, &c.reader.batch)
		return
	}
	if p.tapsOnly && d.Settled {
		c.follow(l, d, p, &c.reader.batch)
		l.limitCredit()
		return
	}
	if l.inlet.quiet && !p.found {
		d.settle(Outcome{Kind: wire.Released})
		return
	}
	c.n.count.unrouted.Add(1)
	if l.allowsNoSubscriber(d) && !p.found {
		c.countLookup(p)
		c.n.countNotFound(l, d, p)
		d.settle(Outcome{Kind: wire.Accepted})
		return
	}
	if l.hasTarget && !d.Settled && !c.n.isDead(l.addressOf(d)) {
		if l.waitForRoute(d); !l.mayWait(d) {
			c.n.scheduleRecheck()
		}
		return
	}
	if l.hasTarget {
		l.limitCredit()
	}
	c.endUnrouted(l, d, p)
}

// follow does what a plan that was found says, by way of b; true where the message got copies. Called under the lock.
func (c *conn) follow(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	switch {
	case d.extras().returned && d.wasRouted(c.n.id, p.address):
		c.refuseLoop(d, "this node has routed the message by this address before")
	case d.stream != nil && p.hops.foreign:
		c.countLookup(p)
		c.refuse(d, wire.CondMessageSizeExceeded, "a hop of this address takes no message of more than 1 MiB")
	case d.Format != 0 && p.hops.foreign:
		c.countLookup(p)
		c.refuse(d, wire.CondNotImplemented, "a hop of this address takes AMQP messages only, of message-format 0")
	case d.stream != nil && !d.stream.arrived && p.wantsWhole():
		d.stream.deferUntilWhole()
	case p.refuses:
		c.countLookup(p)
		c.n.noteUnrouted(l, d, p.problem.text)
		c.refuse(d, p.problem.condition, p.problem.text)
	case p.discarded:
		c.countLookup(p)
		if p.quiet {
			c.n.count.unrouted.Add(1)
			c.n.noteUnrouted(l, d, reasonNobodyReads)
		} else {
			c.n.count.discarded.Add(1)
		}
		d.settle(Outcome{Kind: wire.Accepted})
	default:
		if p.tapsOnly {
			c.countTapsOnly(l, d, p)
		} else {
			l.restoreCredit()
		}
		if l.isRouted(p) {
			l.plans.last = p
		}
		if b == &c.reader.batch && !c.reader.delivering.Load() {
			c.reader.delivering.Store(true)
		}
		if c.n.dispatch(d, p, b) > 0 {
			return true
		}
		d.settle(Outcome{Kind: wire.Released})
	}
	return false
}

// isRouted tells whether a plan leads somewhere that counts: for a link with a target, taps alone do not.
func (l *inboundLink) isRouted(p *plan) bool { return p.found && !(p.tapsOnly && l.hasTarget) }

// allowsNoSubscriber reports whether the message goes to a name that may lack subscribers.
func (l *inboundLink) allowsNoSubscriber(d *delivery) bool {
	scheme, ok := routetable.ReservedScheme(l.addressOf(d))
	return ok && routetable.AllowsNoSubscriber(scheme)
}

// countTapsOnly counts a message that only taps get: it is unrouted.
func (c *conn) countTapsOnly(l *inboundLink, d *delivery, p *plan) {
	c.n.count.unrouted.Add(1)
	reason := "only optional routes match"
	if p.problem.absentHop != "" {
		reason = reasonNobodyReads
	} else if p.problem.unmatchedName != "" {
		reason = reasonNotWired
		if _, ok := c.n.table.Snapshot().Emptied(string(l.wholeAddress(d))); ok {
			reason = reasonHandlerGone
		}
	}
	c.n.noteUnrouted(l, d, reason)
	if d.Settled {
		c.n.count.droppedRefused.Add(1)
	}
}
