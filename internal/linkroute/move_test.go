package linkroute_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// isStopped waits for the flow that takes a broker's credit back, and answers it.
func (e *end) isStopped() {
	e.world.Helper()
	e.world.wantEqual("echo", e.hasCredit(0).Echo, true)
	e.flow(wire.Flow{})
}

func TestASenderMovesWhenItsDeliveriesAreSettled(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "orders"))
		passCredit(far, near, 10)
		before := near.say("before")
		unsettled := far.awaitMessage("before").DeliveryID

		w.add("orders", w.new.url+"/moved", asSenders)
		fresh := w.new.accept()
		carry(near, far, "while the new broker has not answered")
		next := fresh.accept(0)
		next.grant(3)
		l := w.link("s")
		w.wantEqual("the link", []string{l.State, l.Hop, l.MovingTo, l.Reason}, []string{"moving", w.old.url, w.new.url, "waiting for unsettled deliveries: 1"})
		near.say("held")
		old.wantSilence()
		fresh.wantSilence()

		old.settle(unsettled, accepted)
		client.outcome(before)
		far.detached()
		next.awaitMessage("held")
		client.wantSilence() // It keeps its credit.
		w.wantEqual("the link", []string{w.link("s").State, w.link("s").Remote}, []string{"attached", "moved"})
	})
}

func TestAReceiverTakesItsUnusedCreditAlong(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("r", "orders"))
		passCredit(near, far, 10)
		w.add("orders", w.new.url, asSenders)
		w.new.isNotDialled()

		w.set("orders", w.new.url, asLink)
		fresh := w.new.accept()
		next := fresh.accept(0)
		far.hasCredit(0)
		w.wantEqual("the reason", w.link("r").Reason, "waiting for the old broker to stop delivering")
		crossed := far.say("crossed the flow")
		far.flow(wire.Flow{})
		id := near.awaitMessage("crossed the flow").DeliveryID
		pass(time.Second)
		old.wantSilence()
		client.settle(id, accepted)
		old.outcome(crossed)

		expect[*wire.Detach](old)
		far.transfer(wire.Transfer{Settled: true}, message("", "crossed the detach"))
		far.say("returns to the queue")
		near.awaitMessage("crossed the detach")
		fresh.wantSilence()
		old.send(&wire.Detach{Closed: true})
		next.hasCredit(8)
		carry(next, near, "from the new broker")
		client.wantSilence()
	})
}

func TestTheLinksOfATransactedSessionMoveTogetherBetweenTransactions(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		control := client.coordinator()
		in, source := passed(client, old, 0, receiver("r", "in"))
		out, target := passed(client, old, 1, sender("s", "out"))
		passCredit(in, source, 2)
		passCredit(target, out, 10)
		source.say("one")
		source.say("two")
		one, two := in.awaitMessage("one").DeliveryID, in.awaitMessage("two").DeliveryID
		txn := control.declare()
		client.settle(one, within(txn, accepted))
		at := old.acceptCoordinator()
		at.declares("t1")
		old.outcome(0)

		w.set("MAIN", w.new.url, asLink)
		fresh := w.new.accept()
		next := map[string]*end{}
		for handle := range uint32(2) {
			e := fresh.accept(handle)
			next[e.asked.Name] = e
		}
		atNew := fresh.acceptCoordinator()
		next["s"].grant(10)
		w.wantEqual("the reason", w.link("r").Reason, "waiting for the end of a transaction")
		old.wantSilence()

		// finish sends a reply and commits, which the broker knows as id.
		finish := func(txn []byte, target, at *end, id string) {
			out.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "reply"))
			w.wantEqual("the transaction", target.awaitMessage("reply").State, within([]byte(id), nil))
			commit := control.discharge(txn, false)
			at.discharges(id, false)
			w.wantEqual("the commit", client.outcome(commit).Kind, wire.Accepted)
		}
		finish(txn, target, at, "t1")
		source.isStopped()
		txn = control.declare()
		client.settle(two, within(txn, accepted))
		at.declares("t2")
		old.outcome(1)
		finish(txn, target, at, "t2")

		expect[*wire.Detach](old)
		expect[*wire.Detach](old)
		old.send(&wire.Detach{Handle: 0, Closed: true})
		old.send(&wire.Detach{Handle: 1, Closed: true})
		out.hasCredit(10)
		passCredit(in, next["r"], 1)
		next["r"].say("three")
		three := in.awaitMessage("three").DeliveryID
		txn = control.declare()
		client.settle(three, within(txn, accepted))
		atNew.declares("n1")
		fresh.outcome(0)
		finish(txn, next["s"], atNew, "n1")
		w.wantEqual("the old home is closed", old.closed(), (*wire.Error)(nil))
		client.wantSilence()
	})
}

