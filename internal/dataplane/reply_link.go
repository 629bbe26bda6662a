package dataplane

import (
	"bytes"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// This is the receiving end of a reply link (reply.go). The node attaches one at each router to which it
// sends requests: a hop that it has dialled, or a router whose source pulls from it. It attaches the link
// again whenever that ends. The link carries only messages to reply addresses.

// capReturnsReplies is the link capability by which a source asks the router that it pulls from for a
// reply link.
const capReturnsReplies = wire.Symbol("fingerpost:returns-replies")

// peerReplies owns the link on which another router returns replies. The connection's lock guards it.
type peerReplies struct {
	link    *inboundLink
	retryAt int64 // no attach is sent before this time
	warned  bool  // the peer's refusal of the link has been logged
}

// attachReplyLink attaches the receiver for this node's replies, if the peer is a router. The caller
// holds the lock.
func (p *peer) attachReplyLink(at int64) {
	c := p.conn
	if c == nil || !p.replies.isDue(c, at) {
		return
	}
	// A member's replies use its member connection.
	if p.neighbour != nil && p.neighbour.Filter != nil {
		return
	}
	p.session = p.replies.attach(c, p.session, at)
}

// attachReplyLink attaches the receiver for this node's replies at a router whose source has asked for it.
// The link has its own session, so it outlasts the source's. The caller holds the lock.
func (c *conn) attachReplyLink() {
	if x := c.replies.puller; x != nil && x.isDue(c, c.clock()) {
		x.session = x.attach(c, x.session, c.clock())
	}
}

// pullerReplies is the reply link at a router that has dialled this one, and pulls from it.
type pullerReplies struct {
	peerReplies
	session *engine.Session
}

func (x *peerReplies) isDue(c *conn, at int64) bool {
	return x.link == nil && at >= x.retryAt && c.claimsOtherNode() && c.transport.Engine.IsOpen()
}

// attach attaches the link in session s, or in a new one if s is nil or has ended. It returns the
// session to use next time.
func (x *peerReplies) attach(c *conn, s *engine.Session, at int64) *engine.Session {
	if s == nil || s.Ended() {
		next, err := c.transport.Engine.Begin()
		if err != nil {
			return s
		}
		s = next
	}
	n := c.node
	address := replyPattern(n.id)
	in := &inboundLink{conn: c, kind: replyLink, owner: x}
	if c.dialled != nil && c.dialled.member != nil {
		in.inlet.own = fromMemberScheme
	}
	l, err := s.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/replies/%d", n.name, n.nextID.Add(1)), Role: engine.RoleReceiver,
		Source:     &wire.Source{Address: address, HasAddress: true, Capabilities: []wire.Symbol{capPattern}},
		Target:     &wire.Target{Address: address, HasAddress: true},
		Properties: wire.Map{{Key: keyProperty, Value: n.replies.key(c.peerID)}},
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Credit: uint32(in.maxInFlight()), Context: in,
	})
	if err != nil {
		x.retryAt = at + int64(time.Second)
		return s
	}
	in.link = l
	x.link = in
	in.joinSession()
	return s
}

func (x *peerReplies) handleAttached(*engine.Link) {
	x.warned = false
	if p := x.link.conn.dialled; p != nil {
		p.attachHeld()
	}
	x.link.scheduleCredit()
}

// handleDetached schedules a new attach.
func (x *peerReplies) handleDetached(err error) {
	c := x.link.conn
	x.link = nil
	x.retryAt = now() + int64(time.Second)
	if err != nil && c.transport.Engine.IsOpen() {
		x.retryAt += int64(4 * time.Second)
		switch {
		case x.warned:
		case c.dialled != nil:
			c.node.log.Warn("hop refused the reply link: no replies will arrive from it", "hop", c.dialled.endpoint.Text, "error", err)
		default:
			c.node.log.Warn("a router that pulls refused the reply link: no replies will arrive from it", "from", c.caller.Remote, "error", err)
		}
		x.warned = true
	}
}

func (x *peerReplies) limitCredit(have, free int) int        { return x.link.creditForSender(have, free) }
func (*peerReplies) admit(*delivery) bool                    { return true }
func (*peerReplies) holdUndeliverable(*delivery, *plan) bool { return false }
func (*peerReplies) handleOutcome(*delivery, Outcome)        {}

// checkReply finds the address of a message on a reply link. It rejects the message and returns false
// unless that is a reply address.
func (c *conn) checkReply(d *delivery) bool {
	if c.dialled != nil {
		c.dialled.lastUse = c.clock()
	}
	s := &d.scan
	if raw, ok, err := wire.LookupAnnotation(s.DeliveryAnnotations.Of(d.Payload), towardKey); err == nil && ok {
		if text, ok := textOf(raw); ok {
			// The search may find an earlier occurrence of the same text, which is just as good.
			at := s.DeliveryAnnotations.Start + uint32(bytes.Index(s.DeliveryAnnotations.Of(d.Payload), text))
			s.To = wire.Span{Start: at, End: at + uint32(len(text))}
			s.HasTo = true
		}
	}
	if to, ok := d.To(); ok {
		if _, ok := replyNode(to); ok {
			return true
		}
	}
	c.node.stats.count.unrouted.Add(1)
	d.reject(cause.Unroutable, wire.CondNotFound, "not a reply address")
	return false
}
