package linkroute_test

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// makeTemporary has a broker make a temporary queue for a client that proposes a name, or none.
func makeTemporary(client, broker *peer, proposed, address string) (near, far *end) {
	a := receiver("maker", proposed)
	a.Source.Dynamic = true
	near = client.attach(0, a)
	far = broker.accept(0, func(a *wire.Attach) { a.Source = &wire.Source{Address: address, Dynamic: true} })
	return near.attached(), far
}

// clientAt returns another client of the home listener, and its connection to the home.
func (w *world) clientAt(home *broker) (client, atBroker *peer) {
	client = w.dial(w.home, &wire.Open{ContainerID: "responder", ChannelMax: 100})
	atBroker = home.accept()
	return client.begin(), atBroker
}

func jmsReplier(address string) *wire.Attach {
	a := sender("s", address)
	a.Target.Capabilities = []wire.Symbol{"temporary-queue"}
	return a
}

// acceptSender accepts a sender's link to an address, and gives it credit.
func (p *peer) acceptSender(handle uint32, address string) *end {
	p.world.Helper()
	far := p.accept(handle)
	p.world.wantEqual("the target", far.asked.Target.Address, address)
	far.grant(10)
	return far
}

func TestANewLinkToATemporaryAddressGoesToItsBroker(t *testing.T) {
	for name, edit := range map[string]func(w *world) (client *peer){
		"after a change of the home": func(w *world) *peer {
			w.set("MAIN", w.new.url, asLink)
			client, _ := w.clientAt(w.new)
			return client
		},
		"whatever a wildcard says": func(w *world) *peer {
			w.add("tmp*", w.new.url, asLink)
			return w.dial(w.plain).begin()
		},
		"from a listener without a home": func(w *world) *peer { return w.dial(w.plain).begin() },
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				requester, old := w.atHome()
				makeTemporary(requester, old, "", "tmp-1")
				near := edit(w).attach(0, sender("s", "tmp-1"))
				far := w.old.accept().acceptSender(0, "tmp-1")
				near.attached().hasCredit(10)
				carry(near, far, "reply")
			})
		})
	}
}

func TestRepliesStayAtTheOldHomeUntilTheirAddressEnds(t *testing.T) {
	scene(t, func(w *world) {
		requester, old := w.atHome()
		maker, farMaker := makeTemporary(requester, old, "", "tmp-1")
		responder, its := w.clientAt(w.old)
		near, far := passed(responder, its, 0, sender("s", "tmp-1"))
		passCredit(far, near, 10)

		w.set("MAIN", w.new.url, asLink)
		carry(near, far, "reply")
		w.wantEqual("the link", []string{w.link("s").State, w.link("s").Hop}, []string{"attached", w.old.url})

		requester.send(&wire.Detach{Handle: maker.handle, Closed: true})
		farMaker.detached()
		expect[*wire.Detach](requester)
		responder.attach(1, sender("late", "tmp-1"))
		w.wantEqual("the hop of a later link", w.link("late").Hop, w.new.url)
	})
}

func TestAnAnonymousReplyGoesToTheBrokerOfItsTemporaryAddress(t *testing.T) {
	scene(t, func(w *world) {
		requester, old := w.atHome()
		makeTemporary(requester, old, "", "tmp-1")
		responder, its := w.clientAt(w.old)
		near, far := passed(responder, its, 0, sender("s", ""))
		passCredit(far, near, 10)
		near.transfer(wire.Transfer{Settled: true}, message("tmp-1", "at home"))
		far.awaitMessage("at home") // It needs no link of its own.

		w.set("MAIN", w.new.url, asLink)
		next := w.new.accept().acceptSender(0, "")
		far.detached()
		near.transfer(wire.Transfer{}, message("tmp-1", "away"))
		its.acceptSender(1, "tmp-1").awaitMessage("away")
		next.wantSilence()
	})
}

func TestAReplyToTheClientsOwnTemporaryAddressTakesItsAnonymousLink(t *testing.T) {
	scene(t, func(w *world) {
		w.add("tmp*", w.new.url, asLink)
		client, old := w.atHome()
		makeTemporary(client, old, "", "tmp-1")
		near, far := passed(client, old, 1, sender("s", ""))
		passCredit(far, near, 10)
		near.transfer(wire.Transfer{Settled: true}, message("tmp-1", "at home"))
		far.awaitMessage("at home")

		w.set("MAIN", w.new.url, asLink)
		next := w.new.accept().acceptSender(0, "")
		far.detached()
		near.transfer(wire.Transfer{}, message("tmp-1", "away"))
		old.acceptSender(1, "tmp-1").awaitMessage("away")
		next.wantSilence()
	})
}

func TestAnotherClientNeedsAnEntryForATemporaryAddress(t *testing.T) {
	scene(t, func(w *world) {
		requester, old := w.userAtHome("unlisted", artemis)
		makeTemporary(requester, old, "", "tmp-1")
		responder, its := w.userAtHome("a", artemis)
		w.wantMissingEntry(responder.attach(0, sender("s", "tmp-1")).awaitRefusal(), "tmp-1")
		its.wantSilence()

		responder, its = w.userAtHome("all", artemis)
		passed(responder, its, 0, sender("s", "tmp-1"))
	}, withTeams)
}

