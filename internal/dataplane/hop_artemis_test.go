package dataplane_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
	"github.com/fingerpost/fingerpost/routetable"
)

const artemisProduct = "apache-activemq-artemis"

// startArtemis starts a broker that calls itself Artemis, and has the queue "queue" and the topic "topic".
func startArtemis(t *testing.T) *broker {
	return startBroker(t, brokerScript{
		config: engine.Config{Properties: wire.Map{{Key: wire.Symbol("product"), Value: artemisProduct}}},
		kinds:  map[string]wire.Symbol{"queue": "queue", "topic": "topic"},
	})
}

// kindsSeen describes the latest message by the capabilities of its link, and the kind that it names.
func (b *broker) kindsSeen() (seen string) {
	b.do(func() {
		last := b.stored[len(b.stored)-1]
		link := slices.IndexFunc(b.targets, func(x wire.Target) bool { return x.Address == last.target })
		seen = fmt.Sprint(b.targets[link].Capabilities)
		for _, key := range []string{"x-opt-jms-dest", "x-opt-routing-type"} {
			if value, ok := last.message.MessageAnnotations.Get(key); ok {
				seen += fmt.Sprint(" ", key, "=", value)
			}
		}
	})
	return seen
}

func TestARouteToArtemisMeansAQueue(t *testing.T) {
	const jms, routingType = "x-opt-jms-dest", "x-opt-routing-type"
	for name, c := range map[string]struct {
		route, target, to string
		capability        string // of the route
		asksTopic         bool
		asksNothing       bool // the router attaches no browser
		annotation        wire.Symbol
		want              string
	}{
		"a new address is a queue":          {route: "A --> URL/new", target: "A", want: "[queue]"},
		"a topic stays a topic":             {route: "A --> URL/topic", target: "A", want: "[topic]"},
		"a topic: name makes a topic":       {route: "topic:a --> URL/new", target: "topic:a", want: "[topic]"},
		"a queue stays a queue":             {route: "topic:a --> URL/queue", target: "topic:a", want: "[queue]"},
		"the route outranks its sender":     {route: "A --> URL/new", target: "A", asksTopic: true, want: "[queue]"},
		"a capture: a sender's topic":       {route: "at/* --> URL/$1", target: "at/new", asksTopic: true, want: "[topic]"},
		"a route's capability is kept":      {route: "A --> URL/new", capability: "topic", target: "A", want: "[topic]", asksNothing: true},
		"a qualified name gets none":        {route: "A --> URL/topic::q", target: "A", want: "[]", asksNothing: true},
		"a JMS destination is dropped":      {route: "A --> URL/topic", to: "A", annotation: jms, want: "[topic]"},
		"a routing type is dropped":         {route: "A --> URL/new", capability: "queue", to: "A", annotation: routingType, want: "[queue]", asksNothing: true},
		"bare host: a new target":           {route: "* --> URL", target: "new", want: "[queue]"},
		"bare host: a sender's topic":       {route: "* --> URL", target: "new", asksTopic: true, want: "[topic]"},
		"anonymous: a new address":          {route: "* --> URL", to: "new", want: "[]"},
		"anonymous: a topic":                {route: "* --> URL", to: "topic", want: "[]"},
		"anonymous: a topic: name":          {route: "topic:* --> URL", to: "topic:a", want: "[]", asksNothing: true},
		"anonymous: a sender's topic":       {route: "* --> URL", target: "new", to: "new", asksTopic: true, want: "[]"},
		"anonymous: a qualified name":       {route: "* --> URL", to: "news::q", want: "[]", asksNothing: true},
		"anonymous: JMS names the kind":     {route: "* --> URL", to: "new", annotation: jms, want: "[] x-opt-jms-dest=1", asksNothing: true},
		"anonymous: a JMS producer's topic": {route: "* --> URL", target: "new", to: "new", asksTopic: true, annotation: jms, want: "[] x-opt-jms-dest=1"},
		"anonymous: a plain target decides": {route: "* --> URL", target: "new", to: "new", annotation: jms, want: "[]"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startArtemis(t)
			r := start(t, patient)
			pattern, address, _ := strings.Cut(strings.Replace(c.route, "URL", b.url, 1), " --> ")
			r.rows(row{pattern, address, []routetable.Column{routetable.WithCapabilities(strings.Fields(c.capability)...)}})
			s := r.send(c.target, func(o *engine.AttachOptions) {
				if c.asksTopic {
					o.Target.Capabilities = []wire.Symbol{"topic"}
				}
			})
			m := text(c.to, "x")
			if c.annotation != "" {
				m.MessageAnnotations = wire.Map{{Key: c.annotation, Value: int8(1)}}
			}
			s.wantAcceptedAtOnce(s.put(m, false), s.put(m, false))
			if got := b.kindsSeen(); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			b.do(func() {
				if b.questions > 1 || (b.questions == 0) != c.asksNothing {
					t.Errorf("the broker was asked %d times", b.questions)
				}
			})
		})
	}
}

