package retain

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// dedupWindow is which publishes are kept, by the ids that routers know them by. It is made when one comes again that may have been here long ago (flagAgain), and
// forgotten when none has come for a while.
type dedupWindow struct {
	loading sync.Mutex // taken before what guards the rest
	loaded  bool
	stored  []uint64 // of what was kept before, sorted

	// Guarded by the lock of the rest.
	recent map[uint64]struct{} // of what was kept since
	used   time.Time
}

const (
	windowIdle   = time.Minute // how long it is kept for the next
	maxRecentIDs = 1 << 20     // how many may be kept since; then it is made anew
)

// Contains tells whether a publish is kept.
func (log *Log) Contains(id wire.ID) bool {
	log.mu.Lock()
	if log.window == nil {
		log.window = &dedupWindow{recent: map[uint64]struct{}{}}
	}
	w, key := log.window, idKey(id)
	w.used = time.Now()
	_, ok := w.recent[key]
	log.mu.Unlock()
	if ok {
		return true
	}
	w.loading.Lock()
	defer w.loading.Unlock()
	if !w.loaded {
		w.stored, w.loaded = log.readKeys(), true
	}
	_, ok = slices.BinarySearch(w.stored, key)
	return ok
}

// readKeys reads everything.
func (log *Log) readKeys() (keys []uint64) {
	var c Cursor
	for log.Seek(&c, 0); ; {
		lines, _ := log.Read(&c)
		if len(lines) == 0 {
			slices.Sort(keys)
			return keys
		}
		for line := range bytes.Lines(lines) {
			if id, ok := log.IDOf(line); ok {
				keys = append(keys, idKey(id))
			}
		}
	}
}

// remember notes that a publish is kept now. Called under the lock.
func (log *Log) remember(id wire.ID) {
	switch w := log.window; {
	case w == nil:
	case len(w.recent) < maxRecentIDs:
		w.recent[idKey(id)] = struct{}{}
	default:
		log.window = nil
	}
}

// idKey is an id in few bytes.
func idKey(id wire.ID) uint64 {
	if b := id.Bytes(); len(b) == 8 {
		return binary.LittleEndian.Uint64(b)
	}
	h := fnv.New64a()
	h.Write(id.Bytes())
	return h.Sum64()
}
