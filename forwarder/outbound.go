package forwarder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file attaches the outbound link of a send queue at a dialled hop, and replaces it when it is lost.

// terminus is what a route says of its link's target, besides the address.
type terminus struct {
	capabilities string // joined by commas
	durability   routetable.Durability
}

// reattachAfter is the pause before a link that the peer refused is asked for again.
const reattachAfter = time.Second

// sessionFor gives the session for a line's link: one for all, until the peer ends it. It may have done so because of one link (RabbitMQ
// does where it refuses one), so from then on each line has its own, as long as there are channels. Called under the lock.
func (p *peer) sessionFor(ln *line) (s *engine.Session, err error) {
	if p.s.Ended() {
		if s, err = p.c.c.Engine.Begin(); err != nil {
			return nil, err
		}
		p.s, p.apart = s, true
	}
	if !p.apart {
		return p.s, nil
	}
	if ln.s == nil || ln.s.Ended() {
		if s, err = p.c.c.Engine.Begin(); err != nil {
			return p.s, nil
		}
		ln.s = s
	}
	return ln.s, nil
}

// attach asks the peer for the line's link, where the peer is there and the link is not. Called under the lock.
func (ln *line) attach() {
	c := ln.dialled.c
	if c == nil || ln.l != nil || ln.joined != nil || ln.attachAt > now() || !c.c.Engine.IsOpen() {
		return
	}
	if ln.noName && ln.dialled.noRelay.Load() {
		return
	}
	s, err := ln.dialled.sessionFor(ln)
	if err != nil {
		return
	}
	if !s.Begun() && s.Links() > 0 { // there may be no room for a second link: wait for the peer's word
		ln.dialled.held = true
		return
	}
	ln.c, ln.sentBefore = c, ln.sent
	l, err := s.Attach(ln.attachOptions())
	if ln.overLimit = isLimit(err); ln.overLimit { // the session has no handle left: another has
		if s, err = c.c.Engine.Begin(); err == nil {
			ln.dialled.s = s
			l, err = s.Attach(ln.attachOptions())
		}
	}
	if err != nil {
		ln.n.log.Warn("link to hop cannot be attached", "hop", fmt.Sprintf("%.200s", ln.hop.Text), "error", err)
		ln.refused.Store(true)
		ln.refusal, ln.attachAt = refusalOf(err), now()+int64(reattachAfter)
		return
	}
	if c.peerID == "" { // only routers of our kind are known to honour the aborted flag
		l.NeverAbort()
	}
	ln.l, ln.askedIn = l, s
}

func (ln *line) attachOptions() engine.AttachOptions {
	target := &wire.Target{Address: ln.target, HasAddress: !ln.noName, Durable: uint32(ln.durability)}
	for name := range strings.FieldsFuncSeq(ln.capabilities, func(r rune) bool { return r == ',' }) {
		target.Capabilities = append(target.Capabilities, wire.Symbol(name))
	}
	return engine.AttachOptions{
		Name: fmt.Sprintf("%s/%d", ln.n.name, ln.n.nextID.Add(1)), Role: engine.RoleSender,
		Source: &wire.Source{Address: ln.target, HasAddress: !ln.noName}, Target: target,
		SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Context: ln,
	}
}

// attachHeld attaches the lines that waited for the peer to begin its session. Called under the lock.
func (p *peer) attachHeld() {
	if !p.held || !p.s.Begun() {
		return
	}
	p.held = false
	for _, ln := range p.all() {
		ln.attach()
	}
}

// attachLost replaces the links that were lost since the last flush. It cannot be done when the
// engine reports the loss, as the answer to the peer's detach or end has to go out first. Called
// under the lock.
func (p *peer) attachLost(c *conn) {
	p.attachDue = false
	if p.rerouteDue {
		p.rerouteLanes(c)
	}
	for _, ln := range p.all() {
		if ln.busy.Load() > 0 {
			ln.attach()
		}
	}
}

// attached: the peer took the link.
func (ln *line) attached(l *engine.Link) {
	ln.askedIn = nil
	ln.pump()
	ln.dialled.attachHeld()
}

// again takes back a copy that was on a link that broke. It is in doubt, so it is sent again with a higher delivery-count.
func (ln *line) again(cp *Copy) {
	switch {
	case cp.in.Settled:
		cp.fate = fateGone
		ln.over(cp, Outcome{Kind: wire.Released})
		return
	case !cp.hasAttemptLeft(), cp.inDoubt && cp.expires <= now():
		ln.over(cp, modifiedFailed())
		return
	}
	cp.has().attempts++
	if !cp.inDoubt { // one that breaks its hop each time is not sent for ever
		cp.expires = cp.in.expiry(now(), cp.planned())
	}
	cp.inDoubt, cp.acquired = true, true
	ln.resend = append(ln.resend, cp)
}

