package linkroute

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const (
	maxTransactions   = 4096 // maximum open transactions per client
	maxControl        = 4096 // maximum bytes in a declare or a discharge
	coordinatorCredit = 100
)

// noEvents provides no-op implementations of the engine.Relay methods that a coordinator does not
// need.
type noEvents struct{}

func (noEvents) HandleAttach(*wire.Attach)                                 {}
func (noEvents) HandleTransfer(*engine.InDelivery, *wire.Transfer, []byte) {}
func (noEvents) HandleSenderState(*engine.InDelivery, []byte, bool)        {}
func (noEvents) HandleReceiverState(*engine.OutDelivery, []byte, bool)     {}
func (noEvents) Resume()                                                   {}
func (noEvents) InDropped(*engine.InDelivery)                              {}
func (noEvents) OutDropped(*engine.OutDelivery)                            {}

// coordinator is a link on which the client declares and discharges transactions. The router
// answers it.
type coordinator struct {
	noEvents
	session *session
	engine  *engine.Link
	message []byte // the bytes received so far of the current message
}

var errXA = newError(wire.CondNotImplemented, "distributed transactions (XA) are not passed: only local transactions are")

func (s *session) attachCoordinator(el *engine.Link, a *wire.Attach) {
	s.coordinators++
	el.SetRelay(&coordinator{session: s, engine: el})
	asks := func(c wire.Symbol) bool { return slices.Contains(a.CoordinatorCapabilities, c) }
	switch {
	case a.Role != wire.RoleSender:
		el.SendDetach(true, newError(wire.CondInvalidField, "a coordinator is the target of a sender"))
	case asks(wire.DistributedTransactions) || (asks(wire.PromotableTransactions) && !asks(wire.LocalTransactions)):
		el.SendDetach(true, errXA)
	default:
		el.AnswerRelayed(&wire.Attach{
			SndSettleMode: a.SndSettleMode, Source: a.Source, Coordinator: true,
			CoordinatorCapabilities: []wire.Symbol{wire.LocalTransactions, wire.MultiTxnsPerSession, wire.MultiSessionsPerTxn},
		})
		el.SetCredit(coordinatorCredit, false)
	}
}

func (co *coordinator) HandleFlow(f *wire.Flow) {
	if f.Echo {
		co.engine.SendFlow(nil)
	}
}

func (co *coordinator) HandleTransfer(in *engine.InDelivery, t *wire.Transfer, payload []byte) {
	if co.engine.Credit() < coordinatorCredit/2 {
		co.engine.SetCredit(coordinatorCredit, false)
	}
	if in.First {
		co.message = co.message[:0]
	}
	if len(co.message) <= maxControl {
		co.message = append(co.message, payload...)
	}
	if t.More || t.Aborted || !co.engine.IsUsable() {
		return
	}
	var control wire.TxnControl
	var refusal *wire.Error
	switch err := control.Parse(co.message); {
	case err != nil:
		refusal = newError(wire.CondDecodeError, "a coordinator takes a declare or a discharge: %v", err)
	case control.IsDischarge:
		refusal = co.handleDischarge(in, &control)
	default:
		refusal = co.handleDeclare(in, &control)
	}
	if refusal != nil {
		in.SendState((&wire.State{Kind: wire.Rejected, Error: refusal}).Append(nil), true)
	}
}

func (co *coordinator) handleDeclare(in *engine.InDelivery, control *wire.TxnControl) *wire.Error {
	c := co.session.client
	switch {
	case control.IsGlobal:
		return errXA
	case len(c.transactions) >= maxTransactions:
		return newError(wire.CondResourceLimitExceeded, "a connection has at most %d open transactions", maxTransactions)
	}
	serial := c.nextSerial()
	t := &transaction{owner: co}
	binary.BigEndian.PutUint64(t.id[:], serial)
	c.transactions[serial] = t
	in.SendState((&wire.State{Kind: wire.Declared, TxnID: t.id[:]}).Append(nil), true)
	return nil
}

func (co *coordinator) handleDischarge(in *engine.InDelivery, control *wire.TxnControl) *wire.Error {
	t := co.session.client.findTransaction(control.TxnID)
	if t.isOver {
		return t.failure
	}
	// Artemis accepts a discharge on any coordinator link of the connection.
	t.owner = co
	t.isDischarged = true
	t.rollsBack = control.Fail
	if !in.Settled {
		t.discharge = in
		in.Context = t
	}
	t.advance()
	return nil
}

// HandleSenderState notes that the client no longer awaits the answer to a discharge.
func (co *coordinator) HandleSenderState(in *engine.InDelivery, _ []byte, settled bool) {
	if settled {
		co.InDropped(in)
	}
}

func (co *coordinator) InDropped(in *engine.InDelivery) {
	if t, ok := in.Context.(*transaction); ok {
		t.discharge = nil
	}
}

func (co *coordinator) HandleDetach(d *wire.Detach) { co.engine.SendDetach(d.Closed, nil) }

