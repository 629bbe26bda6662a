package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A caller often sends its request before it receives, and a service often replies before it accepts the
// request. If a reply's outcome were its caller's, each would wait for the other. So the node that owns a
// dynamic address accepts a message for it on arrival, and then treats it as pre-settled, except for this:
//
//	it waits for its caller for pathLife, also after its sender has left    expiry, holdReply, dropHeld
//	it is sent unsettled, as a broker would send it                         isSettledBySender
//	it is offered again if its receiver gives it back                       releaseIfModifiedReply, nextStep, mayWaitAgain
//	for a temporary queue it is not streamed, so it can be offered again    keepsReplyWhole
//	it is not dropped because its caller is slow                            mayDemote, isOverShare, isUncovered
//	its loss has a counter of its own                                       countLost
//
// The address decides, and not the receiver: a job that a route leads to a dynamic receiver keeps that
// receiver's outcome. So does a source's message, which is safer at its broker.

// acceptIfReply accepts a message that is about to get its copies, if it is for a dynamic address.
func (l *inboundLink) acceptIfReply(d *delivery, p *plan) {
	if !isReplyPattern(p.addressOf(&d.Message)) || !p.hasReceiver() {
		return
	}
	hasEnded := p.hasLostReceiver() && !l.isForDynamicTarget(d) // Its route is about to be removed.
	if !hasEnded {
		l.acceptReply(d, p)
	}
}

// holdReply accepts and holds a message for a dynamic target that has no receiver for it yet, and reports
// whether it did. A held reply comes here again at each recheck.
func (l *inboundLink) holdReply(d *delivery, p *plan) bool {
	isDeclined := p.declined != 0 && !l.isForTemporaryQueue(d) // Only a queue keeps it for a later selector.
	if isDeclined || !l.isForDynamicTarget(d) || d.isUnreadableFor(p) {
		return false
	}
	l.acceptReply(d, p)
	if !d.isAcceptedReply() || l.conn.clock()-d.receivedAt >= int64(pathLife) {
		return false
	}
	l.hold(heldMessage{delivery: d, why: heldForReceiver})
	return true
}

func (l *inboundLink) isForDynamicTarget(d *delivery) bool {
	targets := &l.conn.node.dynamicTargets
	return targets.has(view(l.wholeAddress(d))) || targets.has(l.target)
}

// acceptReply takes over a reply that has no copies yet, unless its sender is to wait for the outcome.
func (l *inboundLink) acceptReply(d *delivery, p *plan) {
	if !d.senderWaits() || d.isAcceptedReply() || !l.rules().isPushed || d.needsReceiver() {
		return
	}
	// Replies that nobody reads must not use up the link's credit for so long, or fill the memory. Once
	// there are too many, a further one is an ordinary message, unless its caller has taken all earlier ones.
	hasCapacity := l.hasCapacityForReply(p)
	if hasCapacity {
		d.releaseCredit()
	}
	isTooMany := !hasCapacity || !d.uncredited // A held message may have freed its credit earlier.
	if isTooMany && !p.hasQueue(func(t *planTarget) bool { return !t.optional && t.busy() == 0 }) {
		return
	}
	d.Settled = true
	d.settledBy.Store(settledByRouter)
	if d.hasArrived() { // Otherwise the stream's last frame brings the outcome.
		d.tellAccepted()
	}
}

// hasCapacityForReply reports whether the node can keep another accepted reply. None is dropped at the
// hard limit, so that limit applies here, to what a caller has from other links. A service may open a new
// link for each reply, and releaseCredit bounds only what one link has sent.
func (l *inboundLink) hasCapacityForReply(p *plan) bool {
	n := l.conn.node
	own := l.credit.uncredited
	return !n.budget.Tight() && !p.hasQueue(func(t *planTarget) bool {
		bytes := int(t.queue.level.bytes.Load()) - own*l.credit.meanSize
		return !t.optional && (t.busy()-own >= n.options.HardQueue || bytes >= n.options.HardQueueBytes)
	})
}

// hasArrived reports whether the message's last frame has come. The caller holds the lock of d.conn.
func (d *delivery) hasArrived() bool { return d.stream == nil || d.stream.arrived }

// tellAccepted answers the sender of an accepted reply, if it still waits. The delivery itself goes on.
func (d *delivery) tellAccepted() {
	if !d.senderWaits() {
		return
	}
	d.conn.countOutcome(d.link, wire.Accepted)
	if keepsCredit := d.sendDisposition(Outcome{Kind: wire.Accepted}); keepsCredit {
		d.link.credit.inFlight++ // The sender's settlement returns this credit, and settle the delivery's own.
	}
	d.forgetSender()
}

// keepsReplyWhole reports whether the link's unfinished message is for a temporary queue, and still small
// enough not to be streamed. A stream can be sent only once, and a consumer may leave with replies that it
// has only prefetched.
func (l *inboundLink) keepsReplyWhole(scan *wire.Sections) bool {
	n := l.conn.node
	parts := l.reassembly.parts
	isSmall := int64(len(parts)) <= min(maxWhole, n.budget.Limit()/16) && !n.budget.Tight()
	return isSmall && (n.dynamicTargets.isTemporary(l.target, capTemporaryQueue) ||
		n.dynamicTargets.isTemporary(view(scan.To.Of(parts)), capTemporaryQueue))
}