func TestALinkWorksWhereItIsWhileTheNewBrokerRefuses(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		a := receiver("r", "orders")
		a.Source.Filter = wire.Map{{Key: wire.Symbol("selector"), Value: wire.Described{Descriptor: wire.SelectorFilter, Value: "a = 1"}}}
		near, far := passed(client, old, 0, a)
		passCredit(near, far, 10)
		w.add("orders", w.new.url, asLink)

		w.new.accept().nc.Close()
		carry(far, near, "the connection was lost")
		fresh := w.new.accept()
		fresh.refuse(0, &wire.Error{Condition: wire.CondNotFound, Description: "no such queue"})
		expect[*wire.Detach](fresh)
		carry(far, near, "the link was refused")
		w.wantEqual("the link", []string{w.link("r").State, w.link("r").Reason}, []string{"moving", "amqp:not-found: no such queue"})

		fresh.accept(0, func(a *wire.Attach) { a.Source = &wire.Source{Address: "orders"} }).detached()
		w.wantContains("the reason", w.link("r").Reason, `filter "selector"`)

		must(w.table.DeletePattern("orders"))
		w.wantEqual("the state", w.link("r").State, "attached")
		carry(far, near, "the edit was undone")
	})
}

func TestAReceiverThatWaitsForMoreBeforeItSettlesIsNotStarved(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("r", "orders"))
		passCredit(near, far, 10)
		far.say("one")
		near.awaitMessage("one")
		w.add("orders", w.new.url, asLink)
		next := w.new.accept().accept(0)
		far.isStopped()

		near.flow(wire.Flow{LinkCredit: 9, Drain: true})
		w.wantEqual("the drain is over", expect[*wire.Flow](client).LinkCredit, uint32(0))
		near.count += 9
		near.grant(4)
		far.hasCredit(4) // After a while.
		far.say("two")
		near.awaitMessage("two")
		client.send(&wire.Disposition{Role: wire.RoleReceiver, First: 0, Last: 1, Settled: true, State: accepted})
		expect[*wire.Disposition](old)
		far.hasCredit(0) // This broker answers no echo.
		far.detached()
		next.hasCredit(3)
	})
}

func TestLinksThatBelongToTheirBrokerStay(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		durable, dynamic := receiver("durable", "news"), sender("dynamic", "")
		durable.Source.Durable, durable.Source.ExpiryPolicy, dynamic.Target.Dynamic = 2, wire.ExpireNever, true
		passed(client, old, 0, durable)
		passed(client, old, 1, sender("cbs", "$cbs"))
		near := client.attach(2, dynamic)
		old.accept(2, func(a *wire.Attach) { a.Target = &wire.Target{Address: "tmp-1", Dynamic: true} })
		near.attached()

		w.set("MAIN", w.new.url, asLink)
		passed(client, old, 3, receiver("replies", "tmp-1"))
		w.stall(time.Minute)
		w.new.isNotDialled()
		old.wantSilence()
		w.wantContains("the reason", w.link("durable").Reason, "belongs to this broker")
	})
}

