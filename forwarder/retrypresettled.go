package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A copy may be sent unsettled although no sender waits for its outcome. Either its sender has
// since settled it (AMQP 1.0 part 2, 2.6.12), or its receiver accepts no pre-settled messages.

// wantsNoOutcome reports whether the sender has settled the message. Any goroutine may call it.
func (m *Message) wantsNoOutcome() bool { return m.Settled || m.settledLate.Load() }

// handleSenderSettled passes the sender's settlement on. Receivers that have the message learn of
// it at once, and the others when they get the message. The caller holds the lock of d.conn.
func (d *delivery) handleSenderSettled() {
	d.settledLate.Store(true)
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
		if cp, ok := d.Context.(*Copy); ok && cp.delivery.settledLate.Load() && q.link.Whole(d) {
			settled = append(settled, cp)
		}
	})
	for _, cp := range settled {
		cp.out.Settle()
		q.finish(cp, cause.Accepted, nil)
	}
}

// settlesEarly settles a sent copy whose outcome no sender waits for, and reports whether it did.
// It lets the receiver settle a pre-settled message, unless that receiver holds a quarter of a
// fan-out's credit and would slow the other receivers. The caller holds the lock.
func (q *sendQueue) settlesEarly(cp *Copy) bool {
	if from := cp.delivery.link; cp.delivery.Settled {
		if !cp.timed || from == nil || !from.rules().hasCredit || q.busy.Load()+q.arriving <= from.credit.window.Load()/4 {
			return false
		}
		if q.link.ReceiverMode() == engine.ReceiverSecond { // The receiver must answer first. The hard limit bounds what it holds.
			cp.droppable = true
			w := q.conn.deferred()
			w.demoted = append(w.demoted, refTo(cp))
			return false
		}
	}
	cp.out.Settle()
	return true
}
