package engine

import (
	"bytes"
	"math"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/smallmap"
)

// The roles of a link's end, ours.
const (
	RoleSender   = wire.RoleSender
	RoleReceiver = wire.RoleReceiver
)

// Settle modes (AMQP 1.0 part 2, 2.8.2 and 2.8.3).
const (
	SenderUnsettled = 0
	SenderSettled   = 1
	SenderMixed     = 2
	ReceiverFirst   = 0
	ReceiverSecond  = 1
)

// Link is one end of an AMQP link (AMQP 1.0 part 2, 2.6). The fields that each message uses come
// first, in one CPU cache line. The whole struct takes two lines.
type Link struct {
	session       *Session
	out           *OutDelivery // sender: begun and not complete
	maxRemote     uint64       // the largest message that the peer accepts; 0 means no limit
	unsettled     chain        // this link's entries in the session's unsettledIn or unsettledOut
	credit        uint32
	deliveryCount uint32
	handle        uint32 // ours

	role          wire.Role // ours
	isLocal       bool      // we attached first
	answered      bool      // our attach was sent
	decided       bool      // our attach was sent, or is queued in Conn.owed
	drainHeld     bool      // see HoldDrain
	gone          bool      // reported Detached; frames are thrown away
	closing       bool      // our detach was sent, and the peer's has not arrived
	hasRemote     bool
	sndMode       uint8
	rcvMode       uint8
	drain         bool // sender: the receiver wants its credit used up; receiver: we asked for that
	wantFlow      bool
	isStalled     bool
	isLeftInOrder bool // see IsLeftInOrder
	skipping      bool // receiver: in the middle of a delivery that is ignored
	isDry         bool // sender: the next bytes of the streamed delivery out have not arrived yet
	abortDue      bool // sender: an abort must be sent as soon as the session window opens

	neverAborts bool // sender: see NeverAbort
	isTruncated bool // sender: it ends in a partial delivery, and can only be detached

	relayed      bool // see relay.go
	peerDetached bool // relayed: the peer's detach has arrived

	// granted is the highest delivery-count up to which credit was ever given, on a receiving or
	// relayed link. A sender may not yet know that credit was lowered.
	granted uint32

	incoming *InDelivery // receiver: begun and not complete
	run      *linkRun    // nil until a delivery is received, or is sent in several frames
	Context  any         // the handler's own
	name     string
	peer     *wire.Attach // the peer's attach, until it is answered or, on a local link, reported
}

// linkRun holds the state of a delivery in progress. It is separate from Link because most links
// are idle.
type linkRun struct {
	size    uint64     // the bytes of Link.incoming that have arrived
	scratch InDelivery // reused for settled deliveries, which the handler does not keep
	left    outRun     // sender: the unsent part of Link.out
	relay   Relay      // nil unless Link.relayed
}

// running returns the link's linkRun, and allocates it at the first use.
func (l *Link) running() *linkRun {
	if l.run == nil {
		l.run = &linkRun{}
	}
	return l.run
}

func (l *Link) Name() string         { return l.name }
func (l *Link) IsSender() bool       { return l.role == RoleSender }
func (l *Link) Local() bool          { return l.isLocal }
func (l *Link) Remote() *wire.Attach { return l.peer } // valid inside Attached, and until the answer
func (l *Link) Credit() uint32       { return l.credit }
func (l *Link) Gone() bool           { return l.gone }
func (l *Link) SenderMode() uint8    { return l.sndMode }
func (l *Link) ReceiverMode() uint8  { return l.rcvMode }
func (l *Link) MaxMessage() uint64   { return l.maxRemote }
func (l *Link) Session() *Session    { return l.session }

func (s *Session) newLink(name string, role wire.Role) *Link {
	l := &Link{session: s, name: name, role: role}
	if n := len(s.freeHandles); n > 0 {
		l.handle = s.freeHandles[n-1]
		s.freeHandles = s.freeHandles[:n-1]
		s.links[l.handle] = l
	} else {
		l.handle = uint32(len(s.links))
		s.links = append(s.links, l)
	}
	s.held++
	if role == RoleReceiver {
		s.receivers++
	}
	s.namesOf(role).Put(name, l)
	return l
}

