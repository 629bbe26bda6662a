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
	payload []byte // queued parts may point into it
	format  uint32
	size    int // as counted in link.ahead
	index   int // in link.kept; -1 once the client has finished with it

	unsettledAt *farEnd // whose broker waits for its outcome, or nil
	isTakenOver bool    // the router takes the client's outcome, whatever becomes of its far end
	isAwaited   bool    // it is in link.returns

	again *engine.InDelivery // its delivery at unsettledAt, unless that belongs to a delivery to the client
	clientOutcome
}

const (
	// maxFreeKept and maxFreeKeptSize bound the copies that a client keeps for reuse to 1 MiB.
	maxFreeKept     = 256
	maxFreeKeptSize = 4 << 10
)

// keepsMessages reports whether a message that begins to arrive is copied.
func (l *link) keepsMessages(isSettled bool) bool {
	return l.far.willBeLeft && !isSettled || l.move.isRenewal
}

func (l *link) readsAhead() bool {
	if !l.needsProof() || l.far.broker == nil {
		return false
	}
	return l.far.isSubscription && l.far.broker.conn.Token().IsLate() || l.move.changeover.probe.IsIdle() && l.far.isExpiring()
}

// newKept returns an empty copy for a message that begins to arrive.
func (l *link) newKept(in *engine.InDelivery, format uint32) (m *keptMessage) {
	if free := l.c.freeKept; len(free) > 0 {
		m, l.c.freeKept = free[len(free)-1], free[:len(free)-1]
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
	if l.ahead.Free(m.size); m.isAwaited {
		m.payload = nil
	} else if mayReuse && len(l.c.freeKept) < maxFreeKept && cap(m.payload) <= maxFreeKeptSize {
		*m = keptMessage{payload: m.payload[:0]}
		l.c.freeKept = append(l.c.freeKept, m)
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
	if l.ahead.Room() < len(p.payload) || p.transfer.Aborted {
		l.ahead.Keep(0, len(m.payload)+len(p.payload)+amqp.KeptOverhead)
		l.dropKept(d.unkeep(), false)
		return false
	}
	m.payload = append(m.payload, p.payload...)
	p.payload = m.payload[len(m.payload)-len(p.payload):]
	size := cap(m.payload) + amqp.KeptOverhead
	l.ahead.Keep(size-m.size, size)
	m.size = size
	return true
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
