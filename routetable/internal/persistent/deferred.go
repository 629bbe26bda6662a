package persistent

import (
	"maps"
	"slices"
	"sync/atomic"
)

// Each version of the map has its own copy of a bucket that it has changed. For a hash with n slots, that
// would make each edit cost n. So up to √n changes stay deferred from one version to the next, and only a
// reader that asks for the slots pays for the whole list.

// longBucket is the size from which changes to a bucket are deferred. Each change in place moves
// half of the bucket, so many changes to the slots of one hash would take quadratic time.
const longBucket = 512

// deferred holds the changes to the slots of one hash that are not in its bucket yet.
type deferred struct {
	words map[uint64]bool // true adds the word, which the bucket lacks; false removes it
	grown int             // the number of additions minus the number of removals
	added []uint64        // oldest first; some slots may have been removed since

	merged atomic.Pointer[[]uint64] // the result of view, or nil
}

// maxLasting is the number of hashes whose changes may stay deferred, since each version copies them all.
const maxLasting = 4

// view returns the words of the hash, given those in its bucket. Calls return the same slice until the next
// change.
func (d *deferred) view(words []uint64) []uint64 {
	if d.merged.Load() == nil {
		d.merged.CompareAndSwap(nil, new(d.apply(slices.Clone(words))))
	}
	return *d.merged.Load()
}

// ownDeferred makes the deferred changes writable.
func (m *Multimap) ownDeferred(o Owner) {
	if m.deferrer == o && m.deferred != nil {
		return
	}
	shared := m.deferred
	m.deferred = make(map[uint32]*deferred, len(shared))
	m.deferrer = o
	for hash, d := range shared {
		m.deferred[hash] = &deferred{words: maps.Clone(d.words), grown: d.grown, added: slices.Clip(d.added)}
	}
}

// isDeferred reports whether changes to a hash wait for Settle.
func (m *Multimap) isDeferred(hash uint32) bool {
	return m.deferred[hash] != nil || len(m.Bucket(hash)) >= longBucket
}

// deferChange notes that a word is to be present or absent, and reports whether that is a change.
func (m *Multimap) deferChange(w uint64, present bool, o Owner) bool {
	hash := uint32(w >> 32)
	if m.Has(hash, uint32(w)) == present {
		return false
	}
	m.ownDeferred(o)
	d := m.deferred[hash]
	if d == nil {
		d = &deferred{words: map[uint64]bool{}}
		m.deferred[hash] = d
	}
	if _, noted := d.words[w]; noted {
		delete(d.words, w)
	} else {
		d.words[w] = present
	}
	step := -1
	if present {
		step = 1
		d.added = append(d.added, w)
	}
	d.merged.Store(nil)
	d.grown += step
	m.count += step
	return true
}

// Settle moves the deferred changes into the buckets, except for a few to a long list. A writer calls it
// before it copies the map or lets anyone call Bucket.
func (m *Multimap) Settle(o Owner) {
	if m.deferrer != o {
		return
	}
	for hash, d := range m.deferred {
		slots := len(wordsOf(m.Bucket(hash), hash))
		changes := len(d.words) + len(d.added)
		if slots >= longBucket && changes*changes < slots && len(m.deferred) <= maxLasting {
			continue
		}
		b := m.own(bucketOf(hash, m.buckets.count), o)
		b.words = d.apply(b.words)
		delete(m.deferred, hash)
	}
	if len(m.deferred) == 0 {
		m.deferred = nil
	}
}

// apply makes the changes in a sorted list. It moves each word at most twice.
func (d *deferred) apply(words []uint64) []uint64 {
	var added []uint64
	to := 0
	from := 0
	for _, w := range slices.Sorted(maps.Keys(d.words)) {
		if d.words[w] {
			added = append(added, w)
			continue
		}
		n, _ := slices.BinarySearch(words[from:], w)
		if to != from {
			copy(words[to:], words[from:from+n])
		}
		to += n
		from += n + 1
	}
	words = slices.Delete(words, to, from)
	end := len(words)
	words = append(words, added...)
	for i, w := range slices.Backward(added) {
		at, _ := slices.BinarySearch(words[:end], w)
		copy(words[at+i+1:], words[at:end])
		words[at+i] = w
		end = at
	}
	return words
}
