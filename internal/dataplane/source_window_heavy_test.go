//go:build heavy

package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAnIdleSourceDetachesIfAskedTo(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t, text("", "x")), start(t, patient)
		wantAttached := func(after time.Duration, want int) {
			t.Helper()
			pass(after)
			if got := b.attached(); got != want {
				t.Fatalf("%d links, want %d: %+v", got, want, r.source())
			}
		}
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		wantAttached(time.Hour, 1)
		r.pull(dataplane.Source{URL: b.url, To: "NAME", DetachWhenIdle: true})
		wantAttached(5*time.Second, 0)
		r.awaitSource("waiting", "detached")

		h := r.accepting("NAME")
		wantAttached(time.Minute, 1)
		r.awaitAccepted(b, 1)
		h.close()
		wantAttached(5*time.Second, 0)

		h = r.recv("NAME")
		b.put(text("", "held"))
		b.wantUnsettled(time.Second, 1, 1)
		h.close()
		wantAttached(20*time.Second, 1)
		wantAttached(20*time.Second, 0)
		r.accepting("NAME")
		r.awaitAccepted(b, 2)
		if s := r.source(); s.LastError != "" || s.State != "running" || b.state().returned != 1 {
			t.Errorf("got %+v", s)
		}
	})
}
