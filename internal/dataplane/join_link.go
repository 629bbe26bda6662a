package dataplane

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A site has one link at its hub for each interest. The hub has routed what arrives there, so the link is
// treated like one from a member (member_link.go).
//
// When the last receiver has left, the link ends. The site answers the messages that a receiver has taken,
// leaves the others unanswered, and then detaches. The hub routes those again, in their order. A new
// receiver with the same interest gets a new link only after that.

// interestLink owns that link. The peer's lock guards it.
type interestLink struct {
	interest.Interest
	hub  *hubJoin
	from fromMember
	link *inboundLink

	cache struct {
		group     *localInterest
		version   uint64
		receivers []interested
	}

	resumes      bool // see resumesProperty
	isEnding     bool
	isDetachDue  bool // the clock is about to call detachIfAnswered
	carriesPlain bool // the latest message was not a source's job
}

func (l *inboundLink) isFromHub() bool { return l.kind == memberLink && l.owner != nil }

// follow attaches and ends links after the table has gained or lost receivers. The caller holds no lock.
func (x *hubJoin) follow() {
	hasNews := false
	x.local.with(func(*interestSet) { hasNews = x.feed.HasChanges() })
	if hasNews {
		x.peer.mu.Lock()
		defer x.peer.unlock()
		x.readFeed()
	}
}

// readFeed is follow for a caller that holds the peer's lock, as those of the methods below do.
func (x *hubJoin) readFeed() {
	for {
		var a *interest.Announcement
		x.local.with(func(*interestSet) { a = x.feed.Next() })
		if a == nil {
			return
		}
		var changed []interest.Interest
		for _, id := range a.Removed {
			changed = append(changed, x.groups[id])
			delete(x.wanted, x.groups[id])
			delete(x.groups, id)
		}
		for _, added := range a.Added {
			changed = append(changed, added.Interest)
			x.groups[added.ID] = added.Interest
			x.wanted[added.Interest] = added.ID
		}
		for _, in := range changed {
			x.updateLink(in)
		}
	}
}

// updateLink attaches or ends the link of an interest, if that is due.
func (x *hubJoin) updateLink(in interest.Interest) {
	id, isWanted := x.wanted[in]
	switch h := x.links[in]; {
	case h != nil && h.from.onlyID != id:
		h.end()
	case h == nil && isWanted && x.line.isReady && !x.node.draining.Load():
		h = &interestLink{Interest: in, hub: x, from: fromMember{interests: &x.local, onlyID: id}}
		x.links[in] = h
		if err := h.attach(); err != nil {
			h.refuse(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: err.Error()})
		}
	}
}

const (
	// ownSessions is how many sessions a site begins before its interests share them. A large message
	// for a slow receiver holds up its whole session.
	ownSessions = 256
	// linksPerSession is how many interests then share one.
	linksPerSession = 1024
)

func (x *hubJoin) sessionForInterest(e *engine.Conn) (_ *engine.Session, err error) {
	if e.Sessions() < ownSessions {
		return e.Begin()
	}
	if s := x.line.shared; s == nil || s.Ended() || s.Links() >= linksPerSession {
		x.line.shared, err = e.Begin()
	}
	return x.line.shared, err
}

func (h *interestLink) receivers() []interested {
	_, _, all := h.hub.local.find(h.from.onlyID, false)
	return all
}

// cachedReceivers is receivers for the path of a message.
func (h *interestLink) cachedReceivers() []interested {
	if x := &h.cache; x.group == nil || x.group.Version.Load() != x.version {
		x.group, x.version, x.receivers = h.hub.local.find(h.from.onlyID, false)
	}
	return h.cache.receivers
}

