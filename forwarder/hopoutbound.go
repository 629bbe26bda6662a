package forwarder

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/forwarder/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file attaches the outbound link of a send queue at a dialled hop, and replaces it when it is
// lost.

// terminus holds the settings that a route gives its link's target, besides the address.
type terminus struct {
	capabilities string // joined by commas
	durability   routetable.Durability
}

// reattachAfter is the pause before a refused link is attached again.
const reattachAfter = time.Second

// maxNeighbourSessions keeps most channels of a neighbour's connection free. Both ends begin
// sessions on that connection, and the connection would fail if both used the last channel at the
// same time.
const maxNeighbourSessions = 2048

// sessionFor returns the session for a queue's link. The caller holds the lock.
//
// At a router, each queue has its own session while channels are available, because a router that
// is short of memory closes the window of a whole session. At a broker, all links share one session
// until the broker ends it. A single link may have been the cause (RabbitMQ refuses a link that
// way), so from then on each queue has its own session there too.
func (p *peer) sessionFor(q *sendQueue) (s *engine.Session, err error) {
	if p.session.Ended() {
		if s, err = p.conn.transport.Engine.Begin(); err != nil {
			return nil, err
		}
		p.session = s
		p.sessionPerLink = true
	}
	if !p.sessionPerLink && p.nodeID == "" {
		return p.session, nil
	}
	if q.session == nil || q.session.Ended() {
		if p.neighbour != nil && p.conn.transport.Engine.Sessions() >= maxNeighbourSessions {
			return p.session, nil
		}
		if s, err = p.conn.transport.Engine.Begin(); err != nil {
			return p.session, nil
		}
		q.session = s
	}
	return q.session, nil
}

// attach attaches the queue's link, if the peer is connected and the link is missing. The caller
// holds the lock.
func (q *sendQueue) attach() {
	c := q.peer.conn
	if c == nil || q.link != nil || q.merged != nil || !c.transport.Engine.IsOpen() {
		return
	}
	if at := now(); q.attachment.retryAt > at {
		if q.isMalformed() {
			// The alarm rejects the copy that the caller is about to queue.
			q.setAlarm(at)
		}
		return
	}
	if q.anonymous && q.peer.noRelay.Load() {
		return
	}
	s, err := q.peer.sessionFor(q)
	if err != nil {
		return
	}
	if !s.Begun() && s.Links() > 0 { // The peer's begin may allow only one link.
		q.peer.held = true
		return
	}
	q.conn = c
	q.attachment.sentBefore = q.sent
	q.attachment.malformed = false
	l, err := s.Attach(q.attachOptions())
	q.attachment.overLimit = isLimit(err)
	if q.attachment.overLimit { // This session has no handle left.
		if s, err = c.transport.Engine.Begin(); err == nil {
			q.peer.session = s
			l, err = s.Attach(q.attachOptions())
		}
	}
	if err != nil {
		q.node.log.Warn("link to hop cannot be attached", "hop", fmt.Sprintf("%.200s", q.hop.Text), "error", err)
		q.refused.Store(true)
		q.attachment.refusal = quarantine.RefusalOf(err)
		q.attachment.retryAt = now() + int64(reattachAfter)
		return
	}
	if c.peerID == "" { // Only Fingerpost routers are known to honour the aborted flag.
		l.NeverAbort()
	}
	q.link = l
	q.attachment.askedIn = s
}

func (q *sendQueue) attachOptions() engine.AttachOptions {
	address := q.target
	if q.anonymous { // A member's shard has a target only to distinguish it from other shards.
		address = ""
	}
	target := &wire.Target{Address: address, HasAddress: !q.anonymous, Durable: uint32(q.durability)}
	for name := range strings.FieldsFuncSeq(q.capabilities, func(r rune) bool { return r == ',' }) {
		target.Capabilities = append(target.Capabilities, wire.Symbol(name))
	}
	return engine.AttachOptions{
		Name: fmt.Sprintf("%s/%d", q.node.name, q.node.nextID.Add(1)), Role: engine.RoleSender,
		Source: &wire.Source{Address: address, HasAddress: !q.anonymous}, Target: target,
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Context: q,
	}
}

// attachHeld attaches the queues that waited for the peer to begin its session. The caller holds the
// lock.
func (p *peer) attachHeld() {
	if !p.held || !p.session.Begun() {
		return
	}
	p.held = false
	for _, q := range p.allQueues() {
		q.attach()
	}
}

