package linkroute

import (
	"bytes"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The router stands in for the broker when a message's far end is left, stays behind or is read ahead, or has
// been told "accepted". It takes the client's outcome, and delivers again what the client returns. A broker that still
// has the message, or has delivered it anew, gets the last outcome.

// clientOutcome is what the client has said of a kept message.
type clientOutcome struct {
	state     []byte // outside any transaction; nil if the client has settled without one
	isDecided bool   // state holds
	isWanted  bool   // the client has returned it, and would take it again
	isFailed  bool   // that was a failed attempt
	failures  int    // how often the client has returned it as failed
}

const (
	// maxFailures stands in for a broker's limit on the redeliveries of a message. It is the default of Artemis and of
	// Service Bus.
	maxFailures = 10

	// failedPause keeps a message that fails more often, and that no broker can take, from holding up the others.
	failedPause = 10 * time.Second
)

// isStoodInFor reports whether the router takes the outcome of a delivery in place of its far end.
func (d *delivery) isStoodInFor() bool {
	return d.far != nil && d.far.isLeft || d.kept != nil && d.kept.isTakenOver
}

// needsStandIn reports whether the client's state of a kept message must not go to the broker as it is. It could return the
// message to a subscription that ends before it delivers that again. Or it needs an answer on a connection that may end.
func (d *delivery) needsStandIn(isTransactional, settled bool) bool {
	mayReturn := isTransactional || d.outcome == wire.Released || d.outcome == wire.Modified
	needsAnswer := isTransactional || !settled && d.outcome != wire.StateNone
	return d.in != nil && d.txn == nil &&
		(d.far.lingers() || mayReturn && d.far == d.link.far && d.link.readsAhead() || needsAnswer && d.far.staysBehind())
}

// takeOver leaves the broker's delivery to the kept message.
func (d *delivery) takeOver() {
	d.kept.isTakenOver = true
	d.kept.holdAgain(d.in, d.far)
	d.in = nil
}

// handleLateState takes the client's state of such a delivery.
func (d *delivery) handleLateState(state []byte, settled bool) {
	id, outcome, isTransactional := wire.SplitTransactional(state)
	if !isTransactional {
		outcome = state
	}
	var s wire.State
	isOutcome := s.Parse(outcome) == nil && s.Kind >= wire.Accepted && s.Kind <= wire.Modified
	if m := d.kept; m != nil && (isOutcome || settled && !m.isDecided) {
		m.state, m.isDecided = bytes.Clone(outcome), true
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

// holdForCommit prepares the end of a link whose queue messages the router acknowledges after a commit. It reports whether
// the end has to wait for a commit that is under way. It spoils a transaction that is still open, because the broker takes
// those messages back when the link ends.
func (l *link) holdForCommit() (awaits bool) {
	if len(l.kept) == 0 {
		return false
	}
	isOwed := func(d *delivery) bool { return d.link == l && d.kept != nil && !d.far.isSubscription }
	for _, t := range l.c.transactions {
		switch {
		case t.failure != nil || t.rollsBack || !slices.ContainsFunc(t.strays, isOwed):
		case t.isDischarged:
			awaits = true
		default:
			t.spoil("one of its receivers has ended during the renewal of a token")
		}
	}
	return awaits
}

// holdForCommit calls link.holdForCommit for every link of the session, and reports whether any has to wait.
func (s *session) holdForCommit() (awaits bool) {
	for l := range s.links {
		awaits = l.holdForCommit() || awaits
	}
	return awaits
}

// endKept frees the message of a delivery that is over, or has it delivered again. The client's outcome decides if
// the broker has not had that.
func (d *delivery) endKept() {
	l, isReturned := d.link, d.outcome == wire.Released || d.outcome == wire.Modified
	if d.kept == nil {
		if isReturned {
			l.warnOfLoss("it was returned after a renewal, and limits.memory had no room for a copy")
		}
		return
	}
	m := d.unkeep()
	if m.isFailed {
		m.failures++
	}
	switch {
	case m.isWanted && m.again != nil && m.unsettledAt.isSubscription && m.failures >= maxFailures:
		e := newError(wire.CondPreconditionFailed, "its delivery has failed %d times", m.failures)
		m.state = (&wire.State{Kind: wire.Rejected, Error: e}).Append(nil)
	case m.isWanted && !l.hasNoReceiver() && l.mustRedeliver(m):
		l.giveAgain(returnedMessage{m, d.far})
		return
	case d.outcome == wire.Rejected && m.again == nil && !m.isAwaited:
		l.warnOfLoss("its receiver has rejected it, and the broker no longer has it")
	}
	if m.again != nil {
		l.settleAgain(m)
	}
	l.dropKept(m, true)
}

// mustRedeliver reports whether the router itself redelivers a message that the client has released. It does if the broker
// no longer has the message, if the broker's link is ending, or if later messages already wait in the router.
func (l *link) mustRedeliver(m *keptMessage) bool {
	if m.isAwaited && l.far.isQueue { // The queue has taken it back, and will redeliver it in order.
		return false
	}
	return m.again == nil || m.unsettledAt.isLeft || l.readsAhead() || !l.queue.isEmpty()
}

// giveAgain has a message delivered again.
func (l *link) giveAgain(m returnedMessage) {
	if m.failures < maxFailures {
		l.returned, l.c.hasReturned = append(l.returned, m), true
		return
	}
	time.AfterFunc(failedPause, func() {
		l.c.conn.Do(func() {
			l.returned = append(l.returned, m)
			l.pump()
		})
	})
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
		d.addOpen(1)
		l.prepareRedelivery(m.keptMessage)
		d.keep(m.keptMessage)
		t := wire.Transfer{Tag: l.c.newTag(), HasTag: true, MessageFormat: m.format, HasMessageFormat: true}
		q.parts = slices.Insert(q.parts, i, part{d: d, transfer: t, payload: m.Payload, isSpooled: m.IsSpooled()})
	}
	l.returned = nil
}

// prepareRedelivery gives a message the header of its next delivery, and forgets the client's outcome. A payload that
// cannot be read stays as it is, and fails again when it is sent.
func (l *link) prepareRedelivery(m *keptMessage) {
	if payload, err := m.Read(); err == nil && m.format == 0 {
		if next := asRedelivered(payload, m.isFailed); next != nil {
			l.ahead.Drop(&m.Kept)
			m.Payload = next
			l.ahead.Keep(&m.Kept)
			l.ahead.Spill(&m.Kept)
		}
	}
	m.clientOutcome = clientOutcome{failures: m.failures}
}

// asRedelivered returns a payload with the header of its next delivery (AMQP 1.0 part 3, 3.2.1), or nil if that is the same.
func asRedelivered(payload []byte, isFailed bool) []byte {
	var sections wire.Sections
	if wire.ScanHead(payload, &sections) != nil {
		return nil
	}
	var header wire.Header
	if sections.Header.Present() {
		if _, err := header.Parse(sections.Header.Of(payload)); err != nil {
			return nil
		}
	}
	if !isFailed && !header.FirstAcquirer {
		return nil
	}
	if header.FirstAcquirer = false; isFailed {
		header.DeliveryCount++
	}
	return append(header.Append(nil), payload[sections.Header.End:]...)
}
