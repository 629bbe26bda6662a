package routetable

import (
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"unsafe"
)

// matchCache is what addresses led to, in sets of four places by the hash of the address. One that finds no place in its set is in its other set: then a few
// addresses that are asked for all the time do not push each other out, however their hashes fall.
type matchCache struct {
	sets    []matchSet
	seen    []atomic.Uint32 // tags of addresses that were missed once: an entry is made at the second time
	evicted atomic.Int64    // entries that others took the place of
}

// matchSet is one line of the processor's cache.
type matchSet struct {
	tags    [setSize]atomic.Uint32 // of entries: a part of the hash
	entries [setSize]atomic.Pointer[cachedResult]
	_       [64 - setSize*12]byte
}

// setSize is the number of places for addresses of one set.
const setSize = 4

// cachedResult is what an address led to from one generation to another, in one piece where it is not large.
type cachedResult struct {
	hash         uint64
	from         uint64        // the generation that it was made at
	until        atomic.Uint64 // a later one that it still holds at
	addr         string
	groups       []Group
	first        bool // a route counts in the first pass
	found        bool // a route counts, be it a fallback
	inlineAddr   [48]byte
	inlineGroups [2]Group
}

func newMatchCache(n int) *matchCache {
	return &matchCache{sets: make([]matchSet, n/setSize), seen: make([]atomic.Uint32, 4*n)}
}

// grown is a larger cache with the same entries.
func (c *matchCache) grown() *matchCache {
	next := newMatchCache(4 * setSize * len(c.sets))
	for i := range c.sets {
		for j := range c.sets[i].entries {
			e := c.sets[i].entries[j].Load()
			if e == nil {
				continue
			}
			if set, k := next.freeEntry(e.hash); set != nil {
				set.put(k, e)
			}
		}
	}
	return next
}

// freeEntry is a free place for a hash, nil where there is none.
func (c *matchCache) freeEntry(hash uint64) (set *matchSet, i int) {
	for _, set := range [2]*matchSet{c.firstSet(hash), c.secondSet(hash)} {
		for i := range set.entries {
			if set.entries[i].Load() == nil {
				return set, i
			}
		}
	}
	return nil, 0
}

func (set *matchSet) put(i int, e *cachedResult) {
	set.entries[i].Store(e)
	set.tags[i].Store(matchTag(e.hash))
}

// find is the entry of an address, and where it is; nil where there is none.
func (c *matchCache) find(addr string, hash uint64) (e *cachedResult, set *matchSet, i int) {
	set = c.firstSet(hash)
	if e, i = set.find(addr, hash); e == nil {
		set = c.secondSet(hash)
		e, i = set.find(addr, hash)
	}
	return e, set, i
}

func (set *matchSet) find(addr string, hash uint64) (e *cachedResult, i int) {
	tag := matchTag(hash)
	for i := range set.tags {
		if set.tags[i].Load() != tag {
			continue
		}
		if e := set.entries[i].Load(); e != nil && e.hash == hash && e.addr == addr {
			return e, i
		}
	}
	return nil, 0
}

func hashAddress(addr string) uint64 { return maphash.String(seed, addr) }

// matchTag is the tag of a hash, which is not 0.
func matchTag(hash uint64) uint32 { return uint32(hash>>32) | 1 }

// firstSet is the set of a hash, and other the one where it is when that was full.
func (c *matchCache) firstSet(hash uint64) *matchSet { return &c.sets[hash&uint64(len(c.sets)-1)] }

func (c *matchCache) secondSet(hash uint64) *matchSet { return &c.sets[hash>>16&uint64(len(c.sets)-1)] }

// cachedResult returns what is known of addr and holds in s, or nil.
func (s *Snapshot) cachedResult(addr string, hash uint64) *cachedResult {
	e, _, _ := s.caches.matches.Load().find(addr, hash)
	if e == nil || !s.revalidate(e) {
		return nil
	}
	return e
}

// revalidate reports whether an entry is what s says.
func (s *Snapshot) revalidate(e *cachedResult) bool {
	until := e.until.Load()
	switch {
	case until == s.generation:
		return true
	case until > s.generation:
		return e.from <= s.generation
	case !s.isPublished() || s.recent.touches(until, s.generation, e.addr, e.hash):
		return false
	}
	e.until.CompareAndSwap(until, s.generation)
	return true
}

// cacheResult makes an entry for addr, where it was asked for before.
func (s *Snapshot) cacheResult(addr string, hash uint64, groups []Group, first, found bool) {
	c, tag := s.caches.matches.Load(), matchTag(hash)
	if at := &c.seen[hash>>16&uint64(len(c.seen)-1)]; at.Load() != tag {
		at.Store(tag)
		if rand.Uint32()%16 != 0 { // now and then at once, so that two that share a place get in
			return
		}
	}
	if len(addr) > maxCachedBytes {
		return
	}
	e := &cachedResult{hash: hash, from: s.generation, first: first, found: found}
	if len(addr) <= len(e.inlineAddr) {
		e.addr = unsafe.String(&e.inlineAddr[0], copy(e.inlineAddr[:], addr))
	} else {
		e.addr = strings.Clone(addr)
	}
	e.until.Store(s.generation)
	e.groups = append(e.inlineGroups[:0], groups...)
	// The place of an older entry of the same address, or a free one, or any.
	old, set, at := c.find(addr, hash)
	if old == nil {
		set, at = c.freeEntry(hash)
	}
	if set == nil {
		n := c.evicted.Add(1)
		set, at = c.firstSet(hash), int(uint64(n)+hash>>40)%setSize
		if size := setSize * len(c.sets); n > int64(size/8) && size < maxMatchCache {
			s.caches.matches.CompareAndSwap(c, c.grown())
		}
	}
	set.put(at, e)
}

// maxCachedBytes is the longest address that the cache keeps.
const maxCachedBytes = 1 << 10
