package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// collectAfter is how much CollectOften lets the process allocate between two collections.
	collectAfter = 80 << 20

	// collectPoll is short enough for work that allocates some hundred MiB a second.
	collectPoll = 20 * time.Millisecond

	// largeHeap is the size from which unused pages are worth returning to the system. Using them
	// again costs page faults.
	largeHeap = 448 << 20
)

// CollectOften runs the garbage collector after every 80 MiB of allocations, until stop is called.
// It is for work on a large table. Left alone, the runtime lets the heap double before it collects,
// although a table holds few pointers and a collection is short. It changes no setting of the runtime.
//
// Large slices do not fit the gaps of a used heap, so the process would grow although it has free
// pages. CollectOften therefore returns the free pages of a large heap to the system: at the start,
// and whenever many have stayed unused from one collection to the next.
func CollectOften() (stop func()) {
	if readHeap().retained >= largeHeap {
		debug.FreeOSMemory()
	}
	began, quit := readHeap().allocated, make(chan struct{})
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
			if h := readHeap(); h.allocated-last >= collectAfter {
				last = h.allocated
				h.collect()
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

// heapState describes the heap at one moment, in bytes.
type heapState struct {
	allocated uint64 // all allocations since the process began
	retained  uint64 // what the runtime has from the system
	free      uint64 // the part of retained that holds neither objects nor garbage
}

func readHeap() heapState {
	m := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(m)
	return heapState{m[0].Value.Uint64(), m[1].Value.Uint64() - m[2].Value.Uint64(), m[3].Value.Uint64()}
}

// collect runs a collection, and returns the free pages of a large heap if there are many.
func (h heapState) collect() {
	if h.retained >= largeHeap && h.free >= collectAfter/2 {
		debug.FreeOSMemory()
	} else {
		runtime.GC()
	}
}
