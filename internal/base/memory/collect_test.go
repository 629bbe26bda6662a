package memory

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestCollectOftenCollectsAfterLargeAllocations(t *testing.T) {
	forced := func() uint32 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.NumForcedGC
	}
	synctest.Test(t, func(t *testing.T) {
		defer CollectOften()()
		before := forced()
		if time.Sleep(2 * collectPoll); forced() != before {
			t.Error("a collection ran although nothing was allocated")
		}
		garbage := make([]byte, collectAfter)
		if time.Sleep(2 * collectPoll); forced() != before+1 {
			t.Errorf("got %d collections, want 1", forced()-before)
		}
		runtime.KeepAlive(garbage)
	})
}
