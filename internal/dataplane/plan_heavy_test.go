//go:build heavy

package dataplane_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// While the table changes 2 000 times a second, messages whose rows do not change are not planned again, and arrive in order.
func TestEditsOfOtherRoutesCostMessagesNothing(t *testing.T) {
	r := start(t, dataplane.Options{})
	got := r.taker("H", nil)
	r.rows(row{"A", "route:H", nil})
	s := r.sender("")
	if out := r.outcome(s, message("A", "x")); out != "Accepted" {
		t.Fatalf("got %v, want Accepted", out)
	}
	before, generation := r.node.Plans(), r.table.Generation()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ctx.Err() == nil; {
			<-tick.C
			for range 20 {
				r.table.Add(fmt.Sprintf("other-%d", i%100), fmt.Sprintf("amqp://h%d", i/100%2))
				r.table.DeletePattern(fmt.Sprintf("other-%d", (i+50)%100))
				i++
			}
		}
	})
	const n = 1000
	for range n {
		if out := r.outcome(s, message("A", "x")); out != "Accepted" {
			t.Fatalf("got %v, want Accepted", out)
		}
	}
	cancel()
	wg.Wait()
	if edits := r.table.Generation() - generation; edits < 100 {
		t.Errorf("only %d edits", edits)
	} else {
		t.Logf("%d edits", edits)
	}
	// Where the machine stops for long enough, more changes come than the table remembers.
	if plans := r.node.Plans() - before; plans > n/100 {
		t.Errorf("%d plans for %d messages", plans, n)
	}
	if got.Load() != n+1 {
		t.Errorf("%d arrived", got.Load())
	}
	r.awaitCounts("A", "route:H", fmt.Sprintf("matched %d copied 0 delivered 0 released 0 dropped 0", n+1))
}