func TestAnAnonymousSendersAddressStaysWhileTheNewBrokerRefuses(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", ""))
		passCredit(far, near, 100)
		send := func(text string) uint32 { return near.transfer(wire.Transfer{}, message("orders", text)) }
		send("before")
		far.awaitMessage("before")

		w.add("orders", w.new.url, asSenders)
		send("the new broker is silent")
		fresh := w.new.accept()
		old.wantSilence()
		far.awaitMessage("the new broker is silent")
		fresh.refuse(0, &wire.Error{Condition: wire.CondNotFound, Description: "no such queue"})
		expect[*wire.Detach](fresh)
		send("it has refused")
		far.awaitMessage("it has refused")
		l := w.link("s")
		w.wantEqual("the link", []string{l.State, l.MovingTo}, []string{"moving", w.new.url})
		w.wantContains("the reason", l.Reason, "no such queue")

		fresh.closed()
		pass(time.Minute)
		send("it has the queue now")
		next := w.new.accept().accept(0)
		next.grant(1)
		next.awaitMessage("it has the queue now")
		old.wantSilence()
		w.wantEqual("the state", w.link("s").State, "attached")
	})
}

func TestALinkMovesWithinOneBrokerAndAwayFromADrain(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "orders"))
		w.add("orders", w.old.url+"/renamed", asLink, first)
		next := old.accept(1)
		if next.asked.Name == "s" {
			w.Fatal("the new link would steal the old one")
		}
		far.detached()
		passCredit(next, near, 1)
		carry(near, next, "renamed")

		w.add("orders", w.new.url, asLink, first)
		w.new.isNotDialled()
		must(w.table.Apply(routetable.Op{Verb: routetable.VerbObject, Object: "drain/" + w.old.url, Text: "drained"}))
		fresh := w.new.accept()
		w.wantEqual("the hop", w.node.Hops()[0].State, "draining")
		fresh.accept(0)
		next.detached()
		pass(0)
		w.wantEqual("the hop", w.node.Hops()[0].State, "drained")
	})
}

func TestLinksMoveBetweenMessageRoutesAndLinkRoutes(t *testing.T) {
	scene(t, func(w *world) {
		consumer, producer := w.dial(w.plain).begin(), w.dial(w.plain).begin()
		a := receiver("r", "orders")
		a.Source.Capabilities = []wire.Symbol{"queue"}
		in := consumer.attach(0, a).attached()
		in.grant(10)
		out := producer.attach(0, sender("s", "orders")).attached()
		expect[*wire.Flow](producer)
		before := out.say("before")
		unsettled := in.awaitMessage("before").DeliveryID

		w.add("orders", w.old.url, asLink)
		target := w.old.accept().accept(0)
		target.grant(5)
		carry(out, target, "passed")
		consumer.settle(unsettled, accepted)
		w.wantEqual("the outcome", producer.outcome(before).Kind, wire.Accepted)
		source := w.old.accept().accept(0)
		w.wantEqual("the capabilities", source.asked.Source.Capabilities, a.Source.Capabilities)
		source.hasCredit(9)
		carry(source, in, "passed")
		w.wantEqual("the routes", w.table.Snapshot().Len(), 1)

		must(w.table.DeletePattern("orders"))
		source.isStopped()
		source.detached()
		target.detached()
		carry(out, in, "by the node again")
	})
}

func TestAMessageThatBeganBeforeTheEditTakesTheHiddenMessageRoute(t *testing.T) {
	scene(t, func(w *world) {
		w.add("audit", w.old.url+"/audit")
		client := w.dial(w.plain).begin()
		near := client.attach(0, sender("s", "audit")).attached()
		expect[*wire.Flow](client)
		payload := message("", "begun")
		id := near.transfer(wire.Transfer{More: true}, payload[:5])
		pass(0)
		w.add("audit", w.new.url, asLink)
		near.goOn(wire.Transfer{}, payload[5:])

		hop := w.old.accept().accept(0)
		hop.grant(1)
		hop.settle(hop.awaitMessage("begun").DeliveryID, accepted)
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
		far := w.new.accept().accept(0)
		far.grant(1)
		carry(near, far, "passed")
	})
}

