package linkroute

import (
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A passed message is not assembled. Each transfer frame, called a part, is sent on as it arrives,
// and is copied only if it has to wait. Both directions share one path and the link's one queue,
// since a link carries messages in only one of them:
//
//	HandleTransfer --> take --> pass --> chooseEnd (a sender's first part) --> send
//	                    |        ^
//	                    v        |
//	                  queue --> pump
//
// For example, a sender's message of three parts arrives while its far end has no credit. chooseEnd
// returns nil, so take queues the first part, and the others behind it. The broker's flow calls
// pump, which passes all three on the far end that the first one gets.
//
// Whatever ends a wait must call pump. A discarded delivery's parts take the same path, but are not
// sent. order.go keeps the frames of different links in order.

// HandleTransfer handles a transfer frame from the client.
func (l *link) HandleTransfer(in *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if in.First {
		l.client.received++
		l.arriving = l.newDelivery(in)
		if t.State != nil {
			l.arriving.enlist(t.State)
		}
	}
	d := l.arriving
	if d == nil { // The link is being detached.
		return
	}
	if d.txn == nil && wire.PeekState(t.State) == wire.Transactional {
		l.fail(newError(wire.CondInvalidField, "only a later frame of this delivery names a transaction"))
		return
	}
	if l.address == amqp.RabbitManagement {
		l.readRequest(t, payload)
	}
	l.take(&l.arriving, in, t, payload, &l.session.backlog)
}

// HandleTransfer handles a transfer frame from the broker.
func (far *farEnd) HandleTransfer(in *engine.InDelivery, t *wire.Transfer, payload []byte) {
	l := far.link
	if l == nil {
		return
	}
	// The broker requeues an unsettled delivery that crossed the router's detach. A pre-settled
	// delivery would be lost, so it is passed on.
	if in.First && !l.hasNoReceiver() && (!far.isDetaching || in.Settled) {
		l.client.sent++
		l.noteDelivery()
		far.arriving = l.newDelivery(in)
		far.surveyMessage(l, payload)
		far.arriving.setEnd(far)
	}
	if l.address == amqp.RabbitManagement && in.First && far.broker != nil {
		far.broker.readResponse(payload)
	}
	if far.arriving != nil {
		l.take(&far.arriving, in, t, payload, &far.session.backlog)
	}
}

// take passes a frame of the arriving delivery on, or queues it.
func (l *link) take(arriving **delivery, in *engine.InDelivery, t *wire.Transfer, payload []byte, from *backlog) {
	var p part // A composite literal would be built separately and then copied.
	p.delivery = *arriving
	p.transfer = *t
	p.payload = payload
	p.delivery.isAborted = t.Aborted
	if in.Settled {
		p.delivery.incoming = nil
	}
	if p.isLast() {
		*arriving = nil
	}
	wasEmpty := l.queue.isEmpty()
	if !wasEmpty || !l.pass(&p) {
		l.queue.push(&p, from)
		l.recordLastTurn()
	}
	switch {
	case !wasEmpty: // The frame may complete the head of a message that waits.
		l.pump()
	case l.isSender && l.engine.Credit() == 0, l.isAnonymous():
		// The message may have left the current far end's credit unused, which the client then gets.
		l.pump()
	}
}

// pass sends as much of a part as it can, and reports whether the part is finished.
func (l *link) pass(p *part) bool {
	d := p.delivery
	far := d.far
	l.leaveOrder()
	if l.isSender && d.isWaiting {
		far = l.chooseEnd(p)
		if far == nil && !d.isDiscarded {
			return false
		}
	}
	if !d.isDiscarded && !l.send(p, far) {
		return false
	}
	if p.isLast() {
		d.complete(p.transfer.Aborted)
	}
	return true
}

// send writes a part to a sender's far end, or to a receiver's client. It reports whether all of the
// part was written, and otherwise leaves the rest in p.
func (l *link) send(p *part, far *farEnd) bool {
	d := p.delivery
	to := l.engine
	if l.isSender {
		to = far.engine
	} else if d.isWaiting && !to.HadCredit() {
		return false
	}
	if l.waitBehindEarlier(far) {
		return false
	}

	// The client knows a transaction by the router's id, and the broker by its own.
	t := &p.transfer
	state := t.State
	if l.isSender && d.txn != nil {
		t.State = d.stateWithID(t.State, d.txn.brokerID)
	} else if txn := l.acquisition.txn; txn != nil && wire.PeekState(t.State) == wire.Transactional {
		t.State = d.stateWithID(t.State, txn.id[:])
	}
	n, done := to.SendPart(&d.out, t, p.payload)
	t.State = state // Restore it: the part may be queued, and Client.scratch is reused.

	if d.isWaiting && (n > 0 || done) {
		d.begin(far)
		if d.trace != nil {
			d.trace.ID = admin.TracedIDOf(p.payload)
		}
	}
	p.payload = p.payload[n:]
	if !done && to.IsUsable() {
		l.blockLater(far)
	}
	return done
}

// chooseEnd returns the far end on which a sender's delivery can be sent now. It returns nil if the
// delivery has to wait or has been discarded.
func (l *link) chooseEnd(p *part) *farEnd {
	d := p.delivery
	far := l.far
	switch {
	case l.hasNoReceiver():
		d.discardWithLink()
		return nil
	case d.txn != nil && d.txn.failure != nil:
		d.discardInTransaction()
		return nil
	case far == nil, l.move.holdsMessages(): // The message waits for the link's first or new broker.
		return nil
	case l.isAnonymous():
		far = l.endForMessage(p)
	case d.txn != nil: // It does not wait to leave the message routes, which force a rollback.
	case l.leavesMessageRoutes():
		return nil
	case l.lacksRoutes():
		l.awaitBroker(p)
		return nil
	}

	switch {
	case far == nil:
		return nil
	case len(l.left) > 0 && l.mayOvertake(far), l.hasRoutedMessages != nil && l.awaitsRoutedMessages():
		return nil
	case !far.isAttached || far.engine.Credit() == 0:
		if !far.isDisowned() {
			l.blockLaterWhileOpening(far)
		}
		return nil
	case far.checks.isNeeded() && !l.admit(p, far):
		return nil
	}

	far.surveyMessage(l, p.payload)
	if d.txn != nil && !d.txn.touch(far) {
		if d.txn.failure != nil {
			d.discardInTransaction()
		} else { // The broker has yet to declare the transaction.
			l.blockLater(far)
		}
		return nil
	}
	return far
}

// pump forwards whatever is pending on the link: queued frames, credit, and a detach.
func (l *link) pump() {
	if l.queue.isPumping { // This is a re-entrant call from a step below.
		l.queue.pumpAgain = true
		return
	}
	l.queue.isPumping = true
	for again := true; again; again = l.queue.pumpAgain {
		l.queue.pumpAgain = false
		if l.hasNoReceiver() {
			l.clearQueue()
		}
		for !l.queue.isEmpty() && l.pass(&l.queue.parts[l.queue.head]) {
			l.queue.pop()
			l.passOwedFlow()
		}
		l.recordFirstTurn()
		if l.isClosing() {
			l.advanceDetach()
		} else {
			l.updateCredit()
		}
	}
	l.queue.isPumping = false
}

// clearQueue drops the frames that wait, and the rest of a delivery that is arriving.
func (l *link) clearQueue() {
	for ; !l.queue.isEmpty(); l.queue.pop() {
		if p := &l.queue.parts[l.queue.head]; p.isLast() {
			p.delivery.lose()
		}
	}
	if d := l.arriving; d != nil {
		l.arriving = nil
		d.lose()
	}
	for _, far := range l.ends {
		if d := far.arriving; d != nil {
			far.arriving = nil
			d.lose()
		}
	}
}

// Resume continues sending when the client can accept more frames.
func (l *link) Resume() { l.pump() }

// Resume continues sending when the broker can accept more frames.
func (far *farEnd) Resume() {
	if !far.isDisowned() {
		far.link.pump()
	}
}
