package linkroute

import (
	"encoding/binary"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A receiver reads its subscription ahead (see amqp/readahead.go) by giving the broker more credit than the client has
// given. The messages wait in the link's queue, which outlasts the far end. From the start of the renewal the router
// keeps each message until it is settled, because it has to deliver again what the client returns after the move.

// keptMessage is the copy of a subscription's message.
type keptMessage struct {
	payload    []byte // queued parts point into it
	format     uint32
	size       int  // as counted in link.ahead
	failures   int  // how often the client has returned it as failed
	isWanted   bool // the client has returned it, and would take it again
	isFailed   bool // that was a failed attempt
	isAccepted bool // the router has accepted it at the broker
}

// maxFailures stands in for a broker's limit on the redeliveries of a message.
const maxFailures = 10

func (l *link) keepsMessages() bool { return l.needsProof() && l.far.isSubscription }

func (l *link) readsAhead() bool {
	return l.keepsMessages() && l.far.broker != nil && l.far.broker.conn.Token().IsLate()
}

// keep makes a message the delivery's own. It returns a tag, since those of two far ends may be equal.
func (d *delivery) keep(m *keptMessage) (tag []byte) {
	d.kept = m
	d.far.kept++
	d.link.c.serial++
	return binary.BigEndian.AppendUint64([]byte("kept"), d.link.c.serial)
}

// keepPart adds a frame to the kept message, and has the part point there. It reports whether the frame is kept. If
// there is no room, the delivery goes on as any other.
func (d *delivery) keepPart(p *part) bool {
	l, m := d.link, d.kept
	if l.ahead.Room() < len(p.payload) {
		l.ahead.Keep(0, len(m.payload)+len(p.payload)+amqp.KeptOverhead)
		l.ahead.Free(d.unkeep().size)
		return false
	}
	m.payload = append(m.payload, p.payload...)
	p.payload = m.payload[len(m.payload)-len(p.payload):]
	size := cap(m.payload) + amqp.KeptOverhead
	l.ahead.Keep(size-m.size, size)
	m.size = size
	return true
}

func (d *delivery) unkeep() (m *keptMessage) {
	m, d.kept = d.kept, nil
	d.far.kept--
	return m
}

// acceptBacklog accepts the kept messages that the client has yet to get, and reports whether there are any.
func (l *link) acceptBacklog() (hasAccepted bool) {
	for _, p := range l.queue.parts[l.queue.head:] {
		if d := p.d; d.kept != nil && d.in != nil && d.isWaiting && p.isLast() {
			d.tellSender((&wire.State{Kind: wire.Accepted}).Append(nil), true)
			d.kept.isAccepted, hasAccepted = true, true
		}
	}
	return hasAccepted
}

// isStoodInFor reports whether the router takes the outcome of a delivery in place of its subscription.
func (d *delivery) isStoodInFor() bool {
	return d.far != nil && d.far.isLeft || d.kept != nil && d.kept.isAccepted
}

// handleLateState takes the client's state of such a delivery.
func (d *delivery) handleLateState(state []byte, settled bool) {
	id, outcome, isTransactional := wire.SplitTransactional(state)
	if !isTransactional {
		outcome = state
	}
	var s wire.State
	isOutcome := s.Parse(outcome) == nil && s.Kind >= wire.Accepted && s.Kind <= wire.Modified
	if m := d.kept; m != nil && isOutcome {
		m.isWanted, m.isFailed = s.Kind == wire.Released || s.Kind == wire.Modified && !s.UndeliverableHere, s.DeliveryFailed
	}
	switch d.in = nil; {
	case d.held != nil:
		d.held.isSettled = d.held.isSettled || settled
	case isTransactional:
		d.txn, d.held = d.link.c.findTransaction(id), &heldState{isSettled: settled}
		if d.txn.isOver {
			d.giveBack()
		} else {
			d.txn.strays = append(d.txn.strays, d)
		}
	case isOutcome && !settled:
		d.out.SendState(state, true)
	}
}

// endKept frees the message of a delivery that is over, or has it delivered again. The client's outcome decides if
// the broker has not had that.
func (d *delivery) endKept() {
	l, isReturned := d.link, d.outcome == wire.Released || d.outcome == wire.Modified
	if d.kept == nil {
		if isReturned {
			l.warnOfLoss("it was returned after a renewal, and the router has no copy")
		}
		return
	}
	m := d.unkeep()
	if m.isFailed {
		m.failures++
	}
	switch {
	case !m.isWanted || l.hasNoReceiver():
	case m.failures >= maxFailures:
		l.warnOfLoss("its receiver has failed on it too often")
	default:
		l.returned = append(l.returned, returnedMessage{m, d.far})
		l.c.hasReturned = true
		return
	}
	l.ahead.Free(m.size)
}

func (l *link) warnOfLoss(reason string) {
	l.c.r.Log.Warn("message of a subscription dropped", "address", clip(l.address), "from", l.c.conn.RemoteAddr().String(), "reason", reason)
}

// returnedMessage is a kept message that waits for a gap between two deliveries.
type returnedMessage struct {
	*keptMessage
	far *farEnd
}

// redeliver sends the messages that have returned. That is not done while the engine reads a disposition.
func (c *Client) redeliver() {
	c.hasReturned = false
	for l := range c.allLinks() {
		if len(l.returned) > 0 {
			l.pump()
		}
	}
}

// queueReturned puts the returned messages at the front of the queue, behind those that returned earlier.
func (l *link) queueReturned() {
	q := &l.queue
	i := q.head
	for i < len(q.parts) && q.parts[i].d.isRedelivery {
		i++
	}
	for _, m := range slices.Backward(l.returned) {
		d := l.newDelivery(nil)
		d.far, d.isRedelivery = m.far, true
		m.far.open++
		m.payload, m.isWanted, m.isFailed = m.redelivery(), false, false
		t := wire.Transfer{Tag: d.keep(m.keptMessage), HasTag: true, MessageFormat: m.format, HasMessageFormat: true}
		q.parts = slices.Insert(q.parts, i, part{d: d, transfer: t, payload: m.payload})
	}
	l.returned = nil
}

// redelivery returns the payload with the header of its next delivery (AMQP 1.0 part 3, 3.2.1).
func (m *keptMessage) redelivery() []byte {
	var sections wire.Sections
	if m.format != 0 || wire.ScanHead(m.payload, &sections) != nil {
		return m.payload
	}
	var header wire.Header
	if sections.Header.Present() {
		if _, err := header.Parse(sections.Header.Of(m.payload)); err != nil {
			return m.payload
		}
	}
	if !m.isFailed && !header.FirstAcquirer {
		return m.payload
	}
	if header.FirstAcquirer = false; m.isFailed {
		header.DeliveryCount++
	}
	return append(header.Append(nil), m.payload[sections.Header.End:]...)
}
