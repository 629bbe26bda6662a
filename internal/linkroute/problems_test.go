package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/routetable"
)

// monitored is a scene whose problems are watched.
func monitored(t *testing.T, test func(w *world)) {
	withCore := func(w *world, _ *dataplane.Options, _ *dataplane.ListenOptions) {
		w.core = admin.New(w.table, admin.Options{})
	}
	scene(t, func(w *world) {
		go diagnosis.Register(w.core, w.node).Watch(w.Context())
		test(w)
	}, withCore)
}

// hasProblems checks the type, name and state of each problem, and returns the last reason with its advice.
func (w *world) hasProblems(want ...string) (reason string) {
	w.Helper()
	pass(0)
	var got []string
	for _, p := range must(admin.Problems(w.core, admin.Caller{Role: access.RoleViewer})) {
		got, reason = append(got, p.Type+" "+p.Name+" "+p.State), p.Statement()+": "+p.Advice
	}
	w.wantEqual("the problems", got, want)
	return reason
}

func (w *world) countsAt(b *broker) admin.PassedHop {
	pass(0)
	for _, h := range admin.PassedLinksOf(w.core).Counts().Hops {
		if h.Hop == b.url {
			return h
		}
	}
	return admin.PassedHop{}
}

func TestPassedMessagesAreCountedOnceInEachDirection(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		out, target := passed(client, old, 0, sender("s", "orders"))
		passCredit(target, out, 10)
		in, source := passed(client, old, 1, receiver("r", "orders"))
		passCredit(in, source, 10)
		carry(out, target, "one")
		id := out.say("two")
		old.settle(target.awaitMessage("two").DeliveryID, (&wire.State{Kind: wire.Modified}).Append(nil))
		client.outcome(id)
		carry(source, in, "one")
		client.attach(2, sender("typo", "ordrs"))
		old.refuse(2, &wire.Error{Condition: wire.CondNotFound})

		h := w.countsAt(w.old)
		w.wantEqual("to the broker", h.ToBroker, admin.PassedMessages{Count: 2, Accepted: 1, Modified: 1})
		w.wantEqual("to the client", h.ToClient, admin.PassedMessages{Count: 1, Accepted: 1})
		w.wantEqual("the refusals", h.Refusals, map[string]uint64{"unreachable": 0, "login": 0, "connection": 0, "link": 1})
		s := w.node.Sample()
		w.wantEqual("the sample", []uint64{s.Received, s.Passed.ToBrokers, s.Passed.ToClients}, []uint64{0, 2, 1})
		w.wantEqual("the hop's connections", w.node.Stats().Hops[0].Connected, 1)
	})
}

func TestAnUnreachableBrokerIsOneProblem(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "orders"))
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		w.stall(32 * time.Second)
		w.wantContains("the reason", w.hasProblems("hop "+w.new.url+" failed"), "move orders is stuck")
		w.wantEqual("whether a client misses it", w.countsAt(w.new).IsUnreachable, false)

		second := w.dial(w.plain).begin()
		second.attach(0, sender("s", "orders"))
		pass(time.Second)
		w.wantContains("the reason", w.hasProblems("hop "+w.new.url+" failed"), "clients wait")
		w.stall(30 * time.Second)
		second.closed()
		w.wantContains("the reason", w.hasProblems("hop "+w.new.url+" failed"), "turned away (1 in all)")
		h := w.countsAt(w.new)
		w.wantEqual("the metrics", []any{h.IsUnreachable, h.Refusals["unreachable"]}, []any{true, uint64(1)})

		must(w.table.DeletePattern("orders"))
		pass(6 * time.Second)
		w.hasProblems()
	})
}

func TestConnectionsToAHomeThatIsDownAreCounted(t *testing.T) {
	monitored(t, func(w *world) {
		w.add("MAIN", w.old.url, asLink)
		w.old.port.Close()
		for range 3 {
			w.dial(w.home)
			pass(time.Second)
		}
		w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" failed"), "turned away (3 in all)")

		back := w.brokerAt(w.old.port.Addr().String())
		client := w.dial(w.home)
		back.accept()
		client.begin()
		w.hasProblems()
		h := w.countsAt(w.old)
		w.wantEqual("the metrics", []any{h.IsUnreachable, h.Refusals["unreachable"]}, []any{false, uint64(3)})
	})
}

func TestALinkThatMovesForThirtySecondsIsStuck(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "orders"))
		w.add("orders", w.new.url, asLink)
		w.new.accept()
		w.stall(29 * time.Second)
		w.hasProblems()
		pass(3 * time.Second)
		w.wantContains("the reason", w.hasProblems("move orders stuck"), "waiting for the new broker to attach")
		w.wantEqual("the stuck links", admin.PassedLinksOf(w.core).Counts().StuckLinks, 1)

		must(w.table.DeletePattern("orders"))
		pass(time.Second)
		w.hasProblems()
	})
}

