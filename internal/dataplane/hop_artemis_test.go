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
		seen = fmt.Sprint(last.capabilities)
		for _, key := range []string{"x-opt-jms-dest", "x-opt-routing-type"} {
			if value, ok := last.message.MessageAnnotations.Get(key); ok {
				seen += fmt.Sprint(" ", key, "=", value)
			}
		}
	})
	return seen
}

// browsed returns what the browsers have asked for, such as "new[queue]".
func (b *broker) browsed() (all string) {
	b.do(func() { all = strings.Join(b.browsers, " ") })
	return all
}

func (b *broker) closeConnections() {
	var links []grant
	b.do(func() { links = slices.Clone(b.links) })
	for _, x := range links {
		x.conn.Close(nil)
	}
}

func asking(capability wire.Symbol) func(*engine.AttachOptions) {
	return func(o *engine.AttachOptions) {
		if capability != "" {
			o.Target.Capabilities = []wire.Symbol{capability}
		}
	}
}

// The values of x-opt-jms-dest.
const jmsQueue, jmsTopic = int8(0), int8(1)

func jmsMessage(to, body string, destination int8) *wire.Message {
	m := text(to, body)
	m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-jms-dest"), Value: destination}}
	return m
}

// The first message of each case is routed before the hop is known to be Artemis, and the second one afterwards.
func TestOnlyARouteOrASenderNamesAKindAtArtemis(t *testing.T) {
	const jms, routingType = "x-opt-jms-dest", "x-opt-routing-type"
	for name, c := range map[string]struct {
		route, target, to string
		capability        string      // of the route
		asks              wire.Symbol // the sender's capability
		annotation        wire.Symbol // its value is 1, which means a JMS topic, or the routing type of a queue
		link, browsed     string
	}{
		"a new address is a queue":      {route: "A --> URL/new", target: "A", link: "[]", browsed: "new[queue]"},
		"a refusal changes nothing":     {route: "A --> URL/topic", target: "A", link: "[]", browsed: "topic[queue]"},
		"a topic: name makes a topic":   {route: "topic:a --> URL/new", target: "topic:a", link: "[]", browsed: "new[topic]"},
		"the route outranks its sender": {route: "A --> URL/A", target: "A", asks: "topic", link: "[]", browsed: "A[queue]"},
		"a capture: a sender's topic":   {route: "at/* --> URL/$1", target: "at/new", asks: "topic", link: "[]", browsed: "new[topic]"},
		"a route's capability is kept":  {route: "A --> URL/new", capability: "topic", target: "A", link: "[topic]"},
		"a qualified name is not made":  {route: "A --> URL/topic::q", target: "A", link: "[]"},
		"a JMS destination is dropped":  {route: "A --> URL/A", to: "A", annotation: jms, link: "[]", browsed: "A[queue]"},
		"a routing type is dropped":     {route: "A --> URL/new", capability: "queue", to: "A", annotation: routingType, link: "[queue]"},

		"bare host: a target":                  {route: "* --> URL", target: "new", link: "[]", browsed: "new[queue]"},
		"bare host: a to":                      {route: "* --> URL", to: "new", link: "[]", browsed: "new[queue]"},
		"bare host: a topic: name":             {route: "topic:* --> URL", to: "topic:a", link: "[]", browsed: "topic:a[topic]"},
		"bare host: a route's capability":      {route: "* --> URL", capability: "queue", to: "new", link: "[queue]"},
		"bare host: a sender's topic":          {route: "* --> URL", target: "new", asks: "topic", link: "[topic]"},
		"bare host: a JMS producer":            {route: "* --> URL", target: "new", to: "new", asks: "topic", annotation: jms, link: "[topic]"},
		"bare host: an anonymous JMS producer": {route: "* --> URL", to: "new", annotation: jms, link: "[topic]"},
		"bare host: a routing type":            {route: "* --> URL", to: "new", annotation: routingType, link: "[queue]"},
		"bare host: JMS outranks the route":    {route: "* --> URL", capability: "queue", to: "new", annotation: jms, link: "[topic]"},
		"bare host: a plain target decides":    {route: "* --> URL", target: "new", to: "new", annotation: jms, link: "[]", browsed: "new[queue]"},
		"bare host: another name":              {route: "A --> route:new\nn* --> URL", to: "A", annotation: jms, link: "[]", browsed: "new[queue]"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b := startArtemis(t)
			r := start(t, patient)
			for route := range strings.SplitSeq(strings.Replace(c.route, "URL", b.url, 1), "\n") {
				pattern, address, _ := strings.Cut(route, " --> ")
				r.rows(row{pattern, address, []routetable.Column{routetable.WithCapabilities(strings.Fields(c.capability)...)}})
			}
			s := r.send(c.target, asking(c.asks))
			m := text(c.to, "x")
			if c.annotation != "" {
				m.MessageAnnotations = wire.Map{{Key: c.annotation, Value: int8(1)}}
			}
			for range 2 {
				s.wantAcceptedAtOnce(s.put(m, false))
				if link, browsed := b.kindsSeen(), b.browsed(); link != c.link || browsed != c.browsed {
					t.Errorf("got the link %s and the browsers %q, want %s and %q", link, browsed, c.link, c.browsed)
				}
			}
		})
	}
}

