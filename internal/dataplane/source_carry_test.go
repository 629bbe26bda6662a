package dataplane_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// carry gives the router a carrier from a broker's queue to NAME.
func (r *router) carry(from *queueBroker) {
	r.t.Helper()
	r.pull(dataplane.Source{URL: from.url, To: "NAME", Carry: true})
}

// load replaces the table by routes in the arrow format.
func (r *router) load(routes ...string) {
	r.t.Helper()
	f, err := routetable.ParseFile("routes", []byte(strings.Join(routes, "\n")))
	if err == nil {
		_, err = r.table.LoadFile(f, routetable.LoadReplace)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// messages returns those that wait in the queue.
func (b *queueBroker) messages() (all []*wire.Message) {
	b.t.Helper()
	for _, x := range b.state().ready {
		m := &wire.Message{}
		if err := m.Parse(x.payload); err != nil {
			b.t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

func TestACarrierHasALinkOnlyWhileItsNameLeadsToAnotherBroker(t *testing.T) {
	const noRoute, own = "to another broker", "away from its own broker"
	for name, c := range map[string]struct{ routes, waitingFor string }{
		"no route":                    {"OTHER --> NEW", noRoute},
		"a fallback":                  {"* --> NEW ; fallback", noRoute},
		"a fallback link route":       {"* --> NEW ; mode=link ; fallback", noRoute},
		"null":                        {"NAME --> null", noRoute},
		"an optional route":           {"NAME --> NEW ; optional", noRoute},
		"a standby":                   {"NAME --> NEW ; mode=link-standby", noRoute},
		"a group that may pick null":  {"NAME --> NEW ; pick=any\nNAME --> null ; pick=any", noRoute},
		"its own queue":               {"NAME --> OLD ; mode=link", own},
		"another name of its broker":  {"NAME --> OLD::q", own},
		"its broker behind a name":    {"NAME --> route:B\nB --> OLD", own},
		"its broker beside another":   {"NAME --> NEW\nNAME --> OLD ; optional", own},
		"senders that have gone back": {"NAME --> NEW ; mode=link\nNAME --> OLD ; mode=link-senders", own},
	} {
		runSimulated(t, name, func(t *testing.T) {
			old, next, r := startQueueBroker(t, text("", "first")), startQueueBroker(t), start(t, patient)
			routes := strings.NewReplacer("OLD", old.url, "NEW", next.url).Replace(c.routes)
			r.load(routes)
			r.carry(old)
			pass(time.Minute)
			if r.awaitSource("detached", c.waitingFor); old.state().attaches != 0 {
				t.Fatal("the carrier has attached")
			}

			r.load("NAME --> " + next.url + " ; mode=link")
			r.awaitAccepted(old, 1)

			r.load(routes)
			old.put(text("", "second"))
			pass(time.Second)
			r.awaitSource("detached", c.waitingFor)
			switch s := old.state(); {
			case old.attached() != 0:
				t.Errorf("the old broker has %d links, want none", old.attached())
			case len(s.ready) != 1 || s.accepted != 1:
				t.Errorf("the old broker has %d messages ready and %d accepted, want 1 and 1", len(s.ready), s.accepted)
			case len(next.messages()) != 1:
				t.Errorf("the new broker has %d messages, want 1", len(next.messages()))
			}
			if unrouted := r.node.Unrouted(); len(unrouted) > 0 {
				t.Errorf("got the unrouted addresses %+v", unrouted)
			}
		})
	}
}

func TestACarrierGivesNothingToAReceiverInPlaceOfABroker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		old, r := startQueueBroker(t, text("", "x")), start(t, patient)
		h := r.accepting("NAME")
		r.carry(old)
		pass(time.Minute)
		if r.awaitSource("detached", "another broker"); h.arrived() != 0 {
			t.Error("the receiver has the message")
		}
	})
}

func TestACarrierThatLosesItsRouteAwaitsOutcomesBriefly(t *testing.T) {
	for _, isConfirmed := range []bool{true, false} {
		runSimulated(t, fmt.Sprint("confirmed ", isConfirmed), func(t *testing.T) {
			old, next := startQueueBroker(t, text("", "x")), startQueueBroker(t)
			next.change(func() { next.confirmsLater = true })
			r := start(t, patient, "NAME --> "+next.url)
			r.carry(old)
			old.wantUnsettled(time.Second, 1, 1)
			r.load()
			old.wantUnsettled(time.Second, 1, 1)
			if isConfirmed {
				next.confirm()
			}
			old.wantUnsettled(6*time.Second, 0, 0)
			if s := old.state(); old.attached() != 0 || (s.accepted == 1) != isConfirmed || s.accepted+len(s.ready) != 1 {
				t.Errorf("the old broker has %+v", s)
			}
		})
	}
}

func TestARejectionPausesACarrierDespiteADeadLetter(t *testing.T) {
	simulated(t, func(t *testing.T) {
		old, next, r := startQueueBroker(t, text("", "x")), startQueueBroker(t), start(t, dataplane.Options{DeadLetter: "DEAD"})
		next.change(func() { next.whenFull = &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: "app:bad"}} })
		r.load("NAME --> "+next.url+" ; dead-letter=DEAD", "DEAD --> null")
		r.carry(old)
		pass(time.Minute)
		r.awaitSource("paused", "and stays in the old queue (app:bad)")
		if s := old.state(); s.unsettled != 1 || r.source().DeadLettered != 0 {
			t.Fatalf("the old broker has %+v", s)
		}

		r.load("DEAD --> null")
		old.wantUnsettled(time.Second, 0, 0)
		r.awaitSource("detached", "another broker")

		next.change(func() { next.whenFull = nil })
		r.load("NAME --> " + next.url)
		r.awaitAccepted(old, 1)
		r.awaitSource("running", "")
	})
}