func TestAQueueThatTheNewBrokerLacksIsOneProblem(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "orders"))
		other := w.dial(w.home)
		othersOld := w.old.accept()
		passed(other.begin(), othersOld, 0, sender("s", "orders"))
		w.add("orders", w.new.url+"/ordrs", asLink)
		for _, text := range []string{"no such source", "no such target"} {
			w.new.accept().refuse(0, &wire.Error{Condition: wire.CondNotFound, Description: text})
		}
		w.stall(32 * time.Second)
		w.wantContains("the reason", w.hasProblems("move orders stuck"), "amqp:not-found: no such target")
	})
}

func TestATransactionAtTwoBrokersIsAProblemForFiveMinutes(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		w.add("b", w.new.url, asLink)
		control := client.coordinator()
		first, target := passed(client, old, 0, sender("first", "a"))
		passCredit(target, first, 10)
		second := client.attach(1, sender("second", "b"))
		other := w.new.accept().accept(0)
		passCredit(other, second.attached(), 10)
		txn := control.declare()
		first.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "x"))
		old.acceptCoordinator().declares("t1")
		second.transfer(wire.Transfer{State: within(txn, nil), Settled: true}, message("", "y"))
		w.wantContains("the reason", w.hasProblems("transaction a, b split"), w.old.url+" and "+w.new.url)

		pass(5 * time.Minute)
		w.hasProblems()
		w.wantEqual("the count", admin.PassedLinksOf(w.core).Counts().SplitTransactions, uint64(1))
	})
}

func TestAnAddressIsSplitAfterFiveMinutes(t *testing.T) {
	monitored(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, receiver("r", "orders"))
		w.add("orders", w.new.url, asSenders)
		out := client.attach(1, sender("s", "orders"))
		target := w.new.accept().accept(0)
		passCredit(target, out.attached(), 100)
		for range 10 {
			w.hasProblems()
			carry(out, target, "stranded")
			w.stall(32 * time.Second)
		}
		w.wantContains("the reason", w.hasProblems("address orders split"), "sent to "+w.new.url+", while all its receivers are at "+w.old.url)
	})
}

func TestAnExchangeIsSplitWhileAClientDeclaresBindingsAtItsHome(t *testing.T) {
	monitored(t, func(w *world) {
		w.add("/exchanges/shop/*", w.new.url+"//exchanges/shop/$1", asSenders)
		w.add("/exchanges/stays/*", w.old.url+"//exchanges/stays/$1", asSenders)
		client, old := w.atHome()
		pass(2 * time.Second)
		w.hasProblems()

		out, target := passed(client, old, 0, sender("m", "/management"))
		w.stall(11 * time.Second)
		w.wantContains("the reason", w.hasProblems("exchange /exchanges/shop split"), "routectl retire "+w.old.url+" "+w.new.url)
		w.wantEqual("the count", admin.PassedLinksOf(w.core).Counts().SplitExchanges, 1)

		client.send(&wire.Detach{Handle: out.handle, Closed: true})
		target.detached()
		expect[*wire.Detach](client)
		w.stall(11 * time.Second)
		w.hasProblems()
	})
}

func TestAHopIsDegradedWhileAnAddressThatShouldServeIsDown(t *testing.T) {
	for name, c := range map[string]struct{ isFirstDown, spreads, isProblem bool }{
		"the first address":   {isFirstDown: true, isProblem: true},
		"a passive backup":    {},
		"a node of a cluster": {spreads: true, isProblem: true},
	} {
		t.Run(name, func(t *testing.T) {
			monitored(t, func(w *world) {
				hop := &dataplane.Hop{Spread: c.spreads, Failover: []*routetable.Hop{must(routetable.ParseHop(w.new.url))}}
				w.node.SetHops(dataplane.Hops{By: map[string]*dataplane.Hop{w.old.url: hop}})
				w.add("MAIN", w.old.url, asLink)
				up, down := w.old, w.new
				if c.isFirstDown {
					up, down = down, up
				}
				down.port.Close()
				client := w.dial(w.home)
				up.accept()
				client.begin()
				w.stall(6 * time.Second)
				if c.isProblem {
					w.wantContains("the reason", w.hasProblems("hop "+w.old.url+" degraded"), down.port.Addr().String()+" is down")
				} else {
					w.hasProblems()
				}
				addresses := admin.PassedLinksOf(w.core).Counts().Addresses
				w.wantEqual("the number of addresses", len(addresses), 2)
				for _, a := range addresses {
					isUp := a.Address == up.port.Addr().String()
					w.wantEqual("the metrics of "+a.Address, []bool{!a.IsDown, a.Connections == 1}, []bool{isUp, isUp})
				}
			})
		})
	}
}

func TestClientsAreNotTurnedAwayOnceTheHomeHasServedOne(t *testing.T) {
	monitored(t, func(w *world) {
		for _, b := range []*broker{w.old, w.new} {
			w.add("MAIN", b.url, asLink, routetable.WithPick(routetable.PickFirst))
			b.port.Close()
		}
		w.dial(w.home)
		pass(time.Second)
		w.wantEqual("whether clients miss the backup", w.countsAt(w.new).IsUnreachable, true)

		back := w.brokerAt(w.old.port.Addr().String())
		client := w.dial(w.home)
		back.accept()
		pass(time.Second)
		client.begin()
		w.hasProblems()
	})
}
