package routetable

import (
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// probes holds the keys of one lookup and the slots that they lead to. Keys are collected and then
// probed together, so that their CPU cache misses overlap.
type probes struct {
	keys    [8]uint32
	n       int
	slots   []uint32        // may have duplicates
	crowded []uint32        // the keys that have more than fewSlots slots, which are not in slots
	grams   map[uint64]bool // the grams of a long address that were probed already
	touch   uint64
}

// expand adds the slots of the crowded keys to the others, and returns all.
func (p *probes) expand(x *index) []uint32 {
	for _, key := range p.crowded {
		for _, w := range x.keys.Get(key) {
			p.slots = append(p.slots, uint32(w))
		}
	}
	p.crowded = p.crowded[:0]
	return p.slots
}

// find sets p to the slots of the routes that may fit addr, whose hash is given.
//
// It costs a step for each segment of addr and for each outline, a step for each byte if grams are in
// use, and a probe of the multimap for each key that passes its filter.
func (x *index) find(p *probes, addr string, hash uint64) {
	p.slots, p.crowded = p.slots[:0], p.crowded[:0]
	if p.grams != nil {
		clear(p.grams)
	}
	p.add(x, mix(hash, kindExact+1))
	if x.formCounts[kindCatchAll] > 0 {
		p.add(x, catchAllKey)
	}
	if x.formCounts[kindPath] > 0 {
		x.findPaths(p, addr)
	}
	if x.substringForms > 0 {
		x.findSubstrings(p, addr)
	}
	if p.n > 0 {
		p.flush(x)
	}
}

// findSubstrings probes the prefixes and grams of addr that pass the filter.
func (x *index) findSubstrings(p *probes, addr string) {
	for i, cut := range prefixLengths {
		if cut > len(addr) {
			break
		}
		if x.formCounts[kindPrefix+i] > 0 {
			if h := hashText(kindPrefix+i, addr[:cut]); x.grams.has(h) {
				p.add(x, h)
			}
		}
	}
	for i, size := range gramSizes {
		if x.formCounts[kindGram+i] > 0 {
			x.findGrams(p, addr, kindGram+i, size)
		}
	}
}

func (p *probes) add(x *index, h uint64) {
	if x.keys.Len() <= smallMultimap {
		if x.keys.Len() > 0 {
			p.take(x.keys.Bucket(uint32(h>>32)), uint32(h>>32))
		}
		return
	}
	if p.n == len(p.keys) {
		p.flush(x)
	}
	p.keys[p.n] = uint32(h >> 32)
	p.n++
}

// smallMultimap is the size up to which a multimap stays in the CPU cache, so that collecting keys
// would gain nothing.
const smallMultimap = 1 << 12

// flush probes the collected keys. Within each loop, no load depends on an earlier one.
func (p *probes) flush(x *index) {
	var lists [len(p.keys)][]uint64
	for i, k := range p.keys[:p.n] {
		lists[i] = x.keys.Bucket(k)
	}
	for i, k := range p.keys[:p.n] {
		if words := lists[i]; len(words) > 0 {
			p.touch += words[uint64(k)*uint64(len(words))>>32]
		}
	}
	for i, k := range p.keys[:p.n] {
		p.take(lists[i], k)
	}
	p.n = 0
}

// take appends the slots that a bucket has for a key, or the key if they are a crowd.
func (p *probes) take(words []uint64, key uint32) {
	i := persistent.Search(words, uint64(key)<<32)
	if i+fewSlots < len(words) && uint32(words[i+fewSlots]>>32) == key {
		p.crowded = append(p.crowded, key)
		return
	}
	for ; i < len(words) && uint32(words[i]>>32) == key; i++ {
		p.slots = append(p.slots, uint32(words[i]))
	}
}

// findGrams probes the grams of addr that pass the filter. It probes each only once, because a sender
// may repeat a gram thousands of times.
func (x *index) findGrams(p *probes, addr string, kind, size int) {
	bits := x.grams.bits
	salt := uint64(kind) + 1
	mask := uint64(1)<<(8*size) - 1
	at := 0
	for b := unsafe.Slice(unsafe.StringData(addr), len(addr)); at+8 <= len(b); at++ {
		h := mix(binary.LittleEndian.Uint64(b[at:])&mask^gramSeed, salt)
		if hasBits(bits, h) {
			x.addGram(p, addr, at, h, size)
		}
	}
	for ; at+size <= len(addr); at++ {
		if h := gramAt(addr, at, size, kind); hasBits(bits, h) {
			x.addGram(p, addr, at, h, size)
		}
	}
}

// addGram probes the gram at an offset of addr, unless it also occurs earlier.
func (x *index) addGram(p *probes, addr string, at int, h uint64, size int) {
	if len(addr) <= 1<<10 {
		if strings.Index(addr, addr[at:at+size]) < at {
			return
		}
	} else {
		if p.grams == nil {
			p.grams = map[uint64]bool{}
		}
		if p.grams[h] {
			return
		}
		p.grams[h] = true
	}
	p.add(x, h)
}
