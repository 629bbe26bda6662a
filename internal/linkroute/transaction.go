package linkroute

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// When a client declares a transaction, it is not yet known at which broker that will be used. So the
// router answers the declare itself (coordinator.go), and binds the transaction at its first use:
//
//	the client                  the transaction                        the broker
//	declares                    gets the router's id
//	sends or acknowledges       touch sets at; the frame waits         gets a declare
//	                            handleAnswer sets brokerID             gets the frame, with its own id
//	discharges                  advance waits until unsent is 0        gets the discharge
//	gets the broker's outcome   finish
//
// If the transaction touches a second broker or a message route, it becomes rollback-only: the
// first broker gets a rollback, and the client's commit is rejected. The same holds if some of its
// work may not have reached the broker, since the broker would commit the rest:
//
//	the work                                                   is noticed by
//	a message that the router does not pass on                 delivery.discard
//	an acknowledgement that the router can no longer pass on   acknowledgeInTransaction, passWaiting
//	any frame on a link that the broker has ended              advance

// transaction is a local transaction of the client (AMQP 1.0 part 4). The router assigns its own
// id, and declares the transaction at a broker when a link first uses it. Frames that name the
// transaction wait until that broker has returned its id.
type transaction struct {
	id    [8]byte
	owner *coordinator

	at       *brokerCoordinator // nil until a link uses the transaction
	brokerID []byte             // nil until the broker has declared it
	isAsking bool               // a declare or a discharge awaits the broker's answer
	failure  *wire.Error        // not nil if it can only be rolled back

	sessions   []*session  // sessions whose links have used the transaction
	ends       []*farEnd   // far ends that have used the transaction
	unsent     int         // number of its messages that have not been passed on yet
	waiting    []*delivery // deliveries whose dispositions wait for brokerID
	unreported []*delivery // deliveries whose dispositions the broker will never see

	touched []*survey.Tally // the survey tallies of its addresses

	isDischarged bool
	rollsBack    bool               // the client has asked for a rollback
	discharge    *engine.InDelivery // nil if the client awaits no answer
	isOver       bool
}

// heldState is a client's disposition that a transaction holds back from the broker.
type heldState struct {
	state     []byte
	isSettled bool
}

// findTransaction returns the open transaction with the given id. For an unknown id it returns a
// failed transaction, so that an id chosen by the client never reaches a broker.
func (c *Client) findTransaction(id []byte) *transaction {
	if len(id) == 8 {
		if t := c.transactions[binary.BigEndian.Uint64(id)]; t != nil && !t.isDischarged {
			return t
		}
	}
	return &transaction{isOver: true, failure: newError(wire.CondTxnUnknownID, "this connection has no open transaction with that id")}
}

// MarkRollbackOnly marks for rollback the transaction that state names. It is called if a delivery
// on a message route has a transactional state.
func (c *Client) MarkRollbackOnly(state []byte) {
	id, _, _ := wire.SplitTransactional(state)
	c.findTransaction(id).markRollbackOnly(byMessageRoute)
}

const (
	byMessageRoute        = "it has used a message route, which has no transactions"
	byLateAcknowledgement = "it has acknowledged a message that can no longer be acknowledged at the broker"
)

// markRollbackOnly makes the transaction end in a rollback.
func (t *transaction) markRollbackOnly(why string) {
	if t.failure == nil {
		t.failure = newError(wire.CondTxnRollback, "the transaction is rolled back: %s", why)
		t.owner.session.client.noteProgress(t)
	}
}

// touch binds the transaction to the broker of a far end. It reports whether frames that name it
// may go there now.
func (t *transaction) touch(far *farEnd) bool {
	if t.isOver {
		return false
	}
	t.noteUsage(far)
	if !slices.Contains(t.ends, far) {
		t.ends = append(t.ends, far)
	}
	if l := far.link; l != nil {
		l.isTransacted = true
		if !slices.Contains(t.sessions, l.session) {
			t.addSession(l.session)
		}
	}
	switch {
	case t.failure != nil:
	case far.isSelf():
		t.markRollbackOnly(byMessageRoute)
	case far.broker == nil:
		t.markRollbackOnly("a link that it has used has ended")
	case t.at == nil:
		t.declareAt(far.broker)
	case t.at.broker != far.broker:
		t.refuseSecondBroker(far.broker)
	}
	return t.failure == nil && t.brokerID != nil
}