// namesOf returns the links of one role, keyed by name.
func (s *Session) namesOf(role wire.Role) *smallmap.Map[string, *Link] {
	if role == RoleSender {
		return &s.senderNames
	}
	return &s.receiverNames
}

// AttachOptions describe a link of ours.
type AttachOptions struct {
	Name         string
	Role         wire.Role
	Source       *wire.Source
	Target       *wire.Target
	SenderMode   uint8
	ReceiverMode uint8
	Credit       uint32 // receiver: first credit
	Capabilities []wire.Symbol
	Desired      []wire.Symbol
	Properties   wire.Map
	Context      any
}

// Attach attaches a link. The peer's answer is reported to the handler's Attached or Detached.
func (s *Session) Attach(o AttachOptions) (*Link, error) {
	a := wire.Attach{
		Name: o.Name, Role: o.Role, SndSettleMode: o.SenderMode, RcvSettleMode: o.ReceiverMode,
		Source: o.Source, Target: o.Target, HasInitialDeliveryCount: o.Role == RoleSender,
		OfferedCapabilities: o.Capabilities, DesiredCapabilities: o.Desired, Properties: o.Properties,
	}
	if o.Role == RoleReceiver {
		a.MaxMessageSize = s.conn.cfg.MaxMessageSize
	}
	l, err := s.attach(&a)
	if err != nil {
		return nil, err
	}
	l.Context = o.Context
	if o.Role == RoleReceiver && o.Credit > 0 {
		l.setCredit(o.Credit)
		l.touchFlow()
	}
	return l, nil
}

// attach makes a link of ours, and sends a with its handle.
func (s *Session) attach(a *wire.Attach) (*Link, error) {
	if s.ended || s.conn.phase != phaseOpened {
		return nil, &LinkError{Condition: wire.CondIllegalState, Text: "attach on a session that has ended"}
	}
	if s.HasLink(a.Name, a.Role) {
		return nil, linkErr(wire.CondNotAllowed, "a link named %q is attached already", a.Name)
	}
	if s.hasRemote && uint32(s.held) > s.remoteHandleMax {
		return nil, linkErr(wire.CondResourceLimitExceeded, "the peer's handle-max %d is reached", s.remoteHandleMax)
	}
	a.Handle = math.MaxUint32
	if !s.conn.fitsAttach(a) { // measured with the longest handle
		return nil, linkErr(wire.CondFrameSizeTooSmall, "the attach, or its answer, would be larger than a frame")
	}
	l := s.newLink(a.Name, a.Role)
	l.isLocal = true
	l.answered = true
	l.decided = true
	l.sndMode = a.SndSettleMode
	l.rcvMode = a.RcvSettleMode
	a.Handle = l.handle
	s.conn.sendPerformative(s.local, a.Append)
	return l, nil
}

func (c *Conn) handleAttach(ch uint16, body []byte) error {
	a := &wire.Attach{}
	if _, err := a.Parse(bytes.Clone(body)); err != nil { // The answer may come after the buffer is reused.
		return decodeErr("attach", err)
	}
	s, err := c.known(ch, "attach")
	if s == nil {
		return err
	}
	if a.Handle > c.cfg.HandleMax {
		return connErr(wire.CondFramingError, "handle %d is above handle-max %d", a.Handle, c.cfg.HandleMax)
	}
	if s.byHandle.get(a.Handle) != nil {
		return sessionErr(wire.CondHandleInUse, "attach on handle %d, which is in use", a.Handle)
	}
	if !c.fitsAnswer(a, body) {
		return sessionErr(wire.CondFrameSizeTooSmall, "the answer to this attach is larger than max-frame-size %d", c.peerMaxFrame)
	}
	role := !a.Role // ours
	old := s.namesOf(role).Get(a.Name)
	if old != nil && old.isLocal && !old.hasRemote {
		return c.attachAnswered(s, old, a)
	}
	if old != nil {
		// AMQP 1.0 part 2, 2.6.1: the newer attach wins, the older link is stolen. Its own attach may have no answer yet.
		old.Refuse(linkErr(wire.CondStolen, "link %q was attached again", a.Name))
	}
	if s.held > int(c.cfg.HandleMax) || uint32(s.held) > s.remoteHandleMax {
		return sessionErr(wire.CondResourceLimitExceeded, "more links than handle-max %d allows", min(c.cfg.HandleMax, s.remoteHandleMax))
	}
	l := s.newLink(a.Name, role)
	l.setRemote(a)
	l.sndMode = a.SndSettleMode
	l.rcvMode = a.RcvSettleMode
	s.byHandle.put(a.Handle, l)
	switch {
	case c.cfg.Claimer != nil && c.cfg.Claimer.ClaimLink(l):
	case a.Coordinator:
		l.Refuse(linkErr(wire.CondNotImplemented,
			"transactions are not supported: only links that a link route (mode link) passes to a broker can have them"))
	default:
		c.handler.Attached(l)
	}
	return nil
}

