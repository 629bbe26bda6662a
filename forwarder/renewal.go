package forwarder

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// A broker closes a connection when its token expires, and whatever is unsettled then is in doubt. So a hop
// or a source changes to a new connection well before, at a moment when nothing is:
//
//  1. The new connection is opened. If that fails, the old one works on.
//     A source then needs a proof that a new link goes on where its old one ends: see sourcechangeover.go.
//  2. The peer pauses, and waits for the outcomes of the messages in flight.
//  3. Its links are detached, and attached on the new connection.
//  4. The pause ends when the broker has confirmed the end of the old sessions, so that nothing overtakes.
//
// A pause that does not reach step 3 ends before copies can time out, and the renewal is tried again later.
// After the last call a hop pauses until the expiry: to release a waiting copy is better than to repeat a sent one.
// If the broker takes a new token on the old connection, steps 1 and 2 get little time, and that is done instead.
// A source has no copies that wait, so its pause goes on for as long as its receivers settle messages.

// renewalPoll is how often a renewal looks whether it can take its next step.
const renewalPoll = 10 * time.Millisecond

// renewer is the owner of a peer that may log in with a token. The caller holds the lock.
type renewer interface {
	// prepareRenewal is called again and again in step 2, and reports whether the links can be detached. The
	// pause has lasted for waited.
	prepareRenewal(waited, givesBackAfter time.Duration) bool

	// detachForRenewal detaches the links without taking that for a failure, and returns their sessions.
	detachForRenewal() []*engine.Session

	// endRenewal lets the links work again.
	endRenewal()
}

var errUnsettled = errors.New("messages on the old connection are still unsettled")

// renewalTimer returns a channel that tells when a connection is due to be replaced. It is nil for a login
// that does not expire.
func renewalTimer(c *amqp.Conn) <-chan time.Time {
	if at := c.Token().RenewAt; !at.IsZero() {
		return time.After(time.Until(at))
	}
	return nil
}

// renew replaces a connection to the peer's address i. It returns the connection that is in use afterwards,
// and when to renew that. id is the container id of the peer's first connection.
func (p *peer) renew(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, <-chan time.Time) {
	isEarly := !old.Token().IsPastLastCall()
	c, err := p.changeLogin(ctx, old, i, id)
	if err == nil {
		p.n.log.Info("hop connection renewed with a new token", "hop", p.endpoint.Text, "reconnected", c != old)
		return c, renewalTimer(c)
	}
	var isOpen bool
	old.Do(func() { isOpen = old.Engine.IsOpen() })
	if isOpen && ctx.Err() == nil && err != errEarly {
		p.n.log.Warn("failed to renew a hop connection; retrying", "hop", p.endpoint.Text, "tokenExpiry", old.Token().Expiry, "error", reasonOf(err))
	}
	delay := old.Token().RetryDelay()
	if err == errUnsettled {
		delay = max(delay, p.n.longestPause())
	}
	if isEarly && time.Now().Before(old.Token().Expiry) {
		delay = min(delay, time.Until(old.Token().LastCall()))
	}
	return old, time.After(delay)
}

// briefPause is how long a renewal waits for outcomes if it can also keep the connection.
const briefPause = 500 * time.Millisecond

// changeLogin returns the connection that has the new token, which may be old, or else an error.
func (p *peer) changeLogin(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, error) {
	if old.TakesNewToken() {
		if !p.maySubscribe(old) {
			if next, err := p.reconnect(ctx, old, i, id, true); err == nil {
				return next, nil
			}
		}
		if old.RenewToken(ctx) == nil {
			return old, nil
		}
	}
	return p.reconnect(ctx, old, i, id, false)
}

// reconnect takes steps 1 to 4. A brief attempt leaves most of the token's time for another way.
func (p *peer) reconnect(ctx context.Context, old *amqp.Conn, i int, id string, isBrief bool) (*amqp.Conn, error) {
	dialCtx := ctx
	if isBrief {
		var cancel context.CancelFunc
		dialCtx, cancel = context.WithTimeout(ctx, old.Token().RetryDelay())
		defer cancel()
	}
	next, err := p.dialSuccessor(dialCtx, old, i, id)
	if err != nil {
		return nil, err
	}
	if err = p.changeConnection(ctx, old, next, isBrief); err != nil {
		next.Close(nil)
		<-next.Done()
		return nil, err
	}
	return next, nil
}

