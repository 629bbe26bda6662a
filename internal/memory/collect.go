package memory

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// collectAfter is how much CollectOften lets the process allocate between two collections.
	collectAfter = 96 << 20

	// collectPoll is short enough for work that allocates some hundred MiB a second.
	collectPoll = 20 * time.Millisecond
)

// CollectOften runs the garbage collector after every 96 MiB of allocations, until stop is called.
// It is for work on a large table. Left alone, the runtime lets the heap double before it collects,
// although a table holds few pointers and a collection is short. It changes no setting of the runtime.
func CollectOften() (stop func()) {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	allocated := func() uint64 {
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	began, quit := allocated(), make(chan struct{})
	last := began
	var running sync.WaitGroup
	running.Go(func() {
		poll := time.NewTicker(collectPoll)
		defer poll.Stop()
		for {
			select {
			case <-quit:
				return
			case <-poll.C:
			}
			if now := allocated(); now-last >= collectAfter {
				last = now
				runtime.GC()
			}
		}
	})
	return func() {
		close(quit)
		if running.Wait(); last != began {
			runtime.GC() // The next goal of the runtime must not count what the work needed.
		}
	}
}