// answerRoom is roughly how much larger an answer may be than the attach, because of numbers and a
// dynamic address.
const answerRoom = 128

// fitsAttach reports whether our attach fits in the peer's max-frame-size, and its answer in ours.
// A larger frame would end the connection.
func (c *Conn) fitsAttach(a *wire.Attach) bool {
	frame, _ := wire.BeginFrame(nil, wire.FrameAMQP, 0)
	return uint64(len(a.Append(frame))) <= uint64(min(c.peerMaxFrame, c.cfg.MaxFrameSize-answerRoom))
}

// fitsAnswer reports whether the answer to an attach, which repeats its name and termini, fits in
// the peer's max-frame-size.
func (c *Conn) fitsAnswer(a *wire.Attach, body []byte) bool {
	if uint64(len(body))+answerRoom <= uint64(c.peerMaxFrame) {
		return true
	}
	same := wire.Attach{Name: a.Name, Source: a.Source, Target: a.Target}
	return uint64(len(same.Append(nil)))+answerRoom <= uint64(c.peerMaxFrame)
}

func (l *Link) setRemote(a *wire.Attach) {
	l.peer = a
	l.hasRemote = true
	l.maxRemote = a.MaxMessageSize
	if l.role == RoleReceiver {
		l.deliveryCount = a.InitialDeliveryCount
		l.granted = a.InitialDeliveryCount + l.credit
	}
}

// attachAnswered handles the peer's answer to our attach. A null terminus announces a detach
// (2.6.3).
func (c *Conn) attachAnswered(s *Session, l *Link, a *wire.Attach) error {
	l.setRemote(a)
	s.byHandle.put(a.Handle, l)
	if l.gone {
		return nil
	}
	if l.relayed {
		l.peer = nil
		l.run.relay.HandleAttach(a)
		return nil
	}
	if l.role == RoleReceiver && l.credit > 0 {
		l.touchFlow() // send the delivery-count, which is known now
	}
	lacksTarget := l.role == RoleSender && a.Target == nil && !a.Coordinator
	lacksSource := l.role == RoleReceiver && a.Source == nil
	if lacksTarget || lacksSource {
		return nil
	}
	l.rcvMode = a.RcvSettleMode
	l.sndMode = a.SndSettleMode
	c.handler.Attached(l)
	l.peer = nil
	return nil
}

// IsLeftInOrder reports whether the link has ended because the peer has detached it without an error.
func (l *Link) IsLeftInOrder() bool { return l.isLeftInOrder }

// Accept answers a peer's attach with the effective source and target, and echoes the requested
// settle modes. If the peer is the sender, credit is its initial credit.
func (l *Link) Accept(source *wire.Source, target *wire.Target, credit uint32, o AttachOptions) {
	if l.gone || l.decided {
		return
	}
	l.answerAttach(source, target, o)
	if l.role == RoleReceiver && credit > 0 {
		l.Grant(credit)
	}
}

// answerAttach sends our attach after any earlier owed answers, and then handles the flows that
// waited for it.
func (l *Link) answerAttach(source *wire.Source, target *wire.Target, o AttachOptions) {
	l.decided = true
	l.peer = nil
	l.session.conn.answer(func() {
		l.answered = true
		l.sendAttach(source, target, o)
		switch {
		case l.gone, l.credit == 0 && !l.drain:
		case l.role == RoleReceiver:
			l.touchFlow()
		default:
			l.Resume()
		}
	})
}

