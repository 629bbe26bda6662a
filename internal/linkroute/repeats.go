package linkroute

import (
	"bytes"
	"cmp"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// After a renewal, a receiver's new far end may deliver messages of the old one again: those of an amqp.Overlap, or the
// amqp.Returns and amqp.Doubts of a queue. Until they have come, each message is collected whole, and is passed on
// only if it is new.

// headGrowth allows for the annotations that a broker adds to a message when it delivers that again.
const headGrowth = 64 << 10

func (l *link) expectsRepeats() bool {
	return l.overlap.IsRepeating() || l.returns.AreAwaited() || l.doubts.AreOpen()
}

// screen collects the frames of a message that may be a repeat. It returns them as one part when it is none.
func (far *farEnd) screen(in *engine.InDelivery, t *wire.Transfer, payload []byte) *part {
	if in.First {
		far.screened = &part{transfer: *t}
		far.screened.transfer.Tag, far.screened.transfer.State = bytes.Clone(t.Tag), bytes.Clone(t.State)
	}
	l, p := far.link, far.screened
	p.payload = append(p.payload, payload...)
	p.transfer.More, p.transfer.Aborted, p.transfer.Settled = t.More, t.Aborted, in.Settled
	if !p.isLast() && len(p.payload) <= l.ahead.Largest()+headGrowth {
		return nil
	}
	if far.screened = nil; t.More || t.Aborted || !far.takeRepeat(in, p.payload) {
		return p
	}
	far.repeats++
	l.move.changeover.overlap.Note(p.payload)
	l.pump()
	return nil
}

// takeRepeat reports whether the client has a message already.
func (far *farEnd) takeRepeat(in *engine.InDelivery, payload []byte) bool {
	l := far.link
	m, isReturn := l.returns.Take(payload)
	if !isReturn {
		outcome := wire.EncodedAccepted
		if !l.overlap.Repeats(payload) {
			outcome = l.doubts.Take(payload)
		}
		if outcome != "" {
			in.SendState([]byte(outcome), true)
		}
		return outcome != ""
	}
	if m.isAwaited = false; m.index < 0 && m.isWanted { // The client has given it back meanwhile.
		return false
	}
	if !in.Settled {
		if m.holdAgain(in, far); m.index < 0 {
			l.settleAgain(m)
		}
	}
	return true
}

// holdAgain has a far end's delivery wait for the last outcome of the message.
func (m *keptMessage) holdAgain(in *engine.InDelivery, far *farEnd) {
	m.again, m.unsettledAt, in.Context = in, far, m
	far.open++
	far.kept++
}

// settleAgain gives the broker the client's outcome by that delivery.
func (l *link) settleAgain(m *keptMessage) {
	if !m.isDecided {
		m.state = (&wire.State{Kind: wire.Released}).Append(nil)
	}
	if !consumes(wire.PeekState(m.state)) {
		m.unsettledAt.returned++
	} else if m.index >= 0 {
		l.noteDoubt(m, m.unsettledAt, m.state)
	}
	in := m.again
	m.forgetAgain()
	in.SendState(m.state, true)
}

// noteDoubt remembers a message that is consumed when its connection may be about to end.
func (l *link) noteDoubt(m *keptMessage, far *farEnd, outcome []byte) {
	if !far.isSubscription && l.isPastLastCall() {
		payload, _ := m.Read() // One that cannot be read is not recognised.
		l.doubts.Note(payload, cmp.Or(string(outcome), wire.EncodedAccepted))
	}
}

// forgetAgain lets go of the second delivery.
func (m *keptMessage) forgetAgain() {
	m.unsettledAt.open--
	m.unsettledAt.kept--
	m.again.Context, m.again = nil, nil
}

// loseAgain notes that in has been settled by its broker or dropped, if it is a second delivery.
func loseAgain(in *engine.InDelivery, isSettled bool) {
	if m, ok := in.Context.(*keptMessage); ok && m.again == in {
		if m.forgetAgain(); isSettled {
			m.unsettledAt = nil
		}
	}
}

// noteArrival lists a whole message for the overlap of its far end with the next, if there is one.
func (far *farEnd) noteArrival(m *keptMessage) {
	l := far.link
	overlap := l.move.changeover.overlap
	if far != l.far {
		overlap = l.overlap
	}
	if m != nil {
		overlap.Note(m.Payload)
	} else if far == l.far {
		overlap.Abandon()
	}
}

// expectRepeats begins to screen the far end that has replaced old at a renewal.
func (l *link) expectRepeats(old *farEnd) {
	h := &l.move.changeover
	l.doubts.EndLink()
	l.far.owesReturns = l.far.owesReturns || old.isQueue
	if l.overlap, h.overlap = h.overlap, nil; l.overlap.MayRepeat() {
		l.c.r.Log.Warn(amqp.InexactJoin, "address", clip(l.address), "from", l.c.conn.RemoteAddr().String())
	}
}

// leaveMessages parts the kept messages from a far end that has ended, or is about to. A queue will deliver them again.
func (l *link) leaveMessages(old *farEnd) {
	for _, m := range l.kept {
		if m.unsettledAt != old {
			continue
		}
		if m.again != nil {
			m.forgetAgain()
		}
		if m.unsettledAt = nil; !old.isSubscription {
			payload, _ := m.Read() // One that cannot be read is missed.
			m.isAwaited = true
			l.returns.Add(payload, m)
		}
	}
}

// creditForReturns returns the credit with which the far end gets the messages back that the link has left unsettled.
// If a queue gives one to another consumer, the client must not go on with it.
func (l *link) creditForReturns() uint32 {
	far := l.far
	if !l.returns.AreAwaited() || far.broker == nil {
		return 0
	}
	credit, again := l.returns.Credit(far.broker.conn, far.engine.Session(), far.owesReturns)
	if credit > 0 || far.screened != nil {
		l.c.hasCome(again)
		return uint32(credit)
	}
	missing := l.returns.End()
	for _, m := range missing {
		m.isAwaited = false
	}
	if len(missing) == 0 {
		far.isQueue = true
	} else if far.owesReturns && !far.subscription.IsPrivate() { // A private subscription's missing messages have expired.
		l.c.r.Log.Warn("receiver detached: messages that it held at the expiry of a token have not come back", "address", clip(l.address),
			"from", l.c.conn.RemoteAddr().String(), "messages", len(missing))
		l.clearQueue() // The detach must not wait for the client's credit.
		l.fail(newError(wire.CondDetachForced, "the router's token for the broker has expired while this receiver had messages unsettled, "+
			"and the broker has not returned %d of them: settle sooner, or lower the prefetch", len(missing)))
	}
	return 0
}
