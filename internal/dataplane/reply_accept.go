package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A caller often sends its request before it receives, and a service often replies before it accepts the
// request. If a reply's outcome were its caller's, each would wait for the other. So the node that owns a
// dynamic address accepts a message for it on arrival, and then treats it as pre-settled, except for this:
//
//	it waits as long as its address lasts, also after its sender has left   expiry, holdReply, dropHeld
//	it is sent unsettled, as a broker would send it                         isSettledBySender
//	it is offered again if its receiver gives it back                       readAnswer, nextStep, mayAwaitReceiver
//	it is not dropped because its caller is slow                            mayDemote, isOverShare, isUncovered
//	its loss has a counter of its own                                       countLost
//
// The address decides, and not the receiver: a job that a route leads to a dynamic receiver keeps that
// receiver's outcome. So does a source's message, which is safer at its broker.
//
// One service answers many callers, so a reply holds neither its credit nor memory of its session. It
// counts against its caller instead: see reply_unread.go.

// admitIfReply takes over a message that is about to get its copies, if it is for a dynamic address. If it
// returns false, the message is held or has failed.
func (l *inboundLink) admitIfReply(d *delivery, p *plan) bool {
	a := l.conn.node.dynamic.find(p.addressOf(&d.Message))
	return a == nil || !p.hasReceiver() || l.admitReply(d, a)
}

// holdReply accepts and holds a message for a dynamic target that has no receiver for it yet. It reports
// whether the message is held or has failed. A held reply comes here again at each recheck.
func (l *inboundLink) holdReply(d *delivery, p *plan) bool {
	a := l.dynamicTargetOf(d)
	isDeclined := p.declined != 0 && !l.isForTemporaryQueue(d) // Only a queue keeps it for a later selector.
	if a == nil || isDeclined || d.isUnreadableFor(p) {
		return false
	}
	if !l.admitReply(d, a) {
		return true
	}
	if d.isAcceptedReply() {
		l.hold(heldMessage{delivery: d, why: heldForReceiver})
	}
	return d.isAcceptedReply()
}

// dynamicTargetOf returns the dynamic target that a message is for, or nil.
func (l *inboundLink) dynamicTargetOf(d *delivery) *dynamicAddress {
	for _, address := range []string{view(l.wholeAddress(d)), l.target} {
		if a := l.conn.node.dynamic.find(address); a != nil && a.isTarget {
			return a
		}
	}
	return nil
}

// admitReply takes over a reply that has no copies yet, unless its sender is to wait for the outcome. If it
// returns false, the caller has too many replies, and this one is held or has failed.
func (l *inboundLink) admitReply(d *delivery, a *dynamicAddress) bool {
	isCounted := d.extras().reply.unread != nil
	hasSender := d.senderWaits() || d.Settled
	if isCounted || !hasSender || !l.rules().isPushed || d.needsReceiver() {
		return true
	}
	if a.unread.isAtLimit(l.conn.node) {
		l.holdOrRefuseReply(d, &a.unread)
		return false
	}
	d.countAsUnread(&a.unread)
	if d.Settled {
		return true
	}
	d.Settled = true
	d.settledBy.Store(settledByRouter)
	if d.hasArrived() { // Otherwise the stream's last frame brings the outcome.
		d.tellAccepted()
	}
	return true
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