func TestAnotherBrokerIsToldNoKind(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	m := text("", "x")
	m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-jms-dest"), Value: int8(1)}}
	start(t, patient, "A --> "+b.url+"/q").send("A").mustSend(m, "accepted")
	if got, want := b.kindsSeen(), "[] x-opt-jms-dest=1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMessagesKeepTheirOrderWhileArtemisIsAsked(t *testing.T) {
	if rerunSimulated(t, TestMessagesKeepTheirOrderWhileArtemisIsAsked) {
		return
	}
	b := startArtemis(t)
	s := start(t, patient, "* --> "+b.url).send("")
	var sent []*dispatch
	for i := range 40 {
		sent = append(sent, s.put(text([]string{"topic", "queue", fmt.Sprint("new", i)}[i%3], fmt.Sprintf("%02d", i)), false))
	}
	s.wantAcceptedAtOnce(sent...)
	if got := b.bodies(); len(got) != 40 || !slices.IsSorted(got) {
		t.Errorf("stored: %q", got)
	}
}

// Artemis may delete an unused queue after 30 s. A message would then make a topic, and be discarded.
func TestAQueueIsMadeAgainBeforeArtemisMayHaveDeletedIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startArtemis(t)
		s := start(t, patient, "* --> "+b.url).send("")
		s.mustSend(text("new", "x"), "accepted")
		pass(25 * time.Second)
		s.mustSend(text("new", "x"), "accepted")
		b.do(func() {
			if b.questions != 2 {
				t.Errorf("the broker was asked %d times, want 2", b.questions)
			}
		})
	})
}

func TestADeletedTopicIsNotMadeAgain(t *testing.T) {
	runSimulated(t, "by a route", func(t *testing.T) {
		b := startArtemis(t)
		s := start(t, patient, "A --> "+b.url+"/topic").send("A")
		s.mustSend(text("", "x"), "accepted")
		b.do(func() {
			delete(b.script.kinds, "topic")
			b.targets = nil
		})
		b.steer(func(l *engine.Link) { l.Detach(nil) })
		pass(time.Second)
		s.mustSend(text("", "x"), "accepted")
		if got := b.kindsSeen(); got != "[queue]" {
			t.Errorf("got %s, want [queue]", got)
		}
	})
	runSimulated(t, "by a source", func(t *testing.T) {
		b, r := startQueueBroker(t, text("", "x")), start(t, patient, "NAME --> null")
		b.change(func() { b.product, b.isTopic = artemisProduct, true })
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		r.awaitAccepted(b, 1)
		b.change(func() { b.isTopic = false })
		b.disconnect()
		pass(time.Minute)
		if got := fmt.Sprint(b.state().terminus.Capabilities); got != "[queue]" {
			t.Errorf("got %s, want [queue]", got)
		}
	})
}

func TestASourceAtArtemisMeansAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		product      string
		isTopic      bool
		capabilities []string
		want         string
	}{
		"a new address is a queue": {product: artemisProduct, want: "[queue]"},
		"a topic is still read":    {product: artemisProduct, isTopic: true, want: "[]"},
		"a capability is kept":     {product: artemisProduct, capabilities: []string{"topic"}, want: "[topic]"},
		"another broker gets none": {want: "[]"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, text("", "x")), start(t, patient, "NAME --> null")
			b.change(func() { b.product, b.isTopic = c.product, c.isTopic })
			r.pull(dataplane.Source{URL: b.url, To: "NAME", Capabilities: c.capabilities})
			r.awaitAccepted(b, 1)
			if got := fmt.Sprint(b.state().terminus.Capabilities); got != c.want || r.source().LastError != "" {
				t.Errorf("got %s and the error %q, want %s", got, r.source().LastError, c.want)
			}
		})
	}
}

func TestAnAddressThatIsTakenForAQueueIsLoggedAndListed(t *testing.T) {
	b := startArtemis(t)
	var log journal.Journal
	r := start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, "named --> "+b.url+"/named", "topic --> "+b.url+"/topic", "bare --> "+b.url)
	r.edited(r.table.Apply(routetable.Op{Verb: routetable.VerbAdd, Route: routetable.Route{Pattern: "said", Address: b.url + "/said", Capabilities: "queue"}}))
	for _, to := range []string{"named", "topic", "bare", "said", "named", "bare"} {
		r.send("").mustSend(text(to, "x"), "accepted")
	}
	if got := fmt.Sprint(r.node.TestCore().Provider("hop").List()[0]["assumedQueues"]); got != "[bare named]" {
		t.Errorf("the hop lists %s", got)
	}
	if strings.Count(log.String(), "taken for a queue") != 2 || !log.Has("address=bare") {
		t.Errorf("the log has:\n%s", &log)
	}
}
