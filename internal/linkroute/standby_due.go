package linkroute

import "time"

// A subscriber that changed brokers at once would miss what its old subscription still holds. So
// when the table routes the link itself to the place of its standby (standby.go), the standby is
// only called "due". It becomes the link's next far end when the old subscription is empty, and an
// ordinary move follows (move.go).
//
// For example, a subscriber at broker A has a standby at B:
//
//	an edit routes the topic to B     the standby is due, and goes on collecting there
//	the client reads A's backlog      each message resets the idle clock
//	it settles the last message       the clock runs whenever A has credit
//	the clock reaches 1 s             joinMove; after the switch, the client reads what B collected

// emptyAfter is how long a subscription must have had credit and no message to count as empty. A
// drain would prove nothing, because Artemis answers one while messages remain.
const emptyAfter = time.Second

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

// setDue records whether the standby is due. A change cancels the link's move, which had another goal.
func (x *standby) setDue(isDue bool) {
	if x.isDue != isDue {
		x.link.cancelMove()
		x.isDue = isDue
		x.idle.reset()
	}
}

// prepareMove keeps a due standby attached at p, where the table routes its link.
func (x *standby) prepareMove(p placement) {
	l := x.link
	if x.isRetryDue() {
		x.attach([]destination{p.destination})
	}
	if !x.far.isDisowned() {
		x.far.setPlacement(p)
	}
	l.move.to = p.broker.Name
	if l.needsTransactions() { // The session's other links have to wait for it.
		l.wantMove()
	}
	x.list()
}

// watchOldSubscription runs the idle clock while nothing keeps the old broker from sending.
func (x *standby) watchOldSubscription() {
	l := x.link
	old := l.far
	now := time.Now()
	if l.inFlight() == 0 && l.queue.isEmpty() && l.session.transactions == 0 {
		x.idle.isSettled = true
	}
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
	l.client.wakeAt(l.move.retry.at)
	if !isPast(l.move.retry.at) {
		return
	}
	l.wantMove()
	l.farEnds.next = x.far
	l.move.coordinator = l.coordinatorFor(x.far)
}

// leaveMove keeps the link from switching to the standby's far end.
func (x *standby) leaveMove() {
	if x.link.roleOf(x.far) == nextStandbyEnd {
		x.link.forgetNext()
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
	l.client.markStale() // A standby route may lead to where the link is now, or to where it was.
	return wasDurable
}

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

func (k *idleClock) reset() { *k = idleClock{} }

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