func (h *interestLink) attach() error {
	x := h.hub
	c := x.peer.conn
	s, err := x.sessionForInterest(c.transport.Engine)
	if err != nil {
		return err
	}
	h.resumes = slices.ContainsFunc(h.receivers(), func(r interested) bool { return !r.receiver.isUnanswered() })
	x.mu.Lock()
	name := x.byName[h.Pattern]
	isSole := name == nil || name.isSole
	x.mu.Unlock()
	in := &inboundLink{conn: c, kind: memberLink, owner: h}
	in.link, err = s.Attach(engine.AttachOptions{
		Name: fmt.Sprintf("%s/join/%d", x.node.name, x.node.nextID.Add(1)), Role: engine.RoleReceiver,
		Source: sourceOf(h.Interest), Target: &wire.Target{}, SenderMode: engine.SenderMixed, ReceiverMode: engine.ReceiverFirst,
		Properties: wire.Map{{Key: resumesProperty, Value: h.resumes}, {Key: soleProperty, Value: isSole}},
		Desired:    []wire.Symbol{capReturnsReplies}, Context: in,
	})
	if err != nil {
		return err
	}
	h.link = in
	in.joinSession()
	c.links++
	x.node.stats.count.by.links[in.class()].Add(1)
	return nil
}

// sourceOf returns the source by which a client would ask for an interest.
func sourceOf(in interest.Interest) *wire.Source {
	source := &wire.Source{HasAddress: true, Capabilities: []wire.Symbol{capTopic}}
	if in.Pick != routetable.PickAll {
		source.Capabilities = []wire.Symbol{capQueue}
	}
	if in.Optional {
		source.Capabilities = append(source.Capabilities, capTap)
	}
	var isLiteral bool
	if source.Address, isLiteral = pattern.LiteralOf(in.Pattern); !isLiteral {
		source.Address = in.Pattern
		source.Capabilities = append(source.Capabilities, capPattern)
	}
	if in.Selector != "" {
		source.Filter = selectorFilter(in.Selector)
	}
	return source
}

// handleAttached answers the receivers, once the updates that came before the hub's answer are applied.
func (h *interestLink) handleAttached(*engine.Link) {
	x := h.hub
	h.link.scheduleCredit()
	h.link.conn.runAfterEdits(func() {
		if h.isEnding {
			return
		}
		x.mu.Lock()
		x.attached[h.Interest] = true
		x.refused = withoutRefusal(x.refused, h.Pattern)
		_, isLiteral := pattern.LiteralOf(h.Pattern)
		name := x.byName[h.Pattern]
		isSole := isLiteral && name != nil && name.isSole
		x.mu.Unlock()
		mayMiss := h.GetsCopies() && !h.resumes && !isSole // The hub judges a link that resumes.
		x.node.clock.schedule(func() {
			var origins []string
			for _, r := range h.receivers() {
				if part := r.receiver.join.Load(); part != nil && part.mayHaveGap.Swap(false) && mayMiss {
					origins = append(origins, r.receiver.origin())
				}
				r.receiver.lockAndAnswer()
			}
			x.node.scheduleGap(origins, "the hub or another site")
		})
	})
}

// end stops the link's messages, and has it detached when the receivers' outcomes are sent.
func (h *interestLink) end() {
	if h.isEnding {
		return
	}
	h.isEnding = true
	h.hub.mu.Lock()
	delete(h.hub.attached, h.Interest)
	h.hub.mu.Unlock()
	if h.link != nil {
		h.link.scheduleCredit()
	}
}

// detachIfAnswered detaches a link that is ending, unless a receiver still has one of its messages.
func (h *interestLink) detachIfAnswered() {
	h.isDetachDue = false
	l := h.link
	if l == nil || l.link == nil {
		return
	}
	if l.credit.inFlight > len(l.held.messages) {
		return
	}
	for _, x := range slices.Clone(l.held.messages) {
		if x.delivery.senderWaits() {
			l.unhold(x.delivery)
			h.admit(x.delivery)
		}
	}
	link := l.link
	link.Detach(nil)
	h.replace(l.conn, link.Session())
}

// replace forgets a link that has ended, and attaches a new one if the interest has receivers. The attach
// must follow the detach, which may wait for edits.
func (h *interestLink) replace(c *conn, s *engine.Session) {
	x := h.hub
	c.runAfterEdits(func() {
		if s != nil && s.Links() == 0 {
			s.End(nil)
		}
		if x.links[h.Interest] == h {
			delete(x.links, h.Interest)
			x.updateLink(h.Interest)
		}
	})
}