func TestWhatACarrierChangesInAMessage(t *testing.T) {
	const artemis = "apache-activemq-artemis"
	annotation := func(key string, value any) wire.Map { return wire.Map{{Key: wire.Symbol(key), Value: value}} }
	routingType := func(n int8) wire.Map { return annotation("x-opt-routing-type", n) }
	death := func(queue string, ttl uint32) any {
		return append(annotation("ttl", ttl), annotation("queue", queue)...)
	}
	deaths := func(newestFirst ...any) wire.Map {
		return annotation("x-opt-deaths", wire.Array{Code: 0xd1, Elems: newestFirst})
	}
	dead, deadTwice := deaths(death("retry", 1)), deaths(death("work", 7), death("q", 1))
	retried, renewed := deaths(death("q", 1), death("work", 1)), deaths(death("retry", 7))
	oldHeader, cc := annotation("x-first-death-reason", "expired"), annotation("x-cc", wire.List{"audit"})
	for name, c := range map[string]struct {
		product, columns string
		sent, want       wire.Map
		wantTTL          uint32
	}{
		"nothing, although it has expired":        {wantTTL: 1},
		"the ttl of a dead letter of RabbitMQ":    {sent: dead, want: dead},
		"the ttl of an earlier death":             {sent: deadTwice, want: deadTwice},
		"not the ttl of a retry":                  {sent: retried, want: retried, wantTTL: 1},
		"not a new ttl":                           {sent: renewed, want: renewed, wantTTL: 1},
		"not the ttl of a retry by AMQP 0-9-1":    {sent: oldHeader, want: oldHeader, wantTTL: 1},
		"the keys of further copies":              {sent: append(cc, oldHeader...), want: oldHeader, wantTTL: 1},
		"those keys toward Artemis":               {product: artemis, sent: cc, want: routingType(1), wantTTL: 1},
		"no routing type toward another broker":   {sent: routingType(0), want: routingType(0), wantTTL: 1},
		"the routing type toward Artemis":         {product: artemis, want: routingType(1), wantTTL: 1},
		"a routing type that it has":              {product: artemis, columns: "; capabilities=queue", sent: routingType(0), want: routingType(1), wantTTL: 1},
		"the routing type of a multicast address": {product: artemis, columns: "; capabilities=shared,topic", want: routingType(0), wantTTL: 1},
	} {
		runSimulated(t, name, func(t *testing.T) {
			m := text("elsewhere", "x")
			m.Header, m.MessageAnnotations = &wire.Header{Durable: true, HasDurable: true, TTL: 1, HasTTL: true}, c.sent
			m.Properties.AbsoluteExpiryTime, m.Properties.HasAbsoluteExpiryTime = 1, true
			old, next, r := startQueueBroker(t, m), startQueueBroker(t), start(t, patient)
			next.change(func() { next.product = c.product })
			r.load("NAME --> " + next.url + " ; mode=link " + c.columns)
			r.carry(old)
			r.awaitAccepted(old, 1)
			got := next.messages()[0]
			if !reflect.DeepEqual(got.MessageAnnotations, c.want) {
				t.Errorf("the carried message has the annotations %v, want %v", got.MessageAnnotations, c.want)
			}
			if got.Header.TTL != c.wantTTL || !got.Header.Durable {
				t.Errorf("the carried message has the header %+v, want it durable, with the TTL %d", got.Header, c.wantTTL)
			}
			if !reflect.DeepEqual(got.Properties, m.Properties) {
				t.Errorf("the carried message has the properties %+v, want %+v", got.Properties, m.Properties)
			}
		})
	}
}

