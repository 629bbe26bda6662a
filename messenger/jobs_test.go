package messenger_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/messenger"
)

// atConsumer calls f with the first link to q at A, and writes what follows from that.
func (w *world) atConsumer(f func(*engine.Link)) {
	var write flush
	w.at("A", func(b *broker) {
		f(b.queue("q").links[0])
		for c := range b.conns {
			write = append(write, c.conn)
		}
	})
	write.Run()
	synctest.Wait()
}

func (w *world) wantLogged(text string, times int) {
	w.t.Helper()
	synctest.Wait()
	if got := w.log.count(text); got != times {
		w.t.Errorf("%q was logged %d times, want %d", text, got, times)
	}
}

func allOutcomes(b *broker) int { return b.outcomes.count("\n") }

func takeAllBack(l *engine.Link) {
	l.Unsettled(func(d *engine.OutDelivery) { d.SendState([]byte(wire.EncodedReleased), false) })
}

func TestForwardKeepsAQueuesMessage(t *testing.T) {
	inWorld(t, "until it has a route", func(t *testing.T, w *world) {
		node := w.messenger("q --> @C/q ; optional")
		consume(t, w.filled(120), 1, node.Forward)
		w.pass(60 * time.Second)
		w.want("", allOutcomes)
		w.wantLogged("no route matches", 1)
		w.wantLogged("fill the prefetch", 1)
		add(t, node, "q", expand("@B/q"))
		w.pass(6 * time.Second)
		w.want("A=120", outcomes("accepted"))
		w.takeMessages("B=120 C=120")
	})
	inWorld(t, "until each name of its fan-out has a route", func(t *testing.T, w *world) {
		node := w.messenger("q --> route:jobs\nq --> route:audit\naudit --> @C/q")
		consume(t, w.filled(20), 1, node.Forward)
		w.pass(60 * time.Second)
		w.want("", allOutcomes)
		w.want("", func(b *broker) int { return len(b.queue("q").waiting) })
		add(t, node, "jobs", expand("@B/q"))
		w.pass(6 * time.Second)
		w.want("A=20", outcomes("accepted"))
		w.takeMessages("B=20 C=20")
	})
	for name, routes := range map[string]string{
		"a hop that has accepted gets no second copy": "q --> @B/q\nq --> @C/q",
		"nor does another hop of its group":           "q --> @B/q ; pick=any\nq --> @B/other ; pick=any\nq* --> @C/q",
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			w.at("C", func(b *broker) { b.releases = 5 })
			consume(t, w.filled(1), 1, w.messenger(routes).Forward)
			w.pass(30 * time.Second)
			w.want("A=1", outcomes("accepted"))
			w.want("B=1 C=1", func(b *broker) int { return emptyQueue(b) + len(b.queue("other").waiting) })
		})
	}
	for name, routes := range map[string]string{"in a pause": "", "during an attempt": "q --> @B/q"} {
		inWorld(t, "a stop releases it "+name, func(t *testing.T, w *world) {
			w.stop("B")
			stop, result := consume(t, w.filled(3), 1, w.messenger(routes).Forward)
			w.pass(20 * time.Second)
			w.want("", allOutcomes)
			stop()
			w.pass(time.Second)
			w.want("A=3", outcomes("released"))
			must(t, <-result)
		})
	}
	inWorld(t, "Close releases it", func(t *testing.T, w *world) {
		m := w.messenger("")
		putTo(t, m, "@A/q")
		subscribe(t, m, "@A/q", nil)
		must(t, m.Forward(t.Context(), get(t, m)))
		w.want("", allOutcomes)
		must(t, m.Close(within(t)))
		w.want("A=1", outcomes("released"))
	})
	inWorld(t, "until its broker takes it back", func(t *testing.T, w *world) {
		node := w.messenger("")
		consume(t, w.filled(3), 1, node.Forward)
		w.atConsumer(takeAllBack)
		add(t, node, "q", expand("@B/q"))
		w.pass(10 * time.Second)
		w.takeMessages("")
	})
	inWorld(t, "behind a link route", func(t *testing.T, w *world) {
		w.filled(5)
		consume(t, w.router("q --> @A/q ; mode=link"), 1, w.messenger("").Forward)
		w.pass(20 * time.Second)
		w.want("", allOutcomes)
		w.wantLogged("no route matches", 1)
	})
	inWorld(t, "if its route leads back into the queue", func(t *testing.T, w *world) {
		m := w.filled(5)
		stop, result := consume(t, m, 1, m.Forward)
		w.pass(20 * time.Second)
		stop()
		must(t, <-result)
		w.want("", outcomes("rejected"))
		w.want("A=5", outcomes("released"))
	})
	inWorld(t, "until it expires", func(t *testing.T, w *world) {
		m := w.filled(0)
		put(t, m, &messenger.Message{Address: "q", TTL: 10 * time.Second})
		consume(t, m, 1, w.messenger("").Forward)
		w.pass(9 * time.Second)
		w.want("", allOutcomes)
		w.pass(7 * time.Second)
		w.want("A=1", outcomes("rejected"))
	})
	for name, o := range map[string]messenger.SubscribeOptions{"topic": {Capabilities: []string{"topic"}}, "stream": {StreamOffset: 0}} {
		inWorld(t, "but not that of a "+name, func(t *testing.T, w *world) {
			m := w.filled(1)
			subscribe(t, m, "q", &o)
			must(t, w.messenger("").Forward(t.Context(), get(t, m)))
			w.want("A=1", outcomes("rejected"))
		})
	}
}

