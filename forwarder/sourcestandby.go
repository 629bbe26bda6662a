package forwarder

import (
	"context"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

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
