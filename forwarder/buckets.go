package forwarder

import "unsafe"

// buckets sorts copies by whom they are for, so that each is visited once. The copies of a pile keep their order, and piles have that of their
// first copies. Its memory is used again: in steady state it allocates nothing.
type buckets[K comparable] struct {
	all   []bucket[K]
	index []int32 // by hash, with linear probing: a place in all, plus 1. Invariant: len(index) is a power of two, and >= 4*len(all)
}

type bucket[K comparable] struct {
	key    K
	hash   uint32
	copies []*Copy
}

// hashOf hashes the address of something on the heap.
func hashOf[T any](p *T) uint32 {
	return uint32(uint64(uintptr(unsafe.Pointer(p))) * 0x9e3779b97f4a7c15 >> 40)
}

// add puts a copy on the pile of a key.
func (x *buckets[K]) add(key K, hash uint32, c *Copy) {
	p := x.find(key, hash)
	if p == nil {
		p = x.create(key, hash)
	}
	p.copies = append(p.copies, c)
}

// find gives the pile of a key, nil where it has none.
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

// place is the first in the index that holds a value, of those where pile i may be.
func (x *buckets[K]) place(i int, holds int32) *int32 {
	for hash := x.all[i].hash; ; hash++ {
		if at := &x.index[hash&uint32(len(x.index)-1)]; *at == holds {
			return at
		}
	}
}

// reset takes all piles away. It costs by how many there are, not by how many there once were.
func (x *buckets[K]) reset() {
	for i := range x.all {
		*x.place(i, int32(i+1)) = 0
		p := &x.all[i]
		clear(p.copies)
		*p = bucket[K]{copies: p.copies[:0]}
	}
	x.all = x.all[:0]
}
