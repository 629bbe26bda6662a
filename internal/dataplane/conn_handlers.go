package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// The engine calls the methods in this file under the connection's lock. The Context of a link says what
// the link is to the node:
//
//	*inboundLink    messages arrive on it
//	*receiver       a client or a router receives on it
//	*sendQueue      the node has attached it to send to a dialled hop
//	addressBrowser  the node has attached it to create an address at Artemis
//	*callerWatch, *watchedCaller         a router learns when a caller at an earlier one has left
//	announcer, *memberConn, gapReport    members tell each other of their receivers and gaps
//	*siteLine, *hubJoin                  a hub sends its answers to a site
//
// The Context of a transfer is its *delivery if it arrives, and its *Copy or *replayed if it leaves.

// Attached answers the peer's attach, or handles its answer to our attach.
func (c *conn) Attached(l *engine.Link) {
	if l.Local() {
		c.handleAttachReply(l)
		return
	}
	if c.dialled != nil {
		c.account = c.dialled.grants() // A route may have named the peer since it connected.
	}
	var refusal *engine.LinkError
	switch {
	case c.hasAllLinks():
		refusal = c.tooManyLinks()
	case isWaypoint(l.Remote()):
		refusal = refuseWaypoint()
	case c.isWatch(l):
		c.node.replyQueues.watches.accept(c, l)
	case l.IsSender():
		refusal = c.handleReceiverAttach(l)
	default:
		refusal = c.handleSenderAttach(l)
	}
	if refusal == nil {
		c.links++
		return
	}
	l.Refuse(refusal) // Detached logs and counts it.
}

// handleAttachReply continues a link of ours that the peer has accepted.
func (c *conn) handleAttachReply(l *engine.Link) {
	switch x := l.Context.(type) {
	case *sendQueue:
		x.handleAttached(l)
	case *receiver:
		x.isAnswered = true
		x.sendWaiting()
	case *inboundLink:
		x.owner.handleAttached(l)
	case *replyTopic:
		x.handleAttached(l)
	case addressBrowser:
		l.Detach(nil)
	case *hubJoin:
		x.handleAttached(c, l)
	case gapReport:
		wake.Signal(x)
	}
}

// Detached cleans up after a link.
func (c *conn) Detached(l *engine.Link, err error) {
	c.node.stats.count.linkEnded(err)
	switch x := l.Context.(type) {
	case nil:
		c.noteIfRefused(l, err)
	case *inboundLink:
		if x.owner != nil {
			x.owner.handleDetached(err)
		}
		x.close()
		if x.kind != replyLink { // The reply link is not counted.
			c.links--
			c.node.stats.count.by.links[x.class()].Add(-1)
		}
	case *receiver:
		c.links--
		c.node.stats.count.by.links[linkReceiver].Add(-1)
		x.close()
	case *sendQueue:
		x.handleDetached(err)
	case addressBrowser:
		if c.transport.Engine.IsOpen() {
			c.dialled.noteAssumedQueue(x, err)
		}
	case *replyTopic:
		x.handleDetached(err)
	case *callerWatch:
		x.handleDetached(err)
	case *watchedCaller:
		c.links--
		c.node.replyQueues.watches.forget(x)
	case announcer:
		c.links--
		wake.Signal(x)
	case *siteLine:
		c.links--
		wake.Signal(x.changed)
	case *hubJoin:
		x.handleDetached(c, l, err)
	case *memberConn:
		if c.transport.Engine.IsOpen() {
			c.transport.CloseLocked(&engine.ConnectionError{
				Condition: wire.CondConnectionForced,
				Text:      "the link for announcements has ended",
			})
		}
	}
}

// Flow reacts to a receiver that gives credit, or a sender that returns it.
func (c *conn) Flow(l *engine.Link) {
	switch x := l.Context.(type) {
	case *inboundLink:
		x.scheduleCredit()
	case *receiver:
		if l.Credit() > 0 {
			x.noteCredit()
		}
		c.handleEcho(x)
		c.attachReplyLink() // The source may have refused the last one.
		x.sendWaiting()
		x.awaitPulled()
		x.publishCredit()
	case announcer:
		wake.Signal(x)
	case *siteLine:
		x.handleFlow(l)
	case *callerWatch:
		x.handleFlow(l)
	case *sendQueue:
		if x.refused.Load() && l.Credit() > 0 {
			x.refused.Store(false)
		}
		if properties := l.FlowProperties(); properties != nil {
			x.readOutage(properties)
		}
		x.sendWaiting()
	}
}

// Transfer handles an incoming message, or one frame of it.
func (c *conn) Transfer(d *engine.InDelivery, payload []byte, last bool) {
	l, ok := d.Link().Context.(*inboundLink)
	if !ok {
		switch x := d.Link().Context.(type) {
		case *memberConn:
			x.handleTransfer(payload, last)
		case *hubJoin:
			x.handleTransfer(c, d.Link(), payload, last)
		default:
			d.Link().Detach(&engine.LinkError{Condition: wire.CondNotAllowed, Text: "a watch carries no messages"})
		}
		return
	}
	if c.memory.throttled {
		c.noteTransfer(l, last)
	}
	switch {
	case d.First && last:
		c.handleMessage(l, d, payload, false, nil)
	case d.First:
		c.handleFirstPart(l, d, payload)
	default:
		c.handleNextPart(l, d, payload, last)
	}
}

// Aborted discards the parts of a message that its sender aborted.
func (c *conn) Aborted(d *engine.InDelivery) {
	l, ok := d.Link().Context.(*inboundLink)
	if !ok { // Announcements have no gaps.
		d.Link().Detach(nil)
		return
	}
	l.dropParts()
	if l.reassembly.stream != nil {
		l.reassembly.stream.abort()
	}
	l.scheduleCredit()
}

