package linkroute

import "slices"

// When a connection is vacating (renewal.go), its links move to the successor by an ordinary move
// (move.go). But a transaction cannot span two connections, so a moveUnit uses only one to each
// broker. If any of its links cannot go on elsewhere, the unit is pinned: it stays, with its new
// links too.
//
// For example, one session has a sender and a receiver of a declared queue, and another has a sender
// and a subscriber. The first session moves. The second is pinned until its subscriber detaches, and
// then its sender moves.

// noteChange is called after a link has been added, moved or removed. It makes the client check
// again whether the unit must stay on its connection.
func (l *link) noteChange() {
	if l.session.unit.isPinned != l.session.unit.hasPinnedLink() || l.needsRenewal() {
		l.client.markStale()
	}
}

// hasPinnedLink reports whether the unit has a link on a vacating connection, and that link could
// not continue on another connection.
func (u *moveUnit) hasPinnedLink() bool {
	if !slices.ContainsFunc(u.client.brokers, (*broker).isVacating) {
		return false
	}
	for l := range u.allLinks() {
		if far := l.main(); far != nil && far.isVacating() && !l.canReconnect(far) {
			return true
		}
		if far := l.transactedStandby(); far != nil && far.isVacating() {
			return true
		}
	}
	return false
}

// canReconnect reports whether a link on a new connection could continue where far left off.
func (l *link) canReconnect(far *farEnd) bool {
	readsQueue := far.readsQueue && !l.readsStream // RabbitMQ addresses a stream like a queue.
	return !l.belongsToConnection() && (l.isSender || readsQueue)
}

// isVacating reports whether the far end is on a vacating connection.
func (far *farEnd) isVacating() bool {
	return far.broker != nil && far.broker.isVacating() && !far.isDetaching
}

// needsRenewal reports whether the link has to leave a vacating connection.
func (l *link) needsRenewal() bool {
	mustLeave := func(far *farEnd) bool { return far.isVacating() && far.isWorking() && far.role() != firstEnd }
	return !l.session.unit.isPinned && slices.ContainsFunc(l.ends, mustLeave)
}

// moveInPlace attaches the link again at the same destination. An anonymous sender does this even
// if only its additional far ends are vacating, because its messages have to pause with the
// session.
func (l *link) moveInPlace() {
	if l.next != nil && l.next.place == l.far.place {
		return
	}
	l.dropNext()
	l.move.to = l.far.destination.broker.Name
	next := l.connectNext([]destination{l.far.destination})
	next.passedOver = l.far.passedOver
}

// detachVacating detaches the other far ends of an anonymous sender that has moved from old.
func (l *link) detachVacating(old *farEnd) {
	for _, far := range slices.Clone(l.ends) {
		mayLeave := far.open == 0 && !l.session.unit.isPinned
		isLeftOver := far != old && l.roleOf(far) == additionalEnd && far.isVacating()
		if isLeftOver && mayLeave {
			far.abandon()
		}
	}
}

// keptBroker returns the connection on which a new far end must be attached. It returns nil if the
// far end should use the same connection as a new session would.
func (far *farEnd) keptBroker() *broker {
	l := far.link
	u := l.session.unit
	if maker := l.client.temporary[far.address]; maker != nil && maker.key == far.key {
		return maker.broker // A temporary node belongs to the connection that created it.
	}
	for _, b := range slices.Backward(l.client.brokers) {
		isLeaving := far.role().isMove() && u.leaves(b)
		isUsable := b.Key == far.key && !b.isClosing
		if isUsable && !isLeaving && u.uses(b) {
			return b
		}
	}
	return u.nextBroker(far.key)
}

// partsFromUnit reports whether a next far end is on a successor that its unit will not move to.
// That happens if the unit is pinned after the far end has chosen its connection.
func (far *farEnd) partsFromUnit() bool {
	if !far.link.session.unit.isPinned || far.broker == nil || far.isStandby() {
		return false
	}
	kept := far.keptBroker()
	return kept != nil && kept != far.broker && kept.isVacating()
}

// uses reports whether the unit has an open transaction or a working link on the connection b.
func (u *moveUnit) uses(b *broker) bool {
	for _, s := range u.sessions {
		if bs := s.far.Get(b); bs != nil && bs.coordinator != nil && len(bs.coordinator.transactions) > 0 {
			return true
		}
	}
	for l := range u.allLinks() {
		worksThere := func(far *farEnd) bool { return far.broker == b && (far.isWorking() || far == l.transactedStandby()) }
		if slices.ContainsFunc(l.ends, worksThere) {
			return true
		}
	}
	return false
}

// leaves reports whether the unit's links move away from the connection b.
func (u *moveUnit) leaves(b *broker) bool { return b.isVacating() && !u.isPinned }

// nextBroker returns the connection to a broker that the unit's links are moving to, or nil.
func (u *moveUnit) nextBroker(key string) *broker {
	for _, l := range u.move.links {
		next := l.next
		hasBroker := next != nil && next.broker != nil
		if !hasBroker || next.broker.Key != key || next.broker.isEnding() {
			continue
		}
		if !next.isVacating() || u.isPinned {
			return next.broker
		}
	}
	return nil
}
