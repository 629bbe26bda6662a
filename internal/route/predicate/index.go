package predicate

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Index finds the predicates of a list that hold for a message. A predicate that needs a property
// to equal a literal is filed (indexed) under that literal, so each such property costs one lookup
// however many predicates test it. An Index is immutable.
type Index struct {
	tables []table
	rest   []candidate // the predicates that are filed nowhere
}

// table holds the predicates that are filed under the values of one property.
type table struct {
	source
	buckets valueMap[*bucket]

	texts, naturals shortcuts // fast paths to some of the buckets for texts and natural numbers
}

// bucket holds the predicates that are filed under one value. If many of them need further tests,
// as in a grid of regions and kinds, finer indexes them by their other properties.
type bucket struct {
	candidates []candidate
	finer      *Index
	first      [1]candidate // the storage of a single candidate
}

// A predicate that is filed under n values is indexed again n times at each level. These limits
// keep the size of an index proportional to the size of its predicates.
const (
	maxUnrefined = 8 // candidates of a bucket that are evaluated one by one
	maxRefiled   = 4 // values under which a predicate may be filed, to be indexed again
	maxLevels    = 3
)

// source is a property and the way in which it is read: testIn, testProperty or testValues.
type source struct {
	kind testKind
	key  string
}

// candidate is a predicate that may hold.
type candidate struct {
	position int32
	refile   bool  // the candidate may move to a finer index
	check    *When // nil if the predicate is known to hold
}

// equality says that a property has a value, which is canonical.
type equality struct {
	source
	value value
}

// NewIndex indexes a list of predicates. A nil predicate always holds.
func NewIndex(list []*When) *Index {
	candidates := make([]candidate, len(list))
	for i, w := range list {
		candidates[i] = candidate{position: int32(i), check: w}
	}
	return (&indexer{candidates: candidates}).build()
}

// indexer builds one level of an index.
type indexer struct {
	candidates []candidate
	above      []source         // the properties of the levels above, which select nothing further
	uses       map[equality]int // how many candidates name each equality; counted when first needed
	stack      []equality       // the guards that are being compared
}

func (b *indexer) build() *Index {
	x := &Index{}
	tables := map[source]int{}
	crowded := map[*bucket]source{}
	for _, c := range b.candidates {
		b.stack = b.stack[:0]
		if c.check != nil && b.pushGuard(c.check.root, false) {
			c.check = nil
		}
		if len(b.stack) == 0 {
			x.rest = append(x.rest, c)
		}
		c.refile = c.check != nil && len(b.stack) <= maxRefiled && len(b.above)+1 < maxLevels
		for _, e := range b.stack {
			at, ok := tables[e.source]
			if !ok {
				at = len(x.tables)
				tables[e.source] = len(x.tables)
				x.tables = append(x.tables, table{source: e.source})
			}
			if filed := x.tables[at].file(e.value, c); len(filed.candidates) == maxUnrefined+1 {
				crowded[filed] = e.source
			}
		}
	}
	for filed, from := range crowded {
		filed.refine(append(slices.Clip(b.above), from))
	}
	for i := range x.tables {
		t := &x.tables[i]
		t.texts = newShortcuts(t.buckets.texts, func(text string) string { return text })
		t.naturals = newShortcuts(t.buckets.naturals, numberText)
	}
	return x
}

// file adds a candidate to the bucket of a value, unless it has just been added.
func (t *table) file(v value, c candidate) *bucket {
	b := t.buckets.get(v)
	if b == nil {
		b = &bucket{}
		b.candidates = b.first[:0]
		t.buckets.put(v, b)
	}
	if n := len(b.candidates); n == 0 || b.candidates[n-1] != c {
		b.candidates = append(b.candidates, c)
	}
	return b
}

// refine moves candidates to a finer index.
func (b *bucket) refine(above []source) {
	finer := indexer{above: above}
	kept := []candidate(nil)
	for _, c := range b.candidates {
		if c.refile {
			finer.candidates = append(finer.candidates, c)
		} else {
			kept = append(kept, c)
		}
	}
	if len(finer.candidates) > maxUnrefined {
		b.candidates = kept
		b.finer = finer.build()
	}
}

// pushGuard pushes the guard of n, or of its negation, on the stack. A guard is a list of
// equalities, at least one of which holds whenever n does. Nothing is pushed if n has no guard.
// sufficient reports the converse: n holds whenever any of the equalities does.
func (b *indexer) pushGuard(n *expr, negated bool) (sufficient bool) {
	start := len(b.stack)
	switch {
	case n.kind == 'p':
		if !negated && !slices.Contains(b.above, source{n.test.kind, n.test.key}) {
			b.stack = n.test.appendEqualities(b.stack)
		}
		return len(b.stack) > start
	case len(n.operands) == 1:
		return b.pushGuard(n.operands[0], negated != (n.kind == '!'))
	case (n.kind == '&') != negated:
		b.pushCheapest(n.operands, negated)
		return false
	}
	sufficient = true
	for _, operand := range n.operands {
		at := len(b.stack)
		sufficient = b.pushGuard(operand, negated) && sufficient
		if len(b.stack) == at {
			b.stack = b.stack[:start]
			return false
		}
	}
	return sufficient
}

