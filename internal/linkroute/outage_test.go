package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestAnAttachWaitsWhileItsBrokerIsDown(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		near := client.attach(0, receiver("r", "orders"))
		near.grant(5)
		out, farOut := passed(client, old, 1, sender("s", "at home"))
		passCredit(farOut, out, 1)
		carry(out, farOut, "meanwhile")
		w.stall(20 * time.Second)
		client.wantSilence()
		w.wantContains("the reason", w.link("r").Reason, "down")

		far := w.brokerAt(w.new.port.Addr().String()).accept().accept(0)
		far.hasCredit(5)
		carry(far, near.attached(), "back")
	})
}

func TestAWaitingAttachFollowsTheTable(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		near := client.attach(0, sender("s", "orders"))
		pass(time.Second)
		must(w.table.DeletePattern("orders"))
		old.accept(0)
		near.attached()
	})
}

func TestAClientMayGiveUpAWaitingAttach(t *testing.T) {
	scene(t, func(w *world) {
		client, _ := w.atHome()
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		client.attach(0, sender("s", "orders"))
		pass(time.Second)
		client.send(&wire.Detach{Closed: true})
		expect[*wire.Attach](client)
		expect[*wire.Detach](client)
		w.stall(time.Minute)
		client.wantSilence()
	})
}

func TestAnAnonymousMessageWaitsWhileItsBrokerIsDown(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		w.new.port.Close()
		w.add("orders", w.new.url, asLink)
		near, farAnonymous := passed(client, old, 0, sender("any", ""))
		passCredit(farAnonymous, near, 10)
		id := near.transfer(wire.Transfer{}, message("orders", "patient"))
		w.stall(20 * time.Second)
		client.wantSilence()

		far := w.brokerAt(w.new.port.Addr().String()).accept().accept(0)
		far.grant(1)
		far.settle(far.awaitMessage("patient").DeliveryID, accepted)
		w.wantEqual("the outcome", client.outcome(id).Kind, wire.Accepted)
	})
}

func TestTheClientIsClosedAfterTheDeliveryTimeout(t *testing.T) {
	for name, wait := range map[string]func(client, old *peer){
		"an attach": func(client, _ *peer) { client.attach(0, sender("s", "orders")) },
		"a message": func(client, old *peer) {
			near, far := passed(client, old, 0, sender("any", ""))
			passCredit(far, near, 10)
			near.transfer(wire.Transfer{}, message("orders", "too late"))
		},
	} {
		for _, isSilent := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				scene(t, func(w *world) {
					client, old := w.atHome()
					if !isSilent {
						w.new.port.Close()
					}
					w.add("orders", w.new.url, asLink)
					wait(client, old)
					pass(29 * time.Second)
					client.wantSilence()
					pass(2 * time.Second)
					f, _ := client.next(0)
					if _, isCredit := f.body.(*wire.Flow); isCredit {
						f, _ = client.next(0)
					}
					w.wantContains("the next frame", f.String(), "a close with {Condition:"+wire.CondConnectionForced)
				})
			})
		}
	}
}

func TestABrokerThatRefusesTheOpenIsSkipped(t *testing.T) {
	for reason, refusal := range map[string]*wire.Error{
		"not yours": {Condition: wire.CondNotAllowed, Description: "not yours"},
		"other:5672": {Condition: wire.CondConnectionRedirect, Info: wire.Map{
			{Key: wire.Symbol("network-host"), Value: "other"}, {Key: wire.Symbol("port"), Value: int32(5672)},
		}},
	} {
		t.Run(reason, func(t *testing.T) {
			scene(t, func(w *world) {
				w.add("orders", w.old.url, asLink, first)
				w.add("orders", w.new.url, asLink, first)
				near := w.dial(w.plain).begin().attach(0, sender("s", "orders"))
				w.old.accept().send(&wire.Close{Error: refusal})
				w.new.accept().accept(0)
				near.attached()
				for _, h := range w.node.Hops() {
					if h.Hop == w.old.url {
						w.wantContains("the reason", h.Reason, reason)
						return
					}
				}
				w.Fatal("the hop is not listed")
			})
		})
	}
}

func TestABrokerThatHasTheClientsIdIsNotSkipped(t *testing.T) {
	scene(t, func(w *world) {
		w.add("orders", w.old.url, asLink, first)
		w.add("orders", w.new.url, asLink, first)
		near := w.dial(w.plain).begin().attach(0, sender("s", "orders"))
		taken := &wire.Error{Condition: wire.CondInvalidField, Info: wire.Map{{Key: wire.Symbol("invalid-field"), Value: wire.Symbol("container-id")}}}
		w.old.accept().send(&wire.Close{Error: taken})
		w.wantEqual("the refusal", near.awaitRefusal().Condition, taken.Condition)
		w.new.isNotDialled()
	})
}