func (l *Link) sendAttach(source *wire.Source, target *wire.Target, o AttachOptions) {
	a := wire.Attach{
		Name: l.name, Handle: l.handle, Role: l.role, SndSettleMode: l.sndMode, RcvSettleMode: l.rcvMode,
		Source: source, Target: target, HasInitialDeliveryCount: l.role == RoleSender,
		OfferedCapabilities: o.Capabilities, DesiredCapabilities: o.Desired, Properties: o.Properties,
	}
	if l.role == RoleReceiver {
		a.MaxMessageSize = l.session.conn.cfg.MaxMessageSize
	}
	l.session.conn.sendPerformative(l.session.local, a.Append)
}

// Resume acts on the peer's flows that could not be served when they arrived.
func (l *Link) Resume() {
	if l.gone || l.relayed || l.role == RoleReceiver || l.isStalled || l.out != nil {
		return
	}
	l.session.conn.handler.Flow(l)
	l.finishDrain()
}

// Refuse answers a peer's attach with a null terminus, and a detach that gives the reason (2.6.3).
// The handler's Detached can still read that attach by Remote.
func (l *Link) Refuse(err *LinkError) {
	if l.gone {
		return
	}
	if !l.decided {
		asked := l.peer
		source := asked.Source
		target := asked.Target
		if l.role == RoleSender {
			source = nil
		} else {
			target = nil
		}
		l.answerAttach(source, target, AttachOptions{})
		l.peer = asked
	}
	l.Detach(err)
	l.peer = nil
}

// Detach closes the link from this end; err (which may be nil) goes to the peer and to the handler.
func (l *Link) Detach(err *LinkError) {
	if l.gone {
		return
	}
	if l.closing { // A relayed link lives until its detach is answered.
		l.drop(nil)
		return
	}
	l.closing = true
	var why error
	d := wire.Detach{Handle: l.handle, Closed: true}
	if err != nil {
		why = err
		d.Error = wireError(err.Condition, err.Text)
	}
	l.session.flush() // outcomes given so far belong before the detach
	l.drop(why)
	l.session.conn.answer(func() {
		l.session.conn.sendPerformative(l.session.local, d.Append)
		if l.peerDetached {
			l.freeHandle()
		}
	})
}

func (c *Conn) handleDetach(ch uint16, body []byte) error {
	var d wire.Detach
	if _, err := d.Parse(body); err != nil {
		return decodeErr("detach", err)
	}
	if c.showsExpiry(d.Error) {
		return ErrLoginExpired
	}
	s := c.session(ch)
	if s == nil || s.ended { // Azure's Python SDKs detach their links after they have ended the session.
		return nil
	}
	l := s.byHandle.get(d.Handle)
	if l == nil {
		return sessionErr(wire.CondUnattachedHandle, "detach on handle %d, which is not attached", d.Handle)
	}
	l.forgetName()
	s.byHandle.remove(d.Handle)
	if l.role == RoleReceiver {
		s.receivers--
	}
	if l.relayed && !l.gone {
		l.relayDetach(&d)
		return nil
	}
	if !l.closing {
		if d.Closed {
			l.settleAbandoned()
		}
		l.session.flush()
		var why error
		if d.Error != nil {
			why = &LinkError{Condition: d.Error.Condition, Text: d.Error.Description, Remote: true}
		}
		// The peer's attach was never answered, and the protocol requires an attach before a
		// detach.
		if !l.decided {
			l.answerAttach(nil, nil, AttachOptions{})
		}
		l.isLeftInOrder = why == nil
		l.drop(why)
	}
	c.answer(func() {
		if !l.closing {
			// No state of the link survives, but some clients take an answer with closed for an error.
			c.sendPerformative(s.local, (&wire.Detach{Handle: l.handle, Closed: d.Closed}).Append)
		}
		l.freeHandle()
	})
	return nil
}

// freeHandle makes the handle of a link that both ends have detached available for reuse.
func (l *Link) freeHandle() {
	if s := l.session; !s.ended {
		s.links[l.handle] = nil
		s.held--
		s.freeHandles = append(s.freeHandles, l.handle)
	}
}

func (l *Link) forgetName() {
	if names := l.session.namesOf(l.role); names.Get(l.name) == l {
		names.Delete(l.name)
	}
}

