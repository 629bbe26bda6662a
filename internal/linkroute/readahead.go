package linkroute

import (
	"encoding/binary"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver reads its subscription ahead (see amqp/readahead.go) by giving the broker more credit than the client has
// given. The messages wait in the link's queue, which outlasts the far end.
//
// The client may settle a message after its far end has gone. So where a renewal changes connections, the router keeps
// a copy of each unsettled message: see standin.go for its outcome, and repeats.go for its second arrival.

// keptMessage is the copy of a receiver's message.
type keptMessage struct {
	amqp.Kept // queued parts may point into its payload
	format    uint32
	index     int // in link.kept; -1 once the client has finished with it

	unsettledAt *farEnd // whose broker waits for its outcome, or nil
	isTakenOver bool    // the router takes the client's outcome, whatever becomes of its far end
	isAwaited   bool    // it is in link.returns

	again *engine.InDelivery // its delivery at unsettledAt, unless that belongs to a delivery to the client
	clientOutcome
}

// These bound the bytes of the copies that a client keeps for reuse: in all, and of one payload.
const (
	maxFreeKept     = 1 << 20
	maxFreeKeptSize = 4 << 10
)

// footprint returns the memory of a copy, about.
func (m *keptMessage) footprint() int { return 256 + cap(m.Payload) }

// keepsMessages reports whether a message that begins to arrive is copied.
func (l *link) keepsMessages(isSettled bool) bool {
	return l.far.willBeLeft && !isSettled || l.move.isRenewal
}

func (l *link) readsAhead() bool {
	if !l.needsProof() || l.far.broker == nil {
		return false
	}
	h := &l.move.changeover
	return l.far.isSubscription && (h.overlap.IsJoined() || l.far.broker.conn.Token().IsLate()) || h.probe.IsIdle() && l.far.isExpiring()
}

// newKept returns an empty copy for a message that begins to arrive.
func (l *link) newKept(in *engine.InDelivery, format uint32) (m *keptMessage) {
	if free := l.c.freeKept; len(free) > 0 {
		m, l.c.freeKept = free[len(free)-1], free[:len(free)-1]
		l.c.freeKeptBytes -= m.footprint()
	} else {
		m = &keptMessage{}
	}
	if m.format, m.index, l.kept = format, len(l.kept), append(l.kept, m); !in.Settled {
		m.unsettledAt = l.far
	}
	return m
}

// dropKept frees a copy. If mayReuse is false, a queued part may point into it.
func (l *link) dropKept(m *keptMessage, mayReuse bool) {
	last := l.kept[len(l.kept)-1]
	l.kept[m.index], last.index = last, m.index
	l.kept[len(l.kept)-1] = nil
	l.kept, m.index = l.kept[:len(l.kept)-1], -1
	if l.ahead.Drop(&m.Kept); m.isAwaited {
		m.Payload = nil
	} else if mayReuse && cap(m.Payload) <= maxFreeKeptSize && l.c.freeKeptBytes+m.footprint() <= maxFreeKept {
		*m = keptMessage{Kept: amqp.Kept{Payload: m.Payload[:0]}}
		l.c.freeKept, l.c.freeKeptBytes = append(l.c.freeKept, m), l.c.freeKeptBytes+m.footprint()
	}
}

// keep makes a copy the delivery's own.
func (d *delivery) keep(m *keptMessage) {
	d.kept = m
	d.far.kept++
}

func (d *delivery) unkeep() (m *keptMessage) {
	m, d.kept = d.kept, nil
	d.far.kept--
	return m
}

// newTag returns a tag that no far end has. Those of two far ends may be equal.
func (c *Client) newTag() []byte {
	c.serial++
	return binary.BigEndian.AppendUint64([]byte("kept"), c.serial)
}

// keepPart adds a frame to the kept message, and has the part point there. It reports whether the frame is kept. If
// there is no room, the delivery goes on as any other.
func (d *delivery) keepPart(p *part) bool {
	l, m := d.link, d.kept
	if !l.ahead.HasRoom(len(p.payload)) || p.transfer.Aborted {
		l.ahead.NoteSize(len(m.Payload) + len(p.payload))
		l.dropKept(d.unkeep(), false)
		return false
	}
	m.Payload = append(m.Payload, p.payload...)
	p.payload = m.Payload[len(m.Payload)-len(p.payload):]
	l.ahead.Keep(&m.Kept)
	return true
}

// joinSpooled replaces the parts of a spooled message, which end the queue, by one that holds no memory. It does nothing
// if some have been sent, or have their own copy of the payload.
func (q *queue) joinSpooled(size int) {
	last, i := q.parts[len(q.parts)-1], len(q.parts)
	for ; i > q.head && q.parts[i-1].d == last.d && q.parts[i-1].from == nil; i-- {
		size -= len(q.parts[i-1].payload)
	}
	if size > 0 || i == len(q.parts) || !last.d.isWaiting {
		return
	}
	p := &q.parts[i]
	p.payload, p.isSpooled, p.transfer.More, p.transfer.Settled = nil, true, false, p.transfer.Settled || last.transfer.Settled
	clear(q.parts[i+1:])
	q.parts = q.parts[:i+1]
}

// unspool reads the payload of the queue's first part, and reports whether it could. If not, the link fails.
func (l *link) unspool(p *part) bool {
	payload, err := p.d.kept.Read()
	if p.payload, p.isSpooled = payload, false; err != nil {
		l.c.r.Log.Error("receiver detached: failed to read the spool", "address", clip(l.address), "error", err)
		l.clearQueue()
		l.fail(newError(wire.CondInternalError, "the router cannot read a message that it has kept for this receiver"))
	}
	return err == nil
}

// acceptsEarly reports whether a subscription's messages are accepted as they arrive.
func (l *link) acceptsEarly() bool { return l.move.changeover.isAtLimit && l.readsAhead() }

// acceptBacklog accepts the kept messages that the client has yet to get, and reports whether there are any. That is
// for a broker that may be at its limit of unsettled deliveries.
func (l *link) acceptBacklog() (hasAccepted bool) {
	l.move.changeover.isAtLimit = true
	for _, p := range l.queue.parts[l.queue.head:] {
		hasAccepted = p.d.isWaiting && p.isLast() && p.d.acceptEarly() || hasAccepted
	}
	return hasAccepted
}

// acceptEarly accepts a whole message at the broker if it is kept and unsettled, and reports whether it is.
func (d *delivery) acceptEarly() bool {
	if d.kept == nil || d.in == nil {
		return false
	}
	d.tellSender([]byte(wire.EncodedAccepted), true)
	d.kept.isTakenOver, d.kept.unsettledAt = true, nil
	return true
}