// attachLost replaces the links that were lost since the last flush. It cannot be done when the
// engine reports the loss, as the answer to the peer's detach or end has to go out first. The caller
// holds the lock.
func (p *peer) attachLost(c *conn) {
	p.recovery.attachDue = false
	if p.recovery.rerouteDue {
		p.rerouteShards(c)
	}
	for _, q := range p.allQueues() {
		if q.busy.Load() > 0 {
			q.attach()
		}
	}
}

// handleAttached starts sending when the peer has accepted the link.
func (q *sendQueue) handleAttached(l *engine.Link) {
	q.attachment.askedIn = nil
	q.sendWaiting()
	q.peer.attachHeld()
}

// resendLater keeps a copy for resending after its link broke. The copy is in doubt, so it is
// resent with a higher delivery-count.
func (q *sendQueue) resendLater(cp *Copy) {
	switch {
	case cp.delivery.Settled:
		q.finish(cp, cause.Gone, nil)
		return
	case !cp.hasAttemptLeft(), cp.inDoubt && cp.expires <= now():
		cp.inDoubt = true
		q.finish(cp, cause.InDoubt, nil)
		return
	}
	cp.ensureExtras().attempts++
	if !cp.inDoubt { // A message that breaks its hop each time must not be sent for ever.
		cp.expires = cp.delivery.expiry(now(), cp.plannedTarget())
	}
	cp.inDoubt = true
	cp.ensureExtras().acquired = true
	q.resend = append(q.resend, cp)
}

// hasAttemptLeft reports whether the route's retry option allows a copy in doubt to be sent again.
func (c *Copy) hasAttemptLeft() bool {
	retry := c.plannedTarget().retry
	return retry < 0 || int(c.extras().attempts) < retry
}

// requeue puts copies at the front of the queue, in their order. The caller holds the lock.
func (q *sendQueue) requeue(copies []*Copy) {
	for i := len(copies) - 1; i >= 0; i-- {
		cp := copies[i]
		if t := cp.extras().reader; t != nil {
			t.setQueue(q)
		}
		q.waiting.pushFront(cp)
		q.noteAdded(cp)
	}
}

// handleDetached decides when a lost link is replaced. Waiting copies stay queued for the next link.
// The caller holds the lock.
func (q *sendQueue) handleDetached(err error) {
	p := q.peer
	at := now()
	carried := q.sent != q.attachment.sentBefore
	spoiled := q.attachment.spoiledAt != 0 && err == nil
	session := q.link.Session()
	unanswered := q.attachment.askedIn != nil
	if !session.Ended() {
		q.attachment.askedIn = nil
	}
	q.link = nil
	q.attachment.spoiledAt = 0
	q.attachment.overLimit = isLimit(err) && !carried
	p.relayed = p.relayed || (q.anonymous && carried)
	if qu := p.quarantine; qu != nil && !spoiled && len(q.resend)+len(q.released) > 0 {
		qu.record(q).NoteFailure()
	}
	suspected := !spoiled && !q.retired && q.suspectsMessage(session, err)
	if lost := slices.Concat(q.resend, q.takeReleased(suspected)); suspected {
		q.isolate(lost, quarantine.RefusalOf(err))
	} else {
		q.requeue(lost)
	}
	clear(q.resend)
	q.resend = q.resend[:0]

	q.attachment.retryAt = at + int64(reattachAfter)
	open := q.conn.transport.Engine.IsOpen()
	switch why := quarantine.RefusalOf(err); {
	case q.retired:
	// Our frames crossed the peer's detach.
	case spoiled, why.Condition == wire.CondUnattachedHandle:
		q.attachment.retryAt = 0
		p.recovery.attachDue = true
	case !carried && q.lacksRelay(err, unanswered):
		p.giveUpRelay()
	case open && !carried && q.refusesAsMalformed(why, session):
		q.markRefused(why)
		q.attachment.malformed = true
		q.setAlarm(at)
	case open && !carried && why.IsMalformed() && p.isFirstSharedSession(session):
		// Retry on a session of its own.
		q.attachment.retryAt = 0
		p.recovery.attachDue = true
	case carried && (why.MayBeMessage() || (open && q.suspects != nil)):
		q.noteBreak(why, at)
	case open && (err != nil || unanswered):
		q.markRefused(why)
	}
	if open {
		p.attachHeld()
	}
}

// isFirstSharedSession reports whether s is the session that all links to a broker have shared so
// far, and has now ended. See sessionFor. The caller holds the lock.
func (p *peer) isFirstSharedSession(s *engine.Session) bool {
	return s == p.session && s.Ended() && !p.sessionPerLink
}

