package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A broker takes a message back when the source's link ends, and gives it to the next consumer. A
// copy that still waits in a send queue would then be a second delivery, so it is withdrawn. For
// example, a source has pulled 14 messages, and a receiver has 10 of them when the link breaks. The
// other 4 copies end unsent. The 10 cannot be recalled, and will be delivered again.
//
// A copy that has gone to a member may wait there. It is recalled, and that member then withdraws it.

// isWithdrawn reports whether the broker has taken the copy's message back, or is about to. Sending
// the copy would then deliver the message twice. Any holder of the copy may call it.
func (c *Copy) isWithdrawn() bool {
	d := c.delivery
	switch s := d.link.source(); {
	case c.keeper() == keptByNobody:
		return false
	case d.settledBy.Load() == takenBackBySender:
		return true
	case s != nil:
		return d.link.gone.Load() || s.isGivingBack()
	}
	return d.keeper() == keptByMemberSource && d.link.gone.Load() // That member counts the copy as lost.
}

// stopPulledCopy ends a copy that must not be sent, and reports whether it did. The caller holds the lock.
func (q *sendQueue) stopPulledCopy(cp *Copy) bool {
	switch {
	case cp.isWithdrawn():
		q.finish(cp, cause.Withdrawn, nil)
	case cp.isBarred():
		q.finish(cp, cause.Modified, &wire.State{Kind: wire.Modified, UndeliverableHere: true})
	default:
		return false
	}
	return true
}

// withdrawCopies ends the withdrawn copies in all send queues, and those that their sources should route
// again. The caller holds no lock.
func (n *Node) withdrawCopies() {
	n.follower.catchUp()
	for _, q := range n.busyQueues() {
		q.withdrawCopies(now())
	}
}

func (q *sendQueue) withdrawCopies(at int64) {
	q.node.settle(q.withdrawIf(nil, func(cp *Copy) bool { return cp.isWithdrawn() || cp.reviewWait(at) }))
}
