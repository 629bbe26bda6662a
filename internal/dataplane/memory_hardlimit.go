package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/health"

// The hard limit has one rule: it bounds the copies at a hop that no sender's credit covers. These are:
//
//   - optional copies, such as those for a tap, a receiver that only watches
//   - pre-settled copies that come from an inlet
//   - pre-settled copies whose message also goes to faster hops
//   - copies whose sender has detached, except for accepted replies: see reply_unread.go
//
// All other copies wait, since credit holds their senders back.
//
// The rule is applied to a copy when it arrives. It is applied again at each tick, because senders
// detach and the limit can fall. Sent copies and queued copies are limited separately.
//
// For example, a tap stops reading while a required receiver keeps up. The sender gets its outcomes,
// and so new credit, and the tap's queue grows. At Options.HardQueue copies or Options.HardQueueBytes,
// further copies for the tap are dropped. If the required receiver stops instead, the sender runs out
// of credit, and this limit drops nothing.

// hardLimit returns the hop's hard limit. Under memory pressure the limit is a share of the memory
// budget. A hop that does not keep up gets Node.fairShare, and any other hop gets at most
// 1/largestShare of the budget.
func (q *sendQueue) hardLimit() health.Allowance {
	n := q.node
	limit := health.Allowance{Copies: n.options.HardQueue, Bytes: n.options.HardQueueBytes}
	switch level := pressureOf(n.budget); {
	case level >= tight && q.isLagging():
		limit.Bytes = min(limit.Bytes, int(n.fairShare()))
	case level >= full:
		limit.Bytes = min(limit.Bytes, int(n.budget.Limit()/largestShare))
	}
	return limit
}

// isLagging reports whether the queue's receiver does not keep up.
func (q *sendQueue) isLagging() bool { return q.link == nil || !q.state().KeepsUp() }

// peerQueues is the limit for all queues of a peer together, as a multiple of the hard limit.
const peerQueues = 4

// isFull reports whether the hop is at its hard limit. Senders can open many queues to one peer, so
// a queue that is not known to keep up also counts the copies in the peer's other queues. The
// caller holds the lock.
func (q *sendQueue) isFull() bool {
	copies := q.waiting.count + len(q.delayed)
	bytes := q.bytes
	if p := q.peer; p != nil {
		if q.anonymous && q.isLagging() && copies > 0 {
			copies += p.inShards - int(q.published)
			bytes += p.inShardsBytes - q.publishedBytes
		}
		if q.isLagging() || q.sent == 0 {
			copies = max(copies, p.queued/peerQueues)
			bytes = max(bytes, p.queuedBytes/peerQueues)
		}
	}
	limit := q.hardLimit()
	return copies >= limit.Copies || bytes >= limit.Bytes
}

// admits reports whether the queue accepts a copy. A copy that credit covers is queued even at the
// hard limit, because on another route of its group it would arrive after later messages.
func (q *sendQueue) admits(cp *Copy) bool {
	exceedsShare := q.shares != nil && cp.extras().due == 0 && cp.isOverShare(q.shares)
	if exceedsShare || (q.behind && cp.isOrdered()) {
		return false
	}
	return !cp.droppable || !q.isFull()
}

// senderIsGone reports whether the message's link is detached. Any holder of a copy may call it.
func (d *delivery) senderIsGone() bool { return d.link != nil && d.link.gone.Load() }

// isUncovered reports whether no sender's credit covers the copy, and the copy may be dropped
// without notifying its hop.
func (c *Copy) isUncovered() bool {
	isAbandoned := c.delivery.senderIsGone() && !c.delivery.isAcceptedReply()
	return (c.droppable || isAbandoned) && !c.mayNotMiss()
}
