package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestANewLinkStaysWithItsSessionsOpenTransaction(t *testing.T) {
	for name, edit := range map[string]func(w *world){
		"a route":  func(w *world) { w.add("out", w.new.url, asSenders) },
		"the home": func(w *world) { w.set("MAIN", w.new.url, asLink) },
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				client, old := w.atHome()
				control := client.coordinator()
				txn := control.declare()
				first, target := passed(client, old, 0, sender("first", "out"))
				passCredit(target, first, 10)
				first.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "one"))
				at := old.acceptCoordinator()
				at.declares("t1")
				target.awaitMessage("one")
				first.send(&wire.Detach{Closed: true})
				target.detached()
				expect[*wire.Detach](client)

				edit(w)
				w.add("unrelated", w.new.url, asLink)
				second, target := passed(client, old, 1, sender("second", "out"))
				passCredit(target, second, 10)
				second.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "two"))
				target.awaitMessage("two")
				fresh := w.new.accept()
				next := fresh.accept(1)
				fresh.acceptCoordinator()
				commit := control.discharge(txn, false)
				at.discharges("t1", false)
				w.wantEqual("the commit", client.outcome(commit).Kind, wire.Accepted)
				target.detached()
				w.wantEqual("the hop afterwards", w.link("second").Hop, w.new.url)
				w.wantEqual("its address there", next.asked.Target.Address, "out")
				passed(client, fresh, 2, sender("third", "out"))
			})
		})
	}
}

func TestAListenerThatAttachesASenderForEachMessageMovesWhole(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		control := client.coordinator()
		in, source := passed(client, old, 0, receiver("r", "p.in"))
		passCredit(in, source, 5)
		taken := source.say("request")
		request := in.awaitMessage("request").DeliveryID

		w.add("p.*", w.new.url, asLink)
		fresh := w.new.accept()
		next := fresh.accept(0)
		fresh.acceptCoordinator()
		source.isStopped()

		out, target := passed(client, old, 1, sender("s", "p.out"))
		passCredit(target, out, 1)
		txn := control.declare()
		out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "reply"))
		at := old.acceptCoordinator()
		at.declares("t1")
		target.awaitMessage("reply")
		out.send(&wire.Detach{Handle: 1, Closed: true})
		target.detached()
		expect[*wire.Detach](client)
		client.settle(request, within(txn, accepted))
		old.outcome(taken)
		commit := control.discharge(txn, false)
		at.discharges("t1", false)
		w.wantEqual("the commit", client.outcome(commit).Kind, wire.Accepted)

		source.detached()
		expect[*wire.Attach](fresh) // The sender had begun to move.
		expect[*wire.Detach](fresh)
		next.hasCredit(4)
	})
}

func TestAnAnonymousSenderWithAnOpenTransactionIsShownAsMoving(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		control := client.coordinator()
		txn := control.declare()
		near, far := passed(client, old, 0, sender("any", ""))
		passCredit(far, near, 10)
		near.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("orders", "one"))
		at := old.acceptCoordinator()
		at.declares("t1")
		far.awaitMessage("one")

		w.add("orders", w.new.url, asSenders)
		pass(time.Second)
		l := w.link("any")
		w.wantEqual("the link", []string{l.State, l.MovingTo}, []string{"moving", w.new.url})
		commit := control.discharge(txn, false)
		at.discharges("t1", false)
		client.outcome(commit)
		w.wantEqual("the state afterwards", w.link("any").State, "attached")
	})
}