// Dropped rolls back the transactions that the client has not discharged (AMQP 1.0 part 4, 4.2).
func (co *coordinator) Dropped(error) {
	c := co.session.client
	c.links--
	co.session.coordinators--
	for _, t := range c.transactions {
		if t.owner == co && !t.isDischarged {
			t.isDischarged = true
			t.markRollbackOnly("its coordinator link has ended")
			c.noteProgress(t)
		}
	}
}

// brokerCoordinator is the router's link to a broker's coordinator. It is attached on the broker
// session that mirrors the client's session.
type brokerCoordinator struct {
	noEvents
	broker       *broker
	session      *brokerSession
	engine       *engine.Link
	isAttached   bool
	failure      *wire.Error // why the link has ended
	transactions map[*transaction]struct{}
	requests     []*request // requests that are waiting for credit
}

// request is a declare or a discharge on its way to a broker.
type request struct {
	txn     *transaction
	out     engine.OutDelivery
	tag     []byte
	payload []byte // what is still to be sent
}

// coordinatorAt returns the session's coordinator at a broker that is connected, and attaches it if
// necessary.
func (s *session) coordinatorAt(b *broker) *brokerCoordinator {
	bs, refusal := s.at(b)
	if refusal != nil {
		return &brokerCoordinator{failure: refusal}
	}
	if bs.coordinator != nil && bs.coordinator.failure == nil {
		return bs.coordinator
	}
	co := &brokerCoordinator{broker: b, session: bs, transactions: map[*transaction]struct{}{}}
	a := &wire.Attach{
		Name: s.client.freeName(b, "fingerpost-coordinator", wire.RoleSender), SndSettleMode: wire.SenderUnsettled,
		Source:      &wire.Source{Outcomes: []wire.Symbol{"amqp:accepted:list", "amqp:rejected:list"}},
		Coordinator: true, CoordinatorCapabilities: []wire.Symbol{wire.LocalTransactions},
	}
	var err error
	co.engine, err = bs.engine.AttachRelayed(a, co)
	if err != nil {
		co.failure = errorOf(err)
	}
	bs.coordinator = co
	return co
}

func (co *brokerCoordinator) ask(t *transaction, control *wire.TxnControl) {
	serial := co.broker.client.nextSerial()
	r := &request{txn: t, tag: binary.BigEndian.AppendUint64(nil, serial), payload: control.Append(nil)}
	r.out.Context = r
	co.requests = append(co.requests, r)
	co.Resume()
}

// Resume sends the requests that wait.
func (co *brokerCoordinator) Resume() {
	for co.isAttached && len(co.requests) > 0 && (co.engine.Credit() > 0 || co.engine.IsSending()) {
		r := co.requests[0]
		n, done := co.engine.SendPart(&r.out, &wire.Transfer{Tag: r.tag, HasTag: true, HasMessageFormat: true}, r.payload)
		r.payload = r.payload[n:]
		if !done {
			return
		}
		co.requests = slices.Delete(co.requests, 0, 1)
	}
}

func (co *brokerCoordinator) HandleAttach(a *wire.Attach) {
	co.isAttached = a.Coordinator
	if co.isAttached {
		co.broker.hop.hasTransactions.Store(true)
	}
}

func (co *brokerCoordinator) HandleFlow(*wire.Flow) { co.Resume() }

func (co *brokerCoordinator) HandleReceiverState(out *engine.OutDelivery, state []byte, settled bool) {
	if kind := wire.PeekState(state); !settled && (kind == wire.StateNone || kind == wire.Received) {
		return
	}
	out.SendState(nil, true)
	out.Context.(*request).txn.handleAnswer(state)
}

func (co *brokerCoordinator) HandleDetach(d *wire.Detach) {
	co.failure = withoutHost(d.Error)
	if !co.isAttached && d.Error != nil && d.Error.Condition == wire.CondNotImplemented {
		co.broker.hop.refusesTransactions.Store(true)
	}
	co.engine.SendDetach(d.Closed, nil)
}

// Dropped ends the link's transactions, which the broker has rolled back. If a discharge was in
// progress, its outcome is unknown, so the client's coordinator is detached with the same error as
// the broker's.
func (co *brokerCoordinator) Dropped(err error) {
	co.failure = cmp.Or(co.failure, co.session.endError, errorOf(err), newError(wire.CondDetachForced,
		"the broker has ended the coordinator link"))
	for t := range co.transactions {
		b := co.broker
		isInDoubt := t.isAsking && t.brokerID != nil
		if !b.conn.Engine.IsOpen() && !b.isClosing {
			b.endClient(b.conn.Engine.CloseError())
		}
		if isInDoubt {
			t.discharge = nil
			if !co.broker.client.farewell.isDue() {
				t.owner.engine.SendDetach(true, co.failure)
			}
		}
		t.isAsking = false
		t.markRollbackOnly("the broker has ended it: " + describe(co.failure))
		co.broker.client.noteProgress(t)
	}
}
