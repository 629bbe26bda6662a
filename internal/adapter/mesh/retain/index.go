package retain

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A subscriber wants few of the log's records, so a segment has an index from topics to the blocks that
// hold them. The index is only in memory. The first reader builds it, so a publish does not pay for it,
// and it is dropped when it has been idle for a while.

const (
	blockSize = 1 << 10 // is about what a reader can parse in the time of a system call
	keyCount  = 1 << 14 // bounds an index, however many topics there are
)

// key is the hash of a whole topic, or of one of its levels.
type key uint16

var keySeed = maphash.MakeSeed()

func keyOf(text string) key { return key(maphash.String(keySeed, text) % keyCount) }

// Filter selects records. A reader may also get others, which lie beside them.
type Filter struct {
	After int64 // only later stamps are wanted

	// Topics has a list for each subscription. The topic of a wanted record has every text of one list,
	// as its whole name or as a level. An empty list selects all topics.
	Topics [][]string
}

// topicIndex is the index of a segment.
type topicIndex struct {
	used time.Time // guarded by Log.mu

	mu     sync.Mutex // guards the fields below; it is a leaf
	size   int        // the bytes of the segment that it covers
	blocks []block
	byKey  map[key][]int32 // lists the numbers of the blocks with such a topic, ascending
}

// block is a run of records that ends where the next block begins.
type block struct {
	offset int
	last   int64 // the stamp of its newest record
}

// ReadWanted is like Read, but passes over records that are not wanted. It calls filter after the
// records that it judges were appended, so it never skips a publish for a subscription that is older.
func (log *Log) ReadWanted(c *Cursor, filter func() Filter) (lines []byte) {
	for {
		seg, _ := log.find(c)
		if seg.size == 0 {
			return nil
		}
		from, to := log.indexOf(&seg).findRun(&seg, c.offset, filter())
		c.offset = from
		seg.size = to
		if from < to {
			if lines = log.readSegment(&seg, c); len(lines) > 0 {
				return lines
			}
		}
	}
}

func (log *Log) indexOf(seg *segment) *topicIndex {
	log.mu.Lock()
	defer log.mu.Unlock()
	x := log.indexes[seg.first]
	if x == nil {
		x = &topicIndex{byKey: map[key][]int32{}}
		log.indexes[seg.first] = x
	}
	x.used = time.Now()
	return x
}

// findRun returns the next bytes of a segment, from an offset on, that may hold wanted records. If
// there are none, it returns the segment's size twice.
func (x *topicIndex) findRun(seg *segment, offset int, f Filter) (from, to int) {
	if slices.ContainsFunc(f.Topics, func(texts []string) bool { return len(texts) == 0 }) {
		return offset, seg.size
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.extend(seg) {
		return offset, seg.size // The caller's own read reports the damage.
	}
	startOf := func(n int) int {
		if n >= len(x.blocks) {
			return seg.size
		}
		return min(x.blocks[n].offset, seg.size) // Another reader may have indexed more.
	}
	first := sort.Search(len(x.blocks), func(n int) bool { return startOf(n+1) > offset && x.blocks[n].last > f.After })
	first = x.nextWanted(first, f)
	end := first + 1
	for end < min(len(x.blocks), first+readSize/blockSize) && x.nextWanted(end, f) == end {
		end++
	}
	return max(offset, startOf(first)), startOf(end)
}

// nextWanted returns the number of the first block from n on that may hold a wanted topic, or the number
// of blocks. For each subscription it goes by the rarest key.
func (x *topicIndex) nextWanted(n int, f Filter) int {
	next := len(x.blocks)
	for _, texts := range f.Topics {
		rarest := x.byKey[keyOf(texts[0])]
		for _, text := range texts[1:] {
			if list := x.byKey[keyOf(text)]; len(list) < len(rarest) {
				rarest = list
			}
		}
		if i, _ := slices.BinarySearch(rarest, int32(n)); i < len(rarest) {
			next = min(next, int(rarest[i]))
		}
		if next == n {
			break
		}
	}
	return next
}

// extend indexes the records that the segment has gained. It returns false if it cannot read them.
func (x *topicIndex) extend(seg *segment) bool {
	var scratch []byte
	for c := (Cursor{offset: x.size}); x.size < seg.size; c.offset = x.size {
		lines, err := seg.read(&c)
		if err != nil {
			return false
		}
		if len(lines) == 0 { // The remainder is torn.
			x.size = seg.size
		}
		for line := range bytes.Lines(lines) {
			var f wire.Frame
			var stamp int64
			if stamp, _, scratch, err = ParseRecord(line, scratch, &f); err == nil {
				x.add(stamp, string(f.Name))
			}
			x.size += len(line)
		}
	}
	return true
}

// add indexes the record at the offset x.size.
func (x *topicIndex) add(stamp int64, topic string) {
	if len(x.blocks) == 0 || x.size >= x.blocks[len(x.blocks)-1].offset+blockSize {
		x.blocks = append(x.blocks, block{offset: x.size})
	}
	n := int32(len(x.blocks) - 1)
	x.blocks[n].last = stamp
	note := func(k key) {
		if list := x.byKey[k]; len(list) == 0 || list[len(list)-1] != n {
			x.byKey[k] = append(list, n)
		}
	}
	note(keyOf(topic))
	for level := range strings.SplitSeq(topic, "/") {
		note(keyOf(level))
	}
}