// drop reports the link and its deliveries gone, once.
func (l *Link) drop(why error) {
	if l.gone {
		return
	}
	l.gone = true
	if !l.isLocal || l.hasRemote { // else the peer's answer is still to come and must find it
		l.forgetName()
	}
	if l.relayed {
		l.dropRelayed(why)
		return
	}
	h := l.session.conn.handler
	if r := l.run; r != nil && l.role == RoleReceiver {
		if d := l.incoming; d == &r.scratch {
			l.incoming = nil
			h.InDropped(d)
		}
		for l.unsettled.count > 0 {
			d := l.session.unsettledIn.at(l.unsettled.first).value
			l.forgetIn(d)
			h.InDropped(d)
			l.session.conn.putIn(d)
		}
	}
	l.incoming = nil
	if d := l.out; d != nil {
		l.endOut()
		if d.settled { // a pre-settled delivery is not in the unsettled list
			d.link = nil
			h.OutDropped(d, true)
		}
	}
	for l.role == RoleSender && l.unsettled.count > 0 {
		d := l.session.unsettledOut.at(l.unsettled.first).value
		l.forgetOut(d)
		h.OutDropped(d, true)
	}
	h.Detached(l, why)
}

// Grant sets the receiving link's credit: the number of further messages that its sender may send now.
func (l *Link) Grant(credit uint32) {
	if l.gone || (l.credit == credit && !l.drain) {
		return
	}
	l.setCredit(credit)
	l.drain = false
	l.touchFlow()
}

func (l *Link) setCredit(credit uint32) {
	l.credit = credit
	if limit := l.deliveryCount + credit; int32(limit-l.granted) > 0 {
		l.granted = limit
	}
}

// Draining reports whether the receiver has asked for the credit of a sending link to be used up.
func (l *Link) Draining() bool { return l.drain }

// HoldDrain keeps the receiver's drain from ending, because more is about to be sent. Call Resume after the hold.
func (l *Link) HoldDrain(held bool) { l.drainHeld = held }

// Drain asks the sender to use the credit up or give it back; Flow reports when it has.
func (l *Link) Drain() {
	if l.gone {
		return
	}
	l.drain = true
	l.touchFlow()
}

func (l *Link) touchFlow() {
	l.session.touch()
	if !l.wantFlow {
		l.wantFlow = true
		l.session.flowLinks = append(l.session.flowLinks, l)
	}
}

// handleFlow handles the link part of a flow (2.6.7). It reports whether the flow was answered, in
// which case no echo may follow: a second flow would cancel the drain flag of the first.
func (l *Link) handleFlow(f *wire.Flow) (answered bool) {
	if l.relayed {
		l.relayFlow(f)
		return true
	}
	if l.role == RoleReceiver {
		had := l.credit
		if f.HasDeliveryCount {
			used := f.DeliveryCount - l.deliveryCount
			if used != 0 && used <= l.credit { // the sender gave credit back without using it
				l.deliveryCount = f.DeliveryCount
				l.credit -= used
			}
		}
		if l.credit == 0 && (l.drain || had > 0 || f.Available > 0) {
			l.drain = false
			l.session.conn.handler.Flow(l)
		}
		return false
	}
	l.takeCredit(f)
	if !l.answered || l.isStalled {
		return false // Link.Resume or Conn.resume serves it later
	}
	if c := l.session.conn; l.out == nil {
		c.flowFor = l
		c.handler.Flow(l)
		c.flowFor = nil
	}
	return l.finishDrain()
}

// FlowProperties returns the properties of the flow frame for which Handler.Flow is being called on a sending link.
// At any other time it returns nil.
func (l *Link) FlowProperties() wire.Map {
	if c := l.session.conn; c.flowFor == l {
		return c.flow.Properties
	}
	return nil
}

// takeCredit takes the credit and the drain flag from a receiver's flow.
func (l *Link) takeCredit(f *wire.Flow) {
	if f.HasLinkCredit {
		seen := uint32(0) // the receiver had not seen our attach: initial-delivery-count, ours is always 0
		if f.HasDeliveryCount {
			seen = f.DeliveryCount
		}
		l.credit = f.LinkCredit - min(f.LinkCredit, l.deliveryCount-seen)
	}
	l.drain = f.Drain
}

// finishDrain completes a drain by giving back the credit for which there is nothing to send
// (2.6.7). It reports whether it sent a flow.
func (l *Link) finishDrain() bool {
	if !l.drain || l.gone || l.out != nil || l.isStalled || l.drainHeld {
		return false
	}
	l.deliveryCount += l.credit
	l.credit = 0
	l.touchFlow()
	l.session.flush()
	l.drain = false
	return true
}
