package memory

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

const (
	// sampleEvery is how often Govern looks at the process. A look costs microseconds.
	sampleEvery = 5 * time.Second

	// worthReleasing is the least memory for which collections are run.
	worthReleasing = 8 << 20

	// With the first release, repeats covers the 30 s in which idle connections let go of their buffers.
	repeats = 2

	// quietAllocation is the most that a process without load allocates between two samples.
	quietAllocation = 2 << 20

	// leastHeadroom is what the runtime needs beside the messages even under a small bound.
	leastHeadroom = 32 << 20
)

// Govern ties the Go runtime to the budget until ctx ends. It sets the runtime's memory limit unless
// GOMEMLIMIT is set, and returns memory to the system after a load. It changes the whole process, so
// only a main package calls it.
func (b *Budget) Govern(ctx context.Context) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(b.limit + max(b.limit/5, leastHeadroom))
	}
	var e ebb
	e.reset(b.sample())
	for range wake.Every(ctx.Done(), sampleEvery) {
		if e.observe(b.sample()) {
			// A sync.Pool lets go of its buffers in the second collection. Few buffers can wait for the
			// next release, since a collection costs much with thousands of connections.
			if e.high >= worthReleasing {
				runtime.GC()
			}
			debug.FreeOSMemory()
			e.reset(b.sample())
		}
	}
}

// sample describes the process at one moment, in bytes.
type sample struct {
	peak      int64 // the most that the budget counted since the previous sample
	retained  int64 // what the runtime has from the system
	allocated int64 // all allocations since the process began
}

func (b *Budget) sample() sample {
	h := readHeap()
	return sample{peak: b.takePeak(), retained: int64(h.retained), allocated: int64(h.allocated)}
}

// ebb detects the end of a period of load in a series of samples. The runtime would not notice it
// for minutes, because it collects only when the program allocates, and an idle router does not.
type ebb struct {
	high      int64 // the highest peak since the last release
	retained  int64 // the least that was retained since the last release
	allocated int64 // the total allocation at the previous sample
	low       int   // samples in a row that found the load gone
	again     int   // how often the last release is still to be repeated
}

func (e *ebb) reset(s sample) {
	*e = ebb{high: s.peak, retained: s.retained, allocated: s.allocated, again: e.again}
}

// observe reports whether to release memory now. That requires two successive samples in which
// messages use at most half of their earlier peak, or in which the process has grown but hardly
// allocates. The release is then repeated every two samples for a while.
func (e *ebb) observe(s sample) bool {
	e.high = max(e.high, s.peak)
	e.retained = min(e.retained, s.retained)
	fallen := s.peak <= e.high/2 && e.high-s.peak >= worthReleasing
	quiet := s.allocated-e.allocated < quietAllocation && s.retained-e.retained >= worthReleasing
	e.allocated = s.allocated
	if fallen || quiet || e.again > 0 {
		e.low++
	} else {
		e.low = 0
	}
	if e.low < 2 {
		return false
	}
	e.again--
	if fallen || quiet {
		e.again = repeats
	}
	return true
}
