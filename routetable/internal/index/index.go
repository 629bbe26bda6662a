package index

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
	"strings"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Index finds the routes whose pattern may fit an address. It is copy-on-write: edits of one copy do
// not show in another.
//
// One multimap, keys, leads from hashes to slots. A route is indexed under:
//
//   - the text of its pattern, so that an edit finds the routes of a pattern;
//   - each address that the pattern matches literally;
//   - one key for each wildcard form (alternative) of the pattern;
//   - the origin of a learned route and its prefixes, so that a withdraw finds the route.
//
// A form gets the rarest of these keys: its literal segments, its literal prefix cut to one of a
// few lengths, or a gram (a substring of 8, 6 or 4 bytes) of its literals. A form without any of
// them gets the catch-all key, which every lookup probes. So do the first few forms that would need
// a gram, because trying them costs less than hashing every gram of an address.
//
// An outline says which segments of a form are wildcards (outline.go). A table has few outlines, and
// an address has one key for each. Most of those keys have no routes, and a Bloom filter skips them.
// A false positive costs only a probe, because the caller matches every candidate. Prefixes and grams
// have a filter of their own: it is read for every byte of an address, so it should be small.
type Index struct {
	keys           persistent.Multimap
	outlines       []outline    // append-only until the filters are rebuilt
	paths          *filter      // the keys of segments; nil if there are no wildcard forms
	grams          *filter      // the keys of prefixes and grams
	formCounts     [kinds]int32 // wildcard forms by kind of key
	substringForms int32        // wildcard forms that are indexed by a prefix or a gram
	gramsDeferred  bool         // forms that have grams may be under the catch-all key
}

// Entry is a route as the index knows it.
type Entry struct {
	Slot    uint32
	Pattern *pattern.Pattern
	Origin  string // empty if the route need not be found by its origin
}

// Routes is the table that an Index belongs to. The index reads it to choose keys again.
type Routes interface {
	// Entry returns the route in a slot.
	Entry(slot uint32) Entry
	// EachWild calls f for each route with wildcards. The pattern is valid only during the call.
	EachWild(f func(slot uint32, p *pattern.Pattern))
}

// Kind says what kind of text routes are indexed under.
type Kind int

const (
	Text   Kind = iota // the text of a pattern that is not plain
	Exact              // an address that a pattern matches literally
	Origin             // an origin, or a prefix of one that ends with a slash
)

// The kinds of keys of wildcard forms. Each length of a prefix or a gram is a kind of its own.
const (
	kindCatchAll = int(Origin) + 1 + iota
	kindPath     // literal segments of a form
	kindPrefix
	kindGram = kindPrefix + len(prefixLengths)
	kinds    = kindGram + len(gramSizes)
)

// prefixLengths are the lengths that prefixes are cut to.
var prefixLengths = [...]int{1, 2, 3, 4, 6, 8, 10, 12, 16, 20, 24, 32}

// gramSizes are the lengths of grams.
var gramSizes = [...]int{8, 6, 4}

// These bound the work of choosing a gram for one form: the candidates, and the offsets that are
// examined.
const (
	maxGrams       = 16
	maxGramOffsets = 256 // total over all literals of the form
)

// maxOutlines bounds the cost of a lookup by segments. A form that would need one more outline is
// indexed by its prefix or a gram.
const maxOutlines = 256

// fewPaths is how many forms may share a key of segments before other keys are considered.
const fewPaths = 4

// fewGrams is how many forms a lookup tries one by one, before the index starts to use grams.
const fewGrams = 6

// seed is the hash seed of the process, so that a peer cannot choose colliding names.
var seed = maphash.MakeSeed()

// Hash returns the hash of an address, which Find takes.
func Hash(addr string) uint64 { return maphash.String(seed, addr) }

// mix derives a hash from h and a salt, by the folded multiplication of wyhash.
func mix(h, salt uint64) uint64 { return fold(h ^ salt*0x9e3779b97f4a7c15 ^ 0xe7037ed1a0b428db) }

func fold(h uint64) uint64 {
	hi, lo := bits.Mul64(h, 0xa0761d6478bd642f)
	return hi ^ lo
}

func hashText(kind int, text string) uint64 { return mix(maphash.String(seed, text), uint64(kind)+1) }

// textKey returns the key of a text in the multimap.
func textKey(kind Kind, text string) uint32 { return uint32(hashText(int(kind), text) >> 32) }

