package linkroute

import "slices"

// noteChange is called after a link has been added or removed. It makes the client check again
// whether the unit must stay on its connection.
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
	l.move.headFor(l.far.destination.broker.Name)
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
// far end should use the same connection as a new session would. A unit uses only one connection
// to a broker, because a transaction cannot span two.
func (far *farEnd) keptBroker() *broker {
	l := far.link
	if maker := l.client.temporary[far.address]; maker != nil && maker.key == far.key {
		return maker.broker
	}
	for _, b := range slices.Backward(l.client.brokers) {
		isLeaving := far.role().isMove() && b.isVacating() && !l.session.unit.isPinned
		isUsable := b.Key == far.key && !b.isClosing
		if isUsable && !isLeaving && l.session.unit.uses(b) {
			return b
		}
	}
	for _, x := range l.session.unit.move.links { // The unit is about to use the connection that its links move to.
		next := x.next
		hasBroker := next != nil && next.broker != nil
		if !hasBroker || next.broker.Key != far.key || next.broker.isEnding() {
			continue
		}
		if !next.isVacating() || l.session.unit.isPinned {
			return next.broker
		}
	}
	return nil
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
