package engine

import (
	"encoding/binary"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// OutDelivery is a delivery to the peer. The caller owns its memory, and may reuse it when the
// delivery has ended. A pre-settled delivery ends when Send returns Complete, or at Handler.Sent if
// Send returned Partial. Any other delivery ends at Handler.Settled or Handler.OutDropped.
type OutDelivery struct {
	Context any // the caller's own

	link       *Link
	id         uint32
	settled    bool
	isRecalled bool
}

// Link returns the delivery's link. It is nil before Send, and after the delivery has ended.
func (d *OutDelivery) Link() *Link { return d.link }

// SendResult says what became of a Send.
type SendResult uint8

// The results of Send.
const (
	// Refused means that nothing was sent, for lack of credit, window or output capacity. Flow
	// reports when to try again.
	Refused SendResult = iota
	// Partial means that sending has begun. The rest follows as window and output capacity allow.
	Partial
	// Complete means that the whole message is encoded.
	Complete
)

// CanSend reports whether the link is ready for Send. Send may still be refused for lack of window
// or output capacity.
func (l *Link) CanSend() bool {
	return l.credit > 0 && l.out == nil && !l.isStalled && l.answered && !l.gone && !l.isTruncated
}

// Fits reports whether a message of n bytes fits in one frame, so that Send never returns Partial
// for it.
func (l *Link) Fits(n int) bool { return n <= l.session.conn.frameRoom }

// Send sends a message that consists of head followed by body. settled says that no outcome is
// wanted; the caller must obey a settle mode that the receiver asked for (see Link.SenderMode).
// head and body must not change until the delivery is completely encoded. A caller that may resend
// the message must keep body until the delivery has ended.
//
// A refused Send changes nothing, except that Flow will be called if the link had credit but lacked
// window or output capacity.
//
//go:noinline
func (l *Link) Send(d *OutDelivery, settled bool, format uint32, head, body []byte) SendResult {
	if !l.beginSend(d, settled) {
		return Refused
	}
	s := l.session
	c := s.conn
	if format != 0 || !l.Fits(len(head)+len(body)) || c.cfg.AllFields {
		return l.sendInFrames(d, format, outRun{parts: [2][]byte{head, body}})
	}
	s.remoteWindow--
	s.nextOut++
	if settled {
		d.link = nil
	}
	start := len(c.out.buf)
	c.out.buf = wire.AppendDelivery(c.out.buf, s.local, l.handle, d.id, settled, head, body)
	c.out.prefetchAfter(start)
	return Complete
}

// beginSend gives a delivery its id and its credit, and reports whether the link can send it now.
func (l *Link) beginSend(d *OutDelivery, settled bool) bool {
	s := l.session
	c := s.conn
	if !l.CanSend() || c.phase >= phaseClosing { // No frame may follow the close (AMQP 1.0 part 2, 2.4.3).
		return false
	}
	if s.remoteWindow == 0 || !c.hasRoom() {
		l.stall()
		return false
	}
	d.id = s.nextDelivery
	d.settled = settled
	d.isRecalled = false
	d.link = l
	s.nextDelivery++
	l.credit--
	l.deliveryCount++
	if !settled {
		s.unsettledOut.add(d.id, d, &l.unsettled)
	}
	return true
}

// sendInFrames sends as much of a delivery that was begun as the window and the output's capacity allow.
func (l *Link) sendInFrames(d *OutDelivery, format uint32, r outRun) SendResult {
	c := l.session.conn
	binary.BigEndian.PutUint32(c.tag[:], d.id)
	c.sendFrame = wire.Transfer{
		Handle: l.handle, DeliveryID: d.id, HasDeliveryID: true, Tag: c.tag[:], HasTag: true,
		MessageFormat: format, HasMessageFormat: true, Settled: d.settled, HasSettled: d.settled,
	}
	l.beginOut(d, r)
	if l.pushFrames(d, true) {
		l.endOut()
		return Complete
	}
	if !l.isDry {
		l.stall()
	}
	return Partial
}

// beginOut makes d the delivery that the link sends in several frames. endOut frees the link for
// the next delivery.
func (l *Link) beginOut(d *OutDelivery, r outRun) {
	l.out = d
	l.running().left = r
}

func (l *Link) endOut() {
	l.out = nil
	l.run.left = outRun{}
}

// frameOverhead is the most bytes that our transfer frames need beyond their payload, for the frame
// header and the performative.
const frameOverhead = 64

// stall records that the link waits for window or output capacity.
func (l *Link) stall() {
	if !l.isStalled {
		l.isStalled = true
		l.session.conn.stalled = append(l.session.conn.stalled, l)
	}
}

// continueSending resumes the link after window or output capacity has become available.
func (l *Link) continueSending() {
	if l.gone {
		return
	}
	if l.session.remoteWindow == 0 {
		l.stall()
		return
	}
	if l.relayed {
		l.run.relay.Resume()
		return
	}
	if l.abortDue {
		l.abortDue = false
		l.sendAbort()
	}
	if d := l.out; d != nil {
		if !l.pushFrames(d, false) {
			if !l.isDry {
				l.stall()
			}
			return
		}
		l.endOut()
		l.session.conn.handler.Sent(d)
	}
	if !l.gone && !l.isStalled {
		l.session.conn.handler.Flow(l)
		l.finishDrain()
	}
}

// forgetOut removes a delivery from the unsettled list. If it is partly sent, it is aborted
// (2.7.5).
func (l *Link) forgetOut(d *OutDelivery) {
	l.session.unsettledOut.remove(d.id, &l.unsettled)
	d.link = nil
	if l.out == d {
		l.endOut()
		if !l.gone {
			l.sendAbort()
		}
	}
}

// sendAbort aborts the partly sent delivery, at once or when the session window opens.
func (l *Link) sendAbort() {
	l.isDry = false
	if l.neverAborts {
		l.isTruncated = true
		l.session.conn.truncated = append(l.session.conn.truncated, l)
		return
	}
	if l.session.remoteWindow == 0 {
		l.abortDue = true
		l.stall()
		return
	}
	l.session.nextOut++
	l.session.remoteWindow--
	t := wire.Transfer{Handle: l.handle, Aborted: true}
	l.session.conn.sendPerformative(l.session.local, t.Append)
}

// Settle ends a delivery that the receiver has not answered. It settles the delivery (2.6.12), or
// aborts it if it is not completely sent. The handler is not notified.
func (d *OutDelivery) Settle() {
	l := d.link
	if l == nil || d.settled || l.out == d {
		d.Abort()
		return
	}
	id := d.id
	l.forgetOut(d)
	l.session.asSend.add(l.session, false, id, wire.StateNone, nil, true)
}

// Recall asks the receiver, once, to give back a whole delivery that it has not answered. It sends the state
// released without settling: see QueueConsumer. The receiver's outcome still ends the delivery. Recall
// reports whether it has asked.
func (d *OutDelivery) Recall() bool {
	l := d.link
	if l == nil || !l.Whole(d) || d.isRecalled {
		return false
	}
	d.isRecalled = true
	l.session.asSend.add(l.session, false, d.id, wire.Released, nil, false)
	return true
}

// Whole reports whether a delivery on the link is completely encoded.
func (l *Link) Whole(d *OutDelivery) bool { return l.out != d }

// Unsettled calls f with every delivery on the link that has no outcome, the oldest first. f must not end any.
func (l *Link) Unsettled(f func(*OutDelivery)) {
	if l.role == RoleSender {
		l.session.unsettledOut.of(&l.unsettled, f)
	}
}

// Abort withdraws a delivery from the link, and sends an abort if it is partly sent. The handler is
// not notified.
func (d *OutDelivery) Abort() {
	l := d.link
	if l == nil {
		return
	}
	if !d.settled {
		l.forgetOut(d)
		return
	}
	if l.out == d {
		l.endOut()
		d.link = nil
		if !l.gone {
			l.sendAbort()
		}
	}
}