// gramAt returns the hash of the n bytes at s[i:]. n is from 4 to 8.
func gramAt(s string, i, n, kind int) uint64 {
	var w uint64
	if i+8 <= len(s) {
		w = binary.LittleEndian.Uint64(unsafe.Slice(unsafe.StringData(s), len(s))[i:])
		w &= uint64(1)<<(8*n) - 1
	} else {
		for j := n - 1; j >= 0; j-- {
			w = w<<8 | uint64(s[i+j])
		}
	}
	return mix(w^gramSeed, uint64(kind)+1)
}

var (
	gramSeed    = maphash.String(seed, "gram")
	catchAllKey = hashText(kindCatchAll, "")
)

// formKey is a key under which a form can be indexed. Of two keys with equally many routes, the one
// with the lower cost is chosen. Digits cost less, because they distinguish names better than words
// do.
type formKey struct {
	kind    int
	hash    uint64
	cost    int
	outline outline // set for kindPath
}

// pathKey returns the key of the literal segments of a form, if it has any.
func pathKey(f *pattern.Form) (k formKey, ok bool) {
	var path segments
	path.read(f)
	if path.literals == 0 {
		return k, false
	}
	k.kind = kindPath
	if path.more {
		k.cost = gramSizes[0]
	}
	k.outline, k.hash = path.outline()
	return k, true
}

// appendFormKeys appends the keys under which a form can be indexed, in order of preference.
func appendFormKeys(dst []formKey, f *pattern.Form) []formKey {
	if k, ok := pathKey(f); ok {
		dst = append(dst, k)
	}
	for i := len(prefixLengths) - 1; i >= 0; i-- {
		if cut := prefixLengths[i]; cut <= len(f.Prefix) {
			dst = append(dst, formKey{kind: kindPrefix + i, hash: hashText(kindPrefix+i, f.Prefix[:cut]), cost: gramSizes[0]})
			break
		}
	}
	for i, size := range gramSizes {
		n := len(dst)
		dst = appendGrams(dst, f, i, size)
		if len(dst) > n {
			break
		}
	}
	return append(dst, formKey{kind: kindCatchAll, hash: catchAllKey})
}

// IsUnindexed reports whether a form of p has literal text but only the catch-all key, so that every
// lookup must try it. Patterns without literal text, such as "*" and "%/%", do not count: they cannot
// be written in a better way.
func IsUnindexed(p *pattern.Pattern) bool {
	for i := range p.Forms {
		f := &p.Forms[i]
		hasText := false
		longest := 0
		for lit := range f.Literals {
			hasText = hasText || strings.Trim(lit, "/") != ""
			longest = max(longest, len(lit))
		}
		if !hasText || f.Prefix != "" || longest >= gramSizes[len(gramSizes)-1] {
			continue
		}
		var buffer [maxGrams + 4]formKey
		if appendFormKeys(buffer[:0], f)[0].kind == kindCatchAll {
			return true
		}
	}
	return false
}

// appendGrams appends the cheapest grams of one size, at most maxGrams of them.
func appendGrams(dst []formKey, f *pattern.Form, kind, size int) []formKey {
	base := len(dst)
	looked := 0
	most := -1 // the first of the grams with the highest cost; -1 if it is not known
	for lit := range f.Literals {
		for at := 0; at+size <= len(lit) && looked < maxGramOffsets; at++ {
			looked++
			cost := size
			for _, c := range []byte(lit[at : at+size]) {
				if c >= '0' && c <= '9' {
					cost--
				}
			}
			to := len(dst)
			if to-base < maxGrams {
				dst = append(dst, formKey{})
			} else {
				if most < 0 {
					most = base + costliest(dst[base:])
				}
				if cost >= dst[most].cost {
					continue
				}
				to = most
				most = -1
			}
			dst[to] = formKey{kind: kindGram + kind, hash: gramAt(lit, at, size, kindGram+kind), cost: cost}
		}
	}
	return dst
}

// costliest returns the index of the first key with the highest cost.
func costliest(keys []formKey) (most int) {
	for i := range keys {
		if keys[i].cost > keys[most].cost {
			most = i
		}
	}
	return most
}

// Slots returns the routes that are indexed under a text, or under any text with the same hash. The
// low half of each word is a slot. The caller must not change the words.
func (x *Index) Slots(kind Kind, text string) []uint64 { return x.keys.Get(textKey(kind, text)) }