func TestFailingJobs(t *testing.T) {
	failNumbered := func(_ context.Context, d *messenger.Delivery) error {
		if d.Message.MessageID != nil {
			return errors.New("failed")
		}
		return nil
	}
	inWorld(t, "they go back slowly, and hold up no good one", func(t *testing.T, w *world) {
		m := w.filled(10)
		consume(t, m, 1, failNumbered)
		w.pass(7 * time.Second)
		w.want("A=6", outcomes("modified"))
		putTo(t, m, "q")
		w.want("A=1", outcomes("accepted"))
		w.want("A=10", outcomes("modified"))
	})
	inWorld(t, "slow ones leave time for good ones", func(t *testing.T, w *world) {
		m := w.filled(2)
		putTo(t, m, "q")
		consume(t, m, 1, func(ctx context.Context, d *messenger.Delivery) error {
			time.Sleep(3 * time.Second)
			return failNumbered(ctx, d)
		})
		w.pass(8 * time.Second)
		w.want("", outcomes("modified"))
		w.pass(9 * time.Second) // The first waits twice its own time, and the second twice that of both.
		w.want("A=1", outcomes("accepted"))
		w.want("A=1", outcomes("modified"))
		w.pass(2 * time.Second)
		w.want("A=2", outcomes("modified"))
	})
	inWorld(t, "successes do not hurry one that has failed often", func(t *testing.T, w *world) {
		m := w.filled(0)
		often := wire.Message{Header: &wire.Header{DeliveryCount: 9}, Properties: &wire.Properties{MessageID: "bad"}}
		raw, err := often.Append(nil)
		must(t, err)
		put(t, m, &messenger.Message{Address: "q", Raw: raw})
		putTo(t, m, "q")
		consume(t, m, 1, failNumbered)
		w.pass(51 * time.Second)
		w.want("", outcomes("modified"))
		w.pass(time.Second)
		w.want("A=1", outcomes("modified"))
	})
	inWorld(t, "a stop releases those that wait", func(t *testing.T, w *world) {
		stop, result := consume(t, w.filled(50), 1, failNumbered)
		w.pass(time.Second)
		stop()
		must(t, <-result)
		w.want("A=3", outcomes("modified"))
		w.want("A=47", outcomes("released"))
	})
	inWorld(t, "an outcome that cannot be encoded does not become accepted", func(t *testing.T, w *world) {
		consume(t, w.filled(1), 1, func(_ context.Context, d *messenger.Delivery) error {
			entries := map[string]any{"x-good": 1, "x-bad": t}
			wantErrorText(t, d.Modify(messenger.Modification{Annotations: entries}), "x-bad")
			wantErrorText(t, d.Modify(messenger.Modification{Annotations: map[string]any{"why": 1}}), `"x-"`)
			wantErrorText(t, d.Reject(&messenger.Error{Info: entries}), "x-bad")
			return nil
		})
		w.pass(time.Second)
		w.want("A=1", outcomes("modified"))
	})
}

