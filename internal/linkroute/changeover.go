package linkroute

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver that moves for a renewal needs a proof that it loses and repeats nothing: see amqp/changeover.go. It gets
// that in steps 2 and 3 of its move. After a try that fails, the session works on, and the link is attached anew.

// changeover is the state of a receiver's proof.
type changeover struct {
	mark      uint64        // farEnd.changes when the next far end was made
	returned  uint64        // farEnd.returned at that time
	overlap   *amqp.Overlap // with the next far end; nil unless the link may deliver meanwhile
	step      changeoverStep
	probe     *amqp.Probe  // the latest, or nil
	silence   amqp.Silence // since the drain
	isSecond  bool         // the drain follows one that has found nothing
	isProbing bool         // it tests for a queue, so the link has no credit
	deadline  time.Time    // of the drain or the test for a queue
	tries     int          // in this round
	roundEnd  time.Time    // zero before the round's first try
	hasProbed bool         // during these tries
	isAtLimit bool         // the broker may deliver no more until messages are settled
}

type changeoverStep uint8

const (
	notDrained changeoverStep = iota
	draining
	drained
)

// changes counts the events after which a subscription that was empty may no longer be level with its successor.
func (far *farEnd) changes() uint64 { return far.sent + far.repeats + far.returned }

func (l *link) needsProof() bool { return l.move.isRenewal && !l.isSender && !l.far.isQueue }

// isJoined reports whether the next far end would go on exactly where the present one has ended, also at a topic.
func (l *link) isJoined() bool {
	h, far := &l.move.changeover, l.far
	return h.step == drained && far.changes() == h.mark || far.returned == h.returned && h.overlap.IsJoined()
}

// mayDrainAtOnce reports whether a receiver can be stopped by the drain, so that no messages gather before it. A
// rollback would return messages behind the drain.
func (l *link) mayDrainAtOnce() bool {
	h, e := &l.move.changeover, l.far.engine
	isProbeDue := l.mayProbe() && h.tries >= amqp.TriesBeforeProbe || h.isProbing
	return l.needsProof() && !isProbeDue && l.far.broker != nil && e.Credit() > 0 && !e.Draining() && l.s.transactions == 0
}

func (l *link) mayProbe() bool {
	return !l.move.changeover.hasProbed && !l.far.isTopic && !l.far.isSubscription && !l.readsAhead()
}

func (l *link) beginProbe() {
	h := &l.move.changeover
	h.probe.Stop()
	h.hasProbed, h.isProbing, h.deadline = true, true, time.Now().Add(l.drainTimeout())
	h.probe = amqp.NewProbe(l.next.broker.conn, l.next.session.engine, clip(l.asked.Name), *withAddress(l.asked, false, l.far.address).Source)
	l.c.hasCome(h.deadline)
}

// outlasting counts the deliveries that a receiver leaves unsettled at its old broker. Those that are not kept get some
// time, but must not cost a whole subscription.
func (l *link) outlasting() int {
	switch h, far := &l.move.changeover, l.far; {
	case l.isSender || !l.move.isRenewal || !far.isAttached || far.engine.IsReceiving():
		return 0
	case !l.readsAhead() && !(far.isQueue && l.isPastLastCall()):
		return 0
	case !far.isSubscription && !l.isOnlyConsumer():
		return 0
	case far.isSubscription && h.step == drained && l.c.hasCome(h.deadline):
		return far.open
	default:
		return far.kept
	}
}

// beginDrain asks the old broker for what it has. updateCredit leaves that credit alone.
func (l *link) beginDrain() {
	h := &l.move.changeover
	h.step, h.isSecond, h.deadline = draining, false, time.Now().Add(l.drainTimeout())
	l.far.engine.SetCredit(amqp.DrainCredit(l.far.engine.Credit()), true)
	h.silence = l.far.broker.conn.AwaitSilence(l.far.engine.Session())
	l.isSilent()
}

// isSilent reports whether the broker ignores the drain. If that is not known yet, advance is called again.
func (l *link) isSilent() bool {
	isOver, again := l.move.changeover.silence.IsOver()
	l.c.hasCome(again)
	return isOver
}

func (l *link) drainTimeout() time.Duration { return l.far.broker.conn.Token().DrainTimeout() }

