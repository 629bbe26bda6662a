package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// The hard limit has one rule: a hop holds no more than that of copies that no sender's credit
// covers. These are optional copies, pre-settled ones of inlets or beside quicker hops, and those
// whose sender has gone. All other copies wait, since credit holds their senders back.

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
func (ln *line) hardLimit() allowance {
	n := ln.n
	limit := allowance{n.options.HardQueue, n.options.HardQueueBytes}
	switch level := pressureOf(n.budget); {
	case level >= tight && ln.lags():
		limit.bytes = min(limit.bytes, int(n.fairShare()))
	case level >= full:
		limit.bytes = min(limit.bytes, int(n.budget.Limit()/largestShare))
	}
	return limit
}

// lags tells whether the line does not keep up.
func (ln *line) lags() bool { return ln.l == nil || ln.stuckAt != 0 || ln.slow.Load() }

// peerQueues is how many times the hard limit may wait for all targets of a peer.
const peerQueues = 4

// isFull reports whether the hop is at its hard limit. Senders can open many queues to one peer, so
// one that is not known to keep up also counts what waits in the others. Called under the lock.
func (ln *line) isFull() bool {
	copies, bytes := ln.queue.n+len(ln.later), ln.bytes
	if p := ln.dialled; p != nil {
		if ln.noName && ln.lags() && copies > 0 {
			copies += p.inLanes - int(ln.published)
			bytes += p.inLanesBytes - int(ln.queuedBytes.Load())
		}
		if ln.lags() || ln.sent == 0 {
			copies, bytes = max(copies, p.queued/peerQueues), max(bytes, p.queuedBytes/peerQueues)
		}
	}
	limit := ln.hardLimit()
	return copies >= limit.copies || bytes >= limit.bytes
}

// hasPlace reports whether the queue takes a copy. At the hard limit, one that credit covers still
// goes to another route of its group if there is one.
func (ln *line) hasPlace(cp *Copy) bool {
	if ln.stuckAt != 0 && cp.had().due == 0 && !ln.hasShare(cp) || ln.behind && cp.isOrdered() {
		return false
	}
	return !ln.isFull() || !cp.droppable && !cp.hasAlternative()
}

// isLeft tells whether the link that the message came by is gone. From any goroutine that has a copy.
func (d *delivery) isLeft() bool { return d.link != nil && d.link.gone.Load() }

// isUncovered reports whether no sender's credit covers the copy, and its hop may miss it unnoticed.
func (c *Copy) isUncovered() bool { return (c.droppable || c.in.isLeft()) && !c.mayNotMiss() }

// checkHardLimit applies the rule to what the hop already has, as senders leave and the limit falls.
// Copies with the receiver and copies in the queue have a limit each. Those taken out of the queue
// are added to over. Called under the lock.
func (ln *line) checkHardLimit(over []*Copy) []*Copy {
	limit := ln.hardLimit()
	if ln.l != nil {
		var beyond []*Copy
		left := limit
		ln.l.Unsettled(func(d *engine.OutDelivery) {
			cp, ok := d.Context.(*Copy)
			if ok && cp.isUncovered() && ln.l.Whole(d) && !left.take(cp) {
				beyond = append(beyond, cp)
			}
		})
		ln.giveUp(beyond)
	}
	if !ln.lags() || ln.queue.n <= limit.copies && ln.bytes <= limit.bytes {
		return over
	}
	return ln.takeOut(over, func(cp *Copy) bool {
		// A sender that sends pre-settled and leaves loses nothing while the hop takes any.
		spared := !cp.droppable && cp.in.wantsNoOutcome() && ln.stuckAt == 0
		if !cp.isUncovered() || spared || limit.take(cp) {
			return false
		}
		cp.refuse(ErrBusy)
		return true
	})
}
