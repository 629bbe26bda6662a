package linkroute

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The sending end gets the credit that the receiving end has given, minus the deliveries that are
// queued in the router:
//
//	sender's credit = receiver's credit - queue.deliveries
//
// A relayed delivery lowers both credits, so only a flow from the receiver causes a flow to the
// sender. After a move, the same formula carries the unused credit over to the new broker. A client
// loses credit only if its broker revokes some, because not every client library copes with losing
// credit. If a client therefore has more credit than the formula gives, its extra messages are
// queued.
//
// For example, a receiver has given 100 credits, and has got 30 messages when it moves. The old
// broker's credit is set to 0, and the new broker gets 70. The client sends no flow for that.

// sides returns the link on which messages arrive and the link on which they leave. The broker's
// side is nil while there is no far end that accepts flows.
func (l *link) sides() (from, to *engine.Link) {
	end := l.far
	if !l.isAnswered { // A client may send flows before its attach is answered.
		end = l.next
	}
	var far *engine.Link
	if end != nil && l.retiring == nil && end.engine != nil && end.engine.MayFlow() {
		far = end.engine
	}
	if l.isSender {
		return l.engine, far
	}
	return far, l.engine
}

// updateCredit passes the receiver's credit and drain flag on to the sender. When the drain is
// complete, it reports that to the receiver.
func (l *link) updateCredit() {
	from, to := l.sides()
	if from == nil || to == nil || l.move.holdsMessages() || l.awaitsDeclare() {
		return
	}
	isStopped := l.move.withholdsCredit() || l.client.IsLeaving() || l.client.router.stopped.Err() != nil
	if to.Draining() && l.drainIsComplete(from, to, isStopped) {
		to.FinishDrain(l.owedFlow.flow)
		l.owedFlow.flow = nil
	}
	l.passOwedFlow()
	switch {
	case !isStopped && from.Draining() && to.Draining():
		return // More credit would only begin the sender's drain again.
	case isStopped && !l.isSender && l.main().presettles:
		// Artemis forgets a pre-settled message that it is about to send when it loses the credit
		// for it. A drain makes that much rarer.
		from.SetCredit(from.Credit(), from.Credit() > 0 || from.Draining())
		return
	}
	credit := to.Credit() - min(to.Credit(), uint32(l.queue.deliveries))
	if isStopped {
		credit = 0
	}
	if l.isSender && !to.HasLostCredit() { // A client keeps its credit unless the broker revokes some.
		credit = max(credit, from.Credit())
	}
	drains := to.Draining() && !isStopped && (credit > 0 || from.Draining())
	from.SetCredit(credit, drains)
}

// drainIsComplete reports whether a receiver that drains will get no further message.
func (l *link) drainIsComplete(from, to *engine.Link, isStopped bool) bool {
	switch {
	case !l.queue.isEmpty(), to.IsSending(), from.Credit() > 0: // A message is on its way, or may come.
		return false
	case from.Draining(): // The sender has answered the drain.
		return true
	case to.Credit() == 0: // Messages have used the credit up.
		return true
	}
	// The sender was not asked to drain, because the link is about to leave that broker.
	return isStopped && l.move.isQuiet()
}

// passOwedFlow forwards the sender's flow once the frames before it have been sent. A flow that may
// end a drain is left for updateCredit.
func (l *link) passOwedFlow() {
	if !l.owedFlow.isDue(&l.queue) {
		return
	}
	if _, to := l.sides(); to != nil && !to.Draining() {
		to.SendFlow(l.owedFlow.flow)
		l.owedFlow.flow = nil
	}
}

// handleReceiverFlow handles a flow from the receiving end.
func (l *link) handleReceiverFlow(f *wire.Flow) {
	if f.Drain {
		l.feed.drains++
	}
	from, to := l.sides()
	if from != nil && f.Drain { // This starts a new drain, even if the sender finished one.
		from.SetCredit(from.Credit(), false)
	}
	l.pump()
	switch {
	case !f.Echo && f.Properties == nil: // The flow had only credit, which pump has passed on.
	case from != nil && !l.move.withholdsCredit():
		from.SendFlow(&wire.Flow{Echo: f.Echo, Properties: f.Properties})
	case f.Echo && to != nil: // No sender can be asked, so the router answers.
		to.SendFlow(nil)
	}
}

// handleSenderFlow handles a flow from the sending end. The flow is forwarded after the queued
// frames, because it may answer an echo, after which the receiver expects no more deliveries.
func (l *link) handleSenderFlow(f *wire.Flow) {
	owed := &wire.Flow{Available: f.Available, HasAvailable: f.HasAvailable, Echo: f.Echo, Properties: f.Properties}
	l.owedFlow.set(owed, &l.queue)
	l.pump()
}

// HandleFlow handles a flow from the client.
func (l *link) HandleFlow(f *wire.Flow) {
	if l.isSender {
		l.handleSenderFlow(f)
	} else if id, ok := f.Properties.Get(txnIDProperty); ok {
		l.acquire(id, f)
	} else {
		l.handleReceiverFlow(f)
	}
}

// HandleFlow handles a flow from the broker.
func (far *farEnd) HandleFlow(f *wire.Flow) {
	switch l := far.link; {
	case l == nil:
	case far.role() != currentEnd: // Only the current far end's flows reach the client.
		l.pump()
		if far.engine.Draining() && l.isSender && l.queue.isEmpty() {
			far.engine.FinishDrain(nil)
		} else if f.Echo {
			far.engine.SendFlow(nil)
		}
	case l.isSender:
		l.handleReceiverFlow(f)
	case l.move.withholdsCredit(): // This flow answers the router's own echo request.
		if f.HasLinkCredit && f.LinkCredit == 0 {
			l.move.step = stopped
		}
		l.pump()
	default:
		l.handleSenderFlow(f)
	}
}

// owedFlow is a flow from the sending end that waits for the parts which came before it.
type owedFlow struct {
	flow  *wire.Flow // nil if none is owed
	after uint64     // the number of the first part that came after it
}

func (o *owedFlow) set(f *wire.Flow, q *queue) {
	o.flow = f
	o.after = q.pushed()
}

func (o *owedFlow) isDue(q *queue) bool { return o.flow != nil && q.popped >= o.after }