func TestConsumesCreditFollowsItsHandlers(t *testing.T) {
	inWorld(t, "it grows and shrinks", func(t *testing.T, w *world) {
		m := w.filled(0)
		consume(t, m, 2, func(_ context.Context, d *messenger.Delivery) error {
			if d.Message.Subject == "slow" {
				time.Sleep(time.Second)
			}
			return nil
		})
		credit := func(b *broker) (sum int) {
			for _, l := range b.queue("q").links {
				sum += int(l.Credit())
			}
			return sum
		}
		w.want("A=2", credit)
		w.filled(200)
		w.want("A=75", func(b *broker) int { return min(credit(b), 75) })
		put(t, m, &messenger.Message{Address: "q", Subject: "slow"})
		w.pass(2 * time.Second)
		w.want("A=2", credit)
	})
}

func TestConsumeLosesNoBurstAtARouter(t *testing.T) {
	for name, c := range map[string]struct{ isSettled, competes bool }{
		"unsettled":                            {},
		"pre-settled":                          {isSettled: true},
		"unsettled, for competing consumers":   {competes: true},
		"pre-settled, for competing consumers": {isSettled: true, competes: true},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			m := w.router("")
			var handled atomic.Int32
			options := messenger.ConsumeOptions{SubscribeOptions: messenger.SubscribeOptions{Move: c.competes}}
			consumeWith(t, m, options, func(context.Context, *messenger.Delivery) error {
				time.Sleep(time.Second)
				handled.Add(1)
				return nil
			})
			for range 40 {
				put(t, m, &messenger.Message{Address: "q", Settled: c.isSettled})
			}
			w.pass(41 * time.Second)
			if got := handled.Load(); got != 40 {
				t.Errorf("%d of 40 jobs were handled", got)
			}
		})
	}
}

func TestARestartOfConsumeAtARouterFailsNoPrefetchedJob(t *testing.T) {
	inWorld(t, "they wait for the next receiver", func(t *testing.T, w *world) {
		m := w.router("")
		work := func(context.Context, *messenger.Delivery) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		}
		stop, result := consume(t, m, 1, work)
		toQueue := w.messenger("jobs --> " + m.Routes().Lookup("q")[0].Matches[0].Result + "/q") // Only a link with a target waits.
		var trackers []*messenger.Tracker
		for range 40 {
			trackers = append(trackers, putTo(t, toQueue, "jobs"))
		}
		w.pass(time.Second)
		stop()
		must(t, <-result)
		w.pass(500 * time.Millisecond)
		consume(t, m, 1, work)
		for _, tracker := range trackers {
			wantState(t, tracker, messenger.Accepted)
		}
	})
}

func TestConsumeSkipsWhatItsBrokerTakesBack(t *testing.T) {
	inWorld(t, "and goes on", func(t *testing.T, w *world) {
		w.filled(45)
		var handled atomic.Int32
		finish := make(chan struct{})
		consume(t, w.messengerWith(messenger.Options{Prefetch: 40}, "q --> @A/q"), 1, func(context.Context, *messenger.Delivery) error {
			handled.Add(1)
			<-finish
			return nil
		})
		w.atConsumer(takeAllBack)
		close(finish)
		w.want("A=40", outcomes("released"))
		w.want("A=5", outcomes("accepted"))
		if got := handled.Load(); got != 6 {
			t.Errorf("the handler ran %d times, want 6", got)
		}
	})
}

func TestASubscriptionOutlivesATemporaryRefusal(t *testing.T) {
	for condition, want := range map[wire.Symbol]string{
		wire.CondDetachForced: "A=1", wire.CondIllegalState: "A=1", wire.CondInternalError: "A=1", wire.CondNotFound: "", "amqp:resource-deleted": "",
	} {
		inWorld(t, string(condition), func(t *testing.T, w *world) {
			s := subscribe(t, w.filled(0), "q", nil)
			w.atConsumer(func(l *engine.Link) { l.Detach(&engine.LinkError{Condition: condition}) })
			w.pass(7 * time.Second)
			w.want(want, consumers)
			if hasEnded := s.Err() != nil; hasEnded != (want == "") {
				t.Error("the subscription's error is", s.Err())
			}
		})
	}
}

