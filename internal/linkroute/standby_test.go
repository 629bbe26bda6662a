package linkroute_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// newsReader returns the attach of a topic's subscriber, as Qpid JMS writes it.
func newsReader(name string, isDurable bool, capabilities ...wire.Symbol) *wire.Attach {
	a := receiver(name, "news")
	a.Source.Capabilities = append(capabilities, "topic")
	if isDurable {
		a.Source.Durable, a.Source.ExpiryPolicy = 2, wire.ExpireNever
	}
	return a
}

// standingBy is a subscriber of news with credit at the old broker, and its standby at the new one.
type standingBy struct{ near, far, next *end }

func (w *world) standBy(a *wire.Attach) (x standingBy) {
	w.Helper()
	client, old := w.atHome()
	x.near, x.far = passed(client, old, 0, a)
	passCredit(x.near, x.far, 10)
	w.add("news", w.new.url, asStandby)
	x.next = w.new.accept().accept(0)
	w.wantEqual("the standby", w.link(a.Name).Standby, "ready")
	return x
}

func TestAQueuesLinksAreTriedAtTheStandbyAndDetached(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		near, far := passed(client, old, 0, sender("s", "orders"))
		passCredit(far, near, 10)
		passed(client, old, 1, sender("anonymous", ""))
		w.add("*", w.new.url+"/new.$1", asStandby)
		w.wantContains("the standby", w.link("s").Standby, "waiting")
		fresh := w.new.accept()
		tried := fresh.accept(0)
		w.wantEqual("the target", tried.asked.Target.Address, "new.orders")
		w.wantEqual("closed", tried.detached().Closed, true)

		passed(client, old, 2, receiver("r", "orders"))
		fresh.accept(2).detached()
		w.wantEqual("the close", fresh.closed(), (*wire.Error)(nil))
		carry(near, far, "still at the old broker")
		got := []string{w.link("s").Standby, w.link("r").Standby, w.link("anonymous").Standby, w.link("s").State}
		w.wantEqual("the links", got, []string{"ready", "ready", "", "attached"})

		must(w.table.DeletePattern("*"))
		w.wantEqual("the standby", w.link("s").Standby, "")
		w.new.isNotDialled()
	})
}

func TestAStandbySaysWhyItIsNotReadyAndTriesAgain(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		a := receiver("r", "orders")
		a.Source.Filter = wire.Map{{Key: wire.Symbol("jms-selector"), Value: "x"}}
		passed(client, old, 0, a)
		w.add("orders", w.new.url, asStandby)
		fresh := w.new.accept()
		fresh.refuse(0, &wire.Error{Condition: wire.CondNotFound, Description: "no such queue"})
		expect[*wire.Detach](fresh)
		w.wantEqual("the standby", w.link("r").Standby, "amqp:not-found: no such queue")

		fresh.accept(0, func(a *wire.Attach) { a.Source = &wire.Source{Address: "orders"} }).detached()
		w.wantContains("the standby", w.link("r").Standby, `does not apply the filter "jms-selector"`)

		fresh.accept(0).detached()
		w.wantEqual("the standby", w.link("r").Standby, "ready")
		client.wantSilence()
	})
}

func TestADurableSubscriptionHasNoStandbyAtItsOwnBroker(t *testing.T) {
	scene(t, func(w *world) {
		client, old := w.atHome()
		passed(client, old, 0, newsReader("audit", true))
		w.add("news", w.old.url+"/news.v2", asStandby)
		w.wantContains("the standby", w.link("audit").Standby, "name is in use at that broker")
		old.wantSilence()
	})
}

func TestASubscriberSwitchesToItsStandbyWhenTheOldSubscriptionIsEmpty(t *testing.T) {
	for name, a := range map[string]*wire.Attach{
		"plain":          newsReader("receiver-1", false),
		"shared":         newsReader("audit|volatile1", false, "shared"),
		"durable":        newsReader("audit", true),
		"shared durable": newsReader("audit|2", true, "shared"),
	} {
		t.Run(name, func(t *testing.T) {
			scene(t, func(w *world) {
				x := w.standBy(a)
				w.wantEqual("the subscription", []any{x.next.theirs.ContainerID, x.next.asked.Name, x.next.asked.Source}, []any{"client", a.Name, x.far.asked.Source})
				w.add("news", w.new.url, asSenders)
				pass(5 * time.Second)
				x.far.wantSilence()

				w.set("news", w.new.url, asLink)
				for range 3 {
					pass(900 * time.Millisecond)
					carry(x.far, x.near, "from the backlog")
				}
				l := w.link(a.Name)
				w.wantEqual("the link", []string{l.State, l.MovingTo}, []string{"moving", w.new.url})
				w.wantContains("the reason", l.Reason, "empty its subscription")
				x.next.wantSilence()

				pass(time.Second)
				x.far.isStopped()
				w.wantEqual("whether the old link is closed", x.far.detached().Closed, a.Source.Durable == 0)
				x.next.hasCredit(7)
				carry(x.next, x.near, "collected")
				l = w.link(a.Name)
				w.wantEqual("the link", []string{l.State, l.Hop, l.Standby, l.Reason}, []string{"attached", w.new.url, "", ""})
			})
		})
	}
}

