package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/wake"
)

const (
	// These bound how much CollectOften lets the process allocate between two collections.
	collectAfter      = 80 << 20
	leastCollectAfter = 16 << 20

	// collectPoll is short enough for work that allocates some hundred MiB a second.
	collectPoll = 20 * time.Millisecond

	// largeHeap is the size from which unused pages are worth returning to the system. Using them
	// again costs page faults.
	largeHeap = 448 << 20
)

// CollectOften runs the garbage collector whenever the heap has grown by a quarter, or by 80 MiB, until
// stop is called. It is for work on a large table. Left alone, the runtime lets the heap double before it
// collects, although a table holds few pointers and a collection is short. It changes no setting of the runtime.
//
// Large slices do not fit the gaps of a used heap, so the process would grow although it has free
// pages. CollectOften therefore returns the free pages of a large heap to the system: at the start,
// and whenever many have stayed unused from one collection to the next.
func CollectOften() (stop func()) {
	if readHeap().retained >= largeHeap {
		debug.FreeOSMemory()
	}
	began := readHeap().allocated
	quit := make(chan struct{})
	last := began
	var running sync.WaitGroup
	running.Go(func() {
		for range wake.Every(quit, collectPoll) {
			if h := readHeap(); h.allocated-last >= h.allowance() {
				last = h.allocated
				h.collect()
			}
		}
	})
	return func() {
		close(quit)
		running.Wait()
		if last != began {
			runtime.GC() // The next goal of the runtime must not count what the work needed.
		}
	}
}

// CollectIfDue is [CollectOften] for work that comes in short steps. It is called after each.
func CollectIfDue() {
	if h := readHeap(); h.objects >= h.live+h.allowance() {
		runtime.GC()
	}
}

// heapState describes the heap at one moment, in bytes.
type heapState struct {
	allocated uint64 // all allocations since the process began
	retained  uint64 // what the runtime has from the system
	free      uint64 // the part of retained that holds neither objects nor garbage
	objects   uint64 // the part that holds either
	live      uint64 // the objects that the last collection has kept
}

// allowance returns how much may be allocated between two collections.
func (h heapState) allowance() uint64 { return min(max(h.live/4, leastCollectAfter), collectAfter) }

func readHeap() heapState {
	m := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(m)
	value := func(i int) uint64 { return m[i].Value.Uint64() }
	return heapState{allocated: value(0), retained: value(1) - value(2), free: value(3), objects: value(4), live: value(5)}
}

// collect runs a collection, and returns the free pages of a large heap if there are many.
func (h heapState) collect() {
	if h.retained >= largeHeap && h.free >= collectAfter/2 {
		debug.FreeOSMemory()
	} else {
		runtime.GC()
	}
}