// advanceProof takes the next step for a stopped receiver, and reports whether it may leave its connection.
func (l *link) advanceProof() bool {
	h, far := &l.move.changeover, l.far
	switch {
	case !l.needsProof():
		return true
	case h.isProbing || l.next == nil || far.broker == nil:
	case h.step == notDrained && (!l.isQuiet() || l.s.transactions > 0):
	case h.step == notDrained && l.mayProbe():
		l.beginProbe()
	case h.step == notDrained && far.open > 0 && !l.readsAhead():
	case far.changes() != h.mark && h.overlap != nil && far.returned == h.returned:
		return l.advanceOverlap()
	case far.changes() != h.mark:
		l.retryProof()
	case h.step == notDrained:
		l.beginDrain()
	case h.step == drained && far.open > 0 && l.mayProbe() && far.broker.conn.Token().IsLate() && l.c.hasCome(h.deadline):
		l.beginProbe() // The client has the backlog, and may take too long.
	case h.step == drained:
		return true
	case far.engine.Credit() == 0 && !h.isSecond:
		l.beginDrain()
		h.isSecond = true
	case far.engine.Credit() == 0:
		h.step, l.move.isConfirmed = drained, true
		return true
	case !l.isSilent():
	case far.isSubscription && l.acceptBacklog():
		l.beginDrain()
	case !far.isSubscription && l.readsAhead() && h.probe.HasFinishedDrain(): // It is at its limit of unsettled deliveries.
		l.retryProof()
	default:
		h.step = drained
		l.stop()
		return true
	}
	return false
}

// advanceOverlap is advanceProof for a subscription that has delivered since the next was asked for.
func (l *link) advanceOverlap() bool {
	h, far := &l.move.changeover, l.far
	token := far.broker.conn.Token()
	if h.step == notDrained {
		l.beginDrain()
	}
	h.overlap.Watch(l.next.session.engine, clip(l.asked.Name), *withAddress(l.asked, false, far.address).Source, token)
	switch isOver, again := h.overlap.Advance(far.engine, &l.ahead, token); {
	case !isOver:
		l.c.hasCome(again)
		return false
	case !h.overlap.IsJoined():
		if h.overlap.IsStalled() {
			l.acceptBacklog()
		}
		l.retryProof()
		return false
	case h.step == drained:
	case far.engine.Credit() == 0:
		h.step, l.move.isConfirmed = drained, true
	default:
		h.step = drained
		l.stop()
	}
	return true
}

// beginCommitWait keeps reading a subscription that could move now, to catch late commits. It reports whether that has begun.
func (l *link) beginCommitWait() (hasBegun bool) {
	if h := &l.move.changeover; l.needsProof() && l.far.isSubscription && l.far.broker != nil {
		h.overlap, hasBegun = amqp.AwaitCommits(h.overlap, l.far.broker.conn.Token())
	}
	return hasBegun && l.awaitsCommits()
}

// awaitsCommits reports whether that wait lasts. If so, advance is called at its end.
func (l *link) awaitsCommits() bool {
	awaits, until := l.move.changeover.overlap.AwaitsCommits()
	return awaits && !l.c.hasCome(until)
}

// advanceProbe takes the result of the link's probe. That goes on if the session works again.
func (l *link) advanceProbe() {
	h := &l.move.changeover
	isOver := h.isProbing && (h.probe.IsAtRest() || l.c.hasCome(h.deadline))
	if isQueue, isTopic := h.probe.IsQueue(), h.probe.IsTopic(); isOver || isQueue && !l.far.isQueue || isTopic && !l.far.isSubscription {
		l.far.isQueue, l.far.isSubscription, h.isProbing = l.far.isQueue || isQueue, l.far.isSubscription || isTopic, false
		l.pump()
	}
}

// retryProof lets the link work where it is until its next try. A round of tries that read ahead lasts until the expiry.
func (l *link) retryProof() {
	m, h, token := &l.move, &l.move.changeover, l.far.broker.conn.Token()
	l.dropNext()
	wait, readsAhead := amqp.ChangeoverPause(h.tries), l.readsAhead()
	h.tries++
	isFull := readsAhead && l.ahead.IsFull()
	isRoundOver := !readsAhead && h.tries >= amqp.ChangeoverTries || !l.mayProbe() && time.Now().After(h.roundEnd)
	if isFull || isRoundOver && (!readsAhead || time.Now().After(token.Expiry)) {
		l.warnOfStay(isFull)
		h.tries, h.hasProbed, h.roundEnd, wait = 0, false, time.Time{}, token.RetryDelay()
	}
	m.retryAt = time.Now().Add(wait)
	l.c.hasCome(m.retryAt)
}

// warnOfStay says why a round of tries has failed. A link that has yet to be read ahead is no problem.
func (l *link) warnOfStay(isFull bool) {
	e := newError(wire.CondPreconditionFailed, "its token will expire, but it may be a subscription, and is never empty; "+
		"declare it by the capability queue or topic")
	switch {
	case isFull:
		if e.Description = l.ahead.WhyFull().Error(); l.move.problem != describe(e) {
			l.move.problem = "" // It is worth a second warning.
		}
	case (l.far.isSubscription || l.move.changeover.probe.IsIdle()) && !l.readsAhead() && !l.isPastLastCall():
		return
	case l.far.isSubscription:
		e.Description = "its token has expired, and its subscription is never empty or waits for another link of its session"
	}
	l.noteRefusal(e, nil)
}

// endTry forgets what holds only for one next far end.
func (h *changeover) endTry() {
	h.overlap.Abandon()
	h.overlap, h.step = nil, notDrained
}

// end forgets a proof that is no longer needed.
func (h *changeover) end() {
	h.probe.Stop()
	h.overlap.Abandon()
	*h = changeover{}
}