// maySubscribe reports whether the peer is a source that is not known to read a queue.
func (p *peer) maySubscribe(c *amqp.Conn) (may bool) {
	if s, ok := p.owner.(*source); ok {
		c.Do(func() { may = !s.isQueue })
	}
	return may
}

// longestPause leaves the copies that wait during a renewal half of their time.
func (n *Node) longestPause() time.Duration { return n.options.DeliveryTimeout / 2 }

// dialSuccessor opens a connection by the current settings. Successive connections take turns with two
// container ids, since a broker may allow only one connection for each.
func (p *peer) dialSuccessor(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, error) {
	addresses, err := p.n.dialOptions(&p.endpoint)
	if err != nil {
		return nil, err
	}
	if old.Owner().(*conn).dialledBy.Engine.ContainerID == id {
		id += "/renewed"
	}
	o := p.n.withContainerID(addresses[min(i, len(addresses)-1)], id)
	o.Replaces = old.Token()
	return p.dial(ctx, o, true)
}

// changeConnection takes steps 2 to 4, and closes the old connection. After an error that one is still in use.
// A brief pause waits for no slow receiver, and returns no message to its queue.
func (p *peer) changeConnection(ctx context.Context, old, next *amqp.Conn, isBrief bool) error {
	owner, began, limit := p.owner.(renewer), time.Now(), p.n.longestPause()
	var session *engine.Session
	var err error
	if next.Do(func() { session, err = next.Engine.Begin() }); err != nil {
		return err
	}
	if s, isSource := owner.(*source); isSource {
		defer next.Do(s.endProbe)
		if began, err = s.prove(ctx, old, next, session); err != nil {
			return p.failChange(owner, next, err)
		}
	}
	if left := time.Until(old.Token().Expiry); left > 0 {
		limit = min(limit, left)
	}
	pause, givesBackAfter := p.n.longestPause(), limit/2
	if isBrief {
		pause, givesBackAfter = min(briefPause, limit/2), math.MaxInt64
	}
	var sessions []*engine.Session
	var replies *inboundLink
	isChanged, isDraining, unsettled, failure := false, true, 0, errUnsettled
	for !isChanged && isDraining && ctx.Err() == nil {
		isDraining = false
		awaitUnderLock(ctx, pause, old, next, func() bool {
			p.isRenewing = true
			s, isSource := owner.(*source)
			if isSource && s.hasLostProof() {
				isDraining, failure = false, errSubscribed
				return true
			}
			if isSource && s.link != nil && !isBrief {
				isDraining, unsettled = isDraining || s.link.credit.inFlight < unsettled, s.link.credit.inFlight
			}
			if isSource && (s.awaitsExpiry() || s.isShared()) { // Only the standby would keep a shared subscription.
				isDraining = isDraining || old.Token().IsExpiring()
			}
			if !isSource && !isBrief {
				isDraining = old.Token().IsPastLastCall() && time.Now().Before(old.Token().Expiry)
			}
			if !owner.prepareRenewal(time.Since(began), givesBackAfter) {
				return false
			}
			sessions, replies = owner.detachForRenewal(), p.handOverReplies()
			p.forgetConnection()
			p.use(next.Owner().(*conn), session)
			isChanged = true
			return true
		})
	}
	if s, isSource := owner.(*source); !isChanged && !(isSource && ctx.Err() == nil && s.outlive(old, next, session)) {
		return p.failChange(owner, next, failure)
	}
	awaitUnderLock(ctx, p.n.longestPause(), old, next, func() bool {
		for _, s := range sessions {
			s.End(nil)
		}
		return !slices.ContainsFunc(sessions, func(s *engine.Session) bool { return !s.IsOver() })
	})
	p.endPause(owner)
	if changedAt := time.Now(); replies != nil {
		awaitUnderLock(ctx, limit, old, next, func() bool { return time.Since(changedAt) > lateMessages && replies.credit.inFlight == 0 })
	}
	old.Close(nil)
	<-old.Done()
	return nil
}

// failChange ends the pause of a peer that keeps its connection. It returns why, which is err unless next has ended.
func (p *peer) failChange(owner renewer, next *amqp.Conn, err error) error {
	p.endPause(owner)
	next.Do(func() {
		if !next.Engine.IsOpen() {
			err = cmp.Or(next.Engine.CloseError(), errors.New("the hop has closed the new connection"))
		}
	})
	return err
}