// RemoteSettled notes that the sender no longer waits for the outcome.
func (c *conn) RemoteSettled(in *engine.InDelivery, _ []byte) {
	d, ok := in.Context.(*delivery)
	detachDelivery(in)
	if ok {
		d.handleSenderSettled()
	}
}

// InDropped notes that the sender's link has ended. The copies are still delivered.
func (c *conn) InDropped(in *engine.InDelivery) { detachDelivery(in) }

func detachDelivery(in *engine.InDelivery) {
	switch x := in.Context.(type) {
	case *delivery:
		x.forgetSender()
	case *inboundLink: // The delivery was answered, and kept its credit until the sender settled it.
		x.returnCredit()
	}
	in.Context = nil
}

// Sent notes that the last frame of a multi-frame copy has been sent.
func (c *conn) Sent(d *engine.OutDelivery) {
	if x, ok := d.Context.(*replayed); ok && d.Link() == nil {
		x.to.checkpoint(x.tag)
	}
	cp, ok := d.Context.(*Copy)
	if !ok {
		return
	}
	if f := cp.queue.cursor; f != nil && d.Link() == nil {
		f.checkpoint(cp.delivery.Tag())
	}
	t := cp.reader()
	if t != nil && cp.queue.sending == t {
		cp.queue.sending = nil
		cp.queue.streamEndedAt = c.clock()
	}
	if t != nil && cp.timed { // The receiver's time to answer begins now.
		cp.answerBy = (c.clock() + int64(c.node.options.FanOutTimeout)) &^ isSampled
	}
	if d.Link() == nil || (cp.delivery.isSettledBySender() && cp.queue.settlesEarly(cp)) {
		cp.queue.finish(cp, cause.Accepted, nil)
	}
}

// Received forwards a receiver's progress to the sender, if the copy is the only required one.
func (c *conn) Received(out *engine.OutDelivery, state []byte) {
	if cp, ok := out.Context.(*Copy); ok && (!cp.timed || cp.delivery.isPulled()) {
		w := c.deferred()
		w.progress = append(w.progress, progress{refTo(cp), append([]byte(nil), state...)})
	}
}

// Settled handles a receiver's outcome.
func (c *conn) Settled(d *engine.OutDelivery, kind wire.StateKind, raw []byte) {
	cp, ok := d.Context.(*Copy)
	if !ok {
		return
	}
	q := cp.queue
	wasBlocking := q.competes && q.isolation.isBlocking
	if c.dialled != nil && c.dialled.illNode.hasLeft {
		c.dialled.illNode.hasLeft = false
	}
	isStream := cp.reader() != nil
	if c.dialled != nil && kind == wire.Accepted && cp.queue.peer != nil {
		c.dialled.noteAccepted(cp.queue)
		c.dialled.noteLack(cp, cause.Accepted)
		if !isStream { // sendQueue.finish counts the streamed copies.
			c.counters.accepted++
		}
	}
	if cp.answerBy&isSampled != 0 {
		c.observeSettled(cp)
	}
	if kind == wire.Transactional && c.passed != nil {
		c.passed.MarkRollbackOnly(raw)
		kind = wire.Released
	}
	if kind == wire.Accepted && !isStream && !q.is(health.HandedBack) {
		c.deferAccepted(cp)
	} else {
		c.handleAnswer(cp, kind, raw)
	}
	if wasBlocking {
		q.sendWaiting()
	}
}

// handleAnswer ends a copy with its receiver's outcome, unless its queue keeps it to send it again.
func (c *conn) handleAnswer(cp *Copy, kind wire.StateKind, raw []byte) {
	isStream := cp.reader() != nil
	isOffering := cp.queue.is(health.HandedBack)
	why, state := readOutcome(kind, raw, cp.queue.peerKind())
	if said := cp.queue.defaultOutcome(); said != nil && (kind == wire.StateNone || kind == wire.Received) {
		why, state = cause.Read(said, cause.Other)
	}
	if cp.queue.peer != nil {
		cp.queue.peer.noteLack(cp, why)
	}
	if cp.queue.toSite() && why.Rule().Member != "" && cp.queue.takeBackFromSite(cp, why) {
		return
	}
	if state != nil && cp.queue.peerKind() >= cause.Router {
		state, cp.ensureExtras().rejectedAt = cause.TakeRejectedAt(state)
	}
	isStuckAhead := why == cause.NoRouteAhead || why.IsLackAhead(state)
	if isStuckAhead && cp.queue.peer != nil && cp.queue.waitsForReceivers() {
		cp.queue.pace.unroutedAt = c.clock()
	}
	if why == cause.LoopAhead && cp.queue.peer != nil {
		why = cp.queue.readEcho(cp, state)
	} else if why == cause.LoopAhead && cp.queue.toSource() { // Only a dialled hop's echo may be left out.
		why = cause.NoRouteAhead
	}
	if (isOffering || (why.IsHandBack() && cp.queue.peer != nil)) && cp.queue.noteAnswer(cp, why, state) {
		return
	}
	if why == cause.Released && cp.queue.holdReleased(cp) {
		return
	}
	cp.queue.finish(cp, why, state)
	if isStream { // The link may be free for the next copy now.
		cp.queue.resume()
	}
}

// OutDropped handles a copy that was in flight on a link that has ended.
func (c *conn) OutDropped(d *engine.OutDelivery, begun bool) {
	switch x := d.Context.(type) {
	case *Copy:
		if f := x.queue.cursor; f != nil {
			f.noteLost(x.delivery.Tag())
		}
		x.queue.handleLostCopy(x)
	case *replayed:
		x.to.noteLost(x.tag)
	}
}
