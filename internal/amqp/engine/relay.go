package engine

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A relayed link is one whose frames are passed to a link of another connection. For such a link the
// engine keeps handles, ids, windows and counts, and decides nothing: it answers no flow and no detach,
// and settles no delivery. Its events go to its Relay instead of the Handler.

// Relay owns a relayed link. Its methods run under the connection's lock, and their arguments are
// valid only until they return, except for the attach.
type Relay interface {
	// HandleAttach handles the peer's answer to Session.AttachRelayed.
	HandleAttach(*wire.Attach)

	// HandleFlow handles a flow. The link's Credit and Draining already reflect it.
	HandleFlow(*wire.Flow)

	// HandleTransfer handles a frame of a delivery. A delivery that is settled at its last frame
	// must not be kept.
	HandleTransfer(d *InDelivery, t *wire.Transfer, payload []byte)

	// HandleSenderState and HandleReceiverState handle a disposition. A settled delivery has ended,
	// unless more of its frames are to come.
	HandleSenderState(d *InDelivery, state []byte, settled bool)
	HandleReceiverState(d *OutDelivery, state []byte, settled bool)

	// HandleDetach handles the peer's detach. Unless that is an answer, the link lives until
	// SendDetach.
	HandleDetach(*wire.Detach)

	// Resume reports that the window and the output have space again, after SendPart found none.
	Resume()

	// InDropped and OutDropped report the unsettled deliveries of a link that is gone, and Dropped
	// then reports the link. err is not nil if the engine has detached it for a protocol error.
	InDropped(*InDelivery)
	OutDropped(*OutDelivery)
	Dropped(err error)
}

// Claimer decides which links of an accepted connection are relayed. It does so by calling
// Link.SetRelay.
type Claimer interface {
	// ClaimLink sees a link before the Handler, and reports whether it has relayed or refused it.
	ClaimLink(*Link) bool

	// ClaimTransfer sees the first frame of each delivery on a link that is not relayed. If it
	// relays the link, that delivery belongs to the Relay, and earlier deliveries stay with the
	// Handler. If it returns false, it is not asked about the transfers that follow at once.
	ClaimTransfer(l *Link, t *wire.Transfer, payload []byte) (mayClaimNext bool)
}

// SetRelay makes the link relayed. A sending link must have no delivery in progress.
func (l *Link) SetRelay(r Relay) {
	l.relayed = true
	l.running().relay = r
	l.Context = r
	if l.role == RoleSender {
		l.granted = l.deliveryCount + l.credit
	}
}

// AttachRelayed attaches a relayed link. It sets the handle and the delivery count of a.
func (s *Session) AttachRelayed(a *wire.Attach, r Relay) (*Link, error) {
	a.InitialDeliveryCount = 0
	a.HasInitialDeliveryCount = a.Role == RoleSender
	l, err := s.attach(a)
	if err == nil {
		l.SetRelay(r)
	}
	return l, err
}

// HasLink reports whether a link of our role has the name.
func (s *Session) HasLink(name string, role wire.Role) bool { return s.namesOf(role).Get(name) != nil }

// HasLink reports whether a link of our role has the name in any session.
func (c *Conn) HasLink(name string, role wire.Role) bool {
	for _, s := range c.byLocal.All {
		if s.HasLink(name, role) {
			return true
		}
	}
	return false
}

// AnswerRelayed answers the peer's attach with a, whose name, handle, role and delivery count it sets.
// It returns false, and sends nothing, if a is too large for the peer's frames.
func (l *Link) AnswerRelayed(a *wire.Attach) bool {
	a.Name = l.name
	a.Handle = l.handle
	a.Role = l.role
	a.InitialDeliveryCount = 0
	a.HasInitialDeliveryCount = l.role == RoleSender
	if limit := l.session.conn.cfg.MaxMessageSize; limit > 0 && (a.MaxMessageSize == 0 || a.MaxMessageSize > limit) {
		a.MaxMessageSize = limit
	}
	if l.gone || l.decided || !l.session.conn.IsOpen() {
		return true
	}
	if !l.session.conn.sendIfFits(l.session.local, a.Append) {
		return false
	}
	l.decided = true
	l.answered = true
	l.peer = nil
	if l.role == RoleReceiver {
		// Azure's Python SDKs send as soon as their attach is answered. A broker has given credit by
		// then, but its flow may not have reached us. So the first delivery needs no credit.
		l.granted = l.deliveryCount + max(l.credit, 1)
	}
	return true
}

// IsUsable reports whether a relayed link may carry transfers and flows.
func (l *Link) IsUsable() bool { return l.maySend() && !l.peerDetached }

// maySend is like IsUsable, but stays true until we have answered the peer's detach, since
// transfers may cross a detach.
func (l *Link) maySend() bool {
	return l.answered && l.hasRemote && !l.gone && !l.closing && l.session.conn.phase == phaseOpened
}

// MayFlow is IsUsable for flows alone, which may follow our attach before it has an answer.
func (l *Link) MayFlow() bool {
	return l.answered && !l.gone && !l.closing && !l.peerDetached && l.session.conn.phase == phaseOpened
}

