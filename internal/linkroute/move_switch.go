package linkroute

import (
	"log/slog"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// In step 4 of a move (move.go), a link's next far end becomes its current one. Everything is
// settled by then, but pre-settled messages may still be on their way to or from the old broker A.
// Only A's answer to the detach shows that they have arrived, so the new broker B has to wait:
//
//	                           until A answers           if A does not answer in 2 s
//	a receiver                 B gets no credit          B gets credit
//	one that A pre-settles     B gets no credit          the link goes on waiting
//	a sender                   nothing waits
//	one that has pre-settled   B gets no message         B gets the messages
//
// The first two rows are enforced by link.sides, and the last by link.mayOvertake.

// retireTimeout is the timeout for the old broker's answer to the detach.
const retireTimeout = 2 * time.Second

// switchAll switches all links before any of them sends, so that no transaction finds them apart.
func (u *moveUnit) switchAll(links []*link) {
	for _, l := range links {
		l.switchOver()
	}
	u.move.noteSwitch()
	for _, l := range links {
		l.pump()
	}
}

// leavesMessageRoutes reports whether a sender at the message routes has been attached by its new
// broker. Its new messages then wait.
func (l *link) leavesMessageRoutes() bool {
	return l.isSender && l.far.isSelf() && !l.move.isRenewal && l.next.isReady()
}

// switchFromMessageRoutes switches the senders that do not have to wait for their unit.
func (u *moveUnit) switchFromMessageRoutes() {
	for _, l := range slices.Clone(u.move.links) {
		if !l.leavesMessageRoutes() {
			continue
		}
		// A session that has ended needs no outcomes, but a message must not be cut.
		if l.unsettled() == 0 || (l.session.isEnding() && !l.far.engine.IsSending()) {
			l.switchOver()
			l.pump()
		}
	}
}

// switchOver makes l.next the link's current far end.
func (l *link) switchOver() {
	c := l.client
	old := l.promoteNext()
	level := slog.LevelInfo
	if l.move.isRenewal {
		level = slog.LevelDebug
		c.markStale() // The table may lead it elsewhere too.
	} else {
		l.noteChange()
	}
	l.cancelMove()
	wasDurable := l.finishStandby()
	l.anonymous.outdateAll()
	l.detachVacating(old)
	l.surveyArrival()
	c.router.Log.Log(c.ctx, level, "link moved", "address", clip(l.address), "from", old.destination.broker.Name, "to", l.far.destination.broker.Name)
	l.owedFlow.flow = nil
	l.move.coordinator = nil
	if !l.isSender {
		l.beginRetiring(old, !wasDurable && !l.isDurable()) // Only the client ends a subscription.
		return
	}
	old.abandon()
	if len(l.left) > 0 {
		l.session.unit.move.beginSendersWait()
	}
}

// beginRetiring detaches a receiver's old far end, which may deliver until its broker has answered.
func (l *link) beginRetiring(old *farEnd, closed bool) {
	l.farEnds.retiring = old
	l.move.retireBy = time.Now().Add(retireTimeout)
	l.session.unit.move.addRetiring(l)
	l.client.wakeAt(l.move.retireBy)
	old.detach(closed, nil)
}

// endRetiring ends the wait for a receiver's old broker, so that the new broker can be given
// credit. A delivery that the old broker has not finished is aborted.
func (l *link) endRetiring() {
	old := l.retiring
	l.farEnds.retiring = nil
	l.session.unit.move.removeRetiring(l)
	if d := old.arriving; d != nil {
		old.arriving = nil
		l.queue.push(&part{delivery: d, transfer: wire.Transfer{Aborted: true}}, &old.session.backlog)
	}
}

// expireRetiring stops waiting for the old brokers of receivers after retireTimeout.
func (u *moveUnit) expireRetiring() {
	for _, l := range slices.Clone(u.move.retiring) {
		// A broker would not requeue pre-settled messages, so keep waiting.
		if l.retiring.presettles {
			continue
		}
		u.client.wakeAt(l.move.retireBy)
		if isPast(l.move.retireBy) {
			l.retiring.abandon()
			l.endRetiring()
			l.pump()
		}
	}
}

// expireSendersWait stops waiting for the old brokers of senders after retireTimeout.
func (u *moveUnit) expireSendersWait() {
	u.client.wakeAt(u.move.sendersRetireBy)
	if isOverdue(u.move.sendersRetireBy) {
		u.move.endSendersWait()
		for l := range u.allLinks() {
			l.pump()
		}
	}
}
