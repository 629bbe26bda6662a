package move

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// summarize returns what a plan does with each address, and then the names of its obstacles.
func summarize(p *Plan) string {
	var parts []string
	for _, a := range p.Addresses {
		text := fmt.Sprint(a.Name, " ", a.Kind)
		switch {
		case a.Stays():
			text += " stays"
		case a.IsCarried():
			text += " carried"
		}
		if a.To.Address != a.Name {
			text += " as " + a.To.Address
		}
		parts = append(parts, text)
	}
	for _, x := range p.LeftOut {
		parts = append(parts, x.Address+" left out")
	}
	for _, o := range p.Obstacles() {
		parts = append(parts, "obstacle "+cmp.Or(o.Name, "(firm)"))
	}
	return strings.Join(parts, "; ")
}

func TestWhatAPlanDoes(t *testing.T) {
	const queue, topic, exchange = survey.Queue, survey.Topic, survey.Exchange
	wildcard := func(w *world) { w.sendTo("n.eu", topic); w.receiveFrom("n.#", topic) }
	qualified := func(w *world) {
		w.sendTo("ev", survey.Unknown)
		w.receiveFrom("ev::billing", queue)
		w.list("ev billing 1 topic")
	}
	virtual := func(w *world) { w.sendTo("VirtualTopic.v", topic); w.receiveFrom("Consumer.A.VirtualTopic.v", queue) }
	subscribe := func(w *world, name string) { w.of(name).Receivers = w.of(name).Senders }
	bound := func(w *world) { w.sendTo("a", queue); w.receiveFrom("q", queue); w.list("a q 1") }
	inHosts := func(w *world, hosts ...string) {
		a := w.use("/queues/q", queue)
		a.Senders[0].VirtualHost, a.Receivers[0].VirtualHost = hosts[0], hosts[len(hosts)-1]
	}
	lacking := func(uses survey.Uses) func(*world) {
		return func(w *world) {
			w.use("q", queue).Uses = uses
			w.Features[oldHop] = survey.Features{HasUser: true, HasOpen: true, Offers: uses}
			w.Features[newHop] = survey.Features{HasUser: true, HasOpen: true}
		}
	}
	for _, c := range []struct {
		name     string
		product  survey.Product
		patterns string
		arrange  func(*world)
		want     string
	}{
		{"Artemis lists queues that no client has used", survey.Artemis, "app.*", func(w *world) {
			w.list("app.DLQ app.DLQ 0", "app.busy app.busy 1", "app.tmp app.tmp 0 transient", "app.ev sub 0 topic", "other other 0")
		}, "app.DLQ queue carried; app.busy left out"},
		{"a listed name is no composite, and no receiver can name one with options", survey.Artemis, "*", func(w *world) {
			w.list("a,b a,b 0", "c?d c?d 0")
		}, "a,b queue carried; c?d queue; obstacle no-count"},
		{"Artemis does not have a named queue", survey.Artemis, "monthly", func(w *world) { w.list() }, "obstacle (firm)"},
		{"elsewhere a named queue is taken", survey.RabbitMQ, "/queues/monthly", func(*world) {}, "/queues/monthly queue carried"},
		{"an unseen queue may belong to another protocol", survey.RabbitMQ, "/queues/monthly", func(w *world) {
			w.OtherProtocols = map[string]survey.Relayed{oldHop: {Last: noon.Add(-time.Hour)}}
		}, "/queues/monthly queue carried; obstacle outsiders"},
		{"Artemis names a subscription", survey.Artemis, "ev", func(w *world) {
			w.use("ev", topic)
			w.list("ev live 1 topic", "ev billing.audit 0 topic")
		}, "ev topic; obstacle absent-subscriber"},
		{"a consumer bypasses the router", survey.Artemis, "q", func(w *world) { w.use("q", queue); w.list("q q 2") }, "q queue carried; obstacle outsiders"},
		{"the other consumer is a source", survey.Artemis, "q", func(w *world) {
			w.use("q", queue)
			w.list("q q 2")
			w.Sources = []Source{{URL: "amqp://old/q"}}
		}, "q queue carried"},
		{"a source that runs at one member is one consumer", survey.Artemis, "q", func(w *world) {
			w.use("q", queue)
			w.list("q q 3")
			w.Sources = []Source{{URL: "amqp://old/q", RunsAt: "a"}}
		}, "q queue carried; obstacle outsiders"},
		{"RabbitMQ counts only the active consumer", survey.RabbitMQ, "*", func(w *world) {
			w.use("/queues/q", queue).Receivers[0].Links = 2
			w.list("/queues/q /queues/q 1")
			w.Listings[oldHop].Queues[0].HasOneActive = true
		}, "/queues/q queue carried"},
		{"the count is of another node", survey.Artemis, "q", func(w *world) { w.use("q", queue); w.list() }, "q queue carried; obstacle outsiders"},
		{"an exclusive queue keeps its exchange", survey.RabbitMQ, "*", func(w *world) {
			w.receiveFrom("/queues/client.gen-1", queue)
			w.use("/exchanges/x", exchange)
			w.list("/queues/client.gen-1 /queues/client.gen-1 1 transient")
		}, "/exchanges/x exchange; /queues/client.gen-1 left out; obstacle bindings"},
		{"publishers leave a wildcard", survey.Artemis, "n.eu", wildcard, "n.eu topic; obstacle outsiders"},
		{"a wildcard leaves its publishers", survey.Artemis, "n.#", wildcard, "n.# topic; obstacle outsiders"},
		{"both move", survey.Artemis, "n.*", wildcard, "n.# topic; n.eu topic"},
		{"the new broker has other wildcards", survey.Artemis, "n.*", func(w *world) {
			wildcard(w)
			w.Features[newHop] = survey.Features{Product: survey.Classic}
		}, "n.# topic; n.eu topic; obstacle lacks"},
		{"a topic takes its parts", survey.Artemis, "ev", qualified, "ev topic"},
		{"a part takes its topic", survey.Artemis, "ev::billing", qualified, "ev topic"},
		{"senders by another spelling are carried", survey.RabbitMQ, "/queues/q", func(w *world) {
			w.use("/queues/q", queue)
			w.sendTo("/amq/queue/q", queue)
		}, "/queues/q queue carried"},
		{"receivers by another spelling would stay", survey.RabbitMQ, "/queues/q", func(w *world) {
			w.use("/queues/q", queue)
			w.receiveFrom("/amq/queue/q", queue)
		}, "/queues/q queue carried; obstacle outsiders"},
		{"a route names the same queue", survey.Classic, "q", func(w *world) {
			w.load("MAIN --> amqp://old ; mode=link\nlegacy --> amqp://old/q ; mode=link")
			w.use("q", queue)
			w.use("legacy", queue).Senders[0].Node = "q"
		}, "q queue carried; obstacle outsiders"},
		{"a virtual topic stays", survey.Classic, "*", virtual, "Consumer.A.VirtualTopic.v queue carried; VirtualTopic.v topic stays"},
		{"it cannot without a carrier", survey.Classic, "*", func(w *world) { virtual(w); w.NoCarry = true },
			"Consumer.A.VirtualTopic.v queue; VirtualTopic.v topic; obstacle bindings"},
		{"nor if it is outside the move", survey.Classic, "Consumer.*", func(w *world) { virtual(w); w.NoCarry = true },
			"Consumer.A.VirtualTopic.v queue; obstacle bindings"},
		{"nor if it shares a transaction", survey.Classic, "*", func(w *world) { virtual(w); w.use("in", queue); w.join("in", "VirtualTopic.v") },
			"Consumer.A.VirtualTopic.v queue carried; VirtualTopic.v topic; in queue carried; obstacle bindings"},
		{"the operator moves it anyway", survey.Classic, "*", func(w *world) { virtual(w); w.Accept = []string{Bindings} },
			"Consumer.A.VirtualTopic.v queue carried; VirtualTopic.v topic"},
		{"force does not", survey.Classic, "*", func(w *world) { virtual(w); w.Force = true },
			"Consumer.A.VirtualTopic.v queue carried; VirtualTopic.v topic stays"},
		{"nor does a subscriber of its own", survey.Classic, "*", func(w *world) { virtual(w); subscribe(w, "VirtualTopic.v") },
			"Consumer.A.VirtualTopic.v queue carried; VirtualTopic.v topic stays"},
		{"its queue may be outside the move", survey.Classic, "VirtualTopic.v", func(w *world) { virtual(w); subscribe(w, "VirtualTopic.v") },
			"VirtualTopic.v topic stays"},
		{"it cannot stay if a subscriber moves", survey.Classic, "*", func(w *world) { virtual(w); w.receiveFrom("VirtualTopic.>", topic) },
			"Consumer.A.VirtualTopic.v queue carried; VirtualTopic.> topic; VirtualTopic.v topic; obstacle bindings"},
		{"a queue keeps its address in a later move", survey.Artemis, "q", func(w *world) {
			w.load("MAIN --> amqp://new ; mode=link\nq --> amqp://old/a::q ; mode=link")
			bound(w)
		}, "q queue carried as a::q"},
		{"an address without a queue of its name stays", survey.Artemis, "*", bound, "a queue stays; q queue carried as a::q"},
		{"the default virtual host is the hop's own", survey.RabbitMQ, "*", func(w *world) { inHosts(w, "vhost:/") }, "/queues/q queue carried"},
		{"another virtual host", survey.RabbitMQ, "*", func(w *world) { inHosts(w, "vhost:a") }, "/queues/q queue; obstacle virtual-host"},
		{"two virtual hosts would mix", survey.RabbitMQ, "*", func(w *world) {
			inHosts(w, "vhost:a", "vhost:b")
			w.Features[newHop] = survey.Features{Product: survey.RabbitMQ, HasUser: true}
		}, "/queues/q queue; obstacle (firm)"},
		{"RabbitMQ lacks topics", survey.Artemis, "ev", func(w *world) {
			w.use("ev", topic)
			w.Features[newHop] = survey.FeaturesOfRabbitMQ()
		}, "ev topic; obstacle lacks"},
		{"the new broker offers no shared subscriptions", "", "q", lacking(survey.SharedSubscriptions), "q queue carried; obstacle lacks"},
		{"the new broker is not Classic", "", "q", lacking(survey.ClassicDelays), "q queue carried; obstacle lacks"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t).withUsers(c.product)
			w.Patterns = strings.Fields(c.patterns)
			c.arrange(w)
			if got := summarize(w.plan()); got != c.want {
				t.Errorf("got  %s\nwant %s\n%+v", got, c.want, w.plan().Obstacles())
			}
		})
	}
}

