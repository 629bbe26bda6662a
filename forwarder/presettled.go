package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Copies that go unsettled though nobody waits for their outcome: their sender has settled since (part 2, 2.6.12), or their receiver takes
// nothing pre-settled.

// wantsNoOutcome tells whether the sender has settled the message, with it or since. From any goroutine.
func (m *Message) wantsNoOutcome() bool { return m.Settled || m.settledLate.Load() }

// handleSenderSettled passes on that the sender has settled: to receivers that have the message now, to others when they get it. Called under the lock
// of d.conn.
func (d *delivery) handleSenderSettled() {
	d.settledLate.Store(true)
	for i := range d.copies {
		if cp := &d.copies[i]; !cp.ended && cp.plannedTarget().queue != nil {
			w := d.conn.deferred()
			if w.settled == nil {
				w.settled = map[*sendQueue]int{}
			}
			w.settled[d.link.queueFor(cp.plannedTarget())]++
		}
	}
}

// walkPerCopy is how many copies of a line may be looked at to find one whose sender has settled.
const walkPerCopy = 1024

// noteSenderSettled notes that the senders of some copies have settled. A long line is walked when there are enough of them, or by the clock. Called
// without a lock.
func (q *sendQueue) noteSenderSettled(copies int) {
	q.mu.Lock()
	q = q.mergedInto()
	defer q.unlock()
	if q.backlog == nil {
		return
	}
	if q.toSettle += copies; q.toSettle > (q.Busy()-q.waiting.n)/walkPerCopy {
		q.passSettled()
	}
}

// passSettled settles the copies with the receiver whose senders have settled. Called under the lock.
func (q *sendQueue) passSettled() {
	if q.l == nil || q.toSettle == 0 {
		return
	}
	q.toSettle = 0
	var settled []*Copy
	q.l.Unsettled(func(d *engine.OutDelivery) {
		if cp, ok := d.Context.(*Copy); ok && cp.in.settledLate.Load() && q.l.Whole(d) {
			settled = append(settled, cp)
		}
	})
	for _, cp := range settled {
		cp.out.Settle()
		q.finish(cp, Outcome{Kind: wire.Accepted})
	}
}

// settlesEarly settles such a copy when all of it has left, and tells whether it did. One of a pre-settled message is left to its receiver, unless that holds
// a quarter of the credit of a fan-out: waiting for its answers would slow the others. Called under the lock.
func (q *sendQueue) settlesEarly(cp *Copy) bool {
	if from := cp.in.link; cp.in.Settled {
		if !cp.timed || from == nil || from.kind == inletLink || q.busy.Load()+q.arriving <= from.credit.window.Load()/4 {
			return false
		}
		if q.l.ReceiverMode() == engine.ReceiverSecond { // it speaks first, but is not waited for: checkHardLimit bounds what it holds
			cp.droppable = true
			w := q.c.deferred()
			w.demoted = append(w.demoted, refTo(cp))
			return false
		}
	}
	cp.out.Settle()
	return true
}
