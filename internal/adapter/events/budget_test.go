package events

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
)

func sized(id int, typ string, bytes int) string {
	return fmt.Sprintf(`{"op":"event","id":"%d","type":%q,"data":"%s"}`, id, typ, strings.Repeat("x", bytes))
}

func TestNearTheBoundOnlyTheReceiverThatHoldsMuchIsDisconnected(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"copied frames": 40 << 10, "shared frames": 300 << 10} {
		t.Run(name, func(t *testing.T) {
			b := memory.New(4 << 20)
			inWorld(t, Options{Memory: b.Account("events")}, func(w *world) {
				stalled, quick, c := w.join("A", "req/T"), w.join("B", "req/T"), w.join("C")
				stalled.pause()
				n := 3 << 20 / size
				for i := range n {
					if c.say(sized(i, "T", size)); b.Used() > b.Limit() {
						t.Fatalf("%d bytes are used", b.Used())
					}
				}
				if got := len(quick.take()); got != n || w.component("A").Connected {
					t.Errorf("the quick one got %d of %d; the stalled one is %+v", got, n, w.component("A"))
				}
				time.Sleep(time.Minute)
				if b.Used() != 0 {
					t.Errorf("%d bytes are counted after the window", b.Used())
				}
			})
		})
	}
}

func TestAFanOutOfALargeEventIsCountedOnce(t *testing.T) {
	t.Parallel()
	b := memory.New(64 << 20)
	inWorld(t, Options{Memory: b.Account("events")}, func(w *world) {
		for i := range 20 {
			w.join(fmt.Sprint("A", i), "req/T").pause()
		}
		w.join("C").say(sized(1, "T", 300<<10), sized(2, "T", 300<<10))
		if used := b.Used(); used < 800<<10 || used > 2<<20 { // both in the window, and one on its way
			t.Errorf("%d bytes are counted", used)
		}
	})
}

func TestAnotherProtocolTrimsTheWindowAndEndsAStalledReplay(t *testing.T) {
	t.Parallel()
	b := memory.New(8 << 20)
	inWorld(t, Options{Memory: b.Account("events")}, func(w *world) {
		a, c := w.join("A"), w.join("C")
		for i := range 40 {
			c.say(sized(i, "T", 60<<10))
		}
		a.pause()
		a.say(subscribe("req/T", ""))
		before := b.Used()
		b.Account("amqp").Add(2 << 20)
		time.Sleep(100 * time.Millisecond)
		if s := w.eventRouter.Stats(); s.KeptBytes > 1<<20 || s.Dropped == 0 || w.eventRouter.options.Memory.Used() < before-100<<10 {
			t.Errorf("the window is not trimmed, or what the replay still reads is not counted: %d bytes, %+v", w.eventRouter.options.Memory.Used(), s)
		}
		b.Account("amqp").Add(2 << 20)
		time.Sleep(200 * time.Millisecond)
		if w.component("A").Connected || w.eventRouter.options.Memory.Used() > 600<<10 {
			t.Errorf("%d bytes are counted beside %+v", w.eventRouter.options.Memory.Used(), w.component("A"))
		}
	})
}
