package linkroute

import (
	"bytes"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The router never settles a passed message itself, unless it has to discard it. So it pairs the two
// deliveries, and relays each side's state to the other:
//
//	waiting ---- begin -----> sending ------ complete ---> complete ---- finishIfOver ---> reused
//	   |                                        ^                      (both sides have settled
//	   +------- discard ----> discarded --------+                       or are gone)
//
// For example, a sender's unsettled message is complete when its last frame has been written to the
// broker. It counts in farEnd.open, and so holds up a move, until the broker has settled it.

// delivery pairs an incoming delivery with the outgoing delivery that relays it. It is finished,
// and the struct is reused, when all its frames have been passed on and neither side holds it
// unsettled.
type delivery struct {
	link     *link
	far      *farEnd            // nil until a sender's delivery has begun to leave
	incoming *engine.InDelivery // nil once it is settled or dropped on the sender's side
	out      engine.OutDelivery
	txn      *transaction // the latest transaction that included the delivery

	usage *usage // nil unless the survey counts it

	isWaiting   bool // no part has been sent or discarded yet
	isDiscarded bool
	isAborted   bool // the frame that aborts it has arrived, though it may still be queued
	isComplete  bool // the last frame has been passed on
	isSettled   bool // the sender settled the delivery after its first frame
	isInDoubt   bool // the sender's link has ended while the delivery was unsettled
	isAwaited   bool // addressService.awaited counts the delivery
	outcome     wire.StateKind
	sentAt      time.Duration // 0 unless its time to settle is measured

	owedState []byte // the state to send for a discarded delivery after its last frame

	held  *heldState // nil unless a transaction is holding back the client's disposition
	to    string     // the address of an anonymous sender's message, while a trace is running
	trace *trace
}

// maxFree bounds the deliveries that a client keeps for reuse.
const maxFree = 4096

// Shrink frees the buffers that the client keeps for reuse. Call it when the connection is idle.
func (c *Client) Shrink() {
	c.free = nil
	c.scratch = nil
}

func (l *link) newDelivery(in *engine.InDelivery) (d *delivery) {
	if n := len(l.client.free); n > 0 {
		d = l.client.free[n-1]
		l.client.free = l.client.free[:n-1]
	} else {
		d = &delivery{}
	}
	d.link = l
	d.incoming = in
	d.isWaiting = true
	d.out.Context = d
	in.Context = d
	l.messages++
	l.queue.deliveries++
	return d
}

func (d *delivery) stopWaiting() {
	if d.isWaiting {
		d.isWaiting = false
		d.link.queue.deliveries--
	}
}

// begin notes that the first bytes have been sent.
func (d *delivery) begin(far *farEnd) {
	d.stopWaiting()
	if d.far == nil {
		d.setEnd(far)
	}
}

// setEnd counts the delivery for the far end that carries it.
func (d *delivery) setEnd(far *farEnd) {
	c := d.link.client
	d.far = far
	far.open++
	d.beginUsage()
	far.presettles = far.presettles || d.incoming == nil || d.incoming.Settled
	tally := c.tallyOf(far)
	tally.Matched++
	tally.Copied++
	if d.link.isSender && far.sent%sampleEvery == 0 {
		d.sentAt = time.Since(started)
	}
	far.sent++
	if c.router.Traces.Any() && !far.isSelf() {
		d.beginTrace()
	}
}

// discard prevents a delivery from being sent. If state is not nil, it is reported to the sender.
// The report waits for the last frame, because go-amqp ignores the outcome of a delivery that it is
// still sending.
//
// Every message that the router does not pass on ends here. So this is where its transaction fails,
// with the reason why, unless the sender has withdrawn the message itself.
func (d *delivery) discard(why string, state []byte) {
	if d.txn != nil && d.link.isSender && !d.isAborted {
		d.txn.markRollbackOnly(why)
	}
	d.stopWaiting()
	d.isDiscarded = true
	switch {
	case state == nil:
	case d == d.link.arriving:
		d.owedState = bytes.Clone(state) // state may alias Client.scratch.
	default:
		d.tellSender(state, true)
	}
}

// reject discards a message that has no far end.
func (d *delivery) reject(e *wire.Error) {
	state := (&wire.State{Kind: wire.Rejected, Error: e}).Append(nil)
	if d.incoming == nil {
		d.link.client.warnOfDrop(describe(e))
	}
	if d.txn != nil {
		state = d.inTransaction(state)
	}
	d.discard("one of its messages was refused: "+describe(e), state)
}

// discardAborted discards a message that its sender has aborted.
func (d *delivery) discardAborted() { d.discard("", nil) }

func (c *Client) warnOfDrop(reason string) {
	c.router.Log.Warn("pre-settled message dropped: it cannot be passed to a broker",
		"from", c.conn.RemoteAddr().String(), "reason", reason)
}

// lose finishes a delivery whose link is ending. Its sender gets no outcome.
func (d *delivery) lose() {
	d.discardWithLink()
	d.complete(true)
}

// discardWithLink discards a delivery whose link is ending.
func (d *delivery) discardWithLink() {
	d.discard("a link has ended before a message of the transaction was passed on", nil)
}

// complete records that the last frame has been passed on or, if isCut is set, that the remaining
// frames never will be.
func (d *delivery) complete(isCut bool) {
	if d.owedState != nil && !isCut {
		d.tellSender(d.owedState, true)
	}
	d.isComplete = true
	if d.isSettled {
		d.out.SendState(nil, true)
	}
	if d.incoming == nil && d.outcome == wire.StateNone && !isCut {
		d.outcome = wire.Accepted
	}
	txn := d.txn
	isSender := d.link.isSender
	if isSender && d.incoming != nil && d.out.Link() != nil {
		d.setAwaited(true)
	}
	d.finishIfOver()
	if txn != nil && isSender {
		txn.unsent--
		if txn.isDischarged {
			txn.owner.session.client.noteProgress(txn)
		}
	}
}

// setAwaited counts a whole message that waits for its broker's outcome, or ends that.
func (d *delivery) setAwaited(isAwaited bool) {
	if d.isAwaited == isAwaited {
		return
	}
	d.isAwaited = isAwaited
	d.link.client.tallyOf(d.far)
	if isAwaited {
		d.far.outcomes.awaited++
	} else {
		d.far.outcomes.awaited--
	}
}

func (d *delivery) finishIfOver() {
	if !d.isComplete || d.incoming != nil || d.out.Link() != nil || d.held != nil {
		return
	}
	l := d.link
	c := d.link.client
	if far := d.far; far != nil {
		far.open--
		d.setAwaited(false)
		d.endUsage()
		if l.isSender && !l.move.holdsMessages() { // The move does not wait for this sender yet.
			l.session.unit.move.sending.count++
		} else {
			l.session.unit.move.progress.count++
		}
		switch tally := c.tallyOf(far); d.outcome {
		case wire.Accepted:
			tally.Delivered++
		case wire.Rejected:
			tally.Dropped++
			far.countUnaccepted(d.outcome)
		default:
			tally.Released++
			far.countUnaccepted(d.outcome)
		}
	}
	if d.trace != nil {
		d.endTrace()
	}
	*d = delivery{}
	if len(c.free) < maxFree {
		c.free = append(c.free, d)
	}
}

// handleReceiverState passes a state from the receiver to the sender.
func (d *delivery) handleReceiverState(state []byte, settled bool) {
	outcome := state
	id, inner, isTransactional := wire.SplitTransactional(state)
	if isTransactional {
		outcome = inner
	}
	d.noteOutcome(outcome)
	if settled && d.outcome == wire.StateNone {
		d.outcome = wire.Accepted
	}
	if d.isAwaited {
		d.far.outcomes.hasSettled = true
		d.setAwaited(false)
	}
	switch {
	case d.incoming == nil && isTransactional && !d.link.isSender:
		d.link.client.findTransaction(id).markRollbackOnly(byLateAcknowledgement)
	case d.incoming == nil:
	case !d.link.isSender && (isTransactional || d.held != nil):
		d.acknowledgeInTransaction(id, state, settled)
	case isTransactional && d.txn != nil:
		d.tellSender(d.inTransaction(outcome), settled)
	default:
		d.tellSender(state, settled)
	}
	d.finishIfOver()
}

func (d *delivery) noteOutcome(state []byte) {
	if kind := wire.PeekState(state); kind >= wire.Accepted && kind <= wire.Modified {
		if kind != wire.Accepted || d.sentAt != 0 {
			d.countOutcome(kind, state)
		}
		d.outcome = kind
		if d.trace != nil {
			d.trace.noteOutcome(state)
		}
	}
}

func (d *delivery) tellSender(state []byte, settled bool) {
	if d.incoming != nil {
		d.incoming.SendState(state, settled)
		if settled {
			d.incoming = nil
		}
	}
}

// handleSenderState passes a state from the sender to the receiver.
func (d *delivery) handleSenderState(state []byte, settled bool) {
	if _, outcome, ok := wire.SplitTransactional(state); ok && d.txn != nil {
		if d.link.isSender {
			state = d.stateWithID(state, d.txn.brokerID)
		} else {
			state = d.inTransaction(outcome)
		}
	}
	if settled {
		d.incoming = nil
		d.isSettled = true
	}
	d.out.SendState(state, settled)
	d.finishIfOver()
}

// deliveryEvents is the part of engine.Relay that is the same for a link and its far end.
type deliveryEvents struct{}

// deliveryOf returns the delivery that refers to in, or nil.
func deliveryOf(in *engine.InDelivery) *delivery {
	if d, ok := in.Context.(*delivery); ok && d.incoming == in {
		return d
	}
	return nil
}

func (deliveryEvents) HandleSenderState(in *engine.InDelivery, state []byte, settled bool) {
	if d := deliveryOf(in); d != nil {
		d.handleSenderState(state, settled)
	}
}

func (deliveryEvents) HandleReceiverState(out *engine.OutDelivery, state []byte, settled bool) {
	out.Context.(*delivery).handleReceiverState(state, settled)
}

func (deliveryEvents) InDropped(in *engine.InDelivery) {
	if d := deliveryOf(in); d != nil {
		d.incoming = nil
		d.isInDoubt = true
		d.finishIfOver()
	}
}

func (deliveryEvents) OutDropped(out *engine.OutDelivery) { out.Context.(*delivery).finishIfOver() }
