//go:build heavy

package dataplane_test

import (
	"runtime"
	"testing"
)

func TestNoAllocationPerMessageAcrossMembers(t *testing.T) {
	const n = 4 * countedMessages // Two routers have more to set up than one.
	for _, settled := range []bool{true, false} {
		run := prepareAcross(t, startCluster(t, 2, patient), settled, 100, 1, n)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		run()
		runtime.ReadMemStats(&after)
		if per := float64(after.Mallocs-before.Mallocs) / n; per > 2*allocationsAllowed {
			t.Errorf("pre-settled %v: %.2f allocations a message", settled, per)
		}
	}
}
