package engine

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// dispositions batches consecutive deliveries with the same outcome, so that one frame reports them
// all (AMQP 1.0 part 2, 2.7.6).
type dispositions struct {
	active  bool
	settled bool
	kind    wire.StateKind
	first   uint32
	last    uint32
}

// add notes one delivery's outcome. Outcomes with a body (raw) are written at once, after what was held back.
func (p *dispositions) add(s *Session, asReceiver bool, id uint32, kind wire.StateKind, raw []byte, settled bool) {
	if p.active && raw == nil && p.kind == kind && p.settled == settled {
		if id == p.last+1 {
			p.last = id
			return
		}
		if id == p.first-1 {
			p.first = id
			return
		}
	}
	p.flush(s, asReceiver)
	if raw != nil {
		writeDisposition(s, asReceiver, id, id, raw, settled)
		return
	}
	*p = dispositions{active: true, settled: settled, kind: kind, first: id, last: id}
	s.touch()
}

func (p *dispositions) flush(s *Session, asReceiver bool) {
	if !p.active {
		return
	}
	p.active = false
	writeDisposition(s, asReceiver, p.first, p.last, simpleState(p.kind), p.settled)
}

// The encodings of the two outcomes without a body. They must not be modified.
var (
	acceptedState = []byte(wire.EncodedAccepted)
	releasedState = []byte(wire.EncodedReleased)
)

// simpleState encodes an outcome without a body; nil for none.
func simpleState(k wire.StateKind) []byte {
	switch k {
	case wire.Accepted:
		return acceptedState
	case wire.Released:
		return releasedState
	}
	return nil
}

func writeDisposition(s *Session, asReceiver bool, first, last uint32, state []byte, settled bool) {
	d := wire.Disposition{Role: wire.Role(asReceiver), First: first, Last: last, Settled: settled, State: state}
	buf, start := wire.BeginFrame(s.conn.out.buf, wire.FrameAMQP, s.local)
	if len(state) == 0 { // rhea takes the null of a padded frame for an outcome that it does not know.
		s.conn.out.buf = wire.EndFrame(d.Append(buf), start)
		return
	}
	buf = s.conn.endPerformative(d.Append(buf), start)
	// The state is too large for the peer's frames, so send only its kind and condition.
	if uint32(len(buf)-start) > s.conn.peerMaxFrame {
		d.State = shortened(state)
		buf, start = wire.BeginFrame(buf[:start], wire.FrameAMQP, s.local)
		buf = s.conn.endPerformative(d.Append(buf), start)
	}
	s.conn.out.buf = buf
}

// shortened returns an encoded state without its description and maps.
func shortened(state []byte) []byte {
	var st wire.State
	if st.Parse(state) != nil {
		return nil
	}
	st.Annotations = nil
	if st.Error != nil {
		st.Error = &wire.Error{Condition: st.Error.Condition}
	}
	return st.Append(nil)
}

// handleDisposition handles the peer's disposition of a range of deliveries. Its work is bounded by
// the number of our unsettled deliveries, not by the range.
func (c *Conn) handleDisposition(ch uint16, body []byte) error {
	var d wire.Disposition
	if _, err := d.Parse(body); err != nil {
		return decodeErr("disposition", err)
	}
	if c.cfg.HasLoginExpired != nil && c.showsExpiry(rejectionIn(d.State)) {
		return ErrLoginExpired // This also holds if the session has ended.
	}
	s, err := c.known(ch, "disposition")
	if s == nil {
		return err
	}
	if int32(d.Last-d.First) < 0 {
		return sessionErr(wire.CondInvalidField, "disposition: last %d is before first %d", d.Last, d.First)
	}
	kind := wire.PeekState(d.State)
	switch {
	case d.Role == RoleReceiver && (d.Settled || terminal(kind)):
		s.unsettledOut.each(d.First, d.Last, func(id uint32, out *OutDelivery) {
			s.lookAhead(id)
			if l := out.link; l.relayed {
				l.relayReceiverState(out, &d)
			} else {
				s.outcome(out, kind, &d)
			}
		})
	case d.Role == RoleReceiver:
		c.progress(s, &d, kind) // nothing is decided yet
	case d.Settled || kind == wire.Released || d.Last-d.First < maxProgress:
		s.unsettledIn.each(d.First, d.Last, func(_ uint32, in *InDelivery) {
			switch {
			case in.relayed:
				in.link.relaySenderState(in, &d)
			case d.Settled:
				s.remoteSettled(in, d.State)
			case kind == wire.Released:
				c.reportTakenBack(in)
			}
		})
	}
	return nil
}

func (c *Conn) reportTakenBack(d *InDelivery) {
	if h, ok := c.handler.(QueueConsumer); ok && !d.outcome && d != d.link.incoming {
		h.TakenBack(d)
	}
}

// GiveBack settles a delivery that its sender has taken back. A flow follows the disposition, because
// RabbitMQ 4.3 otherwise leaves the link's credit unused.
func (d *InDelivery) GiveBack() {
	d.link.touchFlow()
	d.SettleAs(wire.Released)
}

// maxProgress limits the range of an unsettled disposition without an outcome. Such a state
// describes a position in one message, and a peer could repeat it without end.
const maxProgress = 16

// progress passes on how much the receiver has.
func (c *Conn) progress(s *Session, d *wire.Disposition, kind wire.StateKind) {
	if kind != wire.Received || d.Last-d.First >= maxProgress {
		return
	}
	h, _ := c.handler.(Progress)
	s.unsettledOut.each(d.First, d.Last, func(_ uint32, out *OutDelivery) {
		if l := out.link; l.relayed {
			l.relayReceiverState(out, d)
		} else if h != nil {
			h.Received(out, d.State)
		}
	})
}

// lookAhead prefetches the deliveries that are likely to be settled soon after id, and their links.
// They were sent a while ago, so with many in flight they are no longer in the CPU cache.
func (s *Session) lookAhead(id uint32) {
	const around = 112 // a delivery is embedded in a struct that its owner reads next
	w := &s.unsettledOut
	prefetch.Bytes(w.ring[(id+12)&w.mask()].value, around)
	if s.held == 1 { // The only link is in the cache.
		return
	}
	if d := w.ring[(id+6)&w.mask()].value; d != nil {
		prefetch.Start(d.link)
	}
}

func terminal(k wire.StateKind) bool { return k != wire.StateNone && k != wire.Received }

// outcome ends a delivery that we sent. If the receiver left it unsettled (mode second), we settle
// it.
func (s *Session) outcome(d *OutDelivery, kind wire.StateKind, said *wire.Disposition) {
	d.link.forgetOut(d)
	if !said.Settled {
		s.asSend.add(s, false, d.id, kind, withBody(kind, said.State), true)
	}
	s.conn.handler.Settled(d, kind, said.State)
}

// withBody returns raw, or nil for an outcome that can be encoded from its kind alone.
func withBody(kind wire.StateKind, raw []byte) []byte {
	if kind == wire.Accepted || kind == wire.Released {
		return nil
	}
	return raw
}

func (s *Session) remoteSettled(d *InDelivery, state []byte) {
	l := d.link
	if d == l.incoming { // settled before its last frame, so the remaining frames count as settled too
		d.Settled = true
		return
	}
	l.forgetIn(d)
	s.conn.handler.RemoteSettled(d, state)
	s.conn.putIn(d)
}
