package dataplane

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/routetable"
)

// A send queue to a dialled hop outlives its links and connections. It attaches a link when it has a
// copy and its peer is connected, and its copies wait while it has none:
//
//	         attach          handleAttached
//	no link -------> asked -----------------> attached
//	   ^               |                          |
//	   +---------------+--------------------------+
//	     handleDetached (hop_detach.go), which says when the next attach may be sent
//
// Besides that, a queue is refused from the moment that the peer refuses its link until the peer gives
// credit on a new one. Its route counts as down meanwhile.

// outboundLink holds the extra state of a send queue to a dialled hop. The queue's lock guards it.
type outboundLink struct {
	hop *routetable.Hop
	queueKey

	// refused is set from when the peer refuses the link, or breaks it repeatedly, until it gives
	// credit on a new one.
	refused     atomic.Bool
	wantsTopic  atomic.Bool     // set by the planner if a new address is to be a topic: see hop_artemis.go
	isForCaller atomic.Bool     // set by the planner if the target is a caller's temporary queue: see reply_broker.go
	drain       atomic.Uint64   // identifies the drain in force, or is 0; written under Node.mu
	session     *engine.Session // the link's own session, if the peer needs one for each link
	attachment  attachment
	intake      linkIntake
	offers      *offers      // nil unless the queue is health.HandedBack
	outage      *outageAhead // nil until copies have waited: see handback_outage.go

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

// attachment records the latest attempt to attach an outbound link. Only its methods change it.
type attachment struct {
	// askedIn is the session that the attach was sent on. It is cleared when the peer accepts the
	// link, or refuses it without ending the session.
	askedIn    *engine.Session
	sentBefore uint64             // sendQueue.sent at the time of the attach
	refusal    quarantine.Refusal // the peer's error, while outboundLink.refused is set
	problem    attachProblem

	retryAt        int64 // no attach is sent before this
	brokeAt        int64 // when the peer last ended a link that had carried messages
	replacingSince int64 // when the node decided to replace the link, or 0
}

// attachProblem is a reason for a missing link that needs more than another attempt.
type attachProblem uint8

const (
	noAttachProblem attachProblem = iota
	tooManyLinks                  // the peer's idle queues are retired: see excessOf
	malformedTarget               // the copies do not wait: see hop_malformed.go
)

// begin records that an attach is about to be sent.
func (a *attachment) begin(sent uint64) {
	a.sentBefore = sent
	a.problem = noAttachProblem
}

// noteBreak records that a link has broken, and reports whether the one before did so just now.
func (a *attachment) noteBreak(at int64) (isRepeated bool) {
	isRepeated = at-a.brokeAt < int64(reattachAfter)
	a.brokeAt = at
	return isRepeated
}

func (a *attachment) isBeingReplaced() bool { return a.replacingSince != 0 }

// noteDetached records the end of the link, which was in the given session.
func (a *attachment) noteDetached(s *engine.Session) {
	if !s.Ended() {
		a.askedIn = nil
	}
	a.replacingSince = 0
	a.problem = noAttachProblem
}

func (a *attachment) retryAfter(at int64, pause time.Duration) { a.retryAt = at + int64(pause) }

// hasCarried reports whether the queue's latest link has sent a copy. The caller holds the lock.
func (q *sendQueue) hasCarried() bool { return q.sent != q.attachment.sentBefore }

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
	q.sendAttach(s)
}

// sendAttach asks for the link in a session, or in a new one if that has no handle left.
func (q *sendQueue) sendAttach(s *engine.Session) {
	q.attachment.begin(q.sent)
	l, err := q.attachIn(s)
	if isLimit(err) {
		q.attachment.problem = tooManyLinks
		if s, err = q.conn.transport.Engine.Begin(); err == nil {
			q.peer.session = s
			l, err = q.attachIn(s)
		}
	}
	if err != nil {
		q.node.log.Warn("link to hop cannot be attached", "hop", fmt.Sprintf("%.200s", q.hop.Text), "error", err)
		q.refused.Store(true)
		q.attachment.refusal = quarantine.RefusalOf(err)
		q.attachment.retryAfter(now(), reattachAfter)
		return
	}
	if !q.conn.claimsRouter() { // Only Fingerpost routers are known to honour the aborted flag.
		l.NeverAbort()
	}
	q.link = l
	q.attachment.askedIn = s
}

func (q *sendQueue) attachIn(s *engine.Session) (*engine.Link, error) {
	if err := q.createAddress(s); err != nil {
		return nil, err
	}
	return s.Attach(q.attachOptions())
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
	var properties wire.Map
	if p := q.peer; p.nodeID != "" && p.member == nil && p.neighbour == nil {
		properties = wire.Map{{Key: waitsProperty, Value: q.waitsForReceivers()}, {Key: depthProperty, Value: q.depth}}
	}
	return engine.AttachOptions{
		Properties: properties,
		Name:       fmt.Sprintf("%s/%d", q.node.name, q.node.nextID.Add(1)), Role: engine.RoleSender,
		Source: wire.SendersSource(address, !q.anonymous), Target: target,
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

// attachLost replaces the links that were lost since the last flush, and resumes the queues that waited
// for a replyQueue. It cannot be done when the engine reports the loss, as the answer to the peer's
// detach or end has to go out first. The caller holds the lock.
func (p *peer) attachLost(c *conn) {
	p.recovery.attachDue = false
	if p.recovery.rerouteDue {
		p.reroute(c)
	}
	for _, q := range p.allQueues() {
		if q.Busy() > 0 {
			q.attach()
		}
		if q.link != nil && q.waiting.count > 0 {
			q.sendWaiting()
		}
	}
}

// handleAttached starts sending when the peer has accepted the link.
func (q *sendQueue) handleAttached(*engine.Link) {
	q.attachment.askedIn = nil
	q.takeOverFromShards()
	q.sendWaiting()
	q.peer.attachHeld()
}

// describe names the link for an operator.
func (q *sendQueue) describe() string {
	if q.anonymous {
		return "anonymous link"
	}
	return "link to " + label(masked(q.target))
}
