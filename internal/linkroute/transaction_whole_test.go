package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A transaction commits whole, or fails. Each test here loses one part of a transaction on its way.

// wantFailedCommit commits a transaction, which the broker must be told to roll back.
func (e *end) wantFailedCommit(txn []byte, at *end, why string) {
	e.world.Helper()
	commit := e.discharge(txn, false)
	at.discharges("t1", true)
	failure := e.outcome(commit).Error
	e.world.wantEqual("the condition", failure.Condition, rollback)
	e.world.wantContains("the text", failure.Description, why)
}

func TestAMessageOfATransactionDoesNotFallBackToTheMessageRoutes(t *testing.T) {
	for name, hasMessageRoute := range map[string]bool{"there are none": false, "the link route hides one": true} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("orders", w.old.url, asLink)
				if hasMessageRoute {
					w.add("invoices*", "null")
				}
				client := w.dial(w.plain).begin()
				control := client.coordinator()
				out := client.attach(0, sender("s", "")).attached()
				expect[*wire.Flow](client)
				w.add("invoices", w.new.url, asLink)

				began := time.Now()
				txn := control.declare()
				id := out.transfer(wire.Transfer{State: within(txn, nil)}, message("invoices", "x"))
				why := &wire.Error{Condition: wire.CondNotFound, Description: "no such queue"}
				w.new.accept().refuse(0, why)
				rejected := (&wire.State{Kind: wire.Rejected, Error: why}).Append(nil)
				w.wantEqual("the state", client.outcome(id), wire.State{Kind: wire.Transactional, TxnID: txn, Outcome: rejected})
				out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("orders", "y"))
				failure := client.outcome(control.discharge(txn, false)).Error
				w.wantEqual("the condition", failure.Condition, rollback)
				w.wantContains("the text", failure.Description, "no such queue")
				w.wantEqual("whether it failed at once", time.Since(began) < time.Second, true)
				w.old.isNotDialled()
			})
		})
	}
}

func TestAnAbortedMessageDoesNotFailItsTransaction(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.old.url, asLink)
		client := w.dial(w.plain).begin()
		control := client.coordinator()
		out := client.attach(0, sender("s", "")).attached()
		expect[*wire.Flow](client)

		txn := control.declare()
		out.transfer(wire.Transfer{State: within(txn, nil), More: true}, message("orders", "x"))
		out.goOn(wire.Transfer{Aborted: true}, nil)
		w.old.accept().refuse(0, &wire.Error{Condition: wire.CondNotFound})
		pass(0)
		w.wantEqual("the outcome", client.outcome(control.discharge(txn, false)).Kind, wire.Accepted)
	})
}

// The anonymous link goes on, so its client never hears that the broker has ended this far end.
func TestATransactionFailsIfTheBrokerEndsTheLinkOfAPresettledMessage(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.add("orders", w.new.url, asLink)
		control := client.coordinator()
		out, main := passed(client, old, 0, sender("s", ""))
		passCredit(main, out, 5)

		txn := control.declare()
		out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("orders", "x"))
		fresh := w.new.accept()
		target := fresh.accept(0)
		target.grant(5)
		at := fresh.acceptCoordinator()
		at.declares("t1")
		target.awaitMessage("x")
		fresh.send(&wire.Detach{Handle: target.handle, Closed: true, Error: &wire.Error{Condition: wire.CondResourceLimitExceeded}})
		expect[*wire.Detach](fresh)
		control.wantFailedCommit(txn, at, "the broker has ended a link")
	})
}

// heldAcceptance is a job that a client has accepted in a transaction, which the broker has yet to declare.
type heldAcceptance struct {
	control, in, source *end
	at                  *end // the broker's coordinator
	txn                 []byte
	atClient, atBroker  uint32 // the job's delivery ids
}

// holdAcceptance has a client give a job a state in a transaction.
func (w *world) holdAcceptance(outcome []byte, isSettled bool) (x heldAcceptance) {
	client, old := w.atHome()
	x.control = client.coordinator()
	x.in, x.source = passed(client, old, 0, receiver("r", "jobs"))
	passCredit(x.in, x.source, 5)
	x.txn = x.control.declare()
	x.atBroker = x.source.say("job")
	x.atClient = x.in.awaitMessage("job").DeliveryID
	client.send(&wire.Disposition{Role: wire.RoleReceiver, First: x.atClient, Last: x.atClient, Settled: isSettled, State: within(x.txn, outcome)})
	x.at = old.acceptCoordinator()
	return x
}

func TestATransactionFailsIfTheBrokerEndsTheLinkOfAHeldAcceptance(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(accepted, true)
		x.source.send(&wire.Detach{Handle: x.source.handle, Closed: true})
		x.at.declares("t1")
		x.in.detached()
		x.source.outcome(x.atBroker)
		expect[*wire.Detach](x.source.peer)
		x.control.wantFailedCommit(x.txn, x.at, "the broker has ended a link")
	})
}

func TestATransactionFailsIfTheBrokerSettlesTheJobOfAHeldAcceptance(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(accepted, true)
		released := (&wire.State{Kind: wire.Released}).Append(nil)
		x.source.send(&wire.Disposition{Role: wire.RoleSender, First: x.atBroker, Last: x.atBroker, Settled: true, State: released})
		x.at.declares("t1")
		pass(0)
		x.control.wantFailedCommit(x.txn, x.at, "can no longer be acknowledged")
	})
}

func TestATransactionFailsIfItsAcceptanceFollowsTheDetach(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(accepted, true)
		x.at.declares("t1")
		x.source.outcome(x.atBroker)
		x.source.say("second")
		second := x.in.awaitMessage("second").DeliveryID
		x.in.send(&wire.Detach{Handle: x.in.handle, Closed: true})
		expect[*wire.Detach](x.source.peer)
		x.in.settle(second, within(x.txn, accepted))
		x.control.wantFailedCommit(x.txn, x.at, "can no longer be acknowledged")
	})
}

func TestAHeldStateIsReplacedByALaterOne(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(nil, false)
		x.in.settle(x.atClient, within(x.txn, accepted))
		pass(0)
		x.at.declares("t1")
		w.wantEqual("the state", x.source.outcome(x.atBroker), wire.State{Kind: wire.Transactional, TxnID: []byte("t1"), Outcome: accepted})
	})
}

func TestATransactionFailsIfAnotherHoldsItsAcceptance(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(accepted, false)
		second := x.control.declare()
		x.in.settle(x.atClient, within(second, accepted))
		failure := x.control.outcome(x.control.discharge(second, false)).Error
		w.wantEqual("whether the commit has failed", failure != nil, true)
		w.wantContains("the text", failure.Description, "another transaction")
	})
}

func TestTheEndOfASessionWaitsForAHeldAcceptance(t *testing.T) {
	scene(t, func(w *world) {
		x := w.holdAcceptance(accepted, true)
		x.control.discharge(x.txn, false)
		x.control.send(&wire.End{})
		pass(0)
		x.at.declares("t1")
		w.wantEqual("the state", x.source.outcome(x.atBroker), wire.State{Kind: wire.Transactional, TxnID: []byte("t1"), Outcome: accepted})
		x.at.discharges("t1", false)
		expect[*wire.End](x.source.peer)
	})
}