func TestOnlyTimeWithCreditAndNothingUnsettledShowsASubscriptionEmpty(t *testing.T) {
	scene(t, func(w *world) {
		x := w.standBy(newsReader("audit", true))
		id := x.far.say("may yet be released")
		unsettled := x.near.awaitMessage("may yet be released").DeliveryID
		w.set("news", w.new.url, asLink)
		pass(5 * time.Second)
		x.far.wantSilence()

		passCredit(x.near, x.far, 0)
		x.near.settle(unsettled, accepted)
		x.far.outcome(id)
		for range 2 { // The client polls.
			pass(5 * time.Second)
			passCredit(x.near, x.far, 1)
			pass(300 * time.Millisecond)
			passCredit(x.near, x.far, 0)
		}
		passCredit(x.near, x.far, 1)
		pass(300 * time.Millisecond)
		x.far.isStopped()
		x.far.detached()
		x.next.hasCredit(1)
	})
}

func TestAMessageThatCrossesTheSwitchPutsItOff(t *testing.T) {
	scene(t, func(w *world) {
		x := w.standBy(newsReader("audit", true))
		w.set("news", w.new.url, asLink)
		x.far.hasCredit(0)
		id := x.far.say("late")
		x.far.hasCredit(9)
		x.near.settle(x.near.awaitMessage("late").DeliveryID, accepted)
		x.far.outcome(id)
		x.far.wantSilence()
		x.far.isStopped()
		x.far.detached()
		x.next.hasCredit(9)
	})
}

func TestAPublisherDoesNotWaitForASubscriberOfItsSession(t *testing.T) {
	scene(t, func(w *world) {
		x := w.standBy(newsReader("audit", true))
		_, far := passed(x.near.peer, x.far.peer, 1, sender("s", "news"))
		x.next.accept(1).detached()
		w.set("news", w.new.url, asLink)
		x.next.accept(1)
		far.detached()
		w.wantEqual("the states", []string{w.link("s").State, w.link("audit").State}, []string{"attached", "moving"})
	})
}

func TestOnlyTheClientDeletesADurableStandby(t *testing.T) {
	for _, c := range []struct {
		name                string
		isDurable, isClosed bool
		end                 func(*world, standingBy)
	}{
		{"the route of a plain one is removed", false, true, func(w *world, _ standingBy) { must(w.table.DeletePattern("news")) }},
		{"the route is removed", true, false, func(w *world, _ standingBy) { must(w.table.DeletePattern("news")) }},
		{"the move is taken back", true, false, func(w *world, _ standingBy) {
			w.set("news", w.new.url, asLink)
			must(w.table.DeletePattern("news"))
		}},
		{"the client detaches", true, false, func(_ *world, x standingBy) { x.near.send(&wire.Detach{}) }},
		{"the old broker closes the link", true, false, func(_ *world, x standingBy) { x.far.send(&wire.Detach{Closed: true}) }},
		{"the client unsubscribes", true, true, func(_ *world, x standingBy) { x.near.send(&wire.Detach{Closed: true}) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			scene(t, func(w *world) {
				x := w.standBy(newsReader("audit", c.isDurable))
				c.end(w, x)
				w.wantEqual("closed", x.next.detached().Closed, c.isClosed)
			})
		})
	}
}

func TestARollbackKeepsWhatAStandbyHasCollected(t *testing.T) {
	scene(t, func(w *world) {
		x := w.standBy(newsReader("receiver-1", false))
		revision := w.table.Revision()
		w.set("news", w.new.url, asLink)
		must(w.table.Apply(routetable.Op{Verb: routetable.VerbRollback, To: revision}))
		pass(5 * time.Second)
		x.next.wantSilence()
		x.far.wantSilence()
		w.wantEqual("the link", []string{w.link("receiver-1").State, w.link("receiver-1").Standby}, []string{"attached", "ready"})
	})
}

func TestLosingAStandbysConnectionClosesNoClient(t *testing.T) {
	scene(t, func(w *world) {
		x := w.standBy(newsReader("audit", true))
		w.set("news", w.new.url, asLink)
		x.next.nc.Close()
		w.wantContains("the standby", w.link("audit").Standby, "lost")
		pass(5 * time.Second)
		carry(x.far, x.near, "at the old broker")

		next := w.new.accept().accept(0)
		w.wantEqual("the name", next.asked.Name, "audit")
		x.far.isStopped()
		x.far.detached()
		next.hasCredit(9)
	})
}

func TestAStandbyRouteClaimsNothing(t *testing.T) {
	scene(t, func(w *world) {
		w.add("*", w.new.url, asStandby)
		client := w.dial(w.plain).begin()
		client.attach(0, receiver("r", "orders")).attached()
		w.wantEqual("the class", w.link("r").Class, "receiver")

		homeless := w.dial(w.home)
		expect[string](homeless)
		expect[*wire.Open](homeless)
		w.wantEqual("the refusal", string(homeless.closed().Condition), "amqp:not-found")
		w.new.isNotDialled()
	})
}