// pushCheapest pushes the guard of the conjunct that the fewest candidates share.
func (b *indexer) pushCheapest(conjuncts []*expr, negated bool) {
	start := len(b.stack)
	least := 0
	for _, n := range conjuncts {
		at := len(b.stack)
		b.pushGuard(n, negated)
		if at == start || at == len(b.stack) {
			continue
		}
		if least == 0 {
			least = b.cost(b.stack[start:at])
		}
		if cost := b.cost(b.stack[at:]); cost < least {
			b.stack = slices.Delete(b.stack, start, at)
			least = cost
		} else {
			b.stack = b.stack[:at]
		}
	}
}

// cost returns how often the candidates name the equalities of a guard.
func (b *indexer) cost(guard []equality) (sum int) {
	if b.uses == nil {
		b.uses = make(map[equality]int, len(b.candidates))
		var named []equality
		for _, c := range b.candidates {
			for i := 0; c.check != nil && i < len(c.check.code); i++ {
				named = c.check.code[i].appendEqualities(named[:0])
				for _, e := range named {
					b.uses[e]++
				}
			}
		}
	}
	for _, e := range guard {
		sum += b.uses[e]
	}
	return sum
}

// appendEqualities appends equalities such that t holds exactly when one of them does. It appends
// nothing if t cannot be expressed in that way.
func (t *test) appendEqualities(list []equality) []equality {
	switch from := (source{t.kind, t.key}); {
	case t.kind == testIn:
		for _, literal := range t.condition.literals {
			list = append(list, equality{from, literal})
		}
	case (t.kind == testProperty || t.kind == testValues) && t.re == nil:
		list = append(list, equality{from, textValue(t.value)})
	}
	return list
}

// Append appends the positions of the predicates that hold, in ascending order. It is safe for
// concurrent use. It allocates only to grow dst, or to unescape a value of a Header or a Query.
func (x *Index) Append(dst []int32, property func(string) (string, bool)) []int32 {
	start := len(dst)
	dst = x.collect(dst, property)
	if found := dst[start:]; len(found) > 1 {
		slices.Sort(found)
		dst = dst[:start+len(slices.Compact(found))]
	}
	return dst
}

// Prefetch asks the processor for the memory that Append will read first. It reports whether the index
// is so large that this is worth while; otherwise it reads no property.
func (x *Index) Prefetch(property func(string) (string, bool)) (isLarge bool) {
	for i := range x.tables {
		t := &x.tables[i]
		if t.texts.slots == nil && t.naturals.slots == nil {
			continue
		}
		isLarge = true
		if t.kind != testIn {
			text, _ := property(t.key)
			t.texts.prefetch(text)
		} else if v := canonical(readValue(property, t.key)); isNatural(v) {
			t.naturals.prefetch(numberText(v.Bits))
		} else {
			t.texts.prefetch(v.Text)
		}
	}
	return isLarge
}

// collect is Append in any order. A predicate that is filed under several properties may be repeated.
func (x *Index) collect(dst []int32, property func(string) (string, bool)) []int32 {
	for i := range x.tables {
		t := &x.tables[i]
		if t.kind == testIn {
			dst = t.collectValue(dst, canonical(readValue(property, t.key)), property)
		} else if text, ok := property(t.key); ok && t.kind == testProperty {
			dst = t.collectText(dst, text, property)
		} else if ok {
			dst = t.collectValues(dst, text, property)
		}
	}
	return appendHolding(dst, x.rest, property)
}

// collectValue collects the bucket of a canonical value.
func (t *table) collectValue(dst []int32, v value, property func(string) (string, bool)) []int32 {
	if v.Kind == wire.ScalarText {
		return t.collectText(dst, v.Text, property)
	}
	if isNatural(v) {
		if position, ok := t.naturals.get(numberText(v.Bits)); ok {
			return append(dst, position)
		}
	}
	return t.buckets.get(v).collect(dst, property)
}

// collectValues collects the bucket of each of the values that JoinValues has joined in text.
func (t *table) collectValues(dst []int32, text string, property func(string) (string, bool)) []int32 {
	for v := range strings.SplitSeq(text, "\n") {
		dst = t.collectText(dst, unescapeValue(v), property)
	}
	return dst
}

// collectText collects the bucket of a text.
func (t *table) collectText(dst []int32, text string, property func(string) (string, bool)) []int32 {
	if position, ok := t.texts.get(text); ok {
		return append(dst, position)
	}
	return t.buckets.texts[text].collect(dst, property)
}

func (b *bucket) collect(dst []int32, property func(string) (string, bool)) []int32 {
	if b == nil {
		return dst
	}
	if b.finer != nil {
		dst = b.finer.collect(dst, property)
	}
	return appendHolding(dst, b.candidates, property)
}

func appendHolding(dst []int32, candidates []candidate, property func(string) (string, bool)) []int32 {
	for _, c := range candidates {
		if c.check == nil || c.check.Match(property) {
			dst = append(dst, c.position)
		}
	}
	return dst
}
