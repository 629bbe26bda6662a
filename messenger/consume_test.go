package messenger_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/messenger"
)

type handler = func(context.Context, *messenger.Delivery) error

// consume runs Consume at the name q.
func consume(t *testing.T, m *messenger.Messenger, workers int, h handler) (stop func(), result <-chan error) {
	return consumeWith(t, m, messenger.ConsumeOptions{Workers: workers}, h)
}

func consumeWith(t *testing.T, m *messenger.Messenger, o messenger.ConsumeOptions, h handler) (stop func(), result <-chan error) {
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.Consume(ctx, "q", &o, h) }()
	synctest.Wait()
	return stop, ended
}

// filled returns a messenger whose name q leads to n messages at A.
func (w *world) filled(n uint64) *messenger.Messenger {
	m := w.messenger("q --> @A/q")
	for id := range n {
		wantState(w.t, put(w.t, m, &messenger.Message{Address: "q", MessageID: id}), messenger.Accepted)
	}
	return m
}

func outcomes(word string) func(*broker) int {
	return func(b *broker) int { return b.outcomes.count(word) }
}

func wantNothingForGet(t *testing.T, m *messenger.Messenger) {
	t.Helper()
	if d, err := m.Get(within(t)); err == nil {
		t.Fatalf("Get returns %+v", d.Message)
	}
}

func TestConsume(t *testing.T) {
	inWorld(t, "at a stream, the worker's pause grows while errors last", func(t *testing.T, w *world) {
		m := w.filled(7)
		began := time.Now()
		var times []time.Duration
		stream := messenger.ConsumeOptions{SubscribeOptions: messenger.SubscribeOptions{StreamOffset: 0}}
		stop, result := consumeWith(t, m, stream, func(_ context.Context, d *messenger.Delivery) error {
			times = append(times, time.Since(began))
			switch d.Message.MessageID.(uint64) {
			case 3, 6:
				return nil
			case 5:
				d.Reject(nil)
			}
			return errors.New("failed")
		})
		wantNothingForGet(t, m)
		stop()
		must(t, <-result)
		if got := fmt.Sprint(times); got != "[0s 100ms 300ms 700ms 700ms 800ms 800ms]" {
			t.Error("the handler ran at", got)
		}
		w.want("A=2", outcomes("accepted"))
		w.want("A=4", outcomes("modified"))
		w.want("A=1", outcomes("rejected"))
	})
	inWorld(t, "a failed delivery that its sender has settled returns its credit", func(t *testing.T, w *world) {
		w.filled(2)
		m := w.messengerWith(messenger.Options{Prefetch: 1}, "q --> @A/q")
		fail := make(chan struct{})
		consume(t, m, 1, func(context.Context, *messenger.Delivery) error {
			<-fail
			return errors.New("failed")
		})
		w.atConsumer(func(l *engine.Link) {
			var sent *engine.OutDelivery
			l.Unsettled(func(d *engine.OutDelivery) { sent = d })
			sent.Settle()
		})
		close(fail)
		w.takeMessages("")
	})
	inWorld(t, "a stop releases the prefetched while handlers finish", func(t *testing.T, w *world) {
		finish := make(chan struct{})
		o := messenger.ConsumeOptions{Workers: 3, SubscribeOptions: messenger.SubscribeOptions{Prefetch: 100}}
		stop, result := consumeWith(t, w.filled(150), o, func(ctx context.Context, _ *messenger.Delivery) error {
			<-finish
			return ctx.Err()
		})
		stop()
		w.want("A=97", outcomes("released"))
		close(finish)
		must(t, <-result)
		w.want("A=3", outcomes("accepted"))
		w.takeMessages("A=50")
		w.want("", consumers)
	})
	inWorld(t, "a stop loses no pre-settled message", func(t *testing.T, w *world) {
		w.at("A", func(b *broker) { b.presettles = true })
		var handled atomic.Int32
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		must(t, w.filled(500).Consume(ctx, "q", nil, func(context.Context, *messenger.Delivery) error {
			if handled.Add(1) == 50 {
				stop()
			}
			return nil
		}))
		w.takeMessages(fmt.Sprint("A=", 500-handled.Load()))
	})
	inWorld(t, "a stop waits for a forwarded delivery", func(t *testing.T, w *world) {
		w.stop("B")
		stop, result := consume(t, w.filled(1), 1, w.messenger("q --> @B/q").Forward)
		stop()
		w.want("", outcomes("accepted"))
		w.start("B")
		must(t, <-result)
		w.want("A=1", outcomes("accepted"))
	})
	inWorld(t, "it returns why the subscription has ended", func(t *testing.T, w *world) {
		_, result := consume(t, w.filled(0), 1, func(context.Context, *messenger.Delivery) error { return nil })
		w.at("A", func(b *broker) { b.fatalSource = "q" })
		w.brokers["A"].cut()
		if e, ok := errors.AsType[*messenger.Error](<-result); !ok || e.Condition != "amqp:unauthorized-access" {
			t.Error("got", e)
		}
	})
}

