package forwarder

import (
	"context"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A source changes connections only with a proof that it loses and repeats nothing: see amqp/changeover.go. Unless it
// reads a queue, its next link is therefore attached before the pause, as a standby.

var errSubscribed = errors.New("the source may read a topic or a log, and would lose or repeat messages on a new link; declare it by the capability queue or topic, or give a busy topic a queue")

var errBacklogTooLarge = errors.New(amqp.BacklogTooLarge)

// standby owns a source's link on the next connection, until the source takes that link over. The link has no credit.
type standby struct {
	linkOwner // is nil: the other methods are about messages

	link     *inboundLink
	answer   *wire.Source  // nil unless the broker has the link attached
	answered chan struct{} // takes the first event

	replaces   *inboundLink
	arrivals   uint64 // of replaces, when the attach was sent
	isDraining bool   // replaces keeps the credit of its drain
}

func (b *standby) handleAttached(l *engine.Link) { b.noteAnswer(new(*l.Remote().Source)) }
func (b *standby) handleDetached(error)          { b.noteAnswer(nil) }
func (b *standby) limitCredit(_, _ int) int      { return 0 }

func (b *standby) noteAnswer(answer *wire.Source) {
	b.answer = answer
	select {
	case b.answered <- struct{}{}:
	default:
	}
}

// arrivals counts the messages of a source's link that have begun to arrive, also those in the backlog.
func (l *inboundLink) arrivals() uint64 {
	return l.seq + uint64(l.reassembly.unfinished()+len(l.source().backlog.messages))
}

// isLevel reports whether the source has a standby, and has had no message since that was asked for. The caller holds
// the lock.
func (s *source) isLevel() bool {
	b := s.standby
	return b != nil && b.answer != nil && b.replaces == s.link && b.arrivals == s.link.arrivals()
}

// hasLostProof reports whether a message has arrived since prove, on a link that needs to be empty.
func (s *source) hasLostProof() bool {
	return s.link != nil && s.attached && !s.isQueue && !s.isLevel()
}

// dropStandby detaches the standby, if there is one. The caller holds the lock.
func (s *source) dropStandby() {
	if b := s.standby; b != nil && b.link.l != nil {
		b.link.l.Detach(nil)
	}
	s.standby = nil
}

// prove returns nil when the source may change connections. It is then paused, and has had no credit since pausedAt.
// session is that of next. The caller holds no lock, and ends the pause.
func (s *source) prove(ctx context.Context, old, next *amqp.Conn, session *engine.Session) (pausedAt time.Time, err error) {
	roundEnd := old.Token().RoundEnd()
	for try, hasProbed := 0, false; ; try++ {
		var isProven, isLog, hasCredit, mayProbe, isBehind, readsAhead, isFull bool
		old.Do(func() {
			isProven, isLog, readsAhead = s.isQueue || !s.attached, s.readsLog, s.beginReadAhead()
			isFull, hasCredit = readsAhead && s.backlog.IsFull(), s.attached && s.link.l.Credit() > 0
			mayProbe, isBehind = !hasProbed && !s.isTopic && !s.isSubscription, !hasCredit || len(s.held()) > 0
		})
		isProbeDue := mayProbe && (try >= amqp.TriesBeforeProbe || isBehind)
		switch pausedAt = time.Now(); {
		case isLog:
			return pausedAt, errSubscribed
		case isProven || isProbeDue && s.probeQueue(ctx, old, next, session):
			return pausedAt, nil
		}
		// The drain's message must not exceed the source's window.
		if hasProbed = hasProbed || isProbeDue; !hasCredit && !readsAhead && !awaitUnderLock(ctx, s.n.longestPause(), old, next, s.pauseUntilFree) {
			return pausedAt, errUnsettled
		}
		if s.drainBesideStandby(ctx, old, next, session) {
			pausedAt = time.Now()
			if token := old.Token(); mayProbe && !hasProbed && token.IsLate() && !awaitUnderLock(ctx, token.DrainTimeout(), old, next, s.pauseUntilFree) {
				s.probeQueue(ctx, old, next, session) // The receivers have the backlog, and may take too long.
			}
			return pausedAt, nil
		}
		if isFull {
			return pausedAt, errBacklogTooLarge
		}
		isOver := (hasProbed || !mayProbe) && time.Now().After(roundEnd) || !readsAhead && try+1 >= amqp.ChangeoverTries
		if isOver || ctx.Err() != nil {
			return pausedAt, errSubscribed
		}
		s.peer.endPause(s)
		time.Sleep(amqp.ChangeoverPause(try))
	}
}

// pauseUntilSettled takes the credit back, and reports whether nothing is unsettled. The caller holds the lock.
func (s *source) pauseUntilSettled() bool {
	if s.peer.isRenewing = true; s.link == nil {
		return true
	}
	s.link.scheduleCredit()
	return s.link.credit.inFlight+s.link.reassembly.unfinished() == 0
}

// pauseUntilFree is pauseUntilSettled, but does not wait for messages that can return to the backlog.
func (s *source) pauseUntilFree() bool {
	return s.pauseUntilSettled() || s.beginReadAhead() && s.link.reassembly.unfinished() == 0 && !s.backlog.hasStreams()
}

// probeQueue pauses the source, and reports whether its address has proved to be a queue. If not, the probe goes on to
// look for a topic. The caller holds no lock.
func (s *source) probeQueue(ctx context.Context, old, next *amqp.Conn, session *engine.Session) (isQueue bool) {
	var maySend bool
	old.Do(func() {
		s.pauseUntilSettled()
		maySend = s.link != nil && s.link.l.HadCredit()
	})
	if maySend {
		time.Sleep(lateMessages)
	}
	var p *amqp.Probe
	next.Do(func() { p = amqp.NewProbe(session, s.linkName(), *s.terminus()) })
	awaitUnderLock(ctx, old.Token().DrainTimeout(), old, next, p.HasTestedQueue)
	next.Do(func() {
		p.EndQueueTest()
		isQueue = p.IsQueue()
		s.isQueue, s.probe = isQueue, p
	})
	return isQueue
}

// endProbe keeps what the probe of a round has shown, if there is one. The caller holds the lock.
func (s *source) endProbe() {
	s.probe.Stop()
	s.isSubscription, s.probe = s.isSubscription || s.probe.IsTopic(), nil
}

// drainBesideStandby attaches a standby, pauses the source by a drain, and reports whether its link was empty. The
// caller holds no lock.
func (s *source) drainBesideStandby(ctx context.Context, old, next *amqp.Conn, session *engine.Session) (isEmpty bool) {
	b := &standby{answered: make(chan struct{}, 1)}
	var err error
	next.Do(func() {
		if err = errSubscribed; s.attached {
			b.replaces, b.arrivals = s.link, s.link.arrivals()
			if b.link, err = s.newLink(next.Owner().(*conn), session, b); err == nil {
				s.standby = b
			}
		}
	})
	if err != nil {
		return false
	}
	select { // A poll would leave more time for a message to arrive.
	case <-b.answered:
	case <-time.After(old.Token().DrainTimeout()):
	case <-ctx.Done():
		return false
	}
	var silence amqp.Silence
	old.Do(func() {
		if silence = old.AwaitSilence(); s.isLevel() {
			s.peer.isRenewing, b.isDraining = true, true
			s.link.l.Grant(amqp.DrainCredit(s.link.l.Credit()))
			s.link.l.Drain()
		}
	})
	awaitUnderLock(ctx, s.n.longestPause()+old.Token().DrainTimeout(), old, next, func() bool {
		if !s.isLevel() {
			return true
		}
		isSilent, _ := silence.IsOver()
		isEmpty = s.link.l.Credit() == 0 || isSilent && !s.acceptBacklog()
		return isEmpty || isSilent
	})
	next.Do(func() {
		if b.isDraining, isEmpty = false, isEmpty && s.isLevel(); !isEmpty {
			s.dropStandby()
		}
	})
	return isEmpty
}
