package retain

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// dedupWindow indexes the ids of all retained publishes. It is built when a router replays
// publishes to this one (wire.FlagReplayed), and dropped when it has been idle for a while.
type dedupWindow struct {
	loading sync.Mutex // guards loaded and stored; it is taken before Log.mu
	loaded  bool
	stored  []uint64 // holds the sorted ids from before the window was built

	// Log.mu guards these fields.
	recent map[uint64]struct{} // holds the ids appended since
	used   time.Time
}

const (
	windowIdle   = time.Minute // an unused window or topicIndex is dropped after this time
	maxRecentIDs = 1 << 20     // a window is rebuilt after this many appends
)

// Contains reports whether the log holds a publish with the given id.
func (log *Log) Contains(id wire.ID) bool {
	log.mu.Lock()
	if log.window == nil {
		log.window = &dedupWindow{recent: map[uint64]struct{}{}}
	}
	w := log.window
	key := idKey(id)
	w.used = time.Now()
	_, ok := w.recent[key]
	log.mu.Unlock()
	if ok {
		return true
	}
	w.loading.Lock()
	defer w.loading.Unlock()
	if !w.loaded {
		w.stored = log.readKeys()
		w.loaded = true
	}
	_, ok = slices.BinarySearch(w.stored, key)
	return ok
}

// readKeys reads the whole log and returns its ids, sorted.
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

// remember adds an id to the window, if there is one. The caller holds log.mu.
func (log *Log) remember(id wire.ID) {
	switch w := log.window; {
	case w == nil:
	case len(w.recent) < maxRecentIDs:
		w.recent[idKey(id)] = struct{}{}
	default:
		log.window = nil
	}
}

// idKey reduces an id to 64 bits.
func idKey(id wire.ID) uint64 {
	if b := id.Bytes(); len(b) == 8 {
		return binary.LittleEndian.Uint64(b)
	}
	h := fnv.New64a()
	h.Write(id.Bytes())
	return h.Sum64()
}