// addSession notes that a link of s uses the transaction. A step of a move may be the caller, so
// the units are merged later, by advanceTransactions.
func (t *transaction) addSession(s *session) {
	t.sessions = append(t.sessions, s)
	s.transactions++
	s.unit.transactions++
	if s.unit != t.sessions[0].unit {
		s.client.noteProgress(t)
	}
}

func (t *transaction) declareAt(b *broker) {
	at := t.owner.session.coordinatorAt(b)
	if at.failure != nil {
		t.markRollbackOnly("the broker has refused it: " + describe(at.failure))
		return
	}
	t.at = at
	t.isAsking = true
	at.transactions[t] = struct{}{}
	b.transactions++
	at.ask(t, &wire.TxnControl{})
}

// handleAnswer handles the broker's outcome of a declare or a discharge.
func (t *transaction) handleAnswer(state []byte) {
	t.isAsking = false
	if t.brokerID != nil {
		t.finish(state)
		return
	}
	var s wire.State
	switch err := s.Parse(state); {
	case err == nil && s.Kind == wire.Declared:
		t.brokerID = s.TxnID
	case s.Error != nil:
		t.markRollbackOnly("the broker has refused it: " + describe(s.Error))
	default:
		t.markRollbackOnly("the broker has not declared it")
	}
	t.owner.session.client.noteProgress(t)
}

// noteProgress schedules t for the next call of advanceTransactions, which resumes the frames that
// wait for t.
func (c *Client) noteProgress(t *transaction) {
	if !slices.Contains(c.progressed, t) {
		c.progressed = append(c.progressed, t)
	}
}

func (c *Client) advanceTransactions() {
	for len(c.progressed) > 0 {
		t := c.progressed[0]
		c.progressed = slices.Delete(c.progressed, 0, 1)
		t.passWaiting()
		for _, s := range t.sessions {
			if !t.isOver {
				t.sessions[0].unit.merge(s.unit)
			}
			for l := range s.links.All {
				l.passAcquiring()
				if !l.queue.isEmpty() || l.isClosing() {
					l.pump()
				}
			}
		}
		t.advance()
	}
}

// passWaiting passes the dispositions that have waited for the broker's id.
func (t *transaction) passWaiting() {
	if t.brokerID == nil && t.failure == nil {
		return
	}
	waiting := t.waiting
	t.waiting = nil
	for _, d := range waiting {
		d.link.heldStates--
		if !d.canBeAcknowledged() {
			t.markRollbackOnly(byLateAcknowledgement)
		}
		if t.failure != nil {
			t.unreported = append(t.unreported, d)
			continue
		}
		held := d.held
		d.held = nil
		d.tellSender(d.stateWithID(held.state, t.brokerID), held.isSettled)
		d.finishIfOver()
	}
}

// advance discharges the transaction once the client has asked for that and all its work has
// reached the broker.
func (t *transaction) advance() {
	hasWorkLeft := t.unsent > 0 && t.failure == nil
	if !t.isDischarged || t.isOver || t.isAsking || hasWorkLeft {
		return
	}
	t.passWaiting()
	if slices.ContainsFunc(t.ends, func(far *farEnd) bool { return far.isEndedByBroker }) {
		t.markRollbackOnly("the broker has ended a link that it has used")
	}
	if t.brokerID == nil || t.at.failure != nil {
		t.finish([]byte(wire.EncodedAccepted))
		return
	}
	t.isAsking = true
	t.at.ask(t, &wire.TxnControl{IsDischarge: true, TxnID: t.brokerID, Fail: t.rollsBack || t.failure != nil})
}

