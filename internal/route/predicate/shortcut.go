package predicate

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"

	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// shortcuts answers the usual lookup in a large table from one cache line. The usual lookup is for
// a short text that exactly one predicate asks for, and which needs no further test. The map of
// buckets needs four dependent loads for it. shortcuts is a hash table with linear probing, at most
// two thirds full.
type shortcuts struct {
	seed  maphash.Seed
	slots []shortcut // nil, or a length that is a power of two
}

// shortcut fills half a cache line.
type shortcut struct {
	position int32
	length   uint8 // the length of the text; 0 marks a free slot
	text     [27]byte
}

// minShortcuts is the number of texts from which their buckets no longer stay in the processor's cache.
const minShortcuts = 256

// newShortcuts makes the shortcuts to buckets, whose keys textOf turns into texts.
func newShortcuts[K comparable](buckets map[K]*bucket, textOf func(K) string) (x shortcuts) {
	if len(buckets) < minShortcuts {
		return x
	}
	x.seed = maphash.MakeSeed()
	x.slots = make([]shortcut, 1<<bits.Len(uint(len(buckets)*3/2)))
	for key, b := range buckets {
		if text := textOf(key); x.canHold(text) && b.finer == nil && len(b.candidates) == 1 && b.candidates[0].check == nil {
			s := x.find(text)
			s.position = b.candidates[0].position
			s.length = uint8(copy(s.text[:], text))
		}
	}
	return x
}

// numberText returns the text that represents a number in shortcuts.
func numberText(n uint64) string {
	var text [8]byte
	binary.LittleEndian.PutUint64(text[:], n)
	return string(text[:])
}

// get returns the position of the one predicate that asks for a text, if there is a shortcut to it.
func (x *shortcuts) get(text string) (position int32, ok bool) {
	if !x.canHold(text) {
		return 0, false
	}
	s := x.find(text)
	return s.position, s.length > 0
}

// prefetch asks the processor for the slot that get will read first.
func (x *shortcuts) prefetch(text string) {
	if x.canHold(text) {
		prefetch.ToRead(&x.slots[maphash.String(x.seed, text)&uint64(len(x.slots)-1)], 1)
	}
}

func (x *shortcuts) canHold(text string) bool {
	return x.slots != nil && text != "" && len(text) <= len(shortcut{}.text)
}

// find returns the slot of a text that the table can hold, or the free slot where it would be.
func (x *shortcuts) find(text string) *shortcut {
	for at := maphash.String(x.seed, text); ; at++ {
		if s := &x.slots[at&uint64(len(x.slots)-1)]; s.length == 0 || string(s.text[:s.length]) == text {
			return s
		}
	}
}
