package forwarder

import (
	"context"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A source changes connections only with a proof that it loses and repeats nothing: see amqp/changeover.go. Unless it
// reads a queue, its next link is therefore attached before the pause, as a standby: see sourcestandby.go.

var errSubscribed = errors.New("the source may read a topic or a log, and would lose or repeat messages on a new link; declare it by the capability queue or topic")

// errEarly is for a link that will be read ahead when the time has come. It is worth no warning.
var errEarly = errors.New("the subscription has a backlog")

var errNeverEmpty = errors.New("the subscription could not be read to its end before the token has expired")

// proofState is what decides the next step of prove.
type proofState struct {
	isProven       bool // the source needs no proof
	isStuck        bool // it can get none on this connection
	isTopic        bool // a probe would show nothing new
	isSubscription bool
	mayReadAhead   bool // when the time has come
	readsAhead     bool
	whyFull        error // it reads ahead, and has no room left
	hasCredit      bool
	isBehind       bool // its receivers do not keep up
}

// proofState takes the lock, and flushes old.
func (s *source) proofState(old, next *amqp.Conn) (x proofState) {
	old.Do(func() {
		x.readsAhead = s.beginReadAhead()
		x.isProven, x.isStuck = s.isQueue || !s.attached, s.readsLog || !next.Engine.IsOpen()
		x.isTopic, x.isSubscription, x.mayReadAhead = s.isTopic || s.isSubscription, s.isSubscription, s.isSubscription || s.isIdle
		if x.hasCredit = s.attached && s.link.l.Credit() > 0; x.readsAhead && s.backlog.IsFull() {
			x.whyFull = s.backlog.WhyFull()
		}
		x.isBehind = !x.hasCredit || len(s.held()) > 0 || s.isThrottled()
	})
	return x
}

// prove returns nil when the source may change connections. It is then paused, and has had no credit since pausedAt.
// session is that of next. The caller holds no lock, and ends the pause.
func (s *source) prove(ctx context.Context, old, next *amqp.Conn, session *engine.Session) (pausedAt time.Time, err error) {
	if err := s.shareSubscription(ctx, next, session); err != nil {
		return time.Now(), err
	}
	token, roundEnd := old.Token(), old.Token().RoundEnd()
	for try, hasProbed := 0, false; ; try++ {
		x := s.proofState(old, next)
		mayProbe := !hasProbed && !x.isTopic && (!x.readsAhead || try >= amqp.ChangeoverTries)
		isProbeDue := mayProbe && (try >= amqp.TriesBeforeProbe || x.isBehind)
		switch pausedAt = time.Now(); {
		case x.isStuck || ctx.Err() != nil:
			return pausedAt, errSubscribed
		case x.isProven || isProbeDue && s.probeQueue(ctx, old, next, session):
			return pausedAt, nil
		}
		// The drain's message must not exceed the source's window.
		if hasProbed = hasProbed || isProbeDue; !x.hasCredit && !x.readsAhead && !awaitUnderLock(ctx, s.n.longestPause(), old, next, s.pauseUntilFree) {
			return pausedAt, errUnsettled
		}
		if s.drainBesideStandby(ctx, old, next, session, x.readsAhead && x.isSubscription && try >= amqp.TriesBeforeProbe) && s.awaitCommits(ctx, old, next) {
			pausedAt = time.Now()
			if mayProbe && !hasProbed && token.IsLate() && !awaitUnderLock(ctx, token.DrainTimeout(), old, next, s.pauseUntilFree) {
				s.probeQueue(ctx, old, next, session) // The receivers have the backlog, and may take too long.
			}
			return pausedAt, nil
		}
		if x.whyFull != nil {
			return pausedAt, x.whyFull
		}
		isRoundOver := (hasProbed || !mayProbe) && time.Now().After(roundEnd)
		switch x = s.proofState(old, next); {
		case x.isProven, x.readsAhead && time.Now().Before(token.Expiry):
		case !isRoundOver && (x.readsAhead || try+1 < amqp.ChangeoverTries):
		case x.mayReadAhead && !x.readsAhead && !token.IsPastLastCall():
			return pausedAt, errEarly
		case x.isSubscription:
			return pausedAt, errNeverEmpty
		default:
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

// probeQueue pauses the source, and reports whether its address has proved to be a queue. If not, the probe may
// have its result later. The caller holds no lock.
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
	next.Do(func() { p = amqp.NewProbe(next, session, s.linkName(), *s.terminus()) })
	awaitUnderLock(ctx, old.Token().DrainTimeout(), old, next, p.IsAtRest)
	next.Do(func() {
		isQueue = p.IsQueue()
		s.isQueue, s.probe = isQueue, p
	})
	return isQueue
}

// noteProbe keeps what the probe of a round has shown, if there is one. The caller holds the lock.
func (s *source) noteProbe() {
	if p := s.probe; p != nil {
		s.isQueue, s.isSubscription = s.isQueue || p.IsQueue(), s.isSubscription || p.IsTopic()
		s.isIdle, s.finishesDrains = p.IsIdle(), p.HasFinishedDrain()
	}
}

func (s *source) endProbe() {
	s.noteProbe()
	s.probe.Stop()
	s.probe = nil
}

// drainBesideStandby attaches a standby, pauses the source by a drain, and reports whether the two links are joined.
// The caller holds no lock.
func (s *source) drainBesideStandby(ctx context.Context, old, next *amqp.Conn, session *engine.Session, mayOverlap bool) (isJoined bool) {
	b, token := &standby{}, old.Token()
	if mayOverlap {
		b.overlap = new(amqp.Overlap)
	}
	if !s.addStandby(ctx, b, next, session, token.DrainTimeout()) {
		return false
	}
	var silence amqp.Silence
	drains := 0
	drain := func() {
		silence, drains = old.AwaitSilence(s.link.l.Session()), drains+1
		s.beginDrain()
	}
	old.Do(func() {
		if s.isLevel() || s.hasStandby() && mayOverlap {
			drain()
		}
	})
	awaitUnderLock(ctx, s.n.longestPause()+token.DrainTimeout(), old, next, func() (isOver bool) {
		switch {
		case s.isLevel() && s.link.l.Credit() == 0 && drains < 2:
			drain()
			return false
		case s.isLevel():
			isSilent, _ := silence.IsOver()
			isJoined = s.link.l.Credit() == 0 || isSilent && s.isSilenceEmpty()
			return isJoined || isSilent || s.isThrottled()
		case s.hasStandby() && mayOverlap:
			b.overlap.Watch(session, s.linkName(), *s.terminus(), token)
			isOver, _ = b.overlap.Advance(s.link.l, &s.backlog.ReadAhead, token)
			if isJoined = b.overlap.IsJoined(); b.overlap.IsStalled() {
				s.acceptBacklog()
			}
			return isOver
		}
		return true
	})
	next.Do(func() {
		if b.isDraining, isJoined = false, isJoined && s.isJoined(); !isJoined {
			s.dropStandby()
		}
	})
	return isJoined
}

// beginDrain pauses a source that has a standby, and asks the broker for what it has. The caller holds the lock.
func (s *source) beginDrain() {
	s.peer.isRenewing, s.standby.isDraining = true, true
	s.link.l.Grant(amqp.DrainCredit(s.link.l.Credit()))
	s.link.l.Drain()
}

// commitPoll is how often a source looks whether its wait for commits has been cut short.
const commitPoll = 100 * time.Millisecond

// awaitCommits keeps reading the old subscription to catch late commits (see amqp/commits.go), and then pauses it again.
// It reports whether the standby can still take over. The caller holds no lock.
func (s *source) awaitCommits(ctx context.Context, old, next *amqp.Conn) (isJoined bool) {
	var b *standby
	var awaits bool
	old.Do(func() {
		if b = s.standby; !s.isSubscription || !s.isJoined() {
			return
		}
		if b.overlap, awaits = amqp.AwaitCommits(b.overlap, old.Token()); awaits {
			s.peer.isRenewing = false
			s.beginReadAhead()
			s.link.scheduleCredit()
		}
	})
	if !awaits {
		return true
	}
	var until time.Time
	for ctx.Err() == nil && awaitUnderLock(ctx, 0, old, next, func() bool {
		awaits, until = b.overlap.AwaitsCommits()
		return awaits && s.hasStandby()
	}) {
		time.Sleep(min(time.Until(until), commitPoll))
	}
	awaitUnderLock(ctx, s.n.longestPause()+old.Token().DrainTimeout(), old, next, func() (isOver bool) {
		if !s.isJoined() {
			return true
		}
		if !b.isDraining {
			s.beginDrain()
		}
		isOver, _ = b.overlap.Advance(s.link.l, &s.backlog.ReadAhead, old.Token())
		return isOver
	})
	next.Do(func() {
		if b.isDraining, isJoined = false, s.isJoined() || b.isDue && !old.Engine.IsOpen(); !isJoined {
			s.dropStandby()
		}
	})
	return isJoined
}

// isThrottled reports whether the budget keeps the broker from sending. That may last as long as a receiver takes.
func (s *source) isThrottled() bool { return s.link != nil && s.link.session.pausedAt != 0 }

// isSilenceEmpty reports whether a link that has not answered a drain has nothing left. The broker may instead be at its
// limit of unsettled deliveries. Only a subscription's may be accepted early.
func (s *source) isSilenceEmpty() bool {
	if s.isSubscription {
		return !s.acceptBacklog()
	}
	return !s.readsAhead() || !s.finishesDrains
}
