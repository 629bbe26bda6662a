package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

const rollback = wire.Symbol(wire.CondTxnRollback)

func coordinator(capabilities ...wire.Symbol) *wire.Attach {
	return &wire.Attach{Name: "coordinator", Role: wire.RoleSender, Source: &wire.Source{}, Coordinator: true, CoordinatorCapabilities: capabilities}
}

const coordinatorHandle = 50

func (p *peer) coordinator() *end {
	p.world.Helper()
	e := p.attach(coordinatorHandle, coordinator(wire.LocalTransactions)).attached()
	expect[*wire.Flow](p)
	return e
}

func (e *end) declare() []byte {
	e.world.Helper()
	s := e.outcome(e.transfer(wire.Transfer{}, (&wire.TxnControl{}).Append(nil)))
	e.world.wantEqual("the outcome", s.Kind, wire.Declared)
	return s.TxnID
}

func (e *end) discharge(txn []byte, fail bool) uint32 {
	return e.transfer(wire.Transfer{}, (&wire.TxnControl{IsDischarge: true, TxnID: txn, Fail: fail}).Append(nil))
}

func (p *peer) acceptCoordinator() *end {
	p.world.Helper()
	e := p.accept(coordinatorHandle)
	p.world.wantEqual("a coordinator", e.asked.Coordinator, true)
	e.grant(100)
	return e
}

// control waits for a message at a broker's coordinator, and answers it.
func (e *end) control(want wire.TxnControl, answer []byte) {
	e.world.Helper()
	t, payload := e.receive()
	var got wire.TxnControl
	e.world.wantEqual("the error", got.Parse(payload), nil)
	e.world.wantEqual("the request", got, want)
	e.settle(t.DeliveryID, answer)
}

func (e *end) declares(id string) {
	e.world.Helper()
	e.control(wire.TxnControl{}, (&wire.State{Kind: wire.Declared, TxnID: []byte(id)}).Append(nil))
}

func (e *end) discharges(id string, fail bool) {
	e.world.Helper()
	e.control(wire.TxnControl{IsDischarge: true, TxnID: []byte(id), Fail: fail}, accepted)
}

func within(txn, outcome []byte) []byte {
	return (&wire.State{Kind: wire.Transactional, TxnID: txn, Outcome: outcome}).Append(nil)
}

func TestATransactionBelongsToTheBrokerOfItsFirstLink(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.new.url, asLink)
		control := client.coordinator()
		w.wantEqual("an empty commit", client.outcome(control.discharge(control.declare(), false)).Kind, wire.Accepted)

		in := client.attach(0, receiver("r", "orders"))
		fresh := w.new.accept()
		source := fresh.accept(0)
		passCredit(in.attached(), source, 5)
		out, target := passed(client, fresh, 1, sender("s", "orders"))
		passCredit(target, out, 5)
		txn := control.declare()
		taken := source.say("request")

		// The client waits for nothing, and even closes its sender before the commit.
		client.settle(in.awaitMessage("request").DeliveryID, within(txn, accepted))
		reply := out.transfer(wire.Transfer{State: within(txn, nil)}, message("", "reply"))
		client.send(&wire.Detach{Handle: out.handle, Closed: true})
		commit := control.discharge(txn, false)

		at := fresh.acceptCoordinator()
		at.declares("t1")
		w.wantEqual("the acknowledgement", fresh.outcome(taken), wire.State{Kind: wire.Transactional, TxnID: []byte("t1"), Outcome: accepted})
		got := target.awaitMessage("reply")
		w.wantEqual("the message's state", got.State, within([]byte("t1"), nil))
		fresh.settle(got.DeliveryID, within([]byte("t1"), accepted))
		w.wantEqual("the provisional outcome", client.outcome(reply), wire.State{Kind: wire.Transactional, TxnID: txn, Outcome: accepted})
		target.detached()
		expect[*wire.Detach](client)
		why := &wire.Error{Condition: wire.CondTxnTimeout, Description: "too late"}
		at.control(wire.TxnControl{IsDischarge: true, TxnID: []byte("t1")}, (&wire.State{Kind: wire.Rejected, Error: why}).Append(nil))
		w.wantEqual("the outcome of the commit", client.outcome(commit).Error, why)
		old.wantSilence()
	})
}

func TestATransactionAtTwoBrokersIsRolledBack(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.new.url, asLink)
		control := client.coordinator()
		out, target := passed(client, old, 0, sender("s", "q"))
		passCredit(target, out, 5)
		in := client.attach(1, receiver("r", "orders"))
		fresh := w.new.accept()
		source := fresh.accept(1)
		passCredit(in.attached(), source, 5)

		txn := control.declare()
		out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "first"))
		at := old.acceptCoordinator()
		at.declares("t1")
		target.awaitMessage("first")
		taken := source.say("request")
		client.settle(in.awaitMessage("request").DeliveryID, within(txn, accepted))
		fresh.wantSilence()
		commit := control.discharge(txn, false)
		at.discharges("t1", true)
		failure := client.outcome(commit).Error
		w.wantEqual("the condition", failure.Condition, rollback)
		w.wantContains("the text", failure.Description, "two brokers")
		w.wantEqual("the message at the second broker", fresh.outcome(taken).Kind, wire.Modified)
	})
}

