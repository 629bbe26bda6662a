package engine

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// InDelivery is a delivery that the peer sends. The handler keeps an unsettled delivery, and
// answers it with Settle.
type InDelivery struct {
	Context any    // the handler's own
	ID      uint32 // delivery-id
	Format  uint32 // message-format
	Settled bool   // the sender has settled it: no answer is wanted
	First   bool   // inside Transfer: this is the first part

	outcome bool // our outcome was sent; in mode second, the sender has yet to settle
	relayed bool // the delivery belongs to the link's Relay
	link    *Link
}

// Link returns the delivery's link, or nil when the delivery has ended.
func (d *InDelivery) Link() *Link { return d.link }

func (c *Conn) getIn() *InDelivery {
	n := len(c.freeIn)
	if n == 0 {
		return &InDelivery{}
	}
	d := c.freeIn[n-1]
	c.freeIn = c.freeIn[:n-1]
	if n >= 3 {
		prefetch.Start(c.freeIn[n-3])
	}
	return d
}

func (c *Conn) putIn(d *InDelivery) {
	*d = InDelivery{}
	if len(c.freeIn) < 4096 {
		c.freeIn = append(c.freeIn, d)
	}
}

// handleTransfer handles one transfer frame (AMQP 1.0 part 2, 2.7.5).
//
//go:noinline
func (c *Conn) handleTransfer(ch uint16, body []byte) error {
	t := &c.transfer
	payload, err := t.Parse(body)
	if err != nil {
		return decodeErr("transfer", err)
	}
	s, err := c.known(ch, "transfer")
	if s == nil {
		return err
	}
	if s.nextIn == s.most {
		return sessionErr(wire.CondWindowViolation, "transfer beyond the incoming window of %d", c.cfg.Window)
	}
	s.nextIn++
	if s.opens() {
		s.wantFlow = true
		s.touch()
	}
	l := s.byHandle.get(t.Handle)
	if l == nil {
		return sessionErr(wire.CondUnattachedHandle, "transfer on handle %d, which is not attached", t.Handle)
	}
	if l.incoming == nil && !l.skipping {
		// Check the sequence even on a link that is detaching, because delivery ids belong to the
		// session.
		if err := s.checkDeliveryID(t); err != nil {
			return err
		}
	}
	if l.gone {
		l.discard(t)
		return nil
	}
	if err := l.handleTransfer(t, payload); err != nil {
		c.endTransfers()
		l.Refuse(err)
		l.discard(t)
	}
	return nil
}

// discard keeps track of where a delivery ends on a link that is gone, so that ids stay in step.
func (l *Link) discard(t *wire.Transfer) {
	if t.More && !t.Aborted {
		l.incoming = &l.running().scratch
	} else {
		l.incoming = nil
	}
}

// maxSkippedIDs bounds the delivery-ids that a session may leave out in all. Ids wrap around, so without a
// bound a few jumps would reach the id of an unsettled delivery.
const maxSkippedIDs = 1 << 30

// checkDeliveryID checks that the first transfer of a delivery has a later delivery-id than the one
// before it. It should be the very next (2.6.12), but go-amqp uses up an id when a Send is cancelled.
func (s *Session) checkDeliveryID(t *wire.Transfer) error {
	if !t.HasDeliveryID {
		return sessionErr(wire.CondInvalidField, "transfer: the first of a delivery has no delivery-id")
	}
	if s.hasDelivery && t.DeliveryID != s.expectDelivery {
		skipped := t.DeliveryID - s.expectDelivery // An id that goes backwards skips nearly all.
		if skipped > maxSkippedIDs-s.skippedIDs {
			return sessionErr(wire.CondInvalidField, "transfer: delivery-id %d where %d is next", t.DeliveryID, s.expectDelivery)
		}
		s.skippedIDs += skipped
	}
	s.hasDelivery = true
	s.expectDelivery = t.DeliveryID + 1
	return nil
}

