package dataplane_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

func rejection(condition wire.Symbol, info ...wire.KV) *wire.State {
	return &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: condition, Info: info}}
}

var isUndeliverable = &wire.State{Kind: wire.Modified, UndeliverableHere: true}

func TestAMessageNeverReturnsToWhereItIsUndeliverable(t *testing.T) {
	for routers := 1; routers <= 2; routers++ {
		runSimulated(t, fmt.Sprint("another consumer takes it/", routers), func(t *testing.T) {
			b := startQueueBroker(t, numberedTexts("", 10)...)
			r, last := chainOf(t, routers, patient, "NAME")
			dead := r.withDeadLetter()
			refusing := last.recv("NAME", asQueue)
			last.recv("NAME", asQueue).accepts()
			refusing.credit(1)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			refusing.answer(refusing.message(0), isUndeliverable)
			refusing.accepts()
			r.awaitAccepted(b, 10)
			for i := 1; i < refusing.arrived(); i++ {
				if refusing.message(i).text() == refusing.message(0).text() {
					t.Error("the message has returned")
				}
			}
			if dead.arrived() != 0 {
				t.Error("a dead letter")
			}
		})
		runSimulated(t, fmt.Sprint("it counts as rejected/", routers), func(t *testing.T) {
			b := startQueueBroker(t, text("", "x"))
			r, last := chainOf(t, routers, patient, "NAME")
			dead, h := r.withDeadLetter(), last.answering("NAME", isUndeliverable)
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			r.awaitAccepted(b, 1)
			if reason, _ := dead.message(0).message.MessageAnnotations.Get("x-opt-dead-letter-reason"); reason != "rejected" || h.arrived() != 1 {
				t.Errorf("%d deliveries, and the reason %v", h.arrived(), reason)
			}
		})
	}
	runSimulated(t, "not after a pause", func(t *testing.T) {
		b, r := startQueueBroker(t, text("", "x")), start(t, patient)
		refusing := r.recv("NAME", asQueue)
		refusing.credit(100)
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		refusing.answer(refusing.message(0), isUndeliverable)
		r.awaitSource("paused", "undeliverable-here")
		r.addRoute("UNRELATED", "null")
		pass(time.Minute)
		other := r.recv("NAME", asQueue)
		other.credit(100)
		for i := range 4 {
			other.answer(other.message(i), isModified)
		}
		other.accept(other.message(4))
		if r.awaitAccepted(b, 1); refusing.arrived() != 1 {
			t.Errorf("%d deliveries", refusing.arrived())
		}
	})
}

func TestAnUndeliverableMessageGoesToAConsumerThatHasComeSince(t *testing.T) {
	for name, c := range map[string]struct{ first, second string }{
		"of the same pattern":               {"eu/*", "eu/*"},
		"of a name that has had a fallback": {"rest", "eu/x"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			b, r := startQueueBroker(t, text("eu/y", "first"), text("eu/x", "second")), start(t, patient)
			r.rows(row{"eu/*", "route:rest", fallback})
			dead, asPattern := r.withDeadLetter(), withCapability("fingerpost:pattern")
			refusing := r.recv(c.first, asQueue, asPattern)
			refusing.credit(2)
			r.pull(dataplane.Source{URL: b.url})
			pass(time.Second)
			other := r.recv(c.second, asQueue, asPattern)
			other.accepts()
			refusing.answer(refusing.message(1), isUndeliverable)
			if pass(time.Second); other.arrived() != 1 || dead.arrived() != 0 {
				t.Errorf("the new consumer has %d messages, and there are %d dead letters", other.arrived(), dead.arrived())
			}
		})
	}
}

func TestTenAnswersOfModifiedAreARejection(t *testing.T) {
	for routers := 1; routers <= 2; routers++ {
		runSimulated(t, fmt.Sprint("answers/", routers), func(t *testing.T) {
			b := startQueueBroker(t, text("", "x"), text("", "later"))
			r, last := chainOf(t, routers, patient, "NAME")
			dead, h := r.withDeadLetter(), last.recv("NAME").answerBy(10, failing(isModified, isAnyOf("x")))
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			if pass(time.Minute); h.arrived() != 10+1 || dead.arrived() != 1 || b.state().accepted != 2 {
				t.Errorf("%d deliveries and %d dead letters", h.arrived(), dead.arrived())
			}
		})
		runSimulated(t, fmt.Sprint("a receiver that dies gives no answer/", routers), func(t *testing.T) {
			b := startQueueBroker(t, text("", "x"))
			r, last := chainOf(t, routers, patient, "NAME")
			dead := r.withDeadLetter()
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			for range 15 {
				h := last.recv("NAME")
				h.credit(1)
				h.message(0)
				h.cut()
			}
			if pass(time.Minute); dead.arrived() != 0 || b.state().unsettled != 1 {
				t.Errorf("got %+v", r.source())
			}
		})
	}
}