// HadCredit reports whether the receiver has at any time given credit for the next delivery. The
// receiver must accept such a delivery, which may have been in transit when it lowered its credit
// (2.6.7).
func (l *Link) HadCredit() bool { return int32(l.granted-l.deliveryCount) > 0 }

// HasLostCredit reports whether the receiver has taken credit back, and not given it again.
func (l *Link) HasLostCredit() bool { return int32(l.granted-l.deliveryCount-l.credit) > 0 }

// SendFlow sends the state of a link at once. It takes available, echo and the properties from extra.
func (l *Link) SendFlow(extra *wire.Flow) {
	if !l.MayFlow() {
		return
	}
	l.wantFlow = false
	l.session.flush()
	l.session.sendFlow(l, extra)
}

// SetCredit sets the credit and the drain flag of a relayed receiving link. They go out with the
// next flush, or before the session's next relayed transfer.
func (l *Link) SetCredit(credit uint32, drain bool) {
	if l.MayFlow() && (l.credit != credit || l.drain != drain) {
		l.setCredit(credit)
		l.drain = drain
		l.touchFlow()
	}
}

// FinishDrain completes a drain on a relayed sending link. It uses up the remaining credit, and
// sends a flow.
func (l *Link) FinishDrain(extra *wire.Flow) {
	l.deliveryCount += l.credit
	l.credit = 0
	l.granted = l.deliveryCount
	l.SendFlow(extra)
	l.drain = false
}

// relayFlow handles the link part of a flow for a relayed link.
func (l *Link) relayFlow(f *wire.Flow) {
	switch {
	case l.role == RoleSender:
		l.takeCredit(f)
		l.setCredit(l.credit)
	case f.HasDeliveryCount && int32(f.DeliveryCount-l.deliveryCount) > 0: // The sender gave credit back.
		l.credit -= min(l.credit, f.DeliveryCount-l.deliveryCount)
		l.deliveryCount = f.DeliveryCount
	}
	l.run.relay.HandleFlow(f)
}

// relayTransfer handles a transfer frame for a relayed link.
func (l *Link) relayTransfer(t *wire.Transfer, payload []byte) *LinkError {
	d := l.incoming
	switch {
	case d == nil && (!l.answered || !l.HadCredit()):
		return linkErr(wire.CondTransferLimitExceeded, "transfer without credit")
	case len(t.Tag) > wire.MaxTagSize:
		return linkErr(wire.CondInvalidField, "transfer: a delivery-tag has at most 32 bytes")
	case d == nil:
		l.deliveryCount++
		l.credit -= min(l.credit, 1)
		l.run.size = 0
		d = l.begin(t)
		d.relayed = true
	case t.HasDeliveryID && t.DeliveryID != d.ID:
		return linkErr(wire.CondInvalidField, "transfer: delivery-id %d inside delivery %d", t.DeliveryID, d.ID)
	}
	l.run.size += uint64(len(payload))
	if limit := l.session.conn.cfg.MaxMessageSize; limit > 0 && l.run.size > limit {
		return linkErr(wire.CondMessageSizeExceeded, "message of more than %d bytes", limit)
	}
	d.Settled = d.Settled || t.Settled || t.Aborted
	isLast := !t.More || t.Aborted
	if isLast {
		l.incoming = nil
	}
	l.run.relay.HandleTransfer(d, t, payload)
	if l.gone {
		l.discard(t)
		return nil
	}
	d.First = false
	if isLast && d.Settled && d.link != nil {
		l.overIn(d)
	}
	return nil
}

// SendPart sends a frame that arrived on another link, as one frame or several. The first part of a
// delivery uses one credit, which the caller must have checked. It returns how many bytes of the
// payload were sent. If the frame could not be sent completely, done is false, and Relay.Resume
// reports when to continue.
func (l *Link) SendPart(d *OutDelivery, t *wire.Transfer, payload []byte) (n int, done bool) {
	s := l.session
	c := l.session.conn
	f := &l.session.conn.sendFrame
	for l.maySend() {
		if l.isStalled || s.remoteWindow == 0 || !c.hasRoom() {
			l.stall()
			break
		}
		if s.isDirty { // A transfer must not overtake a pending flow.
			s.flush()
		}
		*f = *t
		f.Handle = l.handle
		f.DeliveryID = s.nextDelivery
		f.HasDeliveryID = l.out == nil
		if len(f.State) > c.frameRoom/2 {
			f.State = shortened(f.State)
		}
		if l.out == nil {
			l.beginPart(d, t.Settled)
		} else {
			f.Tag = nil
			f.HasTag = false
			f.HasMessageFormat = false
		}
		k := min(len(payload)-n, c.frameRoom-len(f.Tag)-len(f.State))
		if t.Aborted {
			k = 0
			n = len(payload)
		}
		f.More = t.More || n+k < len(payload)
		buf := append(c.appendTransferHeader(s.local, f), payload[n:n+k]...)
		c.out.buf = wire.EndFrame(buf, len(c.out.buf))
		s.setRemoteWindow(s.remoteWindow - 1)
		s.nextOut++
		n += k
		if n == len(payload) {
			l.endPart(d, t)
			return n, true
		}
	}
	return n, false
}