func TestAPassedMessageWaitsForThoseThatTheNodeHasRouted(t *testing.T) {
	for name, isStuck := range map[string]bool{"the hop answers": false, "the hop is stuck": true} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("orders", w.old.url+"/orders")
				client := w.dial(w.plain).begin()
				near := client.attach(0, sender("s", "orders")).attached()
				expect[*wire.Flow](client)
				first := near.say("first")
				hop := w.old.accept().accept(0)

				w.set("orders", w.old.url+"/orders", asLink)
				broker := w.old.accept()
				far := broker.accept(0)
				far.grant(1)
				near.say("second")
				w.stall(5 * time.Second)
				broker.wantSilence()

				if isStuck {
					w.stall(5 * time.Second)
				} else {
					hop.grant(1)
					hop.settle(hop.awaitMessage("first").DeliveryID, accepted)
					w.wantEqual("the outcome", client.outcome(first).Kind, wire.Accepted)
				}
				far.awaitMessage("second")
			})
		})
	}
}

func TestASenderWithoutHiddenRoutesWaitsForItsNewBroker(t *testing.T) {
	for name, target := range map[string]string{"named": "orders", "anonymous": ""} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("orders", w.old.url+"/orders")
				client := w.dial(w.plain).begin()
				near := client.attach(0, sender("s", target)).attached()
				expect[*wire.Flow](client)
				w.new.port.Close()
				w.set("orders", w.new.url, asLink)
				pass(2 * time.Second)

				if target != "" { // An anonymous sender's client would be closed.
					late := near.transfer(wire.Transfer{}, message("orders", "too late"))
					w.stall(20 * time.Second)
					client.wantSilence()
					failure := client.outcome(late) // The client lists no outcomes.
					w.wantEqual("the outcome after the delivery timeout", failure.Kind, wire.Rejected)
					w.wantEqual("its condition", string(failure.Error.Condition), "fingerpost:released")
				}
				id := near.transfer(wire.Transfer{}, message("orders", "in time"))
				w.stall(20 * time.Second)

				far := w.brokerAt(w.new.port.Addr().String()).accept().accept(0)
				far.grant(1)
				far.settle(far.awaitMessage("in time").DeliveryID, accepted)
				w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
				w.old.isNotDialled()
			})
		})
	}
}

func TestASenderKeepsItsMessageRoutesWhileTheNewBrokerFails(t *testing.T) {
	for name, target := range map[string]string{"named": "orders", "anonymous": ""} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("orders", w.old.url+"/orders")
				client := w.dial(w.plain).begin()
				near := client.attach(0, sender("s", target)).attached()
				expect[*wire.Flow](client)
				send := func(text string) uint32 { return near.transfer(wire.Transfer{}, message("orders", text)) }
				arrives := func(id uint32, at *end, text string) {
					at.settle(at.awaitMessage(text).DeliveryID, accepted)
					w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
				}
				id := send("before")
				hop := w.old.accept().accept(0)
				hop.grant(100)
				arrives(id, hop, "before")

				w.add("orders", w.new.url, asLink)
				arrives(send("the new broker is silent"), hop, "the new broker is silent")
				w.new.port.Close()
				for i := range 40 {
					w.add(fmt.Sprint("other", i), routetable.NullAddress)
				}
				w.stall(40 * time.Second)
				arrives(send("it is down"), hop, "it is down")
				l := w.link("s")
				w.wantEqual("the link", []string{l.State, l.MovingTo}, []string{"moving", w.new.url})
				w.wantContains("the reason", l.Reason, "cannot be reached")

				standby := w.broker()
				w.set("orders", standby.url, asLink)
				if target == "" {
					id = send("moved")
				}
				next := standby.accept().accept(0)
				next.grant(1)
				if target != "" {
					pass(0)
					id = send("moved")
				}
				arrives(id, next, "moved")
			})
		})
	}
}

func TestAnAnonymousSenderKeepsAMessageRouteThatItUsesLongAfterTheEdit(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.old.url+"/orders")
		client := w.dial(w.plain).begin()
		early := client.attach(0, sender("early", "")).attached()
		expect[*wire.Flow](client)
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		for i := range 40 {
			w.add(fmt.Sprint("other", i), routetable.NullAddress)
			pass(time.Second)
		}

		id := early.transfer(wire.Transfer{}, message("orders", "at last"))
		hop := w.old.accept().accept(0)
		hop.grant(100)
		hop.settle(hop.awaitMessage("at last").DeliveryID, accepted)
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)

		late := client.attach(1, sender("late", "")).attached()
		late.transfer(wire.Transfer{}, message("orders", "it has never had that route"))
		w.stall(10 * time.Second)
		hop.wantSilence()
	})
}