// finish ends the transaction, and answers the client's discharge with the broker's outcome. If the
// client asked for a commit and the transaction has failed, the answer is a rejection.
func (t *transaction) finish(state []byte) {
	c := t.owner.session.client
	hasFailed := t.failure != nil && !t.rollsBack
	if hasFailed {
		state = (&wire.State{Kind: wire.Rejected, Error: t.failure}).Append(nil)
	}
	// A client that has lost its broker learns of that from the close, as it would on a direct
	// connection.
	isToldByClose := hasFailed && c.farewell.isDue()
	if t.discharge != nil && !isToldByClose {
		t.discharge.SendState(state, true)
	}
	t.discharge = nil
	t.isOver = true
	c.router.Survey.NoteTransaction(t.touched)
	for _, d := range t.unreported {
		d.giveBack()
		d.finishIfOver()
	}
	for _, s := range t.sessions {
		s.transactions--
		s.unit.transactions--
		s.unit.move.progress.count++
		s.unit.releaseTable()
		// Do this now, since a consuming client begins its next transaction before it sends again.
		for l := range s.unit.allLinks() {
			l.forgetTargets()
		}
		s.leaveUnitIfOver()
	}
	if t.at != nil {
		delete(t.at.transactions, t)
		t.at.broker.transactions--
	}
	delete(c.transactions, binary.BigEndian.Uint64(t.id[:]))
}

// enlist makes a sender's delivery a part of the transaction that its first frame names, if any.
func (d *delivery) enlist(state []byte) {
	if id, _, ok := wire.SplitTransactional(state); ok {
		d.txn = d.link.client.findTransaction(id)
		d.txn.unsent++
	}
}

// discardInTransaction discards a message of a transaction that has failed. The sender learns of
// the failure when it commits, because the outcome inside a transactional state applies only if the
// commit succeeds.
func (d *delivery) discardInTransaction() {
	why := d.txn.failure.Description
	if d.txn.owner == nil {
		d.discard(why, (&wire.State{Kind: wire.Rejected, Error: d.txn.failure}).Append(nil))
	} else {
		d.discard(why, d.inTransaction([]byte(wire.EncodedAccepted)))
	}
}

// acknowledgeInTransaction forwards a receiver's disposition that names a transaction, or that
// follows such a disposition.
func (d *delivery) acknowledgeInTransaction(id, state []byte, settled bool) {
	t := d.link.client.findTransaction(id)
	if d.held != nil {
		d.held.isSettled = d.held.isSettled || settled
		if t == d.txn {
			d.held.state = bytes.Clone(state)
		} else {
			t.markRollbackOnly("it has acknowledged a message that belongs to another transaction")
		}
		return
	}
	d.txn = t
	if !d.canBeAcknowledged() {
		t.markRollbackOnly(byLateAcknowledgement)
	}
	if t.touch(d.far) && len(t.waiting) == 0 {
		d.tellSender(d.stateWithID(state, t.brokerID), settled)
		return
	}
	d.held = (&heldState{bytes.Clone(state), settled})
	switch {
	case t.isOver:
		d.giveBack()
	case t.failure != nil:
		t.unreported = append(t.unreported, d)
	default:
		t.waiting = append(t.waiting, d)
		d.link.heldStates++
	}
}

// canBeAcknowledged reports whether the broker still awaits the outcome of a receiver's delivery.
// A broker requeues the unsettled messages of a link when it reads the detach.
func (d *delivery) canBeAcknowledged() bool { return d.incoming != nil && !d.far.isDetaching }

// giveBack handles a delivery whose disposition never reached the broker, because its transaction
// has failed. It does what a rollback at the broker would have done. A delivery that the client has
// not settled stays acquired by the client (AMQP 1.0 part 4, 4.4.4.2).
func (d *delivery) giveBack() {
	if d.held.isSettled {
		d.tellSender((&wire.State{Kind: wire.Modified, DeliveryFailed: true}).Append(nil), true)
	}
	d.held = nil
	d.outcome = wire.Modified
}

// inTransaction wraps an outcome in a transactional state for the client. The result is valid until
// the next call of encodeState.
func (d *delivery) inTransaction(outcome []byte) []byte {
	return d.link.client.encodeState(d.txn.id[:], outcome)
}

// stateWithID returns a transactional state, which may be nil, with its id replaced. The result is
// valid until the next call of encodeState.
func (d *delivery) stateWithID(state, id []byte) []byte {
	_, outcome, _ := wire.SplitTransactional(state)
	return d.link.client.encodeState(id, outcome)
}

func (c *Client) encodeState(id, outcome []byte) []byte {
	c.scratch = (&wire.State{Kind: wire.Transactional, TxnID: id, Outcome: outcome}).Append(c.scratch[:0])
	return c.scratch
}