func TestATopicAndItsPartsGetTwoRoutes(t *testing.T) {
	w := newWorld(t).withUsers(survey.Artemis)
	w.sendTo("ev", survey.Unknown)
	w.receiveFrom("ev::billing", survey.Queue)
	w.list("ev billing 1 topic")
	w.Patterns = []string{"ev"}
	w.start()
	w.settle()
	w.wantRoutes(home + "ev amqp://new/ev link topic\nev::* amqp://new/ev::$1 link topic\n")
}

func TestAWildcardWaitsForThePublishersThatItMatches(t *testing.T) {
	w := newWorld(t)
	w.sendTo("n.eu", survey.Topic)
	w.receiveFrom("n.#", survey.Topic)
	w.Patterns, w.stuck["senders of n.eu"] = []string{"n.*"}, true
	w.start()
	w.settle()
	w.wantStatus("n.#", Empty, `"n.eu"`)
}

func TestConsumersThatOnceAgreeAreNoObstacle(t *testing.T) {
	w := newWorld(t, "app.a", "app.b").withUsers(survey.Artemis)
	w.list("app.a app.a 1", "app.b app.b 0")
	facts, isNeeded := w.plan().Recount()
	w.Facts = facts
	w.list("app.a app.a 2", "app.b app.b 1")
	if got := w.plan().Obstacles(); !isNeeded || len(got) > 0 {
		t.Errorf("got %v, %+v", isNeeded, got)
	}
}

func TestABrokerThatOnlyANoteNamesIsNotAsked(t *testing.T) {
	w := newWorld(t)
	w.table.Add("app.a", "amqp://new/app.a", routetable.WithMode(routetable.ModeLinkStandby), routetable.WithNote(`move {"from":"amqp://chosen","kind":"queue"}`))
	asked := w.plan().Questions().Features
	if asked[0].Hop != "amqp://chosen" || !asked[0].IsNoted {
		t.Fatalf("got %+v", asked)
	}
	w.withUsers("").Features["amqp://chosen"] = survey.Features{IsUnlisted: true}
	w.list()
	if p := w.plan(); !p.Questions().IsEmpty() || len(p.Obstacles()) != 1 {
		t.Errorf("got %+v and %+v", p.Questions(), p.Obstacles())
	}
}