func TestALaterLinkRouteOfAPatternContinuesItsClaim(t *testing.T) {
	scene(t, func(w *world) {
		former := w.broker()
		w.add("orders", w.old.url+"/orders")
		w.add("orders", former.url, asLink, routetable.WithPick(routetable.PickFirst))
		client := w.dial(w.plain).begin()
		s := client.attach(0, sender("s", "")).attached()
		expect[*wire.Flow](client)
		w.new.port.Close()
		w.add("orders", w.new.url, asLink, routetable.WithPick(routetable.PickFirst))
		must(w.table.Delete("orders", former.url))
		pass(0)

		s.transfer(wire.Transfer{}, message("orders", "it has never had the message route"))
		w.stall(10 * time.Second)
		w.old.isNotDialled()
	})
}

func TestLinksAtTheRouterGoOnServingEachOtherWhileTheNewBrokerIsDown(t *testing.T) {
	scene(t, func(w *world) {
		consumer, producer := w.dial(w.plain).begin(), w.dial(w.plain).begin()
		in := consumer.attach(0, receiver("r", "orders")).attached()
		in.grant(10)
		out := producer.attach(0, sender("s", "orders")).attached()
		expect[*wire.Flow](producer)
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		carry(out, in, "at once")
		w.stall(time.Minute)
		carry(out, in, "later")
		w.wantEqual("the states", []string{w.link("s").State, w.link("r").State}, []string{"moving", "moving"})
	})
}

func TestTheReaderOfAStreamStaysUntilADrainClosesIt(t *testing.T) {
	monitored(t, func(w *world) {
		for _, b := range []*broker{w.old, w.new} {
			w.add("MAIN", b.url, asLink, routetable.WithPick(routetable.PickFirst))
		}
		client := w.dial(w.home)
		old := w.old.accept()
		pass(time.Second)
		near := client.begin().attach(0, receiver("reader", "/queues/log"))
		far := old.accept(0, func(a *wire.Attach) { a.Source.DistributionMode = "copy" })
		passCredit(near.attached(), far, 10)

		must(w.core.Do(admin.Caller{Role: access.RoleAdmin}, admin.SetObject{Name: "drain/" + w.old.url, Text: "drained"}))
		w.stall(time.Minute)
		w.new.isNotDialled()
		carry(far, near, "goes on")
		w.wantEqual("the reason", admin.NodeOf(w.core).ClientsAt(w.old.url, survey.CloseBound).Some[0].Reason, "a stream")
		w.wantContains("the close", client.closed().Description, "drained")
	})
}

// streamAnnotations is a section of message annotations with the offset 7.
const streamAnnotations = "\x00\x53\x72\xc1\x14\x02\xa3\x0fx-stream-offset\x55\x07"

func TestAnOffsetInTheFirstMessageKeepsAReaderAtItsBroker(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("reader", "/queues/log"))
		passCredit(near, far, 10)
		far.transfer(wire.Transfer{Settled: true}, append([]byte(streamAnnotations), message("", "seventh")...))
		near.receive()

		w.set("MAIN", w.new.url, asLink)
		w.stall(time.Minute)
		w.new.isNotDialled()
		carry(far, near, "goes on")
	})
}

func TestASenderBesideAWaitingReceiverDoesNotStarveIt(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, receiver("r", "orders"))
		out, target := passed(client, old, 1, sender("s", "log"))
		passCredit(near, far, 10)
		passCredit(target, out, 100)
		far.say("one")
		near.awaitMessage("one")
		w.add("orders", w.new.url, asLink)
		w.new.accept().accept(0)
		far.isStopped()

		stoppedAt := time.Now()
		for range 9 {
			time.Sleep(time.Second)
			out.transfer(wire.Transfer{Settled: true}, message("", "tick"))
			target.awaitMessage("tick")
		}
		far.hasCredit(9)
		w.wantEqual("the time without credit", time.Since(stoppedAt).Round(time.Second), 10*time.Second)
	})
}
