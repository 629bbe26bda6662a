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

var errSubscribed = errors.New("the source may read a topic or a log, and would lose or repeat messages on a new link; declare it by the capability queue or topic")

// errEarly is for a link that will be read ahead when the time has come. It is worth no warning.
var errEarly = errors.New("the subscription has a backlog")

var errNeverEmpty = errors.New("the subscription could not be read to its end before the token has expired")

var errNotShared = errors.New("the broker has not accepted a second link to the source's subscription or queue")

// standby owns a source's link on the next connection, until the source takes that link over. The link has no credit.
type standby struct {
	linkOwner // is nil: the other methods are about messages

	link         *inboundLink
	subscription amqp.Subscription
	answer       *wire.Source  // nil unless the broker has the link attached
	answered     chan struct{} // takes the first event

	replaces   *inboundLink
	arrivals   uint64 // of replaces, when the attach was sent
	isDraining bool   // replaces keeps the credit of its drain
	isDue      bool   // replaces has ended, and the two were joined

	overlap *amqp.Overlap // with replaces; nil unless that may deliver meanwhile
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
	x := &l.source().backlog
	return l.seq + x.repeats + uint64(l.reassembly.unfinished()+len(x.messages))
}

// hasStandby reports whether the broker has attached a standby for the source's link. The caller holds the lock.
func (s *source) hasStandby() bool {
	b := s.standby
	return b != nil && b.answer != nil && b.replaces == s.link
}

// isLevel reports whether the source has had no message since its standby was asked for.
func (s *source) isLevel() bool { return s.hasStandby() && s.standby.arrivals == s.link.arrivals() }

// isJoined reports whether the standby goes on where the source's link ends.
func (s *source) isJoined() bool {
	return s.isLevel() || s.hasStandby() && (s.standby.overlap.IsJoined() || s.isShared())
}

// isShared reports whether the standby reads the subscription of the source's link.
func (s *source) isShared() bool {
	return s.hasStandby() && s.subscription.Exists() && s.standby.subscription == s.subscription
}

// hasLostProof reports whether a source that needs its standby has lost it since prove, or is no longer level with it.
func (s *source) hasLostProof() bool {
	return s.link != nil && s.attached && (!s.isQueue || s.subscription.Exists()) && !s.isJoined()
}

// addStandby attaches b in a session of next, and waits for the broker's answer. It reports whether the attach was sent.
// The caller holds no lock.
func (s *source) addStandby(ctx context.Context, b *standby, next *amqp.Conn, session *engine.Session, timeout time.Duration) (isSent bool) {
	b.answered = make(chan struct{}, 1)
	next.Do(func() {
		if s.attached && !s.backlog.returns.AreAwaited() {
			var err error
			b.replaces, b.arrivals = s.link, s.link.arrivals()
			if b.link, b.subscription, err = s.newLink(next.Owner().(*conn), session, b); err == nil {
				s.standby, isSent = b, true
			}
		}
	})
	if isSent {
		select { // A poll would leave more time for a message to arrive.
		case <-b.answered:
		case <-time.After(timeout):
		case <-ctx.Done():
		}
	}
	return isSent && ctx.Err() == nil
}

// shareSubscription attaches a standby to the source's subscription, if it has one that can be shared. The caller holds no lock.
func (s *source) shareSubscription(ctx context.Context, next *amqp.Conn, session *engine.Session) error {
	var exists, isAtBroker, isShared bool
	if next.Do(func() { exists, isAtBroker = s.subscription.Exists(), s.subscription.IsAt(next) }); !exists {
		return nil
	}
	if !isAtBroker {
		return amqp.ErrOtherMember
	}
	s.addStandby(ctx, &standby{}, next, session, attachTimeout)
	if next.Do(func() { isShared = s.isShared() }); !isShared {
		return errNotShared
	}
	return nil
}

// dropStandby detaches the standby, if there is one. The caller holds the lock.
func (s *source) dropStandby() {
	if b := s.standby; b != nil {
		if b.overlap.Abandon(); b.link.l != nil {
			b.link.l.Detach(nil)
		}
	}
	s.standby = nil
}

// awaitsExpiry reports whether the source has read an address ahead that may be a queue. It does not end that link, since
// another consumer could then get what its receivers have. If the broker ends it, the standby takes over.
func (s *source) awaitsExpiry() bool { return s.beginReadAhead() && !s.isSubscription }

// outlive lets a standby that is due take over from a connection that has ended, and reports whether it has. The caller
// holds no lock.
func (s *source) outlive(old, next *amqp.Conn, session *engine.Session) (isDue bool) {
	mayTakeOver := func() bool {
		return s.standby != nil && s.standby.isDue && s.standby.answer != nil && !old.Engine.IsOpen() && next.Engine.IsOpen()
	}
	if next.Do(func() { isDue = mayTakeOver() }); !isDue {
		return false
	}
	<-old.Done()
	next.Do(func() {
		if isDue = mayTakeOver(); isDue {
			s.endProbe()
			s.peer.use(next.Owner().(*conn), session)
		}
	})
	return isDue
}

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