func TestATransactionOnAMessageRouteDeliversNothing(t *testing.T) {
	scene(t, func(w *world) {
		w.add("unused", w.old.url, asLink)
		listener := w.dial(w.plain).begin().attach(0, receiver("r", "local")).attached()
		listener.grant(5)
		client := w.dial(w.plain).begin()
		control := client.coordinator()
		out := client.attach(0, sender("s", "local")).attached()
		expect[*wire.Flow](client)

		txn := control.declare()
		id := out.transfer(wire.Transfer{State: within(txn, nil)}, message("", "never"))
		w.wantEqual("the state", client.outcome(id).Kind, wire.Transactional)
		w.wantEqual("the condition", client.outcome(control.discharge(txn, false)).Error.Condition, rollback)
		listener.wantSilence()
		carry(out, listener, "the link still works")
	})
}

func TestWhatTheCoordinatorRefuses(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", routetable.NullAddress)
		refusal := w.dial(w.plain).begin().attach(0, coordinator()).awaitRefusal()
		w.wantContains("without link routes", refusal.Description, "link route")

		client, old := w.atHome()
		w.wantContains("XA", client.attach(0, coordinator(wire.DistributedTransactions)).awaitRefusal().Description, "XA")
		control := client.coordinator()
		global := must((&wire.Message{HasValue: true, Value: wire.Described{Descriptor: wire.Symbol("amqp:declare:list"), Value: wire.List{[]byte("xid")}}}).Append(nil))
		w.wantContains("a global id", client.outcome(control.transfer(wire.Transfer{}, global)).Error.Description, "XA")
		w.wantEqual("a message", client.outcome(control.say("hello")).Error.Condition, wire.Symbol(wire.CondDecodeError))
		w.wantEqual("an unknown id", client.outcome(control.discharge([]byte("t1"), false)).Error.Condition, wire.Symbol(wire.CondTxnUnknownID))

		out, target := passed(client, old, 0, sender("s", "at-home"))
		passCredit(target, out, 5)
		id := out.transfer(wire.Transfer{State: within([]byte("t1"), nil)}, message("", "x"))
		w.wantEqual("a message with an unknown id", client.outcome(id).Error.Condition, wire.Symbol(wire.CondTxnUnknownID))
		old.wantSilence()
	})
}

func TestABrokerWithoutTransactionsFailsTheCommit(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		control := client.coordinator()
		out, target := passed(client, old, 0, sender("s", "q"))
		passCredit(target, out, 5)
		txn := control.declare()
		out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "never"))
		old.refuse(coordinatorHandle, &wire.Error{Condition: wire.CondNotImplemented, Description: "no transactions here"})
		expect[*wire.Detach](old)
		failure := client.outcome(control.discharge(txn, false)).Error
		w.wantEqual("the condition", failure.Condition, rollback)
		w.wantContains("the text", failure.Description, "no transactions here")
		old.wantSilence()
	})
}

func TestAnOpenTransactionKeepsItsConnectionAndEndsWithItsCoordinator(t *testing.T) {
	scene(t, func(w *world) {
		w.add("q", w.old.url, asLink)
		client := w.dial(w.plain).begin()
		control := client.coordinator()
		out := client.attach(0, sender("s", "q"))
		old := w.old.accept()
		target := old.accept(0)
		passCredit(target, out.attached(), 5)
		out.transfer(wire.Transfer{State: within(control.declare(), nil), Settled: true}, message("", "x"))
		client.send(&wire.Detach{Handle: out.handle, Closed: true})
		at := old.acceptCoordinator()
		at.declares("t1")
		target.awaitMessage("x")
		target.detached()
		pass(30 * time.Second)
		old.wantSilence()

		client.send(&wire.Detach{Handle: control.handle, Closed: true})
		at.discharges("t1", true)
		old.closed()
	})
}

func TestAFlowNamesTheBrokersTransaction(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		in, source := passed(client, old, 0, receiver("r", "orders"))
		txn := client.coordinator().declare()
		in.flow(wire.Flow{LinkCredit: 1, Properties: wire.Map{{Key: wire.Symbol("txn-id"), Value: txn}}})
		old.acceptCoordinator().declares("t1")
		id, _ := source.hasCredit(1).Properties.Get("txn-id")
		w.wantEqual("the id at the broker", id, []byte("t1"))
		source.transfer(wire.Transfer{State: within([]byte("t1"), nil)}, message("", "acquired"))
		w.wantEqual("the state at the client", in.awaitMessage("acquired").State, within(txn, nil))
	})
}

func TestAnotherCoordinatorLinkMayDischarge(t *testing.T) {
	scene(t, func(w *world) {
		client, _ := w.atHome()
		txn, a := client.coordinator().declare(), coordinator(wire.LocalTransactions)
		a.Name = "another"
		another := client.attach(coordinatorHandle+1, a).attached()
		w.wantEqual("the outcome", client.outcome(another.discharge(txn, false)).Kind, wire.Accepted)
	})
}