func TestOnlyACarrierDropsTheKeysOfCopiesTowardARouter(t *testing.T) {
	for _, isCarrier := range []bool{true, false} {
		runSimulated(t, fmt.Sprint("carrier ", isCarrier), func(t *testing.T) {
			m := text("", "x")
			m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-cc"), Value: wire.List{"audit"}}}
			old := startQueueBroker(t, m)
			r, next := chainOf(t, 2, patient, "NAME")
			h := next.accepting("NAME")
			r.pull(dataplane.Source{URL: old.url, To: "NAME", Carry: isCarrier})
			if _, has := h.message(0).message.MessageAnnotations.Get("x-cc"); has == isCarrier {
				t.Errorf("got the annotations %v", h.message(0).message.MessageAnnotations)
			}
		})
	}
}

func TestACarrierIgnoresTheMarksOfEarlierPasses(t *testing.T) {
	simulated(t, func(t *testing.T) {
		old, next := startQueueBroker(t), startQueueBroker(t)
		r := start(t, patient, "NAME --> "+next.url, "IN --> "+old.url)
		first := startQueueBroker(t, text("", "x"))
		r.pull(dataplane.Source{URL: first.url, To: "IN"})
		r.awaitAccepted(first, 1)
		marked := old.messages()[0]
		via, _ := marked.MessageAnnotations.Get("x-opt-via")
		id := via.(wire.List)[0]
		marked.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-via"), Value: wire.List{id, id, id, id}}}
		old.put(marked)

		r.carry(old)
		r.awaitAccepted(old, 2)
		if got := next.messages()[1].MessageAnnotations; !reflect.DeepEqual(got, marked.MessageAnnotations) {
			t.Errorf("got the annotations %v", got)
		}
	})
}

func TestAStoredCarrierIsRead(t *testing.T) {
	t.Parallel()
	const stored = `{"url":"amqp://127.0.0.1:1/a::q","to":"q","capabilities":["queue"],"member":"b","carry":true}`
	r, core := startWithCore(t)
	if _, err := core.Do(admin.Caller{Role: access.RoleOperator}, admin.SetObject{Name: "source/carry-q", Text: stored}); err != nil {
		t.Fatal(err)
	}
	want := dataplane.Source{Name: "carry-q", URL: "amqp://127.0.0.1:1/a::q", To: "q", Capabilities: []string{"queue"}, Member: "b", Carry: true}
	if s := r.source(); !reflect.DeepEqual(s.Source, want) || s.State != "elsewhere" {
		t.Errorf("got %+v", s)
	}
}

func TestTheHistoryShowsTheCommandThatEditsASource(t *testing.T) {
	t.Parallel()
	r, core := startWithCore(t)
	sources := core.Provider("source").(admin.Operator)
	for _, c := range []struct{ operation, command, want string }{
		{"ADD-SOURCE", "", "source add c amqp://127.0.0.1:1/q --to NAME --carry"},
		{"DELETE-SOURCE", "move q amqp://a amqp://u:secret@b", "move q amqp://a amqp://***@b: source delete c"},
		{"ADD-SOURCE", "move\nq", ""},
	} {
		arguments := admin.Arguments{"name": "c", "command": c.command}
		if c.operation == "ADD-SOURCE" {
			arguments["url"], arguments["to"], arguments["carry"] = "amqp://127.0.0.1:1/q", "NAME", true
		}
		_, err := sources.Operate(admin.Caller{Role: access.RoleOperator}, c.operation, arguments)
		if (err != nil) != (c.want == "") {
			t.Fatalf("%.40q: got the error %v", c.command, err)
		}
		if got := r.table.History(0, 1)[0].Command; err == nil && got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