// hasAttemptLeft reports whether the route's retry column lets a copy in doubt be sent once more.
func (c *Copy) hasAttemptLeft() bool {
	retry := c.planned().retry
	return retry < 0 || int(c.had().attempts) < retry
}

// requeue puts copies before all others in the queue, in their order. Called under the lock.
func (ln *line) requeue(copies []*Copy) {
	for i := len(copies) - 1; i >= 0; i-- {
		cp := copies[i]
		if t := cp.had().tail; t != nil {
			t.queuedIn(ln)
		}
		ln.queue.pushFront(cp)
		ln.bytes += len(cp.in.Payload)
		if ln.queue.n == 1 || cp.expires < ln.earliest {
			ln.earliest = cp.expires
		}
		if ln.shares != nil {
			ln.shares[cp.in.link]++
		}
	}
}

// detached: the link is gone; what waits stays in line for the next one. Called under the lock.
func (ln *line) detached(err error) {
	p, at := ln.dialled, now()
	carried, spoiled := ln.sent != ln.sentBefore, ln.spoiledAt != 0 && err == nil
	session, unanswered := ln.l.Session(), ln.askedIn != nil
	if !session.Ended() {
		ln.askedIn = nil
	}
	ln.l, ln.spoiledAt, ln.overLimit = nil, 0, isLimit(err) && !carried
	p.relayed = p.relayed || ln.noName && carried
	if spoiled || ln.retired || !ln.isolate(ln.resend, session, err) {
		ln.requeue(ln.resend)
	}
	clear(ln.resend)
	ln.resend = ln.resend[:0]

	ln.attachAt = at + int64(reattachAfter)
	open := ln.c.c.Engine.IsOpen()
	switch why := refusalOf(err); {
	case ln.retired:
	case spoiled, why.condition == wire.CondUnattachedHandle: // the echo of frames that crossed a detach
		ln.attachAt, p.attachDue = 0, true
	case !carried && ln.lacksRelay(err, unanswered):
		p.giveUpRelay()
	case carried && (why.mayBeMessage() || open && ln.suspects != nil):
		ln.noteBreak(why, at)
	case open && (err != nil || unanswered):
		ln.refuseFor(why)
	}
	if open {
		p.attachHeld()
	}
}

// endedForLink reports whether the peer ended a session to refuse a link that it was asked for.
// Called under the lock.
func (p *peer) endedForLink(s *engine.Session, why refusal) bool {
	return why.mayRefuseLink() && s.Ended() && slices.ContainsFunc(p.all(), func(ln *line) bool { return ln.askedIn == s })
}

// noteBreak has a link replaced at once that a message may have broken: the other messages are not
// to wait. A link that breaks again and again counts as refused in between. Called under the lock.
func (ln *line) noteBreak(why refusal, at int64) {
	again := at-ln.brokeAt < int64(reattachAfter)
	ln.brokeAt = at
	switch {
	case !ln.c.c.Engine.IsOpen():
		ln.dialled.rejoin = true
	case again:
		ln.refuseFor(why)
		ln.attachAt = at + int64(reattachAfter/2)
	default:
		ln.n.log.Warn("link to hop closed", "hop", ln.hop.Text, "error", why.reason)
		ln.attachAt, ln.dialled.attachDue = 0, true
	}
}

// refuseFor has the link count as refused until the peer gives credit to another. Called under the lock.
func (ln *line) refuseFor(why refusal) {
	if why.reason == "" {
		why.reason = "link detached by peer, without an error"
	}
	ln.refusal = why
	ln.refused.Store(true)
	ln.noteRefusal()
	ln.n.log.Warn("link to hop refused or closed", "hop", ln.hop.Text, "error", why.reason)
}

// describe names the link for an operator.
func (ln *line) describe() string {
	if ln.noName {
		return "anonymous link"
	}
	return "link to " + label(masked(ln.target))
}

// awaitBeforeDetach is how long a spoiled link waits for the outcomes of its earlier messages.
// RabbitMQ stores these but sends no outcome after a detach, so they would be stored twice.
const awaitBeforeDetach = 2 * time.Second

// detachSpoiled detaches the links that end in a message that was taken back, where an abort would
// not do. The node's clock flushes every dialled connection, which ends the wait. Called under the lock.
func (c *conn) detachSpoiled() {
	if !c.c.Engine.IsOpen() {
		return
	}
	for _, l := range c.c.Engine.Spoiled() {
		ln, dialled := l.Context.(*line)
		if !dialled {
			l.Detach(&engine.LinkError{Condition: wire.CondDetachForced, Text: "a large message could not be delivered to its end: attach again"})
			continue
		}
		if ln.spoiledAt == 0 {
			ln.spoiledAt = now()
		}
		if !l.HasUnsettled() || now()-ln.spoiledAt >= int64(awaitBeforeDetach) {
			l.Detach(nil)
		}
	}
}
