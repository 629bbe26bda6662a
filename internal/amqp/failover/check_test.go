package failover

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

func TestOnlyAnUnusedHopIsAskedAboutAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		questions := 0
		tracker := NewTracker(Options{Log: slog.New(slog.DiscardHandler), Wanted: func([]string) map[string]bool {
			questions++
			return nil
		}})
		addresses := []amqp.DialOptions{{Address: "only"}}
		hop := Hop{Name: "broker", Addresses: func() ([]amqp.DialOptions, error) { return addresses, nil }}
		for _, report := range tracker.Attempts(hop, addresses) {
			report(nil)
		}
		tracker.Count("broker", "only", 1)
		time.Sleep(checkEvery)
		tracker.check(t.Context())
		if questions != 0 {
			t.Fatalf("got %d questions while the hop was in use, want none", questions)
		}
		tracker.Count("broker", "only", -1)
		tracker.check(t.Context())
		if hops := tracker.Report(); len(hops) != 0 {
			t.Errorf("got %v, want no hops", hops)
		}
	})
}
