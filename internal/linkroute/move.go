package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// When the table routes links of a moveUnit elsewhere, they move together, in four steps:
//
//  1. Each link is attached at its new broker, and keeps working at the old one until all are.
//  2. Between two transactions, the receivers' credit at the old brokers is revoked. The senders
//     continue, because the client may need them to finish processing the messages that it has.
//  3. When the receivers' deliveries are settled and no transaction is open, the senders' new
//     messages are held.
//  4. When the senders' deliveries are settled too, the old far ends are detached.
//
// A client may wait for more messages before it settles any. If steps 2 and 3 make no progress, the
// links therefore work as before for a while, and try again.
//
// A sender that the router's message routes serve has no transaction to protect, so it does not
// wait for its unit.

func (m *unitMove) noteTransfer(l *link) {
	if l.move.step == stopping {
		l.move.quietAt = time.Now().Add(quietAfter)
	}
	if l.standby != nil {
		l.standby.idle = idleClock{}
	}
}

// wantMove adds the link to its unit's move.
func (l *link) wantMove() {
	if m := &l.move; !m.isWanted() {
		m.step = working
		m.retryAfter = 0
		l.session.unit.move.links = append(l.session.unit.move.links, l)
		l.session.unit.markMoving()
	}
	if l.next != nil && l.next.isVacating() && !l.session.unit.isPinned {
		l.dropNext()
	}
}

func (l *link) dropNext() {
	if next := l.next; next != nil && l.far != nil {
		l.next = nil
		l.move.coordinator = nil
		if !next.isStandby() { // A standby keeps collecting messages.
			next.abandon()
		}
	}
}

// cancelMove cancels the move, so that the link stays at its current broker.
func (l *link) cancelMove() {
	if l.move.isWanted() {
		l.dropNext()
		l.move.reset()
		l.session.unit.move.links = slices.DeleteFunc(l.session.unit.move.links, func(x *link) bool { return x == l })
	}
}

// checkNext checks the new broker's answer to the attach.
func (l *link) checkNext(a *wire.Attach) {
	if refusal := l.checkFilters(a); refusal != nil {
		l.refuseNext(refusal)
		return
	}
	l.move.coordinator = l.coordinatorFor(l.next)
}

// checkFilters returns an error if a new broker's answer leaves out a filter. That broker would
// send what the client does not want (AMQP 1.0 part 3, 3.5.3).
func (l *link) checkFilters(a *wire.Attach) *wire.Error {
	for _, key := range l.filters {
		if _, ok := a.Source.Filter.Get(key); !ok {
			return newError(wire.CondNotImplemented, "the new broker does not apply the filter %.100q", key)
		}
	}
	return nil
}

// coordinatorFor attaches a coordinator at the far end's broker, if the link needs transactions and
// is moving there from another broker. Otherwise it returns nil.
func (l *link) coordinatorFor(far *farEnd) *brokerCoordinator {
	if !l.needsTransactions() || l.far.isSelf() || far.isSelf() || far.key == l.far.key {
		return nil
	}
	return l.session.coordinatorAt(far.broker)
}

// refusal returns why no link can move to a broker whose coordinator has failed.
func (co *brokerCoordinator) refusal() *wire.Error {
	return newError(co.failure.Condition, "the new broker has no transactions: %s", co.failure.Description)
}

func (l *link) needsTransactions() bool { return l.isTransacted || l.session.coordinators > 0 }

func (l *link) refuseNext(e *wire.Error) {
	l.dropNext()
	l.noteRefusal(e, nil)
}

func (l *link) handleMoveRefused(next *farEnd) {
	l.next = nil
	l.move.coordinator = nil
	l.move.to = next.destination.broker.Name
	if next.failure != nil {
		l.noteRefusal(next.failure, next.detail)
	}
}

// noteRefusal records why a move was refused, and schedules a retry.
func (l *link) noteRefusal(e *wire.Error, detail error) {
	m := &l.move
	problem := describeFailure(e, detail)
	if m.problem == "" {
		l.client.router.Log.Warn("link cannot move: it stays at its current broker",
			"address", clip(l.address), "hop", l.far.destination.broker.Name, "to", m.to, "reason", clip(problem))
	}
	m.retryAfter = min(max(2*m.retryAfter, firstRetry), lastRetry)
	m.problem = problem
	m.retryAt = time.Now().Add(m.retryAfter)
}

// advanceAttach performs step 1. It checks whether the coordinator was refused, and retries after
// any refusal.
func (l *link) advanceAttach() {
	m := &l.move
	if co := m.coordinator; co != nil && co.failure != nil {
		l.refuseNext(co.refusal())
	}
	if l.next == nil && m.isWanted() && !l.hasDueStandby() {
		l.retryMove()
	}
}

// isReady reports whether the link has finished step 1.
func (l *link) isReady() bool {
	co := l.move.coordinator
	return l.next.isReady() && !l.awaitsOldSubscription() && (co == nil || co.isAttached)
}

// retryMove tries the new broker again when that is due.
func (l *link) retryMove() {
	l.client.wakeAt(l.move.retryAt)
	if !isPast(l.move.retryAt) {
		return
	}
	l.follow()
	if l.next == nil {
		l.client.wakeAt(l.move.retryAt)
	}
}

// advanceMove performs the steps of a move that are possible now. It reports whether any are left.
func (u *moveUnit) advanceMove() bool {
	m := &u.move
	for _, l := range slices.Clone(m.retiring) {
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
	for _, l := range slices.Clone(m.links) {
		if !l.leavesMessageRoutes() {
			continue
		}
		if l.unsettled() == 0 || (l.session.isEnding() && !l.far.engine.IsSending()) {
			l.switchOver()
			l.pump()
		}
	}
	areReady := len(m.links) > 0 && len(m.retiring) == 0
	for _, l := range slices.Clone(m.links) {
		if !l.session.isEnding() || l.awaitsBroker() {
			l.advanceAttach()
		}
		if l.session.isEnding() {
			l.resume()
			continue
		}
		// A message listener may attach a new sender for each message. Its receivers stay stopped
		// while that sender is being attached.
		hasJoinedLate := m.isStopping && l.isSender && l.next != nil
		areReady = areReady && (l.isReady() || hasJoinedLate)
	}
	if areReady && len(m.liveLinks()) > 0 {
		u.advanceStop()
	} else {
		u.resumeLinks()
	}
	if len(m.links) == 0 {
		u.releaseTable()
		for l := range u.allLinks() {
			l.forgetTargets()
		}
	}
	u.client.wakeAt(m.sendersRetireBy)
	if isOverdue(m.sendersRetireBy) {
		m.sendersRetireBy = time.Time{}
		for l := range u.allLinks() {
			l.pump()
		}
	}
	return len(m.links)+len(m.retiring) > 0 || !m.sendersRetireBy.IsZero()
}
