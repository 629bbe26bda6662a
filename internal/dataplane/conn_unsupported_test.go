package dataplane_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// rejectingFailures returns the router as the clients of a new listener with RejectFailures see it.
func (r *router) rejectingFailures() *router {
	r.t.Helper()
	return r.listening(dataplane.ListenOptions{RejectFailures: true})
}

// listening returns the router as the clients of a new listener see it.
func (r *router) listening(o dataplane.ListenOptions) *router {
	r.t.Helper()
	o.Address = "127.0.0.1:0"
	addr, err := r.node.ListenWith(o)
	if err != nil {
		r.t.Fatal(err)
	}
	return &router{t: r.t, node: r.node, table: r.table, url: "amqp://" + addr.String(), hop: addr.String()}
}

func TestAListenerRejectsFailuresForItsClientsOnly(t *testing.T) {
	r := start(t, dataplane.Options{})
	strict := r.rejectingFailures()
	before := start(t, dataplane.Options{})
	before.rows(row{"NAME", strict.url, []routetable.Column{routetable.WithRetry(0)}})
	consumer := r.recv("NAME", asQueue)
	consumer.credit(100)
	n := 0
	for _, c := range []struct {
		name               string
		sender             *manualClient
		released, modified string
	}{
		{"a targeted link", strict.send("NAME"), "rejected fingerpost:released", "rejected fingerpost:modified"},
		{"an anonymous link", strict.send(""), "rejected fingerpost:released", "rejected fingerpost:modified"},
		{"another listener", r.send("NAME"), "released", "modified failed"},
		{"another router", before.send("NAME"), "released", "modified failed"},
	} {
		for answer, want := range map[*wire.State]string{isAccepted: "accepted", isRejected: "rejected x:no", isReleased: c.released, isModified: c.modified} {
			x := c.sender.put(text("NAME", "x"), false)
			consumer.answer(consumer.message(n), answer)
			n++
			if got := c.sender.outcome(x); got != want {
				t.Errorf("%s: got %s, want %s", c.name, got, want)
			}
		}
	}
}

func TestARejectedMixtureListsItsCopies(t *testing.T) {
	r := start(t, dataplane.Options{})
	r.recv("NAME").accepts()
	failing := r.recv("NAME")
	failing.credit(1)
	s := r.rejectingFailures().send("NAME")
	x := s.put(text("", "x"), false)
	failing.answer(failing.message(0), isModified)
	if got, want := fmt.Sprint(s.outcome(x), x.copies()), "rejected fingerpost:modified[accepted modified]"; got != want {
		t.Errorf("got %s, want %q", got, want)
	}
}

func withMode(mode wire.Symbol) attachOption {
	return func(o *engine.AttachOptions) { o.Source.DistributionMode = mode }
}

func TestAQueueBrowserIsRefused(t *testing.T) {
	r := start(t, dataplane.Options{})
	temporary := r.temporary("temporary-queue").Address()
	for name, h := range map[string]*manualClient{
		"a queue":           r.recv("NAME", asQueue, withMode("copy")),
		"a temporary queue": r.recv(temporary, withCapability("temporary-queue"), withMode("copy")),
	} {
		if got := h.refusal(); !strings.Contains(got, "amqp:not-implemented") || !strings.Contains(got, "browser") || !strings.Contains(got, "link route") {
			t.Errorf("%s: got %s", name, got)
		}
	}
	r.send("").mustSend(text("NAME", "x"), "rejected amqp:not-found")
	r.recv("NAME", withCapability("topic"), withMode("copy")).accepts()
	r.send("").mustSend(text("NAME", "x"), "accepted")
}

func TestRabbitMQsManagementLinksAreRefused(t *testing.T) {
	r := start(t, dataplane.Options{})
	paired := func(o *engine.AttachOptions) { o.Properties = wire.Map{{Key: wire.Symbol("paired"), Value: true}} }
	for name, h := range map[string]*manualClient{"sender": r.send("/management", paired), "receiver": r.recv("/management", paired)} {
		if got := h.refusal(); !strings.Contains(got, "amqp:not-implemented") || !strings.Contains(got, "to the broker itself") {
			t.Errorf("%s: got %s", name, got)
		}
	}
	for address, options := range map[string][]attachOption{"/management": nil, "NAME": {paired}} {
		r.recv(address, options...).accepts()
		r.send(address, options...).mustSend(text("", "x"), "accepted")
	}
}

