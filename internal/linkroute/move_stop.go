package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Before a unit's links switch brokers, nothing may be left in flight at the old ones. This file has
// steps 2 and 3 of a move (move.go), which bring that about. A client may wait for more messages
// before it settles any, so a try that makes no progress is abandoned, and repeated later.
//
// For example, a consumer acknowledges in batches of 100, and has 60 messages:
//
//	 0 s  its credit at the old broker is revoked
//	10 s  none of the unit's deliveries has finished, so it gets its credit back
//	11 s  it has 100 messages and settles them; being idle, it is stopped at once
//	      the old broker confirms, the senders are held, and all links switch
//
// Had the client never been idle, the second try would have begun at 20 s. The far ends at the new
// broker stay attached between the tries. A finished delivery counts as progress if it is a
// receiver's, or that of a sender that is held. A sender that goes on sending would hide the wait.

const (
	// patience is how long a move may make no progress, and also the pause before the next try.
	patience = 10 * time.Second
	// patienceInTransaction is shorter, because a transaction that waits for a message blocks its
	// client.
	patienceInTransaction = 2 * time.Second
	// quietAfter is the timeout for a broker that does not answer an echo. See linkMove.quietAt.
	quietAfter = 250 * time.Millisecond
)

// advanceStop performs steps 2 to 4.
func (u *moveUnit) advanceStop() {
	m := &u.move
	if !m.isStopping {
		u.client.wakeAt(m.notBefore)
		if !u.mayStop() {
			return
		}
		m.beginStopping()
	}
	u.stopReceivers()
	links := m.liveLinks()
	mayHold := u.checkReceivers(links)
	if u.holdSenders(links, mayHold) {
		u.switchAll(links)
	} else {
		u.resumeIfStuck()
	}
}

// mayStop reports whether step 2 may begin. After a try without progress, step 2 waits until the
// client is idle or the pause has ended.
func (u *moveUnit) mayStop() bool {
	m := &u.move
	if !isPast(m.notBefore) {
		isBusy := func(l *link) bool { return l.unsettled() > 0 }
		return u.transactions == 0 && !slices.ContainsFunc(m.links, isBusy)
	}
	// Workers that share a sender may never all be between two transactions while they get messages.
	isBetweenTransactions := func(l *link) bool { return !l.isSender && l.session.transactions == 0 }
	return u.transactions == 0 || slices.ContainsFunc(m.links, isBetweenTransactions)
}

// stopReceivers performs step 2. It asks the old brokers to confirm that they have no credit.
func (u *moveUnit) stopReceivers() {
	for _, l := range u.move.liveLinks() {
		if !l.isSender && l.move.step == working {
			l.move.beginStopping()
			l.pump() // updateCredit revokes the credit.
			l.far.engine.SendFlow(&wire.Flow{Echo: true})
		}
	}
}

// checkReceivers reports whether step 3 may begin: no transaction is open, and the receivers have
// settled their deliveries and expect no more.
func (u *moveUnit) checkReceivers(links []*link) (mayHold bool) {
	mayHold = u.transactions == 0
	for _, l := range links {
		if l.move.step == stopping {
			u.client.wakeAt(l.move.quietAt)
		}
		if !l.isSender {
			l.pump() // The link may be able to finish a drain now.
			mayHold = mayHold && l.move.isQuiet() && l.unsettled() == 0
		}
	}
	return mayHold
}

// holdSenders performs step 3 if mayHold is set, and otherwise undoes it. It reports whether step 4
// may follow.
func (u *moveUnit) holdSenders(links []*link, mayHold bool) (maySwitch bool) {
	maySwitch = mayHold && !u.awaitsLateLink()
	for _, l := range links {
		if l.isSender && mayHold {
			l.hold()
		} else if l.isSender {
			l.resume()
		}
		maySwitch = maySwitch && l.unsettled() == 0 && l.next.isReady()
	}
	return maySwitch
}

// resumeIfStuck abandons a try that has made no progress for too long.
func (u *moveUnit) resumeIfStuck() {
	progressedAt := u.move.progress.observe()
	sentAt := u.move.sending.observe()
	wait := patience
	if u.transactions > 0 { // A transaction that still sends is at work, and gets up to the usual time.
		wait = min(patience, max(sentAt.Sub(progressedAt), 0)+patienceInTransaction)
	}
	giveUpAt := progressedAt.Add(wait)
	u.client.wakeAt(giveUpAt)
	if isPast(giveUpAt) {
		u.move.notBefore = time.Now().Add(patience)
		u.client.wakeAt(u.move.notBefore)
		u.resumeLinks()
	}
}

// resumeLinks undoes steps 2 and 3.
func (u *moveUnit) resumeLinks() {
	u.move.isStopping = false
	for _, l := range slices.Clone(u.move.links) {
		l.resume()
	}
}

// resume lets a moving link work at its old broker again.
func (l *link) resume() {
	if l.move.withholdsCredit() || l.move.holdsMessages() {
		l.move.step = working
		l.pump()
	}
}

// hold makes a moving sender's new messages wait.
func (l *link) hold() {
	if l.move.step == working {
		l.move.step = holding
		l.pump()
	}
}

// unsettled counts the unfinished deliveries on the link's far ends.
func (l *link) unsettled() (n int) {
	for _, far := range l.ends {
		n += far.open
	}
	return n
}

// noteDelivery records that a receiver's broker still has messages for it.
func (l *link) noteDelivery() {
	l.move.noteDelivery()
	if l.standby != nil {
		l.standby.idle.reset()
	}
}
