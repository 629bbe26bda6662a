package events

import (
	"fmt"
	"testing"
	"time"
)

func TestAFullTallyForgetsTheTypeThatWasDroppedLongestAgo(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		c := w.join("C")
		for i := range maxUnrouted {
			c.say(request(fmt.Sprint(i), fmt.Sprint("T", i)))
		}
		c.say(request("early", "Early"))
		time.Sleep(leastListed)
		c.say(request("again", "T0"))
		w.join("A", "req/T1")
		c.say(request("first", "First"), request("second", "Second"))
		drops := map[string]uint64{}
		for _, u := range w.eventRouter.Unrouted() {
			drops[u.Type] = u.Drops
		}
		for typ, want := range map[string]uint64{"T0": 2, "T1": 0, "T2": 0, "T3": 1, "Early": 0, "First": 1, "Second": 1} {
			if drops[typ] != want {
				t.Errorf("%s has %d drops, want %d", typ, drops[typ], want)
			}
		}
		if len(drops) != maxUnrouted {
			t.Errorf("the tally has %d types, want %d", len(drops), maxUnrouted)
		}
	})
}