// Count returns how many words Slots would.
func (x *Index) Count(kind Kind, text string) int { return x.keys.Count(textKey(kind, text)) }

// Crowd is Slots for a key of Probes.Crowded. An edit of the key's routes copies the words.
func (x *Index) Crowd(key uint32) []uint64 { return x.keys.Get(key) }

// CatchAlls returns the number of wildcard forms that every lookup tries.
func (x *Index) CatchAlls() int { return int(x.formCounts[kindCatchAll]) }

// Add indexes a route.
func (x *Index) Add(e Entry, o persistent.Owner) {
	var text uint32
	if !e.Pattern.IsPlain() {
		text = textKey(Text, e.Pattern.Text)
	}
	e.eachTextKey(func(key uint32) { x.keys.Add(key, e.Slot, o) })
	for i := range e.Pattern.Forms {
		var buffer [maxGrams + 4]formKey
		x.addToFilter(x.addForm(appendFormKeys(buffer[:0], &e.Pattern.Forms[i]), text, e.Slot, o))
	}
}

// addForm indexes a form under one of its keys, and returns that key. text is the key of its
// pattern's text.
func (x *Index) addForm(keys []formKey, text, slot uint32, o persistent.Owner) formKey {
	key, ok := x.sharedKey(keys, text, slot)
	if !ok {
		key = x.rarestKey(keys)
	}
	if x.keys.Add(uint32(key.hash>>32), slot, o) {
		x.countForms(key.kind, 1)
	}
	return key
}

// acceptsFirstKey reports whether addForm would choose k, the first key of a form, whatever the others are.
func (x *Index) acceptsFirstKey(k formKey, text uint32) bool {
	return x.keys.Count(text) == 1 && x.keys.Count(uint32(k.hash>>32)) < fewPaths && (len(x.outlines) < maxOutlines || x.hasOutline(k.outline))
}

// sharedKey returns the key of another route of the same pattern, unless that is the catch-all key.
// The routes of a pattern then form one crowd.
func (x *Index) sharedKey(keys []formKey, text, slot uint32) (formKey, bool) {
	if other, ok := x.keys.Other(text, slot); ok {
		for _, k := range keys {
			if k.kind != kindCatchAll && x.hasSlot(k, other) {
				return k, true
			}
		}
	}
	return formKey{}, false
}

// hasSlot reports whether a slot is indexed under k.
func (x *Index) hasSlot(k formKey, slot uint32) bool { return x.keys.Has(uint32(k.hash>>32), slot) }

// rarestKey returns the key with the fewest routes, weighted by its cost. It avoids grams until the
// catch-all key has fewGrams forms.
func (x *Index) rarestKey(keys []formKey) formKey {
	best := keys[len(keys)-1]
	least := -1
	// the key to use instead of a gram
	nonGram := best
	nonGramIsRare := false
	for _, k := range keys {
		isNeedlessCatchAll := k.kind == kindCatchAll && least >= 0
		exceedsOutlines := k.kind == kindPath && !x.hasOutline(k.outline) && len(x.outlines) >= maxOutlines
		if isNeedlessCatchAll || exceedsOutlines {
			continue
		}
		n := x.keys.Count(uint32(k.hash >> 32))
		if cost := 3*n + k.cost; least < 0 || cost < least {
			best = k
			least = cost
		}
		if k.kind < kindGram && !nonGramIsRare && n < fewGrams {
			nonGram = k
			nonGramIsRare = true
		}
		if k.kind == kindPath && k.cost == 0 && n < fewPaths {
			break
		}
	}
	if best.kind >= kindGram && x.formCounts[kindCatchAll] < fewGrams && !x.hasGrams() {
		best = nonGram
		x.gramsDeferred = x.gramsDeferred || best.kind == kindCatchAll
	}
	return best
}

func (x *Index) countForms(kind int, n int32) {
	x.formCounts[kind] += n
	if kind >= kindPrefix {
		x.substringForms += n
	}
}

// hasGrams reports whether any form is indexed by a gram.
func (x *Index) hasGrams() bool {
	return x.formCounts[kindGram]|x.formCounts[kindGram+1]|x.formCounts[kindGram+2] != 0
}

