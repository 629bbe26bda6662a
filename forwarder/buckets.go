package forwarder

import "unsafe"

// buckets groups copies by destination, so that each destination is visited once. Copies keep their
// order within a bucket, and buckets the order of their first copies. The memory is reused, so
// nothing is allocated in steady state.
type buckets[K comparable] struct {
	all []bucket[K]
	// index is a hash table with linear probing. An entry is a position in all, plus 1. Invariant:
	// len(index) is a power of two, and >= 4*len(all).
	index []int32
}

type bucket[K comparable] struct {
	key    K
	hash   uint32
	copies []*Copy
}

// hashOf hashes a heap address.
func hashOf[T any](p *T) uint32 {
	return uint32(uint64(uintptr(unsafe.Pointer(p))) * 0x9e3779b97f4a7c15 >> 40)
}

func (x *buckets[K]) add(key K, hash uint32, c *Copy) {
	p := x.find(key, hash)
	if p == nil {
		p = x.create(key, hash)
	}
	p.copies = append(p.copies, c)
}

// find returns the bucket of a key, or nil.
func (x *buckets[K]) find(key K, hash uint32) *bucket[K] {
	for ; len(x.index) > 0; hash++ {
		at := x.index[hash&uint32(len(x.index)-1)]
		if at == 0 {
			break
		}
		if p := &x.all[at-1]; p.key == key {
			return p
		}
	}
	return nil
}

func (x *buckets[K]) create(key K, hash uint32) *bucket[K] {
	n := len(x.all)
	if n == cap(x.all) {
		x.all = append(x.all, bucket[K]{})
	}
	x.all = x.all[:n+1]
	x.all[n].key, x.all[n].hash = key, hash
	if len(x.index) < 4*len(x.all) {
		x.index = make([]int32, max(2*len(x.index), 8))
		for i := range n {
			*x.place(i, 0) = int32(i + 1)
		}
	}
	*x.place(n, 0) = int32(n + 1)
	return &x.all[n]
}

// place returns the first index entry on the probe path of bucket i that holds a value.
func (x *buckets[K]) place(i int, holds int32) *int32 {
	for hash := x.all[i].hash; ; hash++ {
		if at := &x.index[hash&uint32(len(x.index)-1)]; *at == holds {
			return at
		}
	}
}

// reset removes all buckets, in time proportional to their number and not to the size of the index.
func (x *buckets[K]) reset() {
	for i := range x.all {
		*x.place(i, int32(i+1)) = 0
		p := &x.all[i]
		clear(p.copies)
		*p = bucket[K]{copies: p.copies[:0]}
	}
	x.all = x.all[:0]
}
