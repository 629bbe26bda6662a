package linkroute

import (
	"cmp"
	"fmt"
	"log/slog"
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

// moveStep says how far a link's move has come.
//
//	a receiver:  staying → working → stopping → stopped
//	a sender:    staying → working → holding
//
// An abandoned try returns to working. A switch, or the end of the move, returns to staying.
type moveStep uint8

const (
	staying  moveStep = iota // no move is wanted
	working                  // the link is in unitMove.links, and still uses its old broker
	stopping                 // a receiver's credit at the old broker is being revoked
	stopped                  // the old broker has confirmed that it has no credit
	holding                  // a sender's new messages wait
)

// linkMove is the state of a link's move.
type linkMove struct {
	view *view // the table by which the link was last routed

	step       moveStep
	isRenewal  bool   // the link only changes connections; see renewal.go
	to         string // the name of the new broker
	problem    string // why the last try has failed
	retryAt    time.Time
	retryAfter time.Duration
	// coordinator is attached at the new broker if the link needs transactions there.
	coordinator *brokerCoordinator

	quietAt  time.Time // when a stopping receiver counts as stopped, unless it gets another delivery
	retireBy time.Time
}

func (m *linkMove) isWanted() bool { return m.step != staying }

// withholdsCredit reports whether a receiver's old broker is to have no credit.
func (m *linkMove) withholdsCredit() bool { return m.step == stopping || m.step == stopped }

// isQuiet reports whether a receiver whose credit is withheld expects no more deliveries.
func (m *linkMove) isQuiet() bool { return m.step != stopping || isPast(m.quietAt) }

func (m *linkMove) reset() {
	m.step = staying
	m.isRenewal = false
	m.problem = ""
}

// unitMove is the state of a unit's moving links.
type unitMove struct {
	links    []*link // links that need to move
	retiring []*link // moved links whose old broker has not answered the detach

	isStopping bool      // the move is in step 2 or 3
	progress   uint64    // counts settled deliveries and ended transactions
	seen       uint64    // the value of progress at seenAt
	seenAt     time.Time // when the last progress was noticed
	notBefore  time.Time // earliest time of the next try, unless the client is idle

	// Until sendersRetireBy, a sender that has moved waits for its old broker to read its
	// pre-settled messages. This preserves order if both hops lead to the same queue.
	sendersRetireBy time.Time
}

// merge adds the links of another move. That counts as progress.
func (m *unitMove) merge(other *unitMove) {
	m.links = append(m.links, other.links...)
	m.retiring = append(m.retiring, other.retiring...)
	m.isStopping = m.isStopping || other.isStopping
	m.progress++
	if other.sendersRetireBy.After(m.sendersRetireBy) {
		m.sendersRetireBy = other.sendersRetireBy
	}
}

// liveLinks returns the links that need to move, without those whose session is ending.
func (m *unitMove) liveLinks() []*link {
	return slices.DeleteFunc(slices.Clone(m.links), func(l *link) bool { return l.session.isEnding() })
}

func (m *unitMove) removeRetiring(l *link) {
	m.retiring = slices.DeleteFunc(m.retiring, func(x *link) bool { return x == l })
}

func (m *unitMove) noteTransfer(l *link) {
	if l.move.step == stopping {
		l.move.quietAt = time.Now().Add(quietAfter)
	}
	if l.standby != nil {
		l.standby.idle = idleClock{}
	}
}

// followSoon marks the client as stale if the table has changed, so that its links follow the new
// table before the lock is released.
func (c *Client) followSoon() {
	if c.view.Revision() != c.router.Table.Snapshot().Revision() {
		c.isStale = true
	}
}

// follow starts and cancels moves according to the current table.
func (c *Client) follow() {
	c.followSoon()
	if !c.isStale && (c.home.name == "" || c.home.order != nil || c.home.problem != nil) {
		return
	}
	for _, s := range c.sessions.All {
		s.unit.keepTable()
	}
	c.view = c.router.view()
	c.isStale = false
	c.claims = nil
	c.dropSpelledTemporaries()
	c.home = c.homeIn(c.view, c.order)
	for _, s := range c.sessions.All {
		s.unit.isPinned = s.unit.hasPinnedLink()
		for l := range s.links.All {
			l.follow()
		}
	}
	for l := range c.allLinks() { // Only now is it known which sessions move.
		l.forgetTargets()
		l.pump()
	}
	for _, s := range c.sessions.All {
		s.unit.releaseTable()
	}
}

func (l *link) follow() {
	c := l.client
	m := &l.move
	if l.far == nil || (l.isClosing() && !l.awaitsBroker()) {
		l.checkOutage()
		return
	}
	l.followStandby()
	if l.hasDueStandby() {
		m.view = c.view
		return
	}
	if l.staysAtBroker() {
		m.view = c.view // The move must not keep an old table in memory.
		m.isRenewal = l.needsRenewal()
		if m.isRenewal {
			l.wantMove()
			l.moveInPlace()
		} else {
			l.cancelMove()
		}
		return
	}
	if m.view != c.view && l.isAnonymous() && len(l.ends) > 1 { // Far ends that get no message from now on are detached.
		c.wakeAt(time.Now().Add(retryTarget))
	}
	m.view = c.view
	ch, err := c.choiceFor(c.view, &c.home, &l.subject)
	p, stays := l.far.within(ch.all)
	if stays {
		l.far.setPlacement(p)
	}
	m.isRenewal = (stays || err != nil) && l.needsRenewal()
	if stays && !m.isRenewal {
		l.cancelMove()
		return
	}
	l.wantMove()
	if m.isRenewal {
		l.moveInPlace()
		return
	}
	if l.next != nil {
		if p, stays := l.next.within(ch.all); stays {
			l.next.setPlacement(p)
			return
		}
		l.dropNext()
	}
	m.to = ""
	if err != nil {
		l.noteRefusal(err, nil)
		return
	}
	candidates := c.order(ch)
	// The link may stay where it is, so move only to a more preferred place.
	if i := indexOf(ch.all, l.far.place); i >= 0 {
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(d destination) bool { return d.tier >= ch.all[i].tier })
	}
	m.to = candidates[0].broker.Name
	l.next = l.newFarEnd(candidates)
	l.next.connect()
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

// leavesMessageRoutes reports whether a sender at the message routes has been attached by its new
// broker. Its new messages then wait.
func (l *link) leavesMessageRoutes() bool {
	return l.isSender && l.far.isSelf() && !l.move.isRenewal && l.next.isReady()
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

// unsettled counts the unfinished deliveries on the link's far ends.
func (l *link) unsettled() (n int) {
	for _, far := range l.ends {
		n += far.open
	}
	return n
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

// switchOver makes l.next the link's current far end.
func (l *link) switchOver() {
	old := l.far
	l.far = l.next
	l.next = nil
	level := slog.LevelInfo
	if l.move.isRenewal {
		level = slog.LevelDebug
		l.client.isStale = true // The table may lead it elsewhere too.
	}
	l.cancelMove()
	wasDurable := l.finishStandby()
	l.anonymous.outdate(func(*target) bool { return true })
	l.detachVacating(old)
	l.surveyArrival()
	l.client.router.Log.Log(l.client.ctx, level, "link moved", "address", clip(l.address), "from", old.destination.broker.Name, "to", l.far.destination.broker.Name)
	l.owedFlow = nil
	l.move.coordinator = nil
	if l.isSender {
		old.abandon()
		if len(l.left) > 0 {
			l.session.unit.move.sendersRetireBy = time.Now().Add(retireTimeout)
		}
		return
	}
	l.retiring = old
	l.move.retireBy = time.Now().Add(retireTimeout)
	l.session.unit.move.retiring = append(l.session.unit.move.retiring, l)
	l.client.wakeAt(l.move.retireBy)
	old.detach(!wasDurable, nil)
}

// endRetiring ends the wait for a receiver's old broker, so that the new broker can be given
// credit. A delivery that the old broker has not finished is aborted.
func (l *link) endRetiring() {
	old := l.retiring
	l.retiring = nil
	l.session.unit.move.removeRetiring(l)
	if d := old.arriving; d != nil {
		old.arriving = nil
		l.queue.push(&part{delivery: d, transfer: wire.Transfer{Aborted: true}}, &old.session.backlog)
	}
}

// These are the results of waitsFor that WatchMoves distinguishes.
const (
	awaitsUnsettled       = "waiting for unsettled deliveries"
	awaitsOtherLink       = "waiting for another link of its session, which moves with it"
	awaitsOtherDeliveries = "waiting for the other links of its session to settle their deliveries"
)

// waitsFor says what a moving link waits for.
func (l *link) waitsFor() string {
	m := &l.move
	u := l.session.unit
	switch {
	case !l.isReady():
		return cmp.Or(m.problem, "waiting for the new broker to attach the link")
	case slices.ContainsFunc(u.move.links, func(x *link) bool { return !x.isReady() }), u.awaitsLateLink():
		return awaitsOtherLink
	case u.transactions > 0:
		return "waiting for the end of a transaction"
	case l.unsettled() > 0:
		return fmt.Sprintf("%s: %d", awaitsUnsettled, l.unsettled())
	case slices.ContainsFunc(u.move.links, func(x *link) bool { return x.unsettled() > 0 }):
		return awaitsOtherDeliveries
	}
	return "waiting for the old broker to stop delivering"
}
