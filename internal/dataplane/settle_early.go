package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A copy may be sent unsettled although no sender waits for its outcome. Either its sender has settled
// the message after sending it (AMQP 1.0 part 2, 2.6.12), or its receiver accepts no pre-settled
// messages. In the first case the router settles the copy itself, as accepted, so that it need not keep
// the message. In the second it does so only if the receiver would slow the message's other receivers.
//
// If a sender settles late, the news crosses from its connection to the receiver's in three steps:
//
//	handleSenderSettled   under the sender's lock: marks the message, and lists its copies' queues
//	noteSenderSettled     under each queue's lock: counts such copies
//	passSettled           finds them among the link's unsettled copies, and settles them
//
// A copy that is sent only afterwards goes pre-settled or, failing that, through settlesEarly.

// The values of Message.settledBy.
const (
	settledByNobody   uint32 = iota
	settledBySender          // after it had sent the message
	settledByRouter          // the message is a reply, which is accepted on arrival
	takenBackBySender        // it is not settled, but a broker has requeued it, or a member has recalled it
)

// wantsNoOutcome reports whether the sender has settled the message, or the router has accepted it in
// its receiver's place. Any goroutine may call it.
func (m *Message) wantsNoOutcome() bool { return m.Settled || m.isSettledLate() }

// isSettledBySender reports whether the message's copies may be settled without their receivers' answers.
func (m *Message) isSettledBySender() bool { return m.wantsNoOutcome() && !m.isAcceptedReply() }

func (m *Message) isSettledLate() bool { return m.settledBy.Load() == settledBySender }

// isAcceptedReply reports whether the router answers the sender in place of the message's receiver.
// Any goroutine may call it.
func (m *Message) isAcceptedReply() bool { return m.settledBy.Load() == settledByRouter }

// handleSenderSettled passes the sender's settlement on. Receivers that have the message learn of
// it at once, and the others when they get the message. The caller holds the lock of d.conn.
func (d *delivery) handleSenderSettled() {
	d.settledBy.Store(settledBySender)
	for i := range d.copies {
		if cp := &d.copies[i]; !cp.ended && cp.plannedTarget().queue != nil {
			w := d.conn.deferred()
			if w.settled == nil {
				w.settled = map[*sendQueue]int{}
			}
			w.settled[d.queueFor(cp.plannedTarget())]++
		}
	}
}

// walkPerCopy bounds the cost of passSettled: it may scan this many unsettled copies for each copy
// whose sender has settled.
const walkPerCopy = 1024

// noteSenderSettled records that the senders of some copies have settled. A link with many unsettled
// copies is scanned only when enough have collected, or at the next tick. The caller holds no lock.
func (q *sendQueue) noteSenderSettled(copies int) {
	q.mu.Lock()
	q = q.mergedInto()
	defer q.unlock()
	if q.backlog == nil {
		return
	}
	q.toSettle += copies
	if q.toSettle > (q.Busy()-q.waiting.count)/walkPerCopy {
		q.passSettled()
	}
}

// passSettled settles the sent copies whose senders have settled. The caller holds the lock.
func (q *sendQueue) passSettled() {
	if q.link == nil || q.toSettle == 0 {
		return
	}
	q.toSettle = 0
	var settled []*Copy
	q.link.Unsettled(func(d *engine.OutDelivery) {
		if cp, ok := d.Context.(*Copy); ok && cp.delivery.isSettledLate() && q.link.Whole(d) {
			settled = append(settled, cp)
		}
	})
	for _, cp := range settled {
		cp.out.Settle()
		q.finish(cp, cause.Accepted, nil)
	}
}

// settlesEarly settles a copy that was just sent unsettled although no sender waits for its outcome.
// It returns false if the copy is left for its receiver to settle. The caller holds the lock.
func (q *sendQueue) settlesEarly(cp *Copy) bool {
	switch {
	case !cp.delivery.Settled: // The sender has settled late, and the receiver learns of it now.
	case !q.slowsFanOut(cp): // The receiver may settle it, and so keeps the sender to its own pace.
		return false
	case q.link.ReceiverMode() == engine.ReceiverSecond:
		// The receiver must answer first. The copy is demoted, and the hard limit bounds such copies.
		cp.droppable = true
		w := q.conn.deferred()
		w.demoted = append(w.demoted, refTo(cp))
		return false
	}
	cp.out.Settle()
	return true
}

// slowsFanOut reports whether the copy is one of several, and its receiver holds more than a quarter of
// the sender's credit, which the other receivers need too.
func (q *sendQueue) slowsFanOut(cp *Copy) bool {
	from := cp.delivery.link
	if !cp.timed || from == nil || !from.rules().hasCredit {
		return false
	}
	return q.load.Held.Load()+q.arriving > from.credit.window.Load()/4
}