func TestAWaypointIsRefused(t *testing.T) {
	r := start(t, dataplane.Options{})
	onTarget := func(o *engine.AttachOptions) { o.Target.Capabilities = []wire.Symbol{"qd.waypoint"} }
	for name, h := range map[string]*manualClient{
		"sender":         r.send("NAME", onTarget),
		"receiver":       r.recv("NAME", withCapability("qd.waypoint")),
		"a second phase": r.recv("NAME", withCapability("qd.waypoint.2")),
	} {
		if got := h.refusal(); !strings.Contains(got, "amqp:not-implemented") || !strings.Contains(got, "qd.waypoint") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestTheRefusalOfCBSPointsToLinkRoutes(t *testing.T) {
	r := start(t, dataplane.Options{})
	if got := r.recv("$cbs").refusal(); !strings.Contains(got, "amqp:not-allowed") || !strings.Contains(got, "link route") {
		t.Errorf("got %s", got)
	}
}

func TestADurableSubscriptionThatWouldMissMessagesIsRefused(t *testing.T) {
	durable := func(o *engine.AttachOptions) { o.Source.Durable = 2 }
	forEver := func(o *engine.AttachOptions) { o.Source.ExpiryPolicy = wire.ExpireNever }
	topic := withCapability("topic")
	r := start(t, dataplane.Options{})
	for _, c := range []struct {
		name, address string
		options       []attachOption
		isRefused     bool
	}{
		{"a JMS durable consumer", "NEWS", []attachOption{topic, withMode("copy"), durable, forEver}, true},
		{"a subscriber of a topic: name", "topic:news", []attachOption{durable, forEver}, true},
		{"a tap", "NEWS", []attachOption{withCapability("fingerpost:tap"), durable, forEver}, true},
		{"a competing consumer", "WORK", []attachOption{asQueue, durable, forEver}, false},
		{"a shovel, whose source expires", "topic:news", []attachOption{durable}, false},
		{"a source that is not durable", "NEWS", []attachOption{topic, forEver}, false},
		{"a dynamic source", "", []attachOption{asDynamic, durable, forEver}, false},
	} {
		got := r.recv(c.address, c.options...).ending()
		namesBothWays := strings.Contains(got, "without durability") && strings.Contains(got, "link route")
		if c.isRefused != (got != "") || c.isRefused != (strings.Contains(got, "amqp:not-implemented") && namesBothWays) {
			t.Errorf("%s: got %q, want a refusal: %t", c.name, got, c.isRefused)
		}
	}
}

// noLocal is the filter as Qpid JMS sends it.
var noLocal = amqp.NewLinkFilter("no-local", 0x0000468c_00000003, "NoLocalFilter{}")

// sendAndTake sends a message, and checks that it is the next that the receiver gets.
func (r *router) sendAndTake(s *amqp.Sender, m *amqp.Message, rcv *amqp.Receiver) {
	r.t.Helper()
	outcome := make(chan string, 1)
	go func() { outcome <- r.outcome(s, m) }()
	if got := r.take(rcv); string(got.GetData()) != string(m.GetData()) {
		r.t.Errorf("got %q, want %q", got.GetData(), m.GetData())
	}
	if got := <-outcome; got != "Accepted" {
		r.t.Errorf("%q: got %s, want Accepted", m.GetData(), got)
	}
}

func TestNoLocalKeepsAConnectionsMessagesFromItsReceiver(t *testing.T) {
	for capability, want := range map[string]string{"topic": "Accepted", "queue": "Released"} {
		t.Run(capability, func(t *testing.T) {
			c := startCluster(t, 2, dataplane.Options{})
			r, session := c[0], c[0].session()
			rcv, err := session.NewReceiver(within(t), "NAME", &amqp.ReceiverOptions{
				SourceCapabilities: []string{capability}, Filters: []amqp.LinkFilter{noLocal, amqp.NewSelectorFilter("n IS NULL")},
			})
			if err != nil {
				t.Fatal(err)
			}
			if rcv.LinkSourceFilterValue("no-local") == nil {
				t.Error("the filter is not echoed")
			}
			c.awaitAgreement()
			for _, target := range []string{"", "NAME"} {
				own := mustSender(t, session, target)
				for _, other := range []*amqp.Sender{r.sender(target), c[1].sender(target)} {
					if got := r.outcome(own, message("NAME", "own")); got != want {
						t.Errorf("got %s, want %s", got, want)
					}
					r.sendAndTake(other, message("NAME", "other"), rcv)
				}
			}
			r.sendAndTake(mustSender(t, session, ""), message("NAME", "own"), r.receiver("NAME", &amqp.ReceiverOptions{SourceCapabilities: []string{capability}}))
		})
	}
}

func TestATopicURLGoesToABrokerUnlessWeHaveASubscriber(t *testing.T) {
	for _, target := range []string{"", "topic://news"} {
		broker := start(t, dataplane.Options{})
		far := broker.recv("topic://news").accepts()
		r := start(t, dataplane.Options{})
		r.send("").mustSend(text("topic://news", "discarded"), "accepted")
		r.rows(row{"*", broker.url + "/$1", nil})
		s, to := r.send(target), strings.TrimPrefix("topic://news", target)
		s.mustSend(text(to, "far"), "accepted")
		near := r.recv("topic://news").accepts()
		s.mustSend(text(to, "near"), "accepted")
		near.close()
		r.until("the subscriber has left", func() bool { return r.table.Snapshot().Len() == 1 })
		s.mustSend(text(to, "far"), "accepted")
		if far.arrived() != 2 || near.arrived() != 1 {
			t.Errorf("target %q: the broker got %d and the subscriber %d, want 2 and 1", target, far.arrived(), near.arrived())
		}
	}
}

// temporary makes a temporary queue or topic as Qpid JMS does.
func (r *router) temporary(capability string) *amqp.Sender {
	r.t.Helper()
	s, err := r.session().NewSender(within(r.t), "", &amqp.SenderOptions{DynamicAddress: true, TargetCapabilities: []string{capability}})
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

func TestATemporaryQueueSharesAndATemporaryTopicCopies(t *testing.T) {
	if rerunSimulated(t, TestATemporaryQueueSharesAndATemporaryTopicCopies) {
		return
	}
	r := start(t, dataplane.Options{})
	for capability, want := range map[string]int{"temporary-queue": 10, "temporary-topic": 20} {
		address := r.temporary(capability).Address()
		a, b := r.recv(address, withCapability(wire.Symbol(capability))).accepts(), r.recv(address).accepts()
		s := r.send("")
		for range 10 {
			s.mustSend(text(address, "x"), "accepted")
		}
		pass(0)
		if got := a.arrived() + b.arrived(); got != want {
			t.Errorf("%s: got %d copies, want %d", capability, got, want)
		}
	}
}

func TestRepliesWaitForTheConsumerOfATemporaryQueue(t *testing.T) {
	const replies = 150 // more than a link's first credit
	for _, way := range []string{"anonymous", "targeted", "pre-settled", "from a member"} {
		t.Run(way, func(t *testing.T) {
			c := startCluster(t, 2, dataplane.Options{}, "OTHER --> null")
			r := c[0]
			address := r.temporary("temporary-queue").Address()
			r.recv(address, withCapability("fingerpost:tap")).accepts()
			var s *manualClient
			switch way {
			case "targeted":
				s = r.send(address)
			case "from a member":
				c[1].until("the route for replies", func() bool { return len(rowsOf(c[1], "$reply/")) > 0 })
				s = c[1].send("")
			default:
				s = r.send("")
			}
			var sent []*dispatch
			for i := range replies {
				sent = append(sent, s.put(withNumber(address, i), way == "pre-settled"))
			}
			if way != "targeted" { // That link's target decides.
				s.mustSend(text("OTHER", "passes"), "accepted")
			}
			consumer := r.recv(address).accepts()
			s.mustSend(withNumber(address, replies), "accepted")
			for i := range replies + 1 {
				if got := string(consumer.message(i).message.Data[0]); got != fmt.Sprint(i) {
					t.Fatalf("message %d is %s", i, got)
				}
				if i < replies && way != "pre-settled" && s.outcome(sent[i]) != "accepted" {
					t.Fatalf("message %d: got %s, want accepted", i, sent[i])
				}
			}
		})
	}
}

func TestAReplyWaitsForTheConsumerThatSelectsIt(t *testing.T) {
	r := start(t, dataplane.Options{})
	address := r.temporary("temporary-queue").Address()
	r.recv(address, selecting("n = 2")).accepts()
	s := r.send("")
	first := s.put(withNumber(address, 1), false)
	s.mustSend(withNumber(address, 2), "accepted")
	s.wantAccepted(first)
	if got := string(r.recv(address, selecting("n = 1")).accepts().message(0).message.Data[0]); got != "1" {
		t.Errorf("got the reply %s, want 1", got)
	}
}

func TestAMessageThatASelectorCannotReadIsRejected(t *testing.T) {
	const batchFormat = 0x80013700
	const section, data = "\x00\x53\x74", "\x00\x53\x75\xa0\x01x"
	messages := []struct {
		name, payload string
		format        uint32
		want          string
	}{
		{"a batch", data, batchFormat, "rejected amqp:not-implemented"},
		{"a streamed batch", strings.Repeat("\x00\x53\x75\xa0\xff"+strings.Repeat("x", 255), 5000), batchFormat, "rejected amqp:not-implemented"},
		{"a malformed entry", section + "\xc1\x05\x02\xa1\x01a\xff" + data, 0, "rejected amqp:decode-error"},
		{"a section that is cut short", section + "\xc1\x50\x02\xa1\x01a", 0, "rejected amqp:decode-error"},
		{"a section that is no map", section + "\x45" + data, 0, "rejected amqp:decode-error"},
	}
	selector, fallback := []routetable.Column{routetable.WithSelector("colour = 'red'")}, []routetable.Column{routetable.WithFallback(true)}
	red := selecting("colour = 'red'")
	for name, arrange := range map[string]func(*testing.T) *router{
		"a receiver of copies": func(t *testing.T) *router { return withReceivers(t, []attachOption{red}) },
		"a consumer":           func(t *testing.T) *router { return withReceivers(t, []attachOption{red, asQueue}) },
		"beside a plain one":   func(t *testing.T) *router { return withReceivers(t, []attachOption{red}, nil) },
		"one that would hold":  func(t *testing.T) *router { return withReceivers(t, []attachOption{selecting("colour IS NULL")}) },
		"before a fallback": func(t *testing.T) *router {
			r := start(t, dataplane.Options{})
			r.rows(row{"NAME", "amqp://127.0.0.1:1", selector}, row{"NAME", "null", fallback})
			return r
		},
		"behind a topic": func(t *testing.T) *router {
			r := start(t, dataplane.Options{}, "NAME --> topic:t")
			r.recv("topic:t", red)
			return r
		},
		"at the next router": func(t *testing.T) *router {
			return start(t, dataplane.Options{}, "NAME --> "+withReceivers(t, []attachOption{red}).url)
		},
		"at a member": func(t *testing.T) *router {
			c := startCluster(t, 2, dataplane.Options{})
			c[1].recv("NAME", red)
			c.awaitAgreement()
			return c[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := arrange(t).send("NAME")
			for _, m := range messages {
				if got := s.outcome(s.putBytes([]byte(m.payload), m.format)); got != m.want {
					t.Errorf("%s: got %s, want %s", m.name, got, m.want)
				}
			}
		})
	}

	withNoLocal := func(o *engine.AttachOptions) {
		o.Source.Filter = wire.Map{{Key: wire.Symbol("no-local"), Value: wire.Described{Descriptor: wire.Symbol("apache.org:no-local-filter:list"), Value: wire.List{}}}}
	}
	for name, options := range map[string][]attachOption{"a tap's selector": {red, withCapability("fingerpost:tap")}, "no-local": {withNoLocal}} {
		s := withReceivers(t, options, nil).send("NAME")
		for _, m := range messages {
			if got := s.outcome(s.putBytes([]byte(m.payload), m.format)); got != "accepted" {
				t.Errorf("%s, %s: got %s, want accepted", name, m.name, got)
			}
		}
	}
}

// withReceivers starts a router with receivers on NAME, which accept any bytes.
func withReceivers(t *testing.T, receivers ...[]attachOption) *router {
	r := start(t, dataplane.Options{})
	for _, options := range receivers {
		h := r.recv("NAME", options...)
		h.conn.Do(func() { h.lax = true })
		h.accepts()
	}
	return r
}

func TestAPulledMessageThatASelectorCannotReadStaysInItsQueue(t *testing.T) {
	if rerunSimulated(t, TestAPulledMessageThatASelectorCannotReadStaysInItsQueue) {
		return
	}
	for _, capability := range []wire.Symbol{"topic", "queue"} {
		b := startQueueBroker(t)
		b.change(func() { b.ready = append(b.ready, &queued{payload: []byte("\x00\x53\x74\xc1\x05\x02\xa1\x01a\xff")}) })
		r := withReceivers(t, []attachOption{selecting("colour = 'red'"), withCapability(capability)})
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		r.awaitSource("paused", "cannot read this message")
		if s := b.state(); s.accepted != 0 || len(s.others) != 0 {
			t.Errorf("%s: the broker has an outcome: %+v", capability, s)
		}
	}
}