// lateMessages is how long messages are expected on a link after its sender was told to stop, or to use another.
const lateMessages = 250 * time.Millisecond

// awaitUnderLock calls done under the lock of two connections until it returns true, and reports whether it did.
// It gives up when either connection ends.
func awaitUnderLock(ctx context.Context, timeout time.Duration, old, next *amqp.Conn, done func() bool) bool {
	for deadline := time.Now().Add(timeout); ; time.Sleep(renewalPoll) {
		var isOpen, isDone bool
		old.Do(func() {
			isOpen = old.Engine.IsOpen() && next.Engine.IsOpen()
			isDone = isOpen && done()
		})
		next.Do(func() {}) // That sends what done has written there.
		if isDone || !isOpen || ctx.Err() != nil || time.Now().After(deadline) {
			return isDone
		}
	}
}

// endPause lets the peer's links work, on whichever connection it has. The caller holds no lock.
func (p *peer) endPause(owner renewer) {
	p.mu.Lock()
	p.isRenewing = false
	owner.endRenewal()
	if c := p.c; c != nil {
		c.release()
	} else {
		p.mu.Unlock()
	}
}

// handOverReplies returns the link on which a router sends replies, or nil, and lets the peer attach another. The
// router prefers the newer link, and the old one finishes with the replies that it has. The caller holds the lock.
func (p *peer) handOverReplies() *inboundLink {
	old := p.replies.link
	if old != nil {
		old.owner, p.replies.link = &peerReplies{link: old}, nil
	}
	return old
}

func (p *peer) prepareRenewal(_, _ time.Duration) bool {
	return !slices.ContainsFunc(p.allQueues(), func(q *sendQueue) bool {
		return q.l != nil && (q.l.HasUnsettled() || q.l.IsSending() || len(q.released) > 0)
	})
}

func (p *peer) detachForRenewal() (sessions []*engine.Session) {
	p.held = false
	for _, q := range p.allQueues() {
		if q.l == nil {
			continue
		}
		if s := q.l.Session(); p.replies.link == nil || s != p.replies.link.l.Session() {
			sessions = append(sessions, s)
		}
		q.attachment.spoiledAt = now() // Such a link is replaced on purpose.
		q.l.Detach(nil)
	}
	return sessions
}

func (p *peer) endRenewal() {
	for _, q := range p.allQueues() {
		if q.l != nil {
			q.sendWaiting()
		}
	}
}

// prepareRenewal takes the source's credit back. Its messages have until givesBackAfter to reach their receivers.
// Those that have not are then held, and return to their queue with the link: see sourcereturn.go. A subscription
// would lose them, unless it is read ahead.
func (s *source) prepareRenewal(waited, givesBackAfter time.Duration) bool {
	l := s.link
	if l == nil {
		return true
	}
	if s.awaitsExpiry() {
		return s.pauseUntilSettled() && len(s.backlog.messages) == 0 && waited > lateMessages
	}
	if !s.isQueue && s.attached {
		return s.pauseUntilFree() && waited > lateMessages
	}
	if l.scheduleCredit(); waited > givesBackAfter && !s.isGivingBack.Swap(true) {
		s.n.runOnClock(s.n.withdrawCopies)
	}
	unsettled := l.credit.inFlight + l.reassembly.unfinished()
	// Unsettled messages may go back to the broker if it would take them back at the expiry anyway, or if no other
	// consumer can get them.
	mayReturn := s.losesLogins || s.subscription.IsPrivate()
	if mayReturn && l.c.c.Token().IsPastLastCall() && l.reassembly.unfinished() == 0 && !s.backlog.hasStreams() {
		unsettled = 0
	}
	return waited > lateMessages && (unsettled == 0 || s.isGivingBack.Load() && unsettled == len(s.held()))
}

func (s *source) detachForRenewal() []*engine.Session {
	s.endProbe()
	if l := s.link; l != nil {
		s.idleLink = l // The connection outlives such a link.
		l.l.Detach(nil)
	}
	return []*engine.Session{s.peer.s}
}

func (s *source) endRenewal() {
	s.isGivingBack.Store(false)
	s.dropStandby()
	s.n.scheduleRecheck()
	if s.link != nil {
		s.link.scheduleCredit()
	}
}
