package dataplane

import (
	"bytes"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// This is the dialling end of a reply link (reply.go). Once a dialled hop has shown itself to be a
// router, the node attaches a receiver there, and attaches it again whenever it ends. The link carries
// only messages to reply addresses.

// peerReplies owns the link on which a dialled router returns replies. The peer's lock guards it.
type peerReplies struct {
	link    *inboundLink
	retryAt int64 // no attach is sent before this time
	warned  bool  // the peer's refusal of the link has been logged
}

// attachReplyLink attaches the receiver for this node's replies, if the peer is a router. The caller
// holds the lock.
func (p *peer) attachReplyLink(at int64) {
	c := p.conn
	if c == nil || !c.claimsOtherNode() {
		return
	}
	isDue := p.replies.link == nil && at >= p.replies.retryAt
	if !isDue || !c.transport.Engine.IsOpen() {
		return
	}
	// A member's replies use its member connection.
	if p.neighbour != nil && p.neighbour.Filter != nil {
		return
	}
	if p.session.Ended() {
		s, err := c.transport.Engine.Begin()
		if err != nil {
			return
		}
		p.session = s
	}
	address := replyPattern(p.node.id)
	in := &inboundLink{conn: c, kind: replyLink, owner: &p.replies}
	if p.member != nil {
		in.inlet.own = fromMemberScheme
	}
	l, err := p.session.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/replies/%d", p.node.name, p.node.nextID.Add(1)), Role: engine.RoleReceiver,
		Source:     &wire.Source{Address: address, HasAddress: true, Capabilities: []wire.Symbol{capPattern}},
		Target:     &wire.Target{Address: address, HasAddress: true},
		Properties: wire.Map{{Key: keyProperty, Value: p.node.replies.key(c.peerID)}},
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Credit: uint32(in.maxInFlight()), Context: in,
	})
	if err != nil {
		p.replies.retryAt = at + int64(time.Second)
		return
	}
	in.link = l
	p.replies.link = in
	in.joinSession()
}

func (x *peerReplies) handleAttached(*engine.Link) {
	x.warned = false
	x.link.conn.dialled.attachHeld()
	x.link.scheduleCredit()
}

// handleDetached schedules a new attach.
func (x *peerReplies) handleDetached(err error) {
	c := x.link.conn
	x.link = nil
	x.retryAt = now() + int64(time.Second)
	if err != nil && c.transport.Engine.IsOpen() {
		x.retryAt += int64(4 * time.Second)
		if !x.warned {
			c.node.log.Warn("hop refused the reply link: no replies will arrive from it", "hop", c.dialled.endpoint.Text, "error", err)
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