func TestASourceWarnsOfWhatMayLoseMessages(t *testing.T) {
	annotated := func(key wire.Symbol) *wire.Message {
		return &wire.Message{MessageAnnotations: wire.Map{{Key: key, Value: int64(7)}}, Data: [][]byte{nil}}
	}
	redelivered := func(count uint32) *wire.Message {
		return &wire.Message{Header: &wire.Header{DeliveryCount: count}, Data: [][]byte{nil}}
	}
	for name, c := range map[string]struct {
		m    *wire.Message
		want string
	}{
		"a RabbitMQ stream":  {annotated("x-stream-offset"), "keeps no position"},
		"Event Hubs":         {annotated("x-opt-offset"), "keeps no position"},
		"another annotation": {annotated("x-utc-offset"), ""},
		"10 deliveries":      {redelivered(10), ""},
		"11 deliveries":      {redelivered(11), "delivery count"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			var log journal.Journal
			b, r := startQueueBroker(t, c.m, c.m), start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, "NAME --> null")
			r.pull(dataplane.Source{URL: b.url, To: "NAME"})
			r.awaitAccepted(b, 2)
			got, warnings := r.source().Warning, strings.Count(log.String(), "level=WARN")
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("the source has the warning %q, want %q", got, c.want)
			}
			if warnings != min(len(c.want), 1) || !strings.Contains(log.String(), c.want) {
				t.Errorf("the log has %d warnings, want %d with %q:\n%s", warnings, min(len(c.want), 1), c.want, log.String())
			}
		})
	}
}

func TestMovingAQueueBackAndForthIsNoLoop(t *testing.T) {
	for name, move := range map[string]func(t *testing.T) func(round int, from, to string){
		"by sources": func(t *testing.T) func(int, string, string) {
			r := start(t, patient)
			return func(round int, from, to string) {
				if round < 2 {
					r.addRoute("to "+to[7:], to)
				}
				r.pull(dataplane.Source{URL: from, To: "to " + to[7:]})
			}
		},
		"through another router": func(t *testing.T) func(int, string, string) {
			r, next := chainOf(t, 2, patient, "NAME")
			return func(_ int, from, to string) {
				r.node.SetSources(nil)
				next.edited(next.table.Replace("NAME", to))
				r.pull(dataplane.Source{URL: from, To: "NAME"})
			}
		},
		"by the members of a cluster in turn": func(t *testing.T) func(int, string, string) {
			c := startCluster(t, 3, patient)
			return func(round int, from, to string) {
				for _, r := range c {
					r.node.SetSources(nil)
					r.edited(r.table.Replace("NAME", to))
				}
				c[round%3].pull(dataplane.Source{URL: from, To: "NAME"})
			}
		},
	} {
		runSimulated(t, name, func(t *testing.T) {
			from, to := startQueueBroker(t, numberedTexts("", 20)...), startQueueBroker(t)
			move := move(t)
			for round := range 8 {
				move(round, from.url, to.url)
				if pass(time.Second); len(to.state().ready) != 20 {
					t.Fatalf("move %d has brought %d messages", round+1, len(to.state().ready))
				}
				from, to = to, from
			}
		})
	}
}

func TestTwoSourcesThatFeedEachOtherAreALoop(t *testing.T) {
	for _, routers := range []int{1, 2} {
		runSimulated(t, fmt.Sprint(routers), func(t *testing.T) {
			a, b := startQueueBroker(t, text("", "x")), startQueueBroker(t)
			r := start(t, patient, "A --> "+a.url, "B --> "+b.url)
			there, back := dataplane.Source{Name: "in", URL: a.url, To: "B"}, dataplane.Source{Name: "out", URL: b.url, To: "A"}
			if routers == 1 {
				r.node.SetSources([]dataplane.Source{there, back})
			} else {
				r.pull(there)
				start(t, patient, "A --> "+a.url).pull(back)
			}
			r.until("paused", func() bool { a.put(); b.put(); return r.source().State == "paused" })
			if n := a.state().accepted; n != 1 {
				t.Errorf("%d rounds", n)
			}
		})
	}
}