// reindexDeferred moves the forms that have grams away from the catch-all key, once lookups hash
// grams anyway.
func (x *Index) reindexDeferred(routes Routes, o persistent.Owner) {
	if !x.gramsDeferred || !x.hasGrams() {
		return
	}
	x.gramsDeferred = false
	for _, w := range slices.Clone(x.keys.Get(uint32(catchAllKey >> 32))) {
		e := routes.Entry(uint32(w))
		for i := range e.Pattern.Forms {
			var buffer [maxGrams + 4]formKey
			if appendFormKeys(buffer[:0], &e.Pattern.Forms[i])[0].kind != kindCatchAll {
				x.Remove(e, o)
				x.Add(e, o)
				break
			}
		}
	}
}

func (x *Index) hasOutline(want outline) bool {
	for i := range x.outlines {
		if x.outlines[i].salt == want.salt {
			return true
		}
	}
	return false
}

// addToFilter makes lookups probe k: it adds k to its filter, and k's outline to the list.
func (x *Index) addToFilter(k formKey) {
	if x.paths == nil {
		x.paths = newFilter(0)
		x.grams = newFilter(0)
	}
	switch k.kind {
	case kindCatchAll:
	case kindPath:
		if !x.hasOutline(k.outline) {
			x.outlines = append(x.outlines[:len(x.outlines):len(x.outlines)], k.outline)
		}
		x.paths.add(k.hash)
	default:
		x.grams.add(k.hash)
	}
}

// Remove removes a route from the index.
func (x *Index) Remove(e Entry, o persistent.Owner) {
	p := e.Pattern
	e.eachTextKey(func(key uint32) { x.keys.Remove(key, e.Slot, o) })
	for i := range p.Forms {
		var buffer [maxGrams + 4]formKey
		for _, k := range appendFormKeys(buffer[:0], &p.Forms[i]) {
			if x.keys.Remove(uint32(k.hash>>32), e.Slot, o) {
				x.countForms(k.kind, -1)
				switch {
				case x.paths == nil || k.kind == kindCatchAll:
				case k.kind == kindPath:
					x.paths.stale++
				default:
					x.grams.stale++
				}
			}
		}
	}
}

// Settle makes the edits so far readable.
func (x *Index) Settle(o persistent.Owner) { x.keys.Settle(o) }

// Refresh does the index's upkeep after an edit.
func (x *Index) Refresh(routes Routes, o persistent.Owner) {
	x.reindexDeferred(routes, o)
	x.keys.Settle(o)
	if x.paths != nil && (x.paths.needsRebuild() || x.grams.needsRebuild()) {
		x.rebuildFilters(routes, 0)
	}
}

// Reserve prepares the index for more keys: about one for each route and each wildcard form.
func (x *Index) Reserve(more int, o persistent.Owner) { x.keys.Reserve(more, o) }

// ReserveWild makes the filters large enough for more wildcard forms.
func (x *Index) ReserveWild(routes Routes, more int) {
	if more > 64 && (x.paths == nil || x.paths.isTooSmall(more) || x.grams.isTooSmall(more/8)) {
		x.rebuildFilters(routes, more)
	}
}

// rebuildFilters replaces the filters and the outlines, with capacity for more wildcard forms.
func (x *Index) rebuildFilters(routes Routes, more int) {
	paths := int(x.formCounts[kindPath])
	substrings := int(x.substringForms)
	x.paths = newFilter(paths + more)
	x.grams = newFilter(2*substrings + more/8)
	x.outlines = nil
	if paths+substrings+int(x.formCounts[kindCatchAll]) == 0 {
		return
	}
	routes.EachWild(func(slot uint32, p *pattern.Pattern) {
		for i := range p.Forms {
			var buffer [maxGrams + 4]formKey
			for _, k := range appendFormKeys(buffer[:0], &p.Forms[i]) {
				if x.hasSlot(k, slot) {
					x.addToFilter(k)
				}
			}
		}
	})
}

// Fork returns a copy that can be edited beside the table's writer. Plain copies share their filters.
func (x *Index) Fork() Index {
	fork := *x
	fork.paths = x.paths.clone()
	fork.grams = x.grams.clone()
	return fork
}

// eachTextKey calls f with the keys that do not depend on other routes. The key of the pattern's
// text comes first.
func (e Entry) eachTextKey(f func(key uint32)) {
	if !e.Pattern.IsPlain() {
		f(textKey(Text, e.Pattern.Text))
	}
	for _, lit := range e.Pattern.Literals {
		f(textKey(Exact, lit))
	}
	for i := range len(e.Origin) {
		if e.Origin[i] == '/' || i == len(e.Origin)-1 {
			f(textKey(Origin, e.Origin[:i+1]))
		}
	}
}
