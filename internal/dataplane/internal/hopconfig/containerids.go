package hopconfig

import (
	"fmt"
	"sync"
)

// ContainerIDs is the set of ids that hops and sources hold. It is safe for concurrent use.
type ContainerIDs struct {
	mu    sync.Mutex // a leaf
	inUse map[string]numberedID
	// taken holds, for each base, a number up to which all ids are in use. A search starts after
	// it.
	taken map[string]int
}

// numberedID is a container id. The number 1 is not written.
type numberedID struct {
	base   string
	number int
}

func (n numberedID) String() string {
	if n.number == 1 {
		return n.base
	}
	return fmt.Sprintf("%s/%d", n.base, n.number)
}

// Acquire returns base if that is free, and else base with the lowest free number.
func (x *ContainerIDs) Acquire(base string) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.inUse == nil {
		x.inUse = map[string]numberedID{}
		x.taken = map[string]int{}
	}
	for {
		x.taken[base]++
		n := numberedID{base, x.taken[base]}
		if id := n.String(); x.inUse[id].number == 0 {
			x.inUse[id] = n
			return id
		}
	}
}

// Release frees an id that Acquire has returned.
func (x *ContainerIDs) Release(id string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := x.inUse[id]
	delete(x.inUse, id)
	if n.number <= 1 {
		delete(x.taken, n.base)
	} else if x.taken[n.base] >= n.number {
		x.taken[n.base] = n.number - 1
	}
}
