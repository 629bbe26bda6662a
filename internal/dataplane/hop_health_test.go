package dataplane_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAReceiverThatOncePausedGetsEverythingLater(t *testing.T) {
	const burst = 700
	for _, settled := range []bool{true, false} {
		runSimulated(t, fmt.Sprint("pre-settled ", settled), func(t *testing.T) {
			r := start(t, dataplane.Options{})
			paused, other, s := r.recv("paused"), r.recv("other"), r.send("")
			other.credit(10)
			serveBoth := func() {
				s.put(body("other", 1), true)
				s.put(body("paused", 1), true)
			}
			serveBoth()
			pass(1600 * time.Millisecond)
			paused.credit(1)
			paused.message(0)
			pass(12 * time.Second)

			serveBoth()
			var sent []*dispatch
			for range burst {
				sent = append(sent, s.put(body("paused", 1), settled))
			}
			pass(10 * time.Millisecond)
			paused.credit(1 + burst)
			pass(time.Second)
			if got := paused.arrived() - 2; got != burst {
				t.Fatalf("got %d messages of %d", got, burst)
			}
			if !settled {
				for i := range burst {
					paused.accept(paused.message(2 + i))
				}
				s.wantAccepted(sent...)
			}
		})
	}
}