func TestPinnedSubscriptions(t *testing.T) {
	for name, o := range map[string]messenger.SubscribeOptions{"durable": {Durable: "audit"}, "stream": {StreamOffset: 5}} {
		inWorld(t, name+" needs one hop, and stays there", func(t *testing.T, w *world) {
			if o.Durable != "" {
				w.stop("A")
				w.startAs("A", engine.Config{})
			}
			m := w.messengerWith(messenger.Options{Name: "billing"}, pairOf("pick=first"))
			_, err := m.Subscribe(within(t), "q", &o)
			wantErrorText(t, err, "needs one hop")
			w.load(m.Routes(), "q --> @A/q")
			subscribe(t, m, "q", &o)
			w.load(m.Routes(), "q --> @B/q")
			w.at("A", func(b *broker) { b.refuse["q"] = &engine.LinkError{Condition: "amqp:resource-locked"} })
			w.brokers["A"].cut()
			w.pass(60 * time.Second)
			w.at("A", func(b *broker) { clear(b.refuse) })
			w.pass(10 * time.Second)
			w.want("A=1", consumers)
		})
	}
	inWorld(t, "a peer that ignores the option is refused", func(t *testing.T, w *world) {
		m := w.messengerWith(messenger.Options{Name: "billing"}, "")
		for route := range w.router("").Routes().Snapshot().Routes() {
			add(t, m, "q", route.Address)
		}
		for want, o := range map[string]messenger.SubscribeOptions{"link route": {Durable: "audit"}, "does not apply": {StreamOffset: 0}} {
			_, err := m.Subscribe(within(t), "q", &o)
			wantErrorText(t, err, want)
		}
		if err := m.DeleteSubscription(within(t), "q", "audit"); err != nil {
			t.Errorf("a router has no subscription to delete: got %v", err)
		}
	})
	inWorld(t, "a durable subscription that is granted as an ordinary one is refused", func(t *testing.T, w *world) {
		m := w.messengerWith(messenger.Options{Name: "billing"}, "")
		for route := range w.router("").Routes().Snapshot().Routes() {
			add(t, m, "q", route.Address)
		}
		_, err := m.Subscribe(within(t), "q", &messenger.SubscribeOptions{Durable: "audit", Capabilities: []string{"queue"}})
		wantErrorText(t, err, "does not keep")
	})
	inWorld(t, "a durable subscription at RabbitMQ is refused", func(t *testing.T, w *world) {
		m := w.messengerWith(messenger.Options{Name: "billing"}, "q --> @A/q")
		_, err := m.Subscribe(within(t), "q", &messenger.SubscribeOptions{Durable: "audit"})
		wantErrorText(t, err, "bind a queue")
		wantErrorText(t, m.DeleteSubscription(within(t), "q", "audit"), "no durable subscriptions")
		w.want("", consumers)
	})
	inWorld(t, "bad options are refused", func(t *testing.T, w *world) {
		for want, o := range map[string]messenger.SubscribeOptions{
			"Options.Name": {Durable: "audit"}, "is -1": {StreamOffset: -1}, "is []byte": {StreamOffset: []byte{}}, "only one": {StreamOffset: 0, Dynamic: true},
		} {
			_, err := w.filled(0).Subscribe(within(t), "q", &o)
			wantErrorText(t, err, want)
		}
	})
	for want, accepted := range map[int][]int{1: {0, 2}, 3: {0, 1, 2}} {
		inWorld(t, fmt.Sprint("a stream goes on after ", accepted), func(t *testing.T, w *world) {
			m := w.filled(0)
			subscribe(t, m, "q", &messenger.SubscribeOptions{StreamOffset: "first"})
			var came []*messenger.Delivery
			for offset := range int64(3) {
				put(t, m, &messenger.Message{Address: "q", Annotations: map[string]any{"x-stream-offset": offset}})
				came = append(came, get(t, m))
			}
			for _, i := range accepted {
				must(t, came[i].Accept())
			}
			w.brokers["A"].cut()
			w.pass(time.Second)
			w.at("A", func(b *broker) {
				if got := b.source.Filter[0].Value.(messenger.Described).Value; got != uint64(want) {
					t.Errorf("got the offset %v, want %d", got, want)
				}
			})
		})
	}
}
