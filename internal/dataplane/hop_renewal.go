package dataplane

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// A hop or a source renews its token before the token expires. A peer that supports renewal gets
// the new token on the open connection. At other peers, a hop, or a source of a declared queue,
// switches to a new connection at a moment when nothing is unsettled:
//
//  1. The new connection is opened. If that fails, the old one works on.
//  2. The peer pauses, and waits for the outcomes of the messages in flight.
//  3. Its links are detached, and attached on the new connection.
//  4. The pause ends when the broker has confirmed the end of the old sessions. No new message can
//     then overtake an old one.
//
// A pause that does not reach step 3 ends before copies can time out, and the renewal is tried
// again later. Any other source stays on its connection for as long as the broker serves it.

// renewalPoll is how often a renewal checks whether it can take its next step.
const renewalPoll = 10 * time.Millisecond

// renewer is the owner of a peer that may log in with a token. The caller holds the lock.
type renewer interface {
	// mayReconnect reports whether the links would resume on a new connection where they stopped.
	mayReconnect() bool

	// unsettled is polled in step 2, and returns 0 when the links can be detached. waited is how
	// long the pause has lasted. The pause continues for as long as the result keeps falling.
	unsettled(waited time.Duration) int

	// detachForRenewal detaches the links without treating that as a failure, and returns their
	// sessions.
	detachForRenewal() []*engine.Session

	// followPause pauses or resumes the links, according to peer.isRenewing.
	followPause()
}

var errUnsettled = errors.New("messages on the old connection are still unsettled")

// renewalTimer returns a channel that fires when a connection's token is due for renewal. It is nil
// for a login that does not expire.
func renewalTimer(c *amqp.Conn) <-chan time.Time {
	if at := c.Token().RenewAt; !at.IsZero() {
		return time.After(time.Until(at))
	}
	return nil
}

// renew gives a new token to the connection at the peer's address i, or replaces the connection. It
// returns the connection that is in use afterwards, and a timer for its next renewal. id is the
// container id of the peer's first connection.
func (p *peer) renew(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, <-chan time.Time) {
	var mayReconnect bool
	old.Do(func() { mayReconnect = !old.Token().KeepsLinks() && p.owner.(renewer).mayReconnect() })
	if !old.TakesNewToken() && !mayReconnect {
		return old, nil
	}
	c := old
	err := error(nil)
	if old.TakesNewToken() {
		err = old.RenewToken(ctx)
	}
	if mayReconnect && (!old.TakesNewToken() || err != nil) {
		c, err = p.reconnect(ctx, old, i, id)
	}
	if err == nil {
		p.node.log.Info("hop connection renewed with a new token", "hop", p.endpoint.Text, "reconnected", c != old)
		return c, renewalTimer(c)
	}
	var isOpen bool
	old.Do(func() { isOpen = old.Engine.IsOpen() })
	if isOpen && ctx.Err() == nil {
		p.node.log.Warn("failed to renew a hop connection; retrying",
			"hop", p.endpoint.Text, "tokenExpiry", old.Token().Expiry, "error", reasonOf(err))
	}
	delay := old.Token().RetryDelay()
	if err == errUnsettled {
		delay = max(delay, p.node.hops.longestPause())
	}
	return old, time.After(delay)
}

// reconnect performs steps 1 to 4.
func (p *peer) reconnect(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, error) {
	next, err := p.dialSuccessor(ctx, old, i, id)
	if err != nil {
		return nil, err
	}
	if err = p.changeConnection(ctx, old, next); err != nil {
		next.Close(nil)
		<-next.Done()
		return nil, err
	}
	return next, nil
}

// longestPause returns the limit of a renewal's pause. Copies that wait through it keep half of
// their delivery timeout.
func (hs *hopSet) longestPause() time.Duration { return hs.node.options.DeliveryTimeout / 2 }

// dialSuccessor opens a connection with the current settings. Successive connections alternate
// between two container ids, since a broker may allow only one connection per id.
func (p *peer) dialSuccessor(ctx context.Context, old *amqp.Conn, i int, id string) (*amqp.Conn, error) {
	addresses, err := p.node.hops.dialOptions(&p.endpoint)
	if err != nil {
		return nil, err
	}
	if old.Owner().(*conn).dialledBy.Engine.ContainerID == id {
		id += "/renewed"
	}
	o := p.node.hops.withContainerID(addresses[min(i, len(addresses)-1)], id)
	o.Replaces = old.Token()
	return p.dial(ctx, o, true)
}