func (l *Link) handleTransfer(t *wire.Transfer, payload []byte) *LinkError {
	if l.role != RoleReceiver {
		return linkErr(wire.CondNotAllowed, "transfer from the receiving end")
	}
	if l.skipping {
		l.skipping = t.More && !t.Aborted
		return nil
	}
	c := l.session.conn
	d := l.incoming
	if !c.unclaimed && d == nil && !l.relayed && c.cfg.Claimer != nil {
		c.unclaimed = !c.cfg.Claimer.ClaimTransfer(l, t, payload)
		if l.gone {
			l.discard(t)
			return nil
		}
	}
	if l.relayed {
		return l.relayTransfer(t, payload)
	}
	if d == nil {
		if !l.answered || int32(l.granted-l.deliveryCount) <= 0 {
			return linkErr(wire.CondTransferLimitExceeded, "transfer without credit")
		}
		if len(t.Tag) > 32 || !t.HasTag {
			return linkErr(wire.CondInvalidField, "transfer: the first of a delivery needs a delivery-tag of 1 to 32 bytes")
		}
		// We cannot promise to roll the delivery back.
		if t.State != nil && wire.PeekState(t.State) == wire.Transactional {
			return linkErr(wire.CondTxnUnknownID, "transactions are not supported")
		}
		l.deliveryCount++
		if t.Resume {
			l.skip(t)
			return nil
		}
		if l.credit > 0 {
			l.credit--
		}
		l.running().size = 0
		d = l.begin(t)
	} else if t.HasDeliveryID && t.DeliveryID != d.ID {
		return linkErr(wire.CondInvalidField, "transfer: delivery-id %d inside delivery %d", t.DeliveryID, d.ID)
	}
	d.Settled = d.Settled || t.Settled
	if t.Aborted {
		l.incoming = nil
		if d.outcome {
			l.endAnswered(d)
			return nil
		}
		c.handler.Aborted(d)
		l.overIn(d)
		return nil
	}
	l.run.size += uint64(len(payload))
	if limit := c.cfg.MaxMessageSize; limit > 0 && l.run.size > limit {
		return linkErr(wire.CondMessageSizeExceeded, "message of more than %d bytes", limit)
	}
	if !t.More {
		l.incoming = nil
	}
	if d.outcome { // The delivery was answered before its last frame, so the rest is discarded.
		if !t.More && d.Settled {
			l.endAnswered(d)
		}
		return nil
	}
	c.handler.Transfer(d, payload, !t.More)
	if l.gone {
		l.discard(t)
		return nil
	}
	d.First = false
	if !t.More && d.Settled && d.link != nil {
		l.overIn(d)
	}
	return nil
}

// skip ignores a resumed delivery of an older link, for which we keep no state (2.7.5). Its credit
// is given back.
func (l *Link) skip(t *wire.Transfer) {
	l.skipping = t.More && !t.Aborted
	l.setCredit(l.credit)
	l.touchFlow()
}

// begin creates the record of a delivery. The handler never keeps a settled delivery, so that
// reuses the link's scratch record.
func (l *Link) begin(t *wire.Transfer) *InDelivery {
	var d *InDelivery
	if t.Settled {
		d = &l.run.scratch
		*d = InDelivery{}
	} else {
		d = l.session.conn.getIn()
		l.session.unsettledIn.add(t.DeliveryID, d, &l.unsettled)
	}
	d.ID = t.DeliveryID
	d.Format = t.MessageFormat
	d.First = true
	d.link = l
	l.incoming = d
	return d
}

// endAnswered ends a delivery that was answered before its last frame, and that its sender has
// settled.
func (l *Link) endAnswered(d *InDelivery) {
	if l.run != nil && d == &l.run.scratch {
		d.link = nil
		return
	}
	l.forgetIn(d)
	l.session.conn.handler.RemoteSettled(d, nil)
	l.session.conn.putIn(d)
}

// overIn releases the record of a finished delivery.
func (l *Link) overIn(d *InDelivery) {
	if d == &l.run.scratch {
		d.link = nil
		return
	}
	l.forgetIn(d)
	l.session.conn.putIn(d)
}

func (l *Link) forgetIn(d *InDelivery) {
	l.session.unsettledIn.remove(d.ID, &l.unsettled)
	d.link = nil
}

// SettleAs answers an unsettled delivery with a simple outcome: accepted or released.
func (d *InDelivery) SettleAs(kind wire.StateKind) { d.settle(kind, nil) }

// Settle answers an unsettled delivery with an outcome of any kind.
func (d *InDelivery) Settle(state *wire.State) {
	switch {
	case state.Kind == wire.Accepted || state.Kind == wire.Released:
		d.settle(state.Kind, nil)
	default:
		d.settle(state.Kind, state.Append(nil))
	}
}

// Progress sends the encoded state "received", which tells the sender how much has arrived. It
// sends nothing if the output is full, because no credit limits how often progress is reported.
func (d *InDelivery) Progress(state []byte) {
	if l := d.link; l != nil && !d.outcome && !l.gone && l.session.conn.out.pending() < l.session.conn.cfg.OutLimit {
		l.session.asRecv.add(l.session, true, d.ID, wire.Received, state, false)
	}
}

// settle writes the outcome, batched with equal outcomes of adjacent deliveries. In mode first it
// also settles the delivery. In mode second the sender settles later (2.6.12, 2.8.3).
//
//go:noinline
func (d *InDelivery) settle(kind wire.StateKind, raw []byte) {
	l := d.link
	if l == nil || d.outcome || l.gone {
		return
	}
	second := l.rcvMode == ReceiverSecond
	l.session.asRecv.add(l.session, true, d.ID, kind, raw, !second)
	if second {
		d.outcome = true
		return
	}
	if d == l.incoming { // The delivery is answered before its last frame, so the rest is discarded.
		l.incoming = &l.running().scratch
		*l.incoming = InDelivery{ID: d.ID, Settled: true, link: l, outcome: true}
	}
	l.forgetIn(d)
	l.session.conn.putIn(d)
}
