package predicate

import (
	"slices"
	"strings"
)

// Index finds the predicates of a list that hold for a message. A predicate that needs a property to
// equal a literal is filed under that literal, so each such property costs one lookup however many
// predicates test it. An Index is immutable.
type Index struct {
	tables []table
	rest   []candidate // the predicates that are filed nowhere
}

// table holds the predicates that are filed under the values of one property.
type table struct {
	source
	buckets valueMap[[]candidate]
}

// source is a property and the way in which it is read: testIn, testProperty or testValues.
type source struct {
	kind testKind
	key  string
}

// candidate is a predicate that may hold.
type candidate struct {
	position int32
	check    *When // nil if the predicate is known to hold
}

// equality says that a property has a value, which is canonical.
type equality struct {
	source
	value value
}

// guard is a list of equalities of which one holds whenever a predicate does.
type guard struct {
	equalities []equality // nil if the predicate has no guard
	cost       int        // how often the predicates of the index name these equalities
	sufficient bool       // the predicate holds whenever one of them does
}

// NewIndex indexes a list of predicates. A nil predicate always holds.
func NewIndex(list []*When) *Index {
	uses := map[equality]int{}
	for _, w := range list {
		for i := 0; w != nil && i < len(w.code); i++ {
			for _, e := range w.code[i].equalities() {
				uses[e]++
			}
		}
	}
	x, tables := &Index{}, map[source]int{}
	for i, w := range list {
		c, g := candidate{int32(i), w}, guard{}
		if w != nil {
			g = w.root.guard(false, uses)
		}
		if g.equalities == nil {
			x.rest = append(x.rest, c)
		} else if g.sufficient {
			c.check = nil
		}
		for _, e := range g.equalities {
			at, ok := tables[e.source]
			if !ok {
				at, tables[e.source] = len(x.tables), len(x.tables)
				x.tables = append(x.tables, table{source: e.source})
			}
			buckets := &x.tables[at].buckets
			if bucket := buckets.get(e.value); len(bucket) == 0 || bucket[len(bucket)-1] != c {
				buckets.put(e.value, append(bucket, c))
			}
		}
	}
	return x
}

// equalities returns the equalities of which one holds exactly when t does, or nil.
func (t *test) equalities() (list []equality) {
	switch from := (source{t.kind, t.key}); {
	case t.kind == testIn:
		for _, literal := range t.condition.literals {
			list = append(list, equality{from, canonical(literal)})
		}
	case (t.kind == testProperty || t.kind == testValues) && t.re == nil:
		list = append(list, equality{from, textValue(t.value)})
	}
	return list
}

// guard returns the guard of n, or of its negation. Among conjuncts it chooses the one whose
// equalities the fewest other predicates share.
func (n *expr) guard(negated bool, uses map[equality]int) (g guard) {
	switch {
	case n.kind == 'p':
		if !negated {
			g.equalities, g.sufficient = n.test.equalities(), true
		}
		for _, e := range g.equalities {
			g.cost += uses[e]
		}
	case n.kind == '!':
		return n.operands[0].guard(!negated, uses)
	case (n.kind == '&') != negated:
		for _, operand := range n.operands {
			if one := operand.guard(negated, uses); one.equalities != nil && (g.equalities == nil || one.cost < g.cost) {
				g = one
			}
		}
		g.sufficient = g.sufficient && len(n.operands) == 1
	default:
		g.sufficient = true
		for _, operand := range n.operands {
			one := operand.guard(negated, uses)
			if one.equalities == nil {
				return guard{}
			}
			g = guard{append(g.equalities, one.equalities...), g.cost + one.cost, g.sufficient && one.sufficient}
		}
	}
	return g
}

// Append appends the positions of the predicates that hold, in ascending order. It allocates nothing
// while dst has capacity.
func (x *Index) Append(dst []int32, property func(string) (string, bool)) []int32 {
	start := len(dst)
	for i := range x.tables {
		dst = x.tables[i].append(dst, property)
	}
	dst = appendHolding(dst, x.rest, property)
	if found := dst[start:]; len(found) > 1 {
		slices.Sort(found)
		dst = dst[:start+len(slices.Compact(found))]
	}
	return dst
}

func (t *table) append(dst []int32, property func(string) (string, bool)) []int32 {
	if t.kind == testIn {
		return appendHolding(dst, t.buckets.get(readValue(property, t.key)), property)
	}
	text, ok := property(t.key)
	if !ok {
		return dst
	}
	if t.kind == testProperty {
		return appendHolding(dst, t.buckets.texts[text], property)
	}
	for v := range strings.SplitSeq(text, "\n") {
		dst = appendHolding(dst, t.buckets.texts[unescapeValue(v)], property)
	}
	return dst
}

func appendHolding(dst []int32, candidates []candidate, property func(string) (string, bool)) []int32 {
	for _, c := range candidates {
		if c.check == nil || c.check.Match(property) {
			dst = append(dst, c.position)
		}
	}
	return dst
}