func (l *Link) beginPart(d *OutDelivery, settled bool) {
	s := l.session
	d.link = l
	d.id = s.nextDelivery
	d.settled = settled
	s.nextDelivery++
	l.deliveryCount++
	l.credit -= min(l.credit, 1)
	l.out = d
	if !settled {
		s.unsettledOut.add(d.id, d, &l.unsettled)
	}
}

func (l *Link) endPart(d *OutDelivery, t *wire.Transfer) {
	if (t.Settled || t.Aborted) && d.link != nil {
		l.forgetPart(d)
	}
	if !t.More || t.Aborted {
		l.out = nil
	}
}

// forgetPart removes a relayed delivery from the unsettled list. Its remaining frames are still
// sent.
func (l *Link) forgetPart(d *OutDelivery) {
	if !d.settled {
		l.session.unsettledOut.remove(d.id, &l.unsettled)
	}
	d.link = nil
}

// SendState sends an encoded state to the sender of a relayed delivery. If settled is true, d must
// not be kept, unless more of its frames are to come.
func (d *InDelivery) SendState(state []byte, settled bool) {
	l := d.link
	if l == nil || d.Settled {
		return
	}
	isMisleading := len(state) == 0 && l.peerDetached && l.session.isGoAMQP // See abandoned.go.
	if l.session.conn.phase == phaseOpened && !isMisleading {
		kind := wire.PeekState(state)
		l.session.asRecv.add(l.session, true, d.ID, kind, withBody(kind, state), settled)
	}
	d.Settled = settled
	if settled && d != l.incoming {
		l.overIn(d)
	}
}

// SendState sends an encoded state to the receiver of a relayed delivery.
func (d *OutDelivery) SendState(state []byte, settled bool) {
	l := d.link
	if l == nil {
		return
	}
	if l.session.conn.phase == phaseOpened {
		kind := wire.PeekState(state)
		l.session.asSend.add(l.session, false, d.id, kind, withBody(kind, state), settled)
	}
	if settled {
		l.forgetPart(d)
	}
}

func (l *Link) relayReceiverState(d *OutDelivery, f *wire.Disposition) {
	if f.Settled {
		l.forgetPart(d)
	}
	l.run.relay.HandleReceiverState(d, f.State, f.Settled)
}

func (l *Link) relaySenderState(d *InDelivery, f *wire.Disposition) {
	if d.Settled {
		return
	}
	d.Settled = f.Settled
	l.run.relay.HandleSenderState(d, f.State, f.Settled)
	if f.Settled && d != l.incoming && d.link != nil {
		l.overIn(d)
	}
}

// SendDetach detaches a relayed link, or answers the peer's detach. Deliveries and their states still
// arrive until both ends have detached.
func (l *Link) SendDetach(closed bool, e *wire.Error) {
	if l.gone || l.closing {
		return
	}
	if !l.decided {
		l.AnswerRelayed(l.refusal())
	}
	l.session.flush()
	l.closing = true
	if c := l.session.conn; c.IsOpen() {
		c.sendWithError(l.session.local, e, func(e *wire.Error, dst []byte) []byte {
			return (&wire.Detach{Handle: l.handle, Closed: closed, Error: e}).Append(dst)
		})
	}
	if l.hasRemote {
		l.forgetName()
	}
	if l.peerDetached {
		l.drop(nil)
		l.freeHandle()
	}
}

// refusal returns the attach that refuses the link, and that a detach must follow (2.6.3).
func (l *Link) refusal() *wire.Attach {
	a := &wire.Attach{SndSettleMode: l.sndMode, RcvSettleMode: l.rcvMode}
	if l.role == RoleSender {
		a.Target = l.peer.Target
	} else {
		a.Source = l.peer.Source
	}
	return a
}

// relayDetach handles the peer's detach of a relayed link.
func (l *Link) relayDetach(d *wire.Detach) {
	isAnswer := l.closing
	l.peerDetached = true
	l.run.relay.HandleDetach(d)
	if isAnswer {
		l.drop(nil)
		l.freeHandle()
	}
}

// dropRelayed is drop for a relayed link.
func (l *Link) dropRelayed(why error) {
	r := l.run.relay
	c := l.session.conn
	if d := l.incoming; d == &l.run.scratch {
		r.InDropped(d)
	}
	l.incoming = nil
	l.out = nil
	for l.role == RoleReceiver && l.unsettled.count > 0 {
		d := l.session.unsettledIn.at(l.unsettled.first).value
		l.forgetIn(d)
		if d.relayed {
			r.InDropped(d)
		} else {
			c.handler.InDropped(d)
		}
		c.putIn(d)
	}
	for l.role == RoleSender && l.unsettled.count > 0 {
		d := l.session.unsettledOut.at(l.unsettled.first).value
		l.forgetPart(d)
		r.OutDropped(d)
	}
	r.Dropped(why)
}