func TestOddMessages(t *testing.T) {
	inWorld(t, "irregular text arrives in any field, and is forwarded", func(t *testing.T, w *world) {
		const regular, irregular = "Muller", "M\xfcller"
		entries := wire.Map{{Key: regular, Value: wire.Symbol(regular)}}
		sent := wire.Message{
			Properties:            &wire.Properties{MessageID: regular, To: regular, Subject: regular, ContentType: regular},
			ApplicationProperties: entries, MessageAnnotations: wire.Map{{Key: wire.Symbol("x-name"), Value: regular}}, Value: regular,
		}
		raw, err := sent.Append(nil)
		must(t, err)
		m := w.filled(0)
		put(t, m, &messenger.Message{Address: "q", Raw: bytes.ReplaceAll(raw, []byte(regular), []byte(irregular))})
		subscribe(t, m, "q", nil)
		d := get(t, m)
		got := d.Message
		for i, field := range []any{got.MessageID, got.Address, got.Subject, got.ContentType, got.Properties[irregular], got.Annotations["x-name"], got.Value} {
			if fmt.Sprint(field) != irregular {
				t.Errorf("field %d is %q", i, field)
			}
		}
		must(t, w.messenger("q --> @B/q").Forward(t.Context(), d))
		w.takeMessages("B=1")
	})
	inWorld(t, "an annotation that RabbitMQ refuses is not sent there", func(t *testing.T, w *world) {
		w.stop("B")
		w.startAs("B", engine.Config{})
		_, err := wait(t, put(t, w.messenger(pairOf("pick=all")), &messenger.Message{Address: "q", Annotations: map[string]any{"trace": 1}}))
		wantErrorText(t, err, `"x-"`)
		w.takeMessages("B=1")
	})
	inWorld(t, "a reply passes a route for all names, and its failure is logged", func(t *testing.T, w *world) {
		m := w.messenger("* --> @A/app.$1")
		subscribe(t, m, "q", nil)
		put(t, m, &messenger.Message{Address: "q", ReplyTo: "~"})
		request := get(t, m)
		w.at("A", func(b *broker) { b.releases = 1 })
		for range 2 {
			_, err := request.Reply(t.Context(), &messenger.Message{})
			must(t, err)
		}
		if !get(t, m).IsReply() {
			t.Error("the message is no reply")
		}
		w.wantLogged("reply failed", 1)
	})
}

func TestAHandMadeDeliveryCountsAsSettled(t *testing.T) {
	d := &messenger.Delivery{Message: &messenger.Message{ReplyTo: "q"}}
	must(t, errors.Join(d.Accept(), d.Reject(nil), d.Release(), d.Modify(messenger.Modification{})))
	if !d.Settled() || d.IsReply() {
		t.Errorf("Settled is %v, and IsReply %v", d.Settled(), d.IsReply())
	}
	_, err := d.Reply(t.Context(), &messenger.Message{})
	wantErrorText(t, err, "no messenger")
	wantErrorText(t, newMessenger(t, messenger.Options{}).Forward(t.Context(), d), "no messenger")
}

func TestFinishedTrackersAndLostDeliveriesHoldNoPayload(t *testing.T) {
	heapMiB := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc >> 20)
	}
	inWorld(t, "of 20 MiB", func(t *testing.T, w *world) {
		before := heapMiB()
		m := w.filled(0)
		subscribe(t, m, "q", nil)
		var trackers []*messenger.Tracker
		for range 80 {
			trackers = append(trackers, put(t, m, &messenger.Message{Address: "q", Body: make([]byte, 256<<10)}))
			synctest.Wait()
			w.at("A", func(b *broker) { b.stored.text.Reset() })
		}
		w.stop("A")
		if grown := heapMiB() - before; grown > 10 {
			t.Errorf("the heap has grown by %d MiB", grown)
		}
		for _, tracker := range trackers {
			wantState(t, tracker, messenger.Accepted)
		}
	})
}
