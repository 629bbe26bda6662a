package backoff

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysStayWithinTheirBounds(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name string
		b    Backoff
		want [][2]time.Duration
	}{
		{"they double up to the limit", Backoff{First: 100 * ms, Max: 500 * ms},
			[][2]time.Duration{{50 * ms, 150 * ms}, {100 * ms, 300 * ms}, {200 * ms, 500 * ms}, {250 * ms, 500 * ms}, {250 * ms, 500 * ms}}},
		{"a first delay above the limit is taken once", Backoff{First: 800 * ms, Max: 100 * ms},
			[][2]time.Duration{{400 * ms, 800 * ms}, {50 * ms, 100 * ms}}},
		{"negative options do not spin", Backoff{First: -1, Max: -1},
			[][2]time.Duration{{ms / 2, ms}, {ms / 2, ms}}},
		{"the longest duration does not overflow", Backoff{First: math.MaxInt64 - 1, Max: math.MaxInt64},
			[][2]time.Duration{{math.MaxInt64 / 2, math.MaxInt64}, {math.MaxInt64 / 2, math.MaxInt64}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			last := map[time.Duration]bool{}
			for range 200 {
				var d time.Duration
				for i, want := range c.want {
					if d = c.b.Next(); d < want[0] || d > want[1] || !c.b.Failing() {
						t.Fatalf("delay %d is %v, want %v to %v", i, d, want[0], want[1])
					}
				}
				last[d] = true
				if c.b.Reset(); c.b.Failing() {
					t.Fatal("Failing is true after Reset")
				}
			}
			if len(last) < 100 {
				t.Errorf("200 runs gave only %d different delays", len(last))
			}
		})
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		b, began := Backoff{First: time.Second, Max: time.Hour}, time.Now()
		waits := 0
		for b.Wait(ctx) {
			waits++
		}
		if took := time.Since(began); took != 90*time.Second || waits < 5 || waits > 7 {
			t.Errorf("%d waits took %v, want 5 to 7 in 90 s", waits, took)
		}
	})
}
