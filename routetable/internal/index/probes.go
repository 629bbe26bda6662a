package index

import (
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// FewSlots is the number of routes under one key that a lookup still tries one by one.
const FewSlots = 8

// Probes holds the keys of one lookup and the slots that they lead to. Keys are collected and then
// probed together, so that their CPU cache misses overlap.
type Probes struct {
	keys    [8]uint32
	count   int
	Slots   []uint32        // may have duplicates
	Crowded []uint32        // the keys that have more than FewSlots slots, which are not in Slots
	grams   map[uint64]bool // the grams of a long address that were probed already
	touch   uint64
}

// Len returns the number of slots that Expand would return.
func (p *Probes) Len(x *Index) int {
	n := len(p.Slots)
	for _, key := range p.Crowded {
		n += len(x.keys.Get(key))
	}
	return n
}

// Expand adds the slots of the crowded keys to the others, and returns all.
func (p *Probes) Expand(x *Index) []uint32 {
	for _, key := range p.Crowded {
		for _, w := range x.keys.Get(key) {
			p.Slots = append(p.Slots, uint32(w))
		}
	}
	p.Crowded = p.Crowded[:0]
	return p.Slots
}

// Find sets p to the slots of the routes that may fit addr, whose Hash is given.
//
// It costs a step for each segment of addr and for each outline, a step for each byte if grams are in
// use, and a probe of the multimap for each key that passes its filter.
func (x *Index) Find(p *Probes, addr string, hash uint64) {
	p.Slots = p.Slots[:0]
	p.Crowded = p.Crowded[:0]
	if p.grams != nil {
		clear(p.grams)
	}
	p.add(x, mix(hash, uint64(Exact)+1))
	if x.formCounts[kindCatchAll] > 0 {
		p.add(x, catchAllKey)
	}
	if x.formCounts[kindPath] > 0 {
		x.findPaths(p, addr)
	}
	if x.substringForms > 0 {
		x.findSubstrings(p, addr)
	}
	if p.count > 0 {
		p.flush(x)
	}
}

// findSubstrings probes the prefixes and grams of addr that pass the filter.
func (x *Index) findSubstrings(p *Probes, addr string) {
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

func (p *Probes) add(x *Index, h uint64) {
	if x.keys.Len() <= smallMultimap {
		if x.keys.Len() > 0 {
			p.take(x.keys.Bucket(uint32(h>>32)), uint32(h>>32))
		}
		return
	}
	if p.count == len(p.keys) {
		p.flush(x)
	}
	p.keys[p.count] = uint32(h >> 32)
	p.count++
}

// smallMultimap is the size up to which a multimap stays in the CPU cache, so that collecting keys
// would gain nothing.
const smallMultimap = 1 << 12

// flush probes the collected keys. Within each loop, no load depends on an earlier one.
func (p *Probes) flush(x *Index) {
	var lists [len(p.keys)][]uint64
	for i, k := range p.keys[:p.count] {
		lists[i] = x.keys.Bucket(k)
	}
	for i, k := range p.keys[:p.count] {
		if words := lists[i]; len(words) > 0 {
			p.touch += words[uint64(k)*uint64(len(words))>>32]
		}
	}
	for i, k := range p.keys[:p.count] {
		p.take(lists[i], k)
	}
	p.count = 0
}

// take appends the slots that a bucket has for a key. If there are more than FewSlots, it appends
// the key to Crowded instead.
func (p *Probes) take(words []uint64, key uint32) {
	i := persistent.Search(words, uint64(key)<<32)
	if i+FewSlots < len(words) && uint32(words[i+FewSlots]>>32) == key {
		p.Crowded = append(p.Crowded, key)
		return
	}
	for ; i < len(words) && uint32(words[i]>>32) == key; i++ {
		p.Slots = append(p.Slots, uint32(words[i]))
	}
}

// findGrams probes the grams of addr that pass the filter. It probes each only once, because a sender
// may repeat a gram thousands of times.
func (x *Index) findGrams(p *Probes, addr string, kind, size int) {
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
func (x *Index) addGram(p *Probes, addr string, at int, h uint64, size int) {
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
