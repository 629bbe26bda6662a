package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// The hard limit has one rule: it bounds the copies at a hop that no sender's credit covers. These
// are optional copies, pre-settled ones from inlets or beside quicker hops, and those whose sender
// has gone. All other copies wait, since credit holds their senders back.

// allowance is a number of copies and of bytes.
type allowance struct{ copies, bytes int }

// take counts a copy, and reports whether anything was left for it.
func (a *allowance) take(cp *Copy) bool {
	ok := a.copies > 0 && a.bytes > 0
	a.copies, a.bytes = a.copies-1, a.bytes-len(cp.in.Payload)
	return ok
}

// hardLimit returns the hop's hard limit. Under memory pressure it is a share of the budget: the
// fair share for a hop that does not keep up, and the largest for the others.
func (q *sendQueue) hardLimit() allowance {
	n := q.n
	limit := allowance{n.options.HardQueue, n.options.HardQueueBytes}
	switch level := pressureOf(n.budget); {
	case level >= tight && q.isLagging():
		limit.bytes = min(limit.bytes, int(n.fairShare()))
	case level >= full:
		limit.bytes = min(limit.bytes, int(n.budget.Limit()/largestShare))
	}
	return limit
}

// isLagging reports whether the queue's receiver does not keep up.
func (q *sendQueue) isLagging() bool { return q.l == nil || q.stall.stuckAt != 0 || q.slow.Load() }

// peerQueues is how many times the hard limit may wait for all targets of a peer.
const peerQueues = 4

// isFull reports whether the hop is at its hard limit. Senders can open many queues to one peer, so
// one that is not known to keep up also counts what waits in the others. The caller holds the lock.
func (q *sendQueue) isFull() bool {
	copies, bytes := q.waiting.n+len(q.delayed), q.bytes
	if p := q.peer; p != nil {
		if q.anonymous && q.isLagging() && copies > 0 {
			copies += p.inShards - int(q.published)
			bytes += p.inShardsBytes - int(q.level.bytes.Load())
		}
		if q.isLagging() || q.sent == 0 {
			copies, bytes = max(copies, p.queued/peerQueues), max(bytes, p.queuedBytes/peerQueues)
		}
	}
	limit := q.hardLimit()
	return copies >= limit.copies || bytes >= limit.bytes
}

// admits reports whether the queue takes a copy. At the hard limit, one that credit covers still
// goes to another route of its group if there is one.
func (q *sendQueue) admits(cp *Copy) bool {
	if q.stall.stuckAt != 0 && cp.extras().due == 0 && !q.stall.hasShare(cp) || q.behind && cp.isOrdered() {
		return false
	}
	return !q.isFull() || !cp.droppable && !cp.hasAlternative()
}

// senderIsGone reports whether the message's link is detached. Any holder of a copy may call it.
func (d *delivery) senderIsGone() bool { return d.link != nil && d.link.gone.Load() }

// isUncovered reports whether no sender's credit covers the copy, and its hop may miss it unnoticed.
func (c *Copy) isUncovered() bool { return (c.droppable || c.in.senderIsGone()) && !c.mayNotMiss() }

// checkHardLimit applies the rule to what the hop already has, as senders leave and the limit falls.
// Sent copies and queued copies each have the limit. Those taken out of the queue are added to over.
// The caller holds the lock.
func (q *sendQueue) checkHardLimit(over []*Copy) []*Copy {
	limit := q.hardLimit()
	if q.l != nil {
		var beyond []*Copy
		left := limit
		q.l.Unsettled(func(d *engine.OutDelivery) {
			cp, ok := d.Context.(*Copy)
			if ok && cp.isUncovered() && q.l.Whole(d) && !left.take(cp) {
				beyond = append(beyond, cp)
			}
		})
		q.abandon(beyond)
	}
	if !q.isLagging() || q.waiting.n <= limit.copies && q.bytes <= limit.bytes {
		return over
	}
	return q.removeIf(over, func(cp *Copy) bool {
		// A sender that sends pre-settled and leaves loses nothing while the hop takes any.
		spared := !cp.droppable && cp.in.wantsNoOutcome() && q.stall.stuckAt == 0
		if !cp.isUncovered() || spared || limit.take(cp) {
			return false
		}
		cp.markRefused(ErrBusy)
		return true
	})
}
