package linkroute_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// surveyed is a world whose management endpoint the test can call.
type surveyed struct {
	*world
	core *admin.Core
}

func surveyScene(t *testing.T, test func(w surveyed)) {
	scene(t, func(w *world) {
		w.node.Stop(w.Context())
		core := admin.New(w.table, admin.Options{})
		w.node = dataplane.New(core, dataplane.Options{Network: &w.net})
		w.home = must(w.node.ListenWith(dataplane.ListenOptions{Address: "127.0.0.1:0", Home: "MAIN"})).String()
		test(surveyed{w, core})
	})
}

func (w surveyed) shorten(text string) string {
	return strings.NewReplacer(w.old.url, "old", w.new.url, "new").Replace(text)
}

// wantShown compares the survey with one line for each address. An end reads
// hop:links/messages/unsettled/openTransactions.
func (w surveyed) wantShown(want ...string) {
	w.Helper()
	synctest.Wait()
	var got []string
	for _, a := range must(admin.Survey(w.core, admin.Caller{Role: access.RoleViewer}, survey.Query{})).Addresses {
		line := fmt.Sprint(a.Address, " ", a.Kind, " ", a.Uses.Names())
		for i, ends := range [][]survey.End{a.Senders, a.Receivers} {
			for _, e := range ends {
				line += fmt.Sprintf(" %s %s:%d/%d/%d/%d", [...]string{"to", "from"}[i], e.Hop, e.Links, e.Messages, e.Unsettled, e.OpenTransactions)
			}
		}
		for _, x := range a.Subscriptions {
			line += fmt.Sprintf(" %s@%s:%t", x.Name, x.Hop, x.Attached)
		}
		for _, x := range a.Transactions {
			line += " " + string(must(json.Marshal(x)))
		}
		got = append(got, w.shorten(line))
	}
	w.wantEqual("the survey", strings.Join(got, "\n"), strings.Join(want, "\n"))
}

func TestTheSurveyKeepsTheAddressOfALinkThatHasEnded(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		a := sender("s", "orders")
		a.Target.Capabilities = []wire.Symbol{"queue"}
		out, target := passed(client, old, 0, a)
		w.wantShown("orders queue [] to old:1/0/0/0")

		passCredit(target, out, 5)
		grouped := must((&wire.Message{Properties: &wire.Properties{GroupID: "g"}, Data: [][]byte{{1}}}).Append(nil))
		id := out.transfer(wire.Transfer{}, grouped)
		got, _ := target.receive()
		w.wantShown("orders queue [groups] to old:1/1/1/0")

		old.settle(got.DeliveryID, accepted)
		client.outcome(id)
		client.send(&wire.Detach{Handle: out.handle, Closed: true})
		target.detached()
		expect[*wire.Detach](client)
		refused := client.attach(1, sender("t", "missing"))
		old.refuse(1, &wire.Error{Condition: wire.CondNotFound})
		refused.awaitRefusal()
		w.wantShown("orders queue [groups] to old:0/1/0/0")
	})
}

func TestAnAnonymousSenderCountsForEachAddressWhileItsMessagesGoThere(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		out, target := passed(client, old, 0, sender("s", ""))
		passCredit(target, out, 9)
		for _, to := range []string{"a", "/exchanges/shop/eu", "/exchanges/shop/us", "temp-queue://1", "$reply/2"} {
			out.transfer(wire.Transfer{Settled: true}, message(to, "x"))
			target.receive()
		}
		control := client.coordinator()
		out.transfer(wire.Transfer{State: within(control.declare(), nil)}, message("b", "x"))
		old.acceptCoordinator().declares("t1")
		target.receive()
		others := []string{"(temporary at old) temporary [] to old:1/2/0/0", "/exchanges/shop exchange [] to old:1/2/0/0", "a unknown [] to old:1/1/0/0"}
		w.wantShown(append(others, `b unknown [transactions] to old:1/1/1/1 {"receives":[],"sends":["b"]}`)...)

		w.add("b", w.new.url, asSenders) // The transaction keeps the sender at the old broker.
		w.wantShown(append(others, `b unknown [transactions] to old:1/1/1/1 {"receives":[],"sends":["b"]}`)...)
	})
}

func TestAnIdleAnonymousSenderLeavesWithTheEdit(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		out, target := passed(client, old, 0, sender("s", ""))
		passCredit(target, out, 9)
		out.transfer(wire.Transfer{Settled: true}, message("a", "x"))
		target.receive()
		w.add("a", w.new.url, asSenders)
		w.wantShown("a unknown [] to old:0/1/0/0")
	})
}

// pipeline commits a transaction that receives from in and sends to out.
func (w surveyed) pipeline(client, broker *peer) {
	in, source := passed(client, broker, 0, receiver("r", "in"))
	passCredit(in, source, 5)
	out, target := passed(client, broker, 1, sender("s", "out"))
	passCredit(target, out, 5)
	control := client.coordinator()
	txn := control.declare()
	taken := source.say("request")
	client.settle(in.awaitMessage("request").DeliveryID, within(txn, accepted))
	at := broker.acceptCoordinator()
	at.declares("t1")
	broker.outcome(taken)
	reply := out.transfer(wire.Transfer{State: within(txn, nil)}, message("", "reply"))
	broker.settle(target.awaitMessage("reply").DeliveryID, within([]byte("t1"), accepted))
	client.outcome(reply)
	client.send(&wire.Detach{Handle: out.handle, Closed: true})
	target.detached()
	expect[*wire.Detach](client)
	const joined = ` {"receives":["in"],"sends":["out"]}`
	w.wantShown("in unknown [transactions] from old:1/1/0/1"+joined, "out unknown [transactions] to old:0/1/0/1"+joined)

	commit := control.discharge(txn, false)
	at.discharges("t1", false)
	client.outcome(commit)
	w.wantShown("in unknown [transactions] from old:1/1/0/0"+joined, "out unknown [transactions] to old:0/1/0/0"+joined)
}

func TestTheSurveyJoinsTheAddressesOfATransaction(t *testing.T) {
	surveyScene(t, func(w surveyed) { w.pipeline(w.atHome()) })
}

func durableSubscriber(name, topic string) *wire.Attach {
	a := receiver(name, topic)
	a.Source.Durable, a.Source.ExpiryPolicy, a.Source.Capabilities = 2, wire.ExpireNever, []wire.Symbol{"topic", "shared"}
	return a
}

func TestADurableSubscriptionIsSurveyedUntilItIsClosed(t *testing.T) {
	surveyScene(t, func(w surveyed) {
		client, old := w.atHome()
		in, source := passed(client, old, 0, durableSubscriber("audit|2", "news"))
		w.wantShown("news topic [shared-subscriptions] from old:1/0/0/0 audit@old:true")
		client.send(&wire.Detach{Handle: in.handle})
		source.detached()
		expect[*wire.Detach](client)
		w.wantShown("news topic [shared-subscriptions] from old:0/0/0/0 audit@old:false")

		// This is an unsubscribe of JMS, with the answer of Artemis.
		in = client.attach(1, &wire.Attach{Name: "audit", Role: wire.RoleReceiver, Target: &wire.Target{}})
		source = old.accept(1, func(a *wire.Attach) { a.Source = &wire.Source{Address: "client.audit"} })
		in.attached()
		client.send(&wire.Detach{Handle: in.handle, Closed: true})
		source.detached()
		expect[*wire.Detach](client)
		w.wantShown("news topic [shared-subscriptions] from old:0/0/0/0")
	})
}
