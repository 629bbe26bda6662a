package linkroute

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	// patience is how long a move may make no progress, and also the pause before the next try.
	patience = 10 * time.Second
	// patienceInTransaction is shorter, because a transaction that waits for a message blocks its
	// client.
	patienceInTransaction = 2 * time.Second
	// quietAfter is the timeout for a broker that does not answer an echo. See linkMove.quietAt.
	quietAfter            = 250 * time.Millisecond
	retireTimeout         = 2 * time.Second // timeout for the old broker's answer to the detach
	firstRetry, lastRetry = 250 * time.Millisecond, 4 * time.Second
)

// unsettled counts the unfinished deliveries on the link's far ends.
func (l *link) unsettled() (n int) {
	for _, far := range l.ends {
		n += far.open
	}
	return n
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
			l.move.step = stopping
			l.move.quietAt = time.Now().Add(quietAfter)
			l.pump()
			l.far.engine.SendFlow(&wire.Flow{Echo: true})
		}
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
	if l.move.withholdsCredit() || l.move.step == holding {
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

// advanceStop performs steps 2 to 4.
func (u *moveUnit) advanceStop() {
	m := &u.move
	if !m.isStopping {
		u.client.wakeAt(m.notBefore)
		if !u.mayStop() {
			return
		}
		m.isStopping = true
		m.seen = m.progress
		m.seenAt = time.Now()
	}
	u.stopReceivers()
	links := m.liveLinks()
	mayHold := u.transactions == 0
	for _, l := range links {
		if l.move.step == stopping {
			u.client.wakeAt(l.move.quietAt)
		}
		if !l.isSender {
			l.pump() // The link may be able to finish a drain now.
			mayHold = mayHold && l.move.isQuiet() && l.unsettled() == 0
		}
	}
	maySwitch := mayHold && !u.awaitsLateLink()
	for _, l := range links {
		if l.isSender && mayHold {
			l.hold()
		} else if l.isSender {
			l.resume()
		}
		maySwitch = maySwitch && l.unsettled() == 0 && l.next.isReady()
	}
	if maySwitch {
		for _, l := range links {
			l.switchOver()
		}
		m.isStopping = false
		m.notBefore = time.Time{}
		for _, l := range links {
			l.pump()
		}
		return
	}
	if m.seen != m.progress {
		m.seen = m.progress
		m.seenAt = time.Now()
	}
	wait := patience
	if u.transactions > 0 {
		wait = patienceInTransaction
	}
	giveUpAt := m.seenAt.Add(wait)
	u.client.wakeAt(giveUpAt)
	if isPast(giveUpAt) {
		m.notBefore = time.Now().Add(patience)
		u.client.wakeAt(m.notBefore)
		u.resumeLinks()
	}
}
