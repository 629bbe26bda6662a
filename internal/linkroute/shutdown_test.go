package linkroute_test

import (
	"context"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

const grace = 5 * time.Second

// shutDown stops the node as the router does, and returns a channel that is closed after the last turn.
func (w *world) shutDown(spread time.Duration) <-chan struct{} {
	dismissed, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		w.node.StopListening()
		w.node.DismissPassed(context.Background(), spread, grace)
		close(dismissed)
		ctx, cancel := context.WithTimeout(context.Background(), grace)
		defer cancel()
		w.node.Stop(ctx)
	}()
	w.Cleanup(func() { <-stopped })
	pass(0)
	return dismissed
}

func isClosed(done <-chan struct{}) bool {
	pass(0)
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// consumer returns both ends of the receiver of a new client of the home. It has a credit of 10.
func (w *world) consumer() (near, far *end) {
	w.Helper()
	w.set("MAIN", w.old.url, asLink)
	client := w.dial(w.home)
	old := w.old.accept()
	near, far = passed(client.begin(), old, 0, receiver("r", "q"))
	passCredit(near, far, 10)
	return near, far
}

// isDismissed fails unless the router has closed the connection by now.
func (p *peer) isDismissed() {
	p.world.Helper()
	began := time.Now()
	p.world.wantEqual("the condition", p.closed().Condition, wire.Symbol(wire.CondConnectionForced))
	p.world.wantEqual("the wait for the close", time.Since(began), time.Duration(0))
}

func TestAnIdleClientDoesNotWaitForASlowOne(t *testing.T) {
	for name, stop := range map[string]func(*world){
		"without a spread": func(w *world) { w.shutDown(0) },
		"by Stop alone": func(w *world) {
			stopped := make(chan struct{})
			go func() { defer close(stopped); w.node.Stop(context.Background()) }()
			w.Cleanup(func() { <-stopped })
		},
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				slow, far := w.consumer()
				idle, _ := w.consumer()
				id := far.say("slow")
				held := slow.awaitMessage("slow")
				stop(w)
				idle.isDismissed()
				far.hasCredit(0)
				pass(grace - time.Second)
				slow.wantSilence()
				slow.settle(held.DeliveryID, accepted)
				w.wantEqual("the outcome", far.outcome(id).Kind, wire.Accepted)
				slow.isDismissed()
			})
		})
	}
}

func TestClientsWorkUntilTheirTurnsWhichAreEvenlySpread(t *testing.T) {
	scene(t, func(w *world) {
		var near, far [4]*end
		for i := range near {
			near[i], far[i] = w.consumer()
		}
		dismissed := w.shutDown(8 * time.Second)
		for i := range near {
			pass(2*time.Second - time.Millisecond)
			passCredit(near[i], far[i], 20)
			carry(far[i], near[i], "in time")
			w.wantEqual("the last turn is over", isClosed(dismissed), false)
			pass(time.Millisecond)
			near[i].isDismissed()
		}
		w.wantEqual("the last turn is over", isClosed(dismissed), true)
	})
}

func TestTheGraceCountsFromAClientsTurn(t *testing.T) {
	scene(t, func(w *world) {
		var near [2]*end
		for i := range near {
			var far *end
			near[i], far = w.consumer()
			far.say("never settled")
			near[i].awaitMessage("never settled")
		}
		w.shutDown(4 * time.Second)
		pass(grace)
		for _, client := range near {
			pass(2*time.Second - time.Millisecond)
			client.wantSilence()
			pass(time.Millisecond)
			client.isDismissed()
		}
	})
}

