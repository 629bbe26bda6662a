package linkroute

import "time"

// emptyAfter is how long a subscription must have had credit and no message to count as empty. A
// drain would prove nothing, because Artemis answers one while messages remain.
const emptyAfter = time.Second

// idleClock adds up the time in which a broker could have sent a message and has not.
type idleClock struct {
	total     time.Duration
	isRunning bool
	ranAt     time.Time // the last reading while the clock was running, or zero
	isSettled bool      // the client has finished the last message, so it cannot be requeued
}

// pollCounts is the most that the pause between two polls adds to the idle time. A client that
// polls grants credit only briefly, and would otherwise never switch.
const pollCounts = emptyAfter / 10

// read starts or stops the clock, and returns the total idle time.
func (k *idleClock) read(now time.Time, isRunning bool) time.Duration {
	switch {
	case k.isRunning:
		k.total += now.Sub(k.ranAt)
		k.ranAt = now
	case isRunning && k.ranAt.IsZero():
		k.ranAt = now
	case isRunning:
		k.total += min(now.Sub(k.ranAt), pollCounts)
		k.ranAt = now
	}
	k.isRunning = isRunning
	return k.total
}

// hasDueStandby reports whether the link is to move to its standby.
func (l *link) hasDueStandby() bool { return l.standby != nil && l.standby.isDue }

// awaitsOldSubscription reports whether the link must stay because its old subscription may still
// hold messages.
func (l *link) awaitsOldSubscription() bool {
	return l.hasDueStandby() && l.standby.idle.total < emptyAfter
}

// standbyIn returns the placement of the link's standby, if the standby is a subscription and the
// table v routes the link there.
func (l *link) standbyIn(v *view, h *home) (_ placement, isDue bool) {
	x := l.standby
	if x == nil || x.far == nil || !x.isSubscription {
		return placement{}, false
	}
	ch, _ := l.client.choiceFor(v, h, &l.subject)
	_, stays := l.far.within(ch.all)
	i := indexOf(ch.all, x.far.place)
	if stays || i < 0 {
		return placement{}, false
	}
	return placeAt(ch.all, i), true
}

// leaveMove keeps the link from switching to the standby's far end.
func (x *standby) leaveMove() {
	if l := x.link; l.next == x.far {
		l.next = nil
		l.move.coordinator = nil
	}
}

// finishStandby is called when the link has switched. It reports whether the link has left a
// durable subscription. That subscription stays at the old broker, with any messages that still
// reach it.
func (l *link) finishStandby() (wasDurable bool) {
	x := l.standby
	if x == nil {
		return false
	}
	if x.far == l.far {
		l.standby = nil
		wasDurable = x.isDurable()
	}
	l.client.isStale = true // A standby route may lead to where the link is now, or to where it was.
	return wasDurable
}

// watchOldSubscription runs the idle clock while nothing keeps the old broker from sending.
func (x *standby) watchOldSubscription() {
	l := x.link
	old := x.link.far
	now := time.Now()
	x.idle.isSettled = x.idle.isSettled || (l.inFlight() == 0 && l.queue.isEmpty() && l.session.transactions == 0)
	hasCredit := old.engine != nil && old.engine.Credit() > 0
	isHeldUp := l.client.toClient.isFull.Load() || (old.session != nil && old.session.backlog.isLarge)
	isRunning := x.idle.isSettled && hasCredit && !isHeldUp
	if idle := x.idle.read(now, isRunning); isRunning && idle < emptyAfter {
		l.client.wakeAt(now.Add(emptyAfter - idle))
	}
}

// joinMove makes the standby the link's next far end. A subscriber without transactions joins its
// session's move only at this point. If it joined earlier, a publisher in the same session would
// wait for it, and meanwhile keep the old subscription from becoming empty.
func (x *standby) joinMove() {
	l := x.link
	if l.next != nil || !x.isReady || l.awaitsOldSubscription() {
		return
	}
	l.client.wakeAt(l.move.retryAt)
	if !isPast(l.move.retryAt) {
		return
	}
	l.wantMove()
	l.next = x.far
	l.move.coordinator = l.coordinatorFor(x.far)
}