// endedForLink reports whether the peer ended a session to refuse a link. The caller holds the lock.
func (p *peer) endedForLink(s *engine.Session, why quarantine.Refusal) bool {
	return why.MayRefuseLink() && s.Ended() && slices.ContainsFunc(p.allQueues(), func(q *sendQueue) bool { return q.attachment.askedIn == s })
}

// noteBreak handles the loss of a link that a message may have broken. The link is replaced at
// once, so that other messages do not wait. A link that keeps breaking counts as refused between
// attempts. The caller holds the lock.
func (q *sendQueue) noteBreak(why quarantine.Refusal, at int64) {
	again := at-q.attachment.brokeAt < int64(reattachAfter)
	q.attachment.brokeAt = at
	switch {
	case !q.conn.transport.Engine.IsOpen():
		q.peer.recovery.redial = true
	case again:
		q.markRefused(why)
		q.attachment.retryAt = at + int64(reattachAfter/2)
	default:
		q.node.log.Warn("link to hop closed", "hop", q.hop.Text, "error", why.Reason)
		q.attachment.retryAt = 0
		q.peer.recovery.attachDue = true
	}
}

// markRefused marks the link refused until the peer gives credit on a new one. The caller holds the
// lock.
func (q *sendQueue) markRefused(why quarantine.Refusal) {
	if why.Reason == "" {
		why.Reason = "link detached by peer, without an error"
	}
	q.attachment.refusal = why
	q.refused.Store(true)
	q.noteRefusal()
	q.node.log.Warn("link to hop refused or closed", "hop", q.hop.Text, "error", why.Reason)
}

// describe names the link for an operator.
func (q *sendQueue) describe() string {
	if q.anonymous {
		return "anonymous link"
	}
	return "link to " + label(masked(q.target))
}

// awaitBeforeDetach is how long a spoiled link waits for the outcomes of its earlier messages. A
// link is spoiled if its last message was cut short and the peer cannot be sent an abort. RabbitMQ
// stores the earlier messages but sends no outcome after a detach, so without the wait they would
// be resent and stored twice.
const awaitBeforeDetach = 2 * time.Second

// detachSpoiled detaches the spoiled links: see awaitBeforeDetach. The node's clock flushes every
// dialled connection, so this runs again when the wait for earlier outcomes is over. The caller
// holds the lock.
func (c *conn) detachSpoiled() {
	if !c.transport.Engine.IsOpen() {
		return
	}
	for _, l := range c.transport.Engine.Spoiled() {
		q, dialled := l.Context.(*sendQueue)
		if !dialled {
			l.Detach(&engine.LinkError{
				Condition: wire.CondDetachForced,
				Text:      "a large message could not be delivered completely: attach again",
			})
			continue
		}
		if q.attachment.spoiledAt == 0 {
			q.attachment.spoiledAt = now()
		}
		if !l.HasUnsettled() || now()-q.attachment.spoiledAt >= int64(awaitBeforeDetach) {
			l.Detach(nil)
		}
	}
}

// outboundLink holds the extra state of a send queue to a dialled hop. The queue's lock guards it.
type outboundLink struct {
	hop *routetable.Hop
	queueKey

	// refused is set from when the peer refuses or closes the link until it gives credit on a new one.
	refused    atomic.Bool
	drain      atomic.Uint64   // identifies the drain in force, or is 0; written under Node.mu
	session    *engine.Session // the link's own session, if the peer needs one for each link
	attachment attachment
	intake     linkIntake

	resend   []*Copy                    // the copies that were in flight on a link that is just ending
	released []releasedCopy             // the copies that a broker has just released
	suspects map[*inboundLink]*suspects // the copies in quarantine, keyed by their inbound link

	used    bool  // a copy was added since the last tick
	usedAt  int64 // the last tick that saw used set
	retired bool  // the queue is not in peer.queues
	// isAbandoned is set if the link is refused and its route was removed, until the next copy.
	isAbandoned bool
	// merged is the shard that receives this shard's copies, if this shard got no link. Writing it
	// also requires peer.queuesMu.
	merged *sendQueue
}

// attachment records the latest attempt to attach an outbound link.
type attachment struct {
	// askedIn is the session that the attach was sent on. It is cleared when the peer accepts the
	// link, or refuses it without ending the session.
	askedIn    *engine.Session
	sentBefore uint64             // sendQueue.sent at the time of the attach
	refusal    quarantine.Refusal // the peer's error, while outboundLink.refused is set
	overLimit  bool               // the link is missing because the peer has too many links
	malformed  bool               // the link is missing because the peer cannot parse its target

	retryAt   int64 // no attach is sent before this
	brokeAt   int64 // when the peer last ended a link that had carried messages
	spoiledAt int64 // when the link began waiting to be replaced, or 0
}
