package persistent

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/prefetch"
)

// Multimap is a copy-on-write map from 32-bit hashes to slots. It does not store keys, so the
// caller must check the slots that it gets.
//
// It is a linear hash table: it grows by one bucket at a time, so no edit rehashes everything. A
// bucket is a sorted list of words, hash<<32 | slot. The slots of one hash are adjacent, so a hash
// with many slots does not slow its neighbours. Changes to such a hash are deferred: see deferred.go.
type Multimap struct {
	buckets  Array[bucket]
	count    int                  // the number of words
	deferred map[uint32]*deferred // keyed by hash
	deferrer Owner                // owns deferred and its values
}

type bucket struct {
	words []uint64
	owner Owner // the owner of the words slice
}

// bucketLoad is the mean number of words in a bucket.
const bucketLoad = 20

// bucketOf returns the index of a hash among n buckets.
func bucketOf(hash uint32, n int) int {
	mask := uint32(1)<<bits.Len32(uint32(n-1)) - 1
	i := int(hash & mask)
	if i >= n {
		i = int(hash & (mask >> 1))
	}
	return i
}

// Get returns the words of a hash. They are shared: do not write to them.
func (m *Multimap) Get(hash uint32) []uint64 {
	if m.count == 0 {
		return nil
	}
	words := wordsOf(m.Bucket(hash), hash)
	if d := m.deferred[hash]; d != nil {
		return d.view(words)
	}
	return words
}

// Count returns the number of slots of a hash. Unlike Get, it never copies them.
func (m *Multimap) Count(hash uint32) int {
	if m.count == 0 {
		return 0
	}
	n := len(wordsOf(m.Bucket(hash), hash))
	if d := m.deferred[hash]; d != nil {
		n += d.grown
	}
	return n
}

// Has reports whether a hash has a slot. It copies nothing.
func (m *Multimap) Has(hash, slot uint32) bool {
	if m.count == 0 {
		return false
	}
	w := uint64(hash)<<32 | uint64(slot)
	if d := m.deferred[hash]; d != nil {
		if present, noted := d.words[w]; noted {
			return present
		}
	}
	_, present := slices.BinarySearch(m.Bucket(hash), w)
	return present
}

// Other returns a slot of a hash other than the given one: the latest of the deferred additions, or
// else the highest. It copies nothing.
func (m *Multimap) Other(hash, slot uint32) (other uint32, ok bool) {
	if m.count == 0 {
		return 0, false
	}
	lists := [2][]uint64{1: wordsOf(m.Bucket(hash), hash)}
	d := m.deferred[hash]
	if d != nil {
		lists[0] = d.added
	}
	for _, words := range lists {
		for _, w := range slices.Backward(words) {
			if uint32(w) != slot && (d == nil || m.Has(hash, uint32(w))) {
				return uint32(w), true
			}
		}
	}
	return 0, false
}

// Bucket returns all words in the bucket of a hash. The map must be settled and not empty. The words
// of a hash that has hundreds may be out of date, so get those from Get.
func (m *Multimap) Bucket(hash uint32) []uint64 {
	return m.buckets.At(bucketOf(hash, m.buckets.count)).words
}

// Prefetch asks the processor for the buckets of hashes that are about to be added, so that their
// cache misses overlap. The map must have buckets.
func (m *Multimap) Prefetch(hashes []uint32) {
	for _, hash := range hashes {
		if words := m.Bucket(hash); len(words) > 0 {
			prefetch.Start(&words[uint64(hash)*uint64(len(words))>>32])
		}
	}
}

// wordsOf returns the words in a bucket that belong to the given hash.
func wordsOf(words []uint64, hash uint32) []uint64 {
	from := Search(words, uint64(hash)<<32)
	to := from
	for to < len(words) && uint32(words[to]>>32) == hash {
		to++
		if to-from == 2*bucketLoad { // A long run is searched, not scanned.
			n, _ := slices.BinarySearchFunc(words[to:], hash, func(w uint64, hash uint32) int { return cmp.Compare(w>>32, uint64(hash)+1) })
			to += n
			break
		}
	}
	return words[from:to:to]
}

