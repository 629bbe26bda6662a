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
	mark      uint64 // farEnd.changes when the next far end was made
	step      changeoverStep
	probe     *amqp.Probe  // the latest, or nil
	silence   amqp.Silence // since the drain
	isProbing bool         // it tests for a queue, so the link has no credit
	deadline  time.Time    // of the drain or the test for a queue
	tries     int          // in this round
	roundEnd  time.Time    // zero before the round's first try
	hasProbed bool         // during these tries
}

type changeoverStep uint8

const (
	notDrained changeoverStep = iota
	draining
	drained
)

// changes counts the events after which a subscription that was empty may no longer be level with its successor.
func (far *farEnd) changes() uint64 { return far.sent + far.returned }

func (l *link) needsProof() bool { return l.move.isRenewal && !l.isSender && !l.far.isQueue }

// mayDrainAtOnce reports whether a receiver can be stopped by the drain, so that no messages gather before it. A
// rollback would return messages behind the drain.
func (l *link) mayDrainAtOnce() bool {
	h, e := &l.move.changeover, l.far.engine
	isProbeDue := l.mayProbe() && h.tries >= amqp.TriesBeforeProbe || h.isProbing
	return l.needsProof() && !isProbeDue && l.far.broker != nil && e.Credit() > 0 && !e.Draining() && l.s.transactions == 0
}

func (l *link) mayProbe() bool {
	return !l.move.changeover.hasProbed && !l.far.isTopic && !l.far.isSubscription
}

func (l *link) beginProbe() {
	h := &l.move.changeover
	h.probe.Stop()
	h.hasProbed, h.isProbing, h.deadline = true, true, time.Now().Add(l.drainTimeout())
	h.probe = amqp.NewProbe(l.next.session.engine, clip(l.asked.Name), *withAddress(l.asked, false, l.far.address).Source)
	l.c.hasCome(h.deadline)
}

// outlasting counts the deliveries that a receiver which reads ahead does not wait for. Those without a kept message
// are older than the renewal. They get some time, but must not cost the whole subscription.
func (l *link) outlasting() int {
	if h := &l.move.changeover; h.step == drained && l.c.hasCome(h.deadline) {
		return l.far.open
	}
	return l.far.kept
}

// beginDrain asks the old broker for what it has. updateCredit leaves that credit alone.
func (l *link) beginDrain() {
	h := &l.move.changeover
	h.step, h.deadline = draining, time.Now().Add(l.drainTimeout())
	l.far.engine.SetCredit(amqp.DrainCredit(l.far.engine.Credit()), true)
	h.silence = l.far.broker.conn.AwaitSilence()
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
	case far.changes() != h.mark:
		l.retryProof()
	case h.step == notDrained:
		l.beginDrain()
	case h.step == drained && far.open > 0 && l.mayProbe() && far.broker.conn.Token().IsLate() && l.c.hasCome(h.deadline):
		l.beginProbe() // The client has the backlog, and may take too long.
	case h.step == drained:
		return true
	case far.engine.Credit() == 0:
		h.step, l.move.isConfirmed = drained, true
		return true
	case !l.isSilent():
	case l.acceptBacklog():
		l.beginDrain()
	default:
		h.step = drained
		l.stop()
		return true
	}
	return false
}

// advanceProbe takes the result of the link's probe. That goes on if the session works again.
func (l *link) advanceProbe() {
	h := &l.move.changeover
	if h.isProbing && (h.probe.HasTestedQueue() || l.c.hasCome(h.deadline)) {
		h.probe.EndQueueTest()
		l.far.isQueue, h.isProbing = h.probe.IsQueue(), false
		l.pump()
	}
	if h.probe.IsTopic() && !l.far.isSubscription {
		l.far.isSubscription = true
		l.pump()
	}
}

// retryProof lets the link work where it is until its next try.
func (l *link) retryProof() {
	m, h := &l.move, &l.move.changeover
	l.dropNext()
	wait, readsAhead := amqp.ChangeoverPause(h.tries), l.readsAhead()
	isFull := readsAhead && l.ahead.IsFull()
	if readsAhead && l.far.isTopic { // Each message that the client settles would end a silence.
		l.acceptBacklog()
	}
	if h.tries++; isFull || !readsAhead && h.tries >= amqp.ChangeoverTries || !l.mayProbe() && time.Now().After(h.roundEnd) {
		e := newError(wire.CondPreconditionFailed, "its token will expire, but it may be a subscription, and is never empty; "+
			"declare it by the capability queue or topic, or give a busy topic a queue")
		if isFull {
			if e.Description = amqp.BacklogTooLarge; m.problem != describe(e) {
				m.problem = "" // It is worth a second warning.
			}
		}
		l.noteRefusal(e, nil)
		h.tries, h.hasProbed, h.roundEnd, wait = 0, false, time.Time{}, l.far.broker.conn.Token().RetryDelay()
	}
	m.retryAt = time.Now().Add(wait)
	l.c.hasCome(m.retryAt)
}

// end forgets a proof that is no longer needed.
func (h *changeover) end() {
	h.probe.Stop()
	*h = changeover{}
}
