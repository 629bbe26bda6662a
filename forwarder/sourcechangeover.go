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

var errSubscribed = errors.New("the source may read a topic or a log, and would lose or repeat messages on a new link; for a queue, give it the capability queue")

// standby owns a source's link on the next connection, until the source takes that link over. The link has no credit.
type standby struct {
	linkOwner // is nil: the other methods are about messages

	link     *inboundLink
	answer   *wire.Source  // nil unless the broker has the link attached
	answered chan struct{} // takes the first event

	replaces   *inboundLink
	arrivals   uint64 // of replaces, when the attach was sent
	isDraining bool   // replaces has the one credit of its drain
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

// arrivals counts the messages that have begun to arrive.
func (l *inboundLink) arrivals() uint64 { return l.seq + uint64(l.reassembly.unfinished()) }

// isLevel reports whether the source has a standby, and has had no message since that was asked for. The caller holds
// the lock.
func (s *source) isLevel() bool {
	b := s.standby
	return b != nil && b.answer != nil && b.replaces == s.link && b.arrivals == s.link.arrivals()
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
	for try, hasProbed := 0, false; try < amqp.ChangeoverTries; try++ {
		var isProven, isLog, hasCredit, isProbeDue, isTopic bool
		old.Do(func() {
			isProven, isLog, isTopic = s.isQueue || !s.attached, s.readsLog, s.isTopic
			hasCredit = s.attached && s.link.l.Credit() > 0
			isProbeDue = !hasProbed && !s.isTopic && (try >= amqp.TriesBeforeProbe || !hasCredit || len(s.held()) > 0)
		})
		switch pausedAt = time.Now(); {
		case isLog:
			return pausedAt, errSubscribed
		case isProven || isProbeDue && s.probe(ctx, old, next, session):
			return pausedAt, nil
		}
		// The drain's message must not exceed the source's window.
		if hasProbed = hasProbed || isProbeDue; !hasCredit && !awaitUnderLock(ctx, s.n.longestPause(), old, next, s.pauseUntilSettled) {
			return pausedAt, errUnsettled
		}
		if s.drainBesideStandby(ctx, old, next, session) {
			return time.Now(), nil
		}
		if (hasProbed || isTopic) && time.Now().After(roundEnd) {
			break
		}
		s.peer.endPause(s)
		time.Sleep(amqp.ChangeoverPause)
	}
	return pausedAt, errSubscribed
}

// pauseUntilSettled takes the credit back, and reports whether nothing is unsettled. The caller holds the lock.
func (s *source) pauseUntilSettled() bool {
	if s.peer.isRenewing = true; s.link == nil {
		return true
	}
	s.link.scheduleCredit()
	return s.link.credit.inFlight+s.link.reassembly.unfinished() == 0
}

// probe pauses the source, and reports whether its address has proved to be a queue. The caller holds no lock.
func (s *source) probe(ctx context.Context, old, next *amqp.Conn, session *engine.Session) (isQueue bool) {
	var maySend bool
	old.Do(func() {
		s.pauseUntilSettled()
		maySend = s.link != nil && s.link.l.HadCredit()
	})
	if maySend {
		time.Sleep(lateMessages)
	}
	var p *amqp.QueueProbe
	next.Do(func() { p = amqp.ProbeQueue(session, s.linkName(), *s.terminus()) })
	awaitUnderLock(ctx, old.Token().DrainTimeout(), old, next, p.IsOver)
	next.Do(func() {
		isQueue = p.Stop()
		s.isQueue = isQueue
	})
	return isQueue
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
	old.Do(func() {
		if s.isLevel() {
			s.peer.isRenewing, b.isDraining = true, true
			s.link.l.Grant(1)
			s.link.l.Drain()
		}
	})
	awaitUnderLock(ctx, old.Token().DrainTimeout(), old, next, func() bool { return !s.isLevel() || s.link.l.Credit() == 0 })
	next.Do(func() {
		if b.isDraining, isEmpty = false, s.isLevel(); !isEmpty {
			s.dropStandby()
		}
	})
	return isEmpty
}