func TestASpreadWaitsOnlyForPassedClients(t *testing.T) {
	t.Run("there are none", func(t *testing.T) {
		scene(t, func(w *world) {
			w.add("orders", w.old.url, asLink)
			w.add("local", "null")
			anonymous := w.dial(w.plain).begin().attach(0, sender("s", "")).attached()
			expect[*wire.Flow](anonymous.peer)
			id := anonymous.transfer(wire.Transfer{}, message("local", "by a message route"))
			w.wantEqual("the outcome", anonymous.outcome(id).Kind, wire.Accepted)
			w.wantEqual("the last turn is over", isClosed(w.shutDown(time.Minute)), true)
		})
	})
	t.Run("they leave by themselves", func(t *testing.T) {
		scene(t, func(w *world) {
			near, _ := w.consumer()
			dismissed := w.shutDown(time.Minute)
			near.nc.Close()
			pass(time.Second)
			w.wantEqual("the last turn is over", isClosed(dismissed), true)
		})
	})
}

func TestMessageRoutesAndEditsWorkUntilTheLastTurn(t *testing.T) {
	scene(t, func(w *world) {
		near, far := w.consumer()
		plain := w.dial(w.plain).begin()
		w.shutDown(10 * time.Second)
		pass(5 * time.Second)

		w.add("local", "null")
		local := plain.attach(0, sender("s", "local")).attached()
		expect[*wire.Flow](plain)
		w.wantEqual("the outcome", plain.outcome(local.say("late")).Kind, wire.Accepted)

		w.add("jobs", w.new.url, asLink)
		jobs := near.attach(1, sender("s", "jobs"))
		atNew := w.new.accept().accept(1)
		passCredit(atNew, jobs.attached(), 1)
		carry(jobs, atNew, "to another broker")
		carry(far, near, "as usual")
	})
}

func TestALeavingClientFinishesItsTransaction(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "q"))
		passCredit(far, near, 1)
		control := client.coordinator()
		txn := control.declare()
		id := near.transfer(wire.Transfer{State: within(txn, nil)}, message("", "work"))
		atBroker := old.acceptCoordinator()
		atBroker.declares("t1")
		old.settle(far.awaitMessage("work").DeliveryID, within([]byte("t1"), accepted))
		client.outcome(id)

		w.shutDown(0)
		pass(time.Second)
		commit := control.discharge(txn, false)
		atBroker.discharges("t1", false)
		w.wantEqual("the commit", client.outcome(commit).Kind, wire.Accepted)
		client.isDismissed()
	})
}

func TestALeavingClientSettlesWhatItHasByMessageRoutes(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.old.url, asLink)
		mixed := w.dial(w.plain).begin()
		orders := mixed.attach(0, receiver("passed", "orders"))
		w.old.accept().accept(0)
		orders.attached()
		news := mixed.attach(1, receiver("routed", "news")).attached()
		news.grant(1)
		pass(0)
		publisher := w.dial(w.plain).begin().attach(0, sender("s", "news")).attached()
		expect[*wire.Flow](publisher.peer)
		id := publisher.say("held")
		held := news.awaitMessage("held")

		w.consumer() // Its turn is much later.
		w.shutDown(20 * time.Second)
		pass(11 * time.Second)
		mixed.wantSilence()
		mixed.settle(held.DeliveryID, accepted)
		pass(10 * time.Millisecond)
		mixed.isDismissed()
		w.wantEqual("the outcome", publisher.outcome(id).Kind, wire.Accepted)
	})
}

func TestALeavingClientGetsThePreSettledMessagesThatAreOnTheirWay(t *testing.T) {
	for name, endDrain := range map[string]func(far *end){
		"the broker answers the drain": func(far *end) {
			far.count = 10
			far.flow(wire.Flow{Drain: true})
		},
		"it does not": func(*end) { pass(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				near, far := w.consumer()
				far.transfer(wire.Transfer{Settled: true}, message("", "first"))
				near.awaitMessage("first")
				w.shutDown(0)
				w.wantEqual("a drain", far.hasCredit(9).Drain, true)
				far.transfer(wire.Transfer{Settled: true}, message("", "on its way"))
				near.awaitMessage("on its way")
				endDrain(far)
				for f, ok := near.next(0); ; f, ok = near.next(0) {
					w.wantEqual("a frame has come", ok, true)
					if _, isClose := f.body.(*wire.Close); isClose {
						break
					}
				}
			})
		})
	}
}