// changeConnection performs steps 2 to 4, and closes the old connection. After an error, the old
// connection is still in use.
func (p *peer) changeConnection(ctx context.Context, old, next *amqp.Conn) error {
	owner := p.owner.(renewer)
	began := time.Now()
	limit := p.node.hops.longestPause()
	var session *engine.Session
	var err error
	next.Do(func() { session, err = next.Engine.Begin() })
	if err != nil {
		return err
	}
	var sessions []*engine.Session
	var replies *inboundLink
	p.setPaused(true)
	// first and left count the unsettled messages at the start of a wait and at the latest poll.
	first := 0
	left := 0
	change := func() bool {
		left = owner.unsettled(time.Since(began))
		first = cmp.Or(first, left)
		if left > 0 {
			return false
		}
		sessions = owner.detachForRenewal()
		replies = p.replaceReplyLink()
		p.forgetConnection()
		p.use(next.Owner().(*conn), session)
		return true
	}
	for !awaitUnderLock(ctx, limit, old, next, change) {
		if left >= first { // Nothing was settled during a whole wait.
			p.setPaused(false)
			return whyUnchanged(next)
		}
		first = left
	}
	awaitUnderLock(ctx, limit, old, next, func() bool {
		for _, s := range sessions {
			s.End(nil)
		}
		return !slices.ContainsFunc(sessions, func(s *engine.Session) bool { return !s.IsOver() })
	})
	p.setPaused(false)
	if changedAt := time.Now(); replies != nil {
		awaitUnderLock(ctx, limit, old, next, func() bool { return time.Since(changedAt) > lateMessages && replies.credit.inFlight == 0 })
	}
	awaitUnderLock(ctx, limit, old, next, func() bool { // The replies to a source's requests change links too.
		r := old.Owner().(*conn).replies.link
		return r == nil || (next.Owner().(*conn).replies.link != nil && r.Busy() == 0)
	})
	// A temporary queue ends with its connection, and a reply to an earlier request may still come.
	awaitUnderLock(ctx, time.Until(old.Token().Expiry), old, next, func() bool { return !old.Owner().(*conn).hasReplyQueues() })
	old.Close(nil)
	<-old.Done()
	return nil
}

// whyUnchanged returns the reason why the peer did not switch to the connection next.
func whyUnchanged(next *amqp.Conn) error {
	err := errUnsettled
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
	deadline := time.Now().Add(timeout)
	for {
		var isOpen, isDone bool
		old.Do(func() {
			isOpen = old.Engine.IsOpen() && next.Engine.IsOpen()
			isDone = isOpen && done()
		})
		next.Do(func() {}) // This flushes what done has written to next.
		if isDone || !isOpen || ctx.Err() != nil || time.Now().After(deadline) {
			return isDone
		}
		wake.After(ctx.Done(), renewalPoll)
	}
}

// setPaused pauses or resumes the peer's links on its current connection. The caller holds no lock.
func (p *peer) setPaused(isPaused bool) {
	p.mu.Lock()
	p.isRenewing = isPaused
	p.owner.(renewer).followPause()
	p.unlock()
}

// replaceReplyLink returns the link on which a router sends replies, or nil, and lets the peer
// attach a new one. The router prefers the newer link, and the old link finishes the replies that
// it has. The caller holds the lock.
func (p *peer) replaceReplyLink() *inboundLink {
	old := p.replies.link
	if old != nil {
		old.owner = &peerReplies{link: old}
		p.replies.link = nil
	}
	return old
}

func (p *peer) mayReconnect() bool { return true }

// unsettled returns at most 1, so that a hop's pause is never extended while copies wait behind it.
func (p *peer) unsettled(time.Duration) int {
	for _, q := range p.allQueues() {
		if q.link != nil && (q.link.HasUnsettled() || q.link.IsSending() || len(q.released) > 0) {
			return 1
		}
	}
	return 0
}

func (p *peer) detachForRenewal() (sessions []*engine.Session) {
	p.held = false
	for _, q := range p.allQueues() {
		if q.link == nil {
			continue
		}
		if s := q.link.Session(); p.replies.link == nil || s != p.replies.link.link.Session() {
			sessions = append(sessions, s)
		}
		q.attachment.replacingSince = now() // This marks the detach as deliberate.
		q.link.Detach(nil)
	}
	return sessions
}

func (p *peer) followPause() {
	for _, q := range p.allQueues() {
		if q.link != nil {
			q.sendWaiting()
		}
	}
}

func (s *source) mayReconnect() bool { return amqp.NamesQueue(s.terminus()) && !s.readsLog }

func (s *source) unsettled(waited time.Duration) int {
	if s.link == nil {
		return 0
	}
	n := s.link.credit.inFlight + s.link.reassembly.unfinished()
	if waited <= lateMessages {
		return max(n, 1)
	}
	return n
}

func (s *source) detachForRenewal() []*engine.Session {
	if s.link != nil {
		s.detachUntilNeeded()
	}
	return []*engine.Session{s.peer.session}
}

func (s *source) followPause() {
	if s.link != nil {
		s.link.scheduleCredit()
	}
}
