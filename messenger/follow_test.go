package messenger_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/messenger"
)

func TestASubscriptionFollowsTheTable(t *testing.T) {
	inWorld(t, "it leaves a dead hop at once, and returns after 6 s", func(t *testing.T, w *world) {
		subscribe(t, w.messenger(pairOf("pick=first")), "q", nil)
		w.stop("A")
		w.want("B=1", consumers)
		w.start("A")
		w.pass(5 * time.Second)
		w.want("B=1", consumers)
		w.pass(3 * time.Second)
		w.want("A=1", consumers)
		if w.log.count("hop reachable again") != 1 {
			t.Error("the return was not logged")
		}
	})
	inWorld(t, "it empties the old queue first", func(t *testing.T, w *world) {
		m := w.messenger("q --> @A/q")
		subscribe(t, m, "q", &messenger.SubscribeOptions{Prefetch: 1})
		for range 3 {
			putTo(t, m, "q")
		}
		w.load(m.Routes(), "q --> @B/q")
		for range 3 {
			w.pass(10 * time.Second)
			must(t, get(t, m).Accept())
		}
		w.pass(time.Second)
		w.want("A=1", consumers)
		w.pass(2 * time.Second)
		w.want("B=1", consumers)
	})
	for _, x := range []struct{ name, before, after, want string }{
		{"it stays in its any group", "q --> @B/q", pairOf("pick=any"), "B=1"},
		{"it stays without a route", "q --> @A/q", "other --> @B/q", "A=1"},
		{"it stays if the new hop refuses", "q --> @A/q", "q --> @C/q", "A=1"},
		{"it passes a hop that refuses", "q --> @A/q", "q --> @C/q ; pick=first\nq --> @B/q ; pick=first", "B=1"},
		{"it stays if it is dynamic", "q --> @A/#", "q --> @B/q", ""},
		{"it gains a hop", "q --> @A/q", pairOf("pick=all"), "A=1 B=1"},
		{"it loses a hop", pairOf("pick=all"), "q --> @B/q", "B=1"},
		{"it ignores routes for senders", "q --> @C/x", "q --> route:r\nr --> @A/q ; mode=link\nr --> @B/q ; mode=link-senders", "A=1"},
	} {
		inWorld(t, x.name, func(t *testing.T, w *world) {
			m := w.messenger(x.before)
			w.playStep(m, "refuse C")
			s := subscribe(t, m, "q", nil)
			w.load(m.Routes(), x.after)
			w.pass(40 * time.Second)
			w.want(x.want, consumers)
			must(t, s.Err())
		})
	}
	inWorld(t, "EveryHop receives wherever a hop is up", func(t *testing.T, w *world) {
		w.stop("A")
		subscribe(t, w.messenger(pairOf("pick=any")), "q", &messenger.SubscribeOptions{EveryHop: true})
		w.want("B=1", consumers)
		w.start("A")
		w.pass(time.Second)
		w.want("A=1 B=1", consumers)
	})
	inWorld(t, "each required group must answer", func(t *testing.T, w *world) {
		w.stop("A")
		if _, err := w.messenger("q --> @A/q\nq* --> @B/q").Subscribe(within(t), "q", nil); !errors.Is(err, messenger.ErrNotSent) {
			t.Errorf("got %v, want %v", err, messenger.ErrNotSent)
		}
		w.want("", consumers)
	})
}

func TestOneLinksFailureEndsNoOther(t *testing.T) {
	for _, channels := range []uint16{2, 64, 8192} {
		inWorld(t, fmt.Sprint(channels, " sessions"), func(t *testing.T, w *world) {
			w.stop("A")
			w.startAs("A", engine.Config{ChannelMax: channels - 1, HandleMax: 255})
			w.at("A", func(b *broker) { b.fatalSource = "forbidden" })
			m := w.messenger("* --> @A/$1")
			for i := range 100 {
				subscribe(t, m, fmt.Sprint("q", i), nil)
			}
			if _, err := m.Subscribe(within(t), "forbidden", nil); !strings.Contains(fmt.Sprint(err), "unauthorized") {
				t.Fatalf(`subscribe to a forbidden address: got %v, want "unauthorized"`, err)
			}
			var trackers []*messenger.Tracker
			for i := range 300 {
				trackers = append(trackers, putTo(t, m, fmt.Sprint("q", i)))
			}
			for _, tr := range trackers {
				wantState(t, tr, messenger.Accepted)
			}
			for range 100 {
				must(t, get(t, m).Accept())
			}
		})
	}
}
