package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A link changes brokers without its client noticing. But an unsettled delivery can be settled only
// where it came from, and a transaction cannot span two brokers. So when the table routes links of
// a moveUnit elsewhere (follow.go), they move together, in four steps:
//
//	step  begins when                           receivers               senders
//	1     the table changes                     attach at new broker    attach at new broker
//	2     all are attached, between two         lose their credit at    go on
//	      transactions                          the old broker
//	3     the receivers' deliveries are                                 hold new messages
//	      settled, and no transaction is open
//	4     the senders' deliveries are settled   switch                  switch
//
// Senders go on in step 2 because the client may need them to finish the messages that it has.
//
// This file has step 1. A link works at its old broker throughout that step. If the new broker
// refuses one link, that link tries again after a growing pause, and the unit's other links wait
// for it. move_stop.go has steps 2 and 3, and move_switch.go step 4.
//
// A sender that the router's message routes serve has no transaction to protect, so it does not
// wait for its unit.

// advanceMove performs the steps of a move that are possible now. It reports whether any are left.
func (u *moveUnit) advanceMove() bool {
	m := &u.move
	u.expireRetiring()
	u.switchFromMessageRoutes()
	if u.advanceAttaches() && len(m.liveLinks()) > 0 {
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
	u.expireSendersWait()
	return len(m.links)+len(m.retiring) > 0 || m.awaitsOldSenders()
}

// advanceAttaches performs step 1 for each link. It reports whether all have finished it, and the
// unit's previous move is over.
func (u *moveUnit) advanceAttaches() (areReady bool) {
	m := &u.move
	areReady = len(m.links) > 0 && len(m.retiring) == 0
	for _, l := range slices.Clone(m.links) {
		if !l.session.isEnding() || l.awaitsBroker() {
			l.advanceAttach()
		}
		if l.session.isEnding() { // Its last messages go to the old broker, and nobody waits for it.
			l.resume()
			continue
		}
		// A message listener may attach a new sender for each message. Its receivers stay stopped
		// while that sender is being attached.
		hasJoinedLate := m.isStopping && l.isSender && l.next != nil
		areReady = areReady && (l.isReady() || hasJoinedLate)
	}
	return areReady
}

// wantMove adds the link to its unit's move.
func (l *link) wantMove() {
	u := l.session.unit
	if !l.move.isWanted() {
		l.move.begin()
		u.move.add(l)
		u.markMoving()
	}
	if l.next != nil && l.next.isVacating() && !u.isPinned { // That connection's token expires too.
		l.dropNext()
	}
	if l.next != nil && l.next.partsFromUnit() {
		l.dropNext()
	}
}

// attachNext gives a moving link a next far end at one of the destinations in ch, unless it has one
// there. refusal says why ch is empty, if it is.
func (l *link) attachNext(ch choice, refusal *wire.Error) {
	if l.next != nil {
		if p, stays := l.next.within(ch.all); stays {
			l.next.setPlacement(p)
			return
		}
		l.dropNext()
	}
	if refusal != nil {
		l.move.to = ""
		l.noteRefusal(refusal, nil)
		return
	}
	candidates := l.client.order(ch)
	// The link may stay where it is, so move only to a more preferred place.
	if i := indexOf(ch.all, l.far.place); i >= 0 {
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(d destination) bool { return d.tier >= ch.all[i].tier })
	}
	l.move.to = candidates[0].broker.Name
	l.connectNext(candidates)
}

// dropNext gives up the far end to which the link was to move.
func (l *link) dropNext() {
	if next := l.next; next != nil && l.far != nil {
		l.forgetNext()
		if !next.isStandby() { // A standby keeps collecting messages.
			next.abandon()
		}
	}
}

// forgetNext keeps the link from switching to its next far end, but does not detach that.
func (l *link) forgetNext() {
	if l.far != nil && l.leavesMessageRoutes() {
		l.move.lostBrokerAt = time.Now()
	}
	l.farEnds.next = nil
	l.move.coordinator = nil
}

// cancelMove cancels the move, so that the link stays at its current broker.
func (l *link) cancelMove() {
	if l.move.isWanted() {
		l.dropNext()
		l.move.reset()
		l.session.unit.move.remove(l)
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

// handleMoveRefused deals with a next far end that has ended before the switch.
func (l *link) handleMoveRefused(next *farEnd) {
	l.forgetNext()
	l.move.to = next.destination.broker.Name
	if next.failure != nil {
		l.noteRefusal(next.failure, next.detail)
	}
}

// noteRefusal records why a move was refused, and schedules a retry. It logs only the first refusal.
func (l *link) noteRefusal(e *wire.Error, detail error) {
	m := &l.move
	problem := describeFailure(e, detail)
	if m.retry.problem == "" {
		l.client.router.Log.Warn("link cannot move: it stays at its current broker",
			"address", clip(l.address), "hop", l.far.destination.broker.Name, "to", m.to, "reason", clip(problem))
	}
	m.retry.noteFailure(problem, e.Condition)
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
	l.client.wakeAt(l.move.retry.at)
	if !isPast(l.move.retry.at) {
		return
	}
	l.follow()
	if l.next == nil {
		l.client.wakeAt(l.move.retry.at)
	}
}