func TestSendersOfOneAddressAtArtemisKeepTheirKinds(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startArtemis(t)
		r := start(t, patient, "* --> "+b.url)
		anonymous := r.send("")
		for range 2 {
			for kind, destination := range map[wire.Symbol]int8{"queue": jmsQueue, "topic": jmsTopic} {
				var got []string
				for _, s := range []*manualClient{anonymous, r.send("both", asking(kind)), r.send("both")} {
					s.wantAcceptedAtOnce(s.put(jmsMessage("both", "x", destination), false))
					got = append(got, b.kindsSeen())
				}
				if want := fmt.Sprintf("[[%s] [%s] []]", kind, kind); fmt.Sprint(got) != want {
					t.Errorf("the links are %v, want %s", got, want)
				}
			}
		}
	})
}

func TestASourcesMessageNamesNoKindAtArtemis(t *testing.T) {
	for _, routers := range []int{1, 2} {
		runSimulated(t, fmt.Sprint(routers, " routers"), func(t *testing.T) {
			from, b := startQueueBroker(t, jmsMessage("queue", "x", jmsTopic)), startArtemis(t)
			r := start(t, patient, "* --> "+b.url)
			if routers == 2 {
				r = start(t, patient, "* --> "+r.url)
			}
			r.pull(dataplane.Source{URL: from.url})
			r.awaitAccepted(from, 1)
			if got := b.kindsSeen(); got != "[]" {
				t.Errorf("got %s, want []", got)
			}
		})
	}
}

func TestAnotherBrokerIsToldNoKind(t *testing.T) {
	t.Parallel()
	b := startBroker(t, brokerScript{})
	start(t, patient, "* --> "+b.url).send("A", asking("topic")).mustSend(jmsMessage("", "x", jmsTopic), "accepted")
	if got, want := b.kindsSeen(), "[] x-opt-jms-dest=1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheMessagesForAnAddressAtArtemisKeepTheirOrder(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startArtemis(t)
		s := start(t, patient, "* --> "+b.url).send("")
		var sent []*dispatch
		for i := range 600 {
			body := fmt.Sprintf("%03d", i)
			messages := []*wire.Message{text("queue", body), jmsMessage("topic", body, jmsTopic), text(fmt.Sprint("new", i%20), body)}
			sent = append(sent, s.put(messages[i%3], false))
		}
		s.wantAcceptedAtOnce(sent...)
		byTarget := map[string][]string{}
		for i, body := range b.bodies() {
			b.do(func() { byTarget[b.stored[i].target] = append(byTarget[b.stored[i].target], body) })
		}
		for target, bodies := range byTarget {
			if !slices.IsSorted(bodies) {
				t.Errorf("%s has %q", target, bodies)
			}
		}
		if len(byTarget) != 22 {
			t.Errorf("%d targets have messages, want 22", len(byTarget))
		}
	})
}

// A plan of an anonymous JMS producer leads to a send queue without a kind, which gets no message.
func TestANewConnectionToArtemisCreatesNoAddress(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startArtemis(t)
		s := start(t, patient, "* --> "+b.url).send("")
		for range 2 {
			s.mustSend(jmsMessage("new", "x", jmsTopic), "accepted")
		}
		b.closeConnections()
		pass(time.Second)
		s.mustSend(jmsMessage("new", "x", jmsTopic), "accepted")
		if got := b.browsed(); got != "" {
			t.Errorf("the browsers have asked for %s", got)
		}
	})
}

func TestAMissingAddressAtArtemisHoldsUpNoAnonymousSender(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := startArtemis(t)
		isMissing := true
		b.do(func() {
			b.script.refuses = func(target *wire.Target) *engine.LinkError {
				if isMissing {
					return &engine.LinkError{Condition: wire.CondNotFound}
				}
				return nil
			}
		})
		r := start(t, patient, "named --> "+b.url+"/missing", "missing --> "+b.url)
		anonymous, named := r.send(""), r.send("named")
		anonymous.mustSend(text("missing", "x"), "rejected amqp:not-found")
		waiting := named.put(text("", "kept"), false)
		anonymous.mustSend(text("missing", "x"), "rejected amqp:not-found")
		pass(3 * time.Second)
		anonymous.mustSend(text("missing", "x"), "rejected amqp:not-found")
		b.do(func() { isMissing = false })
		if got := named.outcome(waiting); got != "accepted" {
			t.Errorf("the message of a route with a name is %s", got)
		}
	})
}

func TestADeletedTopicIsNotMadeAgain(t *testing.T) {
	runSimulated(t, "by a route", func(t *testing.T) {
		b := startArtemis(t)
		s := start(t, patient, "A --> "+b.url+"/topic").send("A")
		s.mustSend(text("", "x"), "accepted")
		b.do(func() { delete(b.script.kinds, "topic") })
		b.steer(func(l *engine.Link) { l.Detach(nil) })
		pass(time.Second)
		s.mustSend(text("", "x"), "accepted")
		if got, want := b.browsed(), "topic[queue] topic[queue]"; got != want {
			t.Errorf("the browsers have asked for %s, want %s", got, want)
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