func TestANameThatTheClientProposesCapturesNoOtherClient(t *testing.T) {
	scene(t, func(w *world) {
		requester, old := w.atHome()
		w.add("orders", w.new.url, asLink)
		makeTemporary(requester, old, "orders", "orders")
		w.dial(w.plain).begin().attach(0, sender("s", "orders"))
		w.new.accept().acceptSender(0, "orders")
	})
}

func TestARouteWithoutWildcardsOverridesATemporaryAddress(t *testing.T) {
	for name, isRouteFirst := range map[string]bool{"an earlier route": true, "a later route": false} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				maker, old := w.atHome()
				if isRouteFirst {
					w.add("b.orders", w.new.url, asLink)
				}
				makeTemporary(maker, old, "", "b.orders")
				if !isRouteFirst {
					w.add("b.orders", w.new.url, asLink)
				}
				for _, client := range []*peer{w.dial(w.plain).begin(), maker} {
					client.attach(1, sender("s", "b.orders"))
					w.new.accept().acceptSender(0, "b.orders")
				}
				old.wantSilence()
			})
		})
	}
}

func TestAnAddressThatTheSurveyKnowsOverridesATemporaryOne(t *testing.T) {
	for name, isAtOtherMember := range map[string]bool{"at the same router": false, "at another member": true} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				maker, old := w.atHome()
				w.add("b.*", w.new.url, asLink)
				teams, a := w, sender("first", "b.orders")
				if isAtOtherMember {
					teams = w.addMember()
					teams.add("b.*", w.new.url, asLink)
					a.Target.Capabilities = []wire.Symbol{"queue"}
				}
				team := w.dial(teams.plain).begin()
				near := team.attach(0, a)
				its := w.new.accept()
				its.accept(0)
				near.attached()

				makeTemporary(maker, old, "", "b.orders")
				pass(time.Second)
				team.attach(1, sender("second", "b.orders"))
				its.acceptSender(1, "b.orders")
				w.old.isNotDialled()
			})
		})
	}
}

// addMember returns a second node with the same brokers, which forms a cluster with the first.
// Each has its own table, so that a test decides when an edit arrives.
func (w *world) addMember() *world {
	other := &world{T: w.T, table: routetable.New(), old: w.old, new: w.new}
	other.node = must(dataplane.NewNode(other.table, dataplane.Options{Network: &w.net}))
	w.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		other.node.Stop(ctx)
	})
	other.plain = must(other.node.Listen("127.0.0.1:0")).String()
	other.home = must(other.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN"})).String()

	keyOf := func(name string) ed25519.PrivateKey {
		return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%*s", ed25519.SeedSize, name))
	}
	members := map[string]*world{"a": w, "b": other}
	var list []dataplane.Member
	for name, m := range members {
		list = append(list, dataplane.Member{Name: name, URL: "amqp://" + m.plain, Key: keyOf(name).Public().(ed25519.PublicKey)})
	}
	for name, m := range members {
		w.wantEqual("the error", m.node.SetMembers(name, keyOf(name), list), nil)
	}
	pass(3 * time.Second)
	return other
}

func TestALinkAtAnotherMemberFindsATemporaryAddressOnceItIsAnnounced(t *testing.T) {
	for name, attach := range map[string]*wire.Attach{"plain": sender("s", "tmp-1"), "JMS": jmsReplier("tmp-1")} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				other := w.addMember()
				requester, old := w.atHome()
				makeTemporary(requester, old, "", "tmp-1")
				pass(time.Second)

				other.add("MAIN", w.new.url, asLink)
				responder := w.dial(other.home)
				atNew := w.new.accept()
				near, elsewhere := passed(responder.begin(), atNew, 0, attach) // An address at the home is not announced.

				w.set("MAIN", w.new.url, asLink)
				far := w.old.accept().acceptSender(0, "tmp-1")
				elsewhere.detached()
				near.hasCredit(10)
				carry(near, far, "reply")
			})
		})
	}
}

func TestAnAnonymousSenderAtAnotherMemberFollowsAnnouncements(t *testing.T) {
	scene(t, func(w *world) {
		other := w.addMember()
		requester, old := w.atHome()
		maker, farMaker := makeTemporary(requester, old, "", "tmp-1")
		other.add("MAIN", w.new.url, asLink)
		responder := w.dial(other.home)
		atNew := w.new.accept()
		near, far := passed(responder.begin(), atNew, 0, sender("s", ""))
		passCredit(far, near, 10)
		near.transfer(wire.Transfer{Settled: true}, message("tmp-1", "too early"))
		far.awaitMessage("too early")

		w.set("MAIN", w.new.url, asLink)
		near.transfer(wire.Transfer{Settled: true}, message("tmp-1", "reply"))
		w.old.accept().acceptSender(0, "tmp-1").awaitMessage("reply")

		requester.send(&wire.Detach{Handle: maker.handle, Closed: true})
		farMaker.detached()
		pass(time.Second)
		responder.attach(1, sender("late", "tmp-1"))
		w.wantEqual("the hop of a later link", other.link("late").Hop, w.new.url)
	})
}