// handleDetached passes an error of the hub on to the receivers. Without a link, they would keep the
// site's own messages from the hub.
func (h *interestLink) handleDetached(err error) {
	isOurs := h.isEnding && err == nil
	h.end()
	e, isOfLink := errors.AsType[*engine.LinkError](err)
	switch c := h.link.conn; {
	case !c.transport.Engine.IsOpen():
		if h.hub.links[h.Interest] == h {
			delete(h.hub.links, h.Interest)
		}
	case isOfLink && e.Remote:
		h.refuse(&engine.LinkError{Condition: e.Condition, Text: "the hub: " + peerText(e.Text)})
	case !isOurs: // The next connection finds out whether a subscriber has missed anything.
		c.transport.CloseLocked(&engine.ConnectionError{Condition: wire.CondInternalError, Text: "a link of the join has ended"})
		delete(h.hub.links, h.Interest)
	}
}

// refuse detaches the interest's receivers with an error.
func (h *interestLink) refuse(e *engine.LinkError) {
	x := h.hub
	c := x.peer.conn
	var s *engine.Session
	if h.link != nil {
		s = h.link.link.Session()
	}
	h.end()
	x.noteNameRefused(h.Pattern, e.Text)
	x.node.clock.schedule(func() {
		for _, r := range h.receivers() {
			r.receiver.lockAndRefuse(e)
		}
		x.node.edits.add(nil, func(error) { c.transport.Do(func() { h.replace(c, s) }) })
	})
}

// lockAndRefuse ends the receiver's link with an error, whether or not its attach was answered.
func (r *receiver) lockAndRefuse(e *engine.LinkError) {
	r.conn.transport.Do(func() {
		if r.link != nil {
			r.link.Refuse(e)
		}
	})
}

// admit leaves a message unanswered if the link is ending.
func (h *interestLink) admit(d *delivery) bool {
	h.carriesPlain = !d.isPulled()
	if !h.isEnding || !d.senderWaits() {
		return true
	}
	d.abandonSender()
	d.fail(cause.NoReceiver, nil)
	return false
}

func (*interestLink) holdUndeliverable(*delivery, *plan) bool { return false }

// handleOutcome ends the link at the first message that comes back because all receivers have left. The
// table learns of their leaving only later.
func (h *interestLink) handleOutcome(d *delivery, o Outcome) {
	isAttached := func(r interested) bool { return !r.receiver.gone.Load() }
	if o.Kind == wire.Released && !slices.ContainsFunc(h.cachedReceivers(), isAttached) {
		h.end()
		d.abandonSender()
	}
}

// limitCredit lets a backlog come to the site, except for jobs that a worker elsewhere could do, or
// that a source has taken from a queue.
func (h *interestLink) limitCredit(have, free int) int {
	l := h.link
	if h.isEnding {
		if l.credit.inFlight == len(l.held.messages) && !h.isDetachDue {
			h.isDetachDue = true
			h.hub.node.clock.schedule(func() { l.conn.transport.Do(h.detachIfAnswered) })
		}
		return 0
	}
	if h.Pick == routetable.PickAll {
		return l.creditForSender(have, free)
	}
	workers := h.cachedReceivers()
	if len(workers) > 0 && h.carriesPlain && !workers[0].receiver.hasWorkersAtHub() {
		return l.creditForSender(have, free)
	}
	var windows, spare int
	for _, x := range workers {
		r := x.receiver
		r.level.block(l) // The worker's next credit wakes the link.
		windows += max(r.window(), 0)
		spare += max(int(r.spareCredit.Load()), 0)
	}
	want := max(min(windows-l.credit.inFlight, spare, free), 0)
	if isSmallRise := want > have && have > 0 && want-have < min(windows, l.maxInFlight())/4; isSmallRise {
		return have
	}
	return want
}

// hasWorkersAtHub reports whether the receiver is announced, and the hub may have other workers for its name.
func (r *receiver) hasWorkersAtHub() bool {
	name := r.joinedName()
	return name != nil && name.hasOtherWorkers.Load()
}