// Search returns the index of the first word that is not less than w.
func Search(words []uint64, w uint64) int {
	// Hashes are spread evenly, so interpolate first. Binary search covers long runs of one hash.
	n := len(words)
	i := int(w >> 32 * uint64(n) >> 32)
	if i < n && words[i] < w {
		for end := min(i+6, n); i < end; i++ {
			if words[i] >= w {
				return i
			}
		}
	} else {
		for end := max(i-6, 0); i > end; i-- {
			if words[i-1] < w {
				return i
			}
		}
	}
	if i == 0 || (i == n && words[n-1] < w) {
		return i
	}
	lo := 0
	hi := n
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if words[mid] < w {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// Add adds a slot under a hash and reports whether it is new.
func (m *Multimap) Add(hash uint32, slot uint32, o Owner) bool {
	if m.count >= bucketLoad*m.buckets.count {
		m.grow(o)
	}
	w := uint64(hash)<<32 | uint64(slot)
	if m.isDeferred(hash) {
		return m.deferChange(w, true, o)
	}
	b := m.own(bucketOf(hash, m.buckets.count), o)
	i := Search(b.words, w)
	if i < len(b.words) && b.words[i] == w {
		return false
	}
	b.words = slices.Insert(b.words, i, w)
	m.count++
	return true
}

// Remove removes a slot from a hash and reports whether it was there.
func (m *Multimap) Remove(hash uint32, slot uint32, o Owner) bool {
	if m.count == 0 {
		return false
	}
	w := uint64(hash)<<32 | uint64(slot)
	if m.isDeferred(hash) {
		return m.deferChange(w, false, o)
	}
	at := bucketOf(hash, m.buckets.count)
	words := m.buckets.At(at).words
	i := Search(words, w)
	if i == len(words) || words[i] != w {
		return false
	}
	b := m.own(at, o)
	b.words = slices.Delete(b.words, i, i+1)
	m.count--
	return true
}

// Reserve adds the buckets that more words will need.
func (m *Multimap) Reserve(more int, o Owner) {
	for m.count+more > bucketLoad*m.buckets.count {
		m.grow(o)
	}
}

// own makes a bucket writable, with spare capacity.
func (m *Multimap) own(at int, o Owner) *bucket {
	b := m.buckets.Edit(at, o)
	if b.owner != o {
		spare := 4
		if m.count < bucketLoad/2*m.buckets.count { // Reserve has announced more words.
			spare = bucketLoad + 4
		}
		b.words = append(make([]uint64, 0, len(b.words)+spare), b.words...)
		b.owner = o
	}
	if len(b.words) == cap(b.words) {
		b.words = append(make([]uint64, 0, len(b.words)+max(8, len(b.words)/4)), b.words...)
	}
	return b
}

// grow adds a bucket by splitting an existing one.
func (m *Multimap) grow(o Owner) {
	n := m.buckets.count
	m.buckets.Edit(n, o)
	if n == 0 || (m.count == 0 && m.deferred == nil) {
		return
	}
	mask := 1
	for mask < n+1 {
		mask <<= 1
	}
	from := n - mask/2 // bucket n is split off this bucket
	old := m.buckets.At(from).words
	var stay, move []uint64
	for _, w := range old {
		if bucketOf(uint32(w>>32), n+1) == n {
			move = append(move, w)
		} else {
			stay = append(stay, w)
		}
	}
	if len(move) == 0 {
		return
	}
	*m.buckets.Edit(from, o) = bucket{stay, o}
	*m.buckets.Edit(n, o) = bucket{move, o}
}

// Len returns the number of words.
func (m *Multimap) Len() int { return m.count }
