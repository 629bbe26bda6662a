package routetable

import "sync/atomic"

// filter is a set of hashes that errs to yes. Readers use it while the writer adds to it: a bit that is there too early is a false yes.
// A hash is two bits of one word.
type filter struct {
	bits  []atomic.Uint64 // a power of two of them
	added int
	stale int // taken out of the index since; their bits stay
}

// filterBits is how many bits a filter has for each hash that is expected, at least.
const filterBits = 16

func newFilter(expect int) *filter {
	n := 64
	for n*64 < filterBits*expect {
		n *= 2
	}
	return &filter{bits: make([]atomic.Uint64, n)}
}

// filterMask is the two bits of a hash. Its high half is its key in the multimap, and the low bits choose the word.
func filterMask(h uint64) uint64 { return 1<<(h>>26&63) | 1<<(h>>32&63) }

func hasBits(bits []atomic.Uint64, h uint64) bool {
	mask := filterMask(h)
	return bits[h&uint64(len(bits)-1)].Load()&mask == mask
}

func (f *filter) has(h uint64) bool { return hasBits(f.bits, h) }

func (f *filter) add(h uint64) {
	w := &f.bits[h&uint64(len(f.bits)-1)]
	if old, mask := w.Load(), filterMask(h); old&mask != mask {
		w.Store(old | mask)
		f.added++
	}
}

// needsRebuild reports whether the filter says yes too often: it is too full, or too much of it is stale.
func (f *filter) needsRebuild() bool {
	return f.added*filterBits > len(f.bits)*64*2 || f.stale > 1024 && f.stale > f.added/2
}

// isTooSmall reports whether the filter is too small for more hashes.
func (f *filter) isTooSmall(more int) bool { return (f.added+more)*filterBits > len(f.bits)*64 }
