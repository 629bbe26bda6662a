package routetable

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"slices"
	"sort"
	"unsafe"

	"github.com/fingerpost/fingerpost/routetable/internal/ascending"
)

// Difference describes a configured route that is in only one of two tables, or whose columns,
// origin or place differ between them.
//
// A route is identified by its pattern and address. A change of address therefore appears as one
// removed route and one added route.
type Difference struct {
	// Before is the route in the first table. It is nil if only the second table has the route.
	Before *Route
	// After is the route in the second table. It is nil if only the first table has the route.
	After *Route
	// Moved reports that only the route's place among the other routes differs.
	Moved bool
}

// Diff lists the differences between two tables.
type Diff struct {
	// Rows lists the routes that differ, in the order of the second table. A removed route keeps
	// its old position among the unchanged routes.
	Rows []Difference
	// Match holds the match modes of the first and the second table.
	Match [2]MatchMode
	// MatchDiffer reports whether the match modes differ.
	MatchDiffer bool
	// Objects lists the objects that differ, sorted by name.
	Objects []ObjectChange
}

// Empty reports whether there is no difference.
func (d *Diff) Empty() bool { return len(d.Rows)+len(d.Objects) == 0 && !d.MatchDiffer }

// WriteText writes the diff for people to read, with one route in the arrow form on each line. If
// mask is true, it hides the credentials in addresses.
//
//	match: all -> first
//	- PATTERN --> ADDRESS ; COLUMN=VALUE    gone, or as it was
//	+ PATTERN --> ADDRESS ; COLUMN=VALUE    new, or as it is
//	> PATTERN --> ADDRESS ; COLUMN=VALUE    in another place
//	- object NAME                           gone, or as it was
//	+ object NAME                           new, or as it is
func (d *Diff) WriteText(w io.Writer, mask bool) error {
	b := bufio.NewWriter(w)
	if d.MatchDiffer {
		b.WriteString("match: " + d.Match[0].String() + " -> " + d.Match[1].String() + "\n")
	}
	line := func(sign string, r *Route) {
		shown := *r
		if mask {
			shown.Address = MaskUserinfo(r.Address)
		}
		b.WriteString(sign + " " + arrowText(&shown, 0))
		if r.Origin != "" && r.Origin != OriginOperator {
			b.WriteString("  " + clean(fromPrefix+r.Origin))
		}
		b.WriteByte('\n')
	}
	for _, r := range d.Rows {
		if r.Moved {
			line(">", r.After)
			continue
		}
		if r.Before != nil {
			line("-", r.Before)
		}
		if r.After != nil {
			line("+", r.After)
		}
	}
	for _, o := range d.Objects {
		if o.Before != "" {
			b.WriteString("- object " + clean(o.Name) + "\n")
		}
		if o.After != "" {
			b.WriteString("+ object " + clean(o.Name) + "\n")
		}
	}
	return b.Flush()
}

// PackedDiff is a [Diff] that decodes its routes on demand, and needs a tenth of the memory of a
// Diff.
//
// It serves the router itself.
type PackedDiff struct {
	// Match, MatchDiffer and Objects are as in [Diff].
	Match       [2]MatchMode
	MatchDiffer bool
	Objects     []ObjectChange

	pairs  []*pair
	isLoad bool // the second table is a file, and loading it would not change origins
}

// Len returns the number of routes that differ.
func (d *PackedDiff) Len() int { return len(d.pairs) }

// At returns difference i, which is Rows[i] of the equivalent [Diff].
func (d *PackedDiff) At(i int) Difference {
	p := d.pairs[i]
	x := Difference{Before: p.before.decode(p.first), After: p.after.decode(p.second), Moved: p.isSame}
	if d.isLoad && x.After != nil {
		x.After.Origin = OriginOperator
		if x.Before != nil {
			x.After.Origin = x.Before.Origin
		}
	}
	return x
}

// DeleteFunc removes the differences for which del returns true.
func (d *PackedDiff) DeleteFunc(del func(Difference) bool) {
	kept := 0
	for i, p := range d.pairs {
		if !del(d.At(i)) {
			d.pairs[kept] = p
			kept++
		}
	}
	d.pairs = d.pairs[:kept]
}

// unpack returns the difference with all its routes. d may be nil.
func (d *PackedDiff) unpack() *Diff {
	if d == nil {
		return nil
	}
	whole := &Diff{Match: d.Match, MatchDiffer: d.MatchDiffer, Objects: d.Objects}
	for i := range d.pairs {
		whole.Rows = append(whole.Rows, d.At(i))
	}
	return whole
}

// Diff compares the configured routes and the objects of the revisions a and b. Either may be the
// later one. The current revision is always available. For a revision that the history does not
// reach, the error is a *RefusedError that says how far back the history goes.
func (t *Table) Diff(a, b uint64) (*Diff, error) {
	d, err := t.PackedDiff(a, b)
	return d.unpack(), err
}

// PackedDiff is [Table.Diff] for tables of any size.
//
// It serves the router itself.
func (t *Table) PackedDiff(a, b uint64) (*PackedDiff, error) {
	t.mu.Lock()
	s := t.snapshot.Load()
	toA, err := t.history.since(s, a)
	toB, errB := t.history.since(s, b)
	t.mu.Unlock()
	if err == nil {
		err = errB
	}
	if err != nil {
		return nil, err
	}
	return s.between(s.before(toA), s.before(toB)), nil
}

// DiffFile returns what loading f in replace mode would change in the configured routes. It ignores
// routes with the origin [OriginCluster]. It returns an error if a load would refuse one of the
// file's routes.
//
// It serves the router itself.
func (s *Snapshot) DiffFile(f *File) (*Diff, error) {
	d, err := s.PackedDiffFile(f)
	return d.unpack(), err
}

// PackedDiffFile is [Snapshot.DiffFile] for tables of any size.
//
// It serves the router itself.
func (s *Snapshot) PackedDiffFile(f *File) (*PackedDiff, error) {
	e := newEdit(new(Table), s)
	routes := RouteList{records: f.distinct}
	if f.distinct == nil {
		var err error
		if routes, err = e.distinctRoutes(f.Routes); err != nil {
			return nil, err
		}
	}
	// inFile is the index of each slot's route in the file, plus 1.
	inFile := make([]int32, s.slots.Len())
	var added []int32
	for i := range routes.Len() {
		if rec := routes.findIn(&e.finder, i, OriginOperator); rec != nil {
			inFile[rec.slot()] = int32(i + 1)
		} else {
			added = append(added, int32(i))
		}
	}
	c := comparison{match: [2]MatchMode{s.match, f.Match}, pairs: make([]pair, 0, s.Len()+len(added)), isLoad: true}
	for _, i := range added {
		c.add(placed{}, placed{routes.records[i], int64(i)})
	}
	for rec := range s.records {
		if origin := rec.origin(); !Configured(origin) || origin == OriginCluster {
			continue
		}
		var after placed
		if i := inFile[rec.slot()] - 1; i >= 0 {
			after = placed{routes.records[i], int64(i)}
		}
		c.add(placed{rec, rec.pos()}, after)
	}
	return c.diff(), nil
}

// distinctRoutes checks and packs routes. If several have the same pattern and address, it keeps
// the first.
func (e *edit) distinctRoutes(routes []Route) (RouteList, error) {
	var distinct []record
	seen := map[routeKey]bool{}
	for i := range routes {
		r := new(Route)
		if err := e.loadRoute(r, &routes[i], OriginOperator, nil); err != nil {
			return RouteList{}, err
		}
		if k := (routeKey{r.Pattern, r.compiled.key}); !seen[k] {
			seen[k] = true
			distinct = append(distinct, appendRecord(nil, r))
		}
	}
	return RouteList{records: distinct}, nil
}

// sameRoute reports whether two versions of a route are equal, apart from their positions.
func sameRoute(a, b *Route) bool {
	return a.Address == b.Address && a.Origin == b.Origin && sameColumns(a, b)
}

// between compares two past revisions of the snapshot.
func (s *Snapshot) between(a, b *past) *PackedDiff {
	c := comparison{match: [2]MatchMode{a.match, b.match}, oneNumbering: len(a.shifts) == len(b.shifts)}
	c.pairs = make([]pair, 0, max(len(a.routes), len(b.routes)))
	f := newFinder(s)
	moved := !c.oneNumbering
	add := func(k routeKey) {
		present := f.findNormal(k.pattern, k.key, OriginOperator)
		was := a.route(k, present)
		is := b.route(k, present)
		if was.rec != nil || is.rec != nil {
			c.add(was, is)
			moved = moved || (was.rec != nil && is.rec != nil && was.pos != is.pos)
		}
	}
	for k := range a.routes {
		add(k)
	}
	for k := range b.routes {
		if !a.differsAt(k) {
			add(k)
		}
	}
	// A route may have changed its position relative to other routes.
	if moved && len(c.pairs) > 0 {
		c.pairs = slices.Grow(c.pairs, max(0, s.Len()-len(c.pairs)))
		for rec := range s.records {
			if k := (routeKey{rec.pattern(), rec.key()}); Configured(rec.origin()) && !a.differsAt(k) && !b.differsAt(k) {
				c.add(a.route(k, rec), b.route(k, rec))
			}
		}
	}
	d := c.diff()
	d.Objects = s.objectsBetween(a, b)
	return d
}

// spot is a route's place in a table: its order column and its position within that order.
type spot struct {
	order int
	pos   int64
}

func (s spot) compare(o spot) int {
	if s.order != o.order {
		return cmp.Compare(int64(s.order), int64(o.order))
	}
	return cmp.Compare(s.pos, o.pos)
}

// placed is a route with the position that it has in some table. rec is nil if that table lacks it.
type placed struct {
	rec record
	pos int64
}

// recordRef points to a record, or is nil, and needs a third of the space of a slice. The record's
// first four bytes give its size.
type recordRef struct{ first *byte }

// decode returns the uncompiled route with the position of at. It returns nil for a nil ref.
func (ref recordRef) decode(at spot) *Route {
	if ref.first == nil {
		return nil
	}
	r := new(Route)
	size := binary.LittleEndian.Uint32(unsafe.Slice(ref.first, 4))
	record(unsafe.Slice(ref.first, size)).decode(r)
	r.pos = at.pos
	return r
}

// pair holds the versions of one route in two tables. A comparison has a pair for every route, so
// the type is kept small.
type pair struct {
	before, after recordRef
	first, second spot
	index         int // lets a caller of longestRun identify the pair

	kept   int32 // the number of unmoved routes that come before this route
	isSame bool  // the route is in both, and differs at most in its place
	stay   bool  // the route is the same and has not moved
}

func (p *pair) isGone() bool { return p.after.first == nil }

// comparison holds the working state for computing a Diff of two tables.
type comparison struct {
	match        [2]MatchMode
	pairs        []pair
	oneNumbering bool // spots of both tables can be compared with each other
	isLoad       bool // see PackedDiff

	before, after Route // scratch
}

func (c *comparison) add(before, after placed) {
	var p pair
	if before.rec != nil {
		p.before = recordRef{&before.rec[0]}
		p.first = spot{before.rec.order(), before.pos}
	}
	if after.rec != nil {
		p.after = recordRef{&after.rec[0]}
		p.second = spot{after.rec.order(), after.pos}
	}
	if before.rec != nil && after.rec != nil {
		before.rec.decode(&c.before)
		after.rec.decode(&c.after)
		if c.isLoad {
			c.after.Origin = c.before.Origin
		}
		p.isSame = sameRoute(&c.before, &c.after)
	}
	c.pairs = append(c.pairs, p)
}

// diff finds the fewest routes that have to move, and puts the differences in order.
func (c *comparison) diff() *PackedDiff {
	// Sort the unchanged routes in the order of the first table. The longest subsequence that has
	// the same order in the second table counts as unmoved.
	same := make([]*pair, 0, len(c.pairs))
	for i := range c.pairs {
		if p := &c.pairs[i]; p.isSame {
			same = append(same, p)
		}
	}
	slices.SortFunc(same, func(x, y *pair) int { return x.first.compare(y.first) })
	stay := longestRun(same)
	for _, p := range stay {
		p.stay = true
	}
	differing := same[:0]
	for i := range c.pairs {
		p := &c.pairs[i]
		if p.stay {
			continue
		}
		// The spots of the unmoved routes ascend in both tables.
		p.kept = int32(sort.Search(len(stay), func(i int) bool {
			if p.isGone() {
				return stay[i].first.compare(p.first) > 0
			}
			return stay[i].second.compare(p.second) > 0
		}))
		differing = append(differing, p)
	}
	slices.SortFunc(differing, c.order)
	return &PackedDiff{Match: c.match, MatchDiffer: c.match[0] != c.match[1], pairs: differing, isLoad: c.isLoad}
}

// order compares two differences for sorting. A removed route keeps its old position among the
// unmoved routes.
func (c *comparison) order(x, y *pair) int {
	if x.kept != y.kept {
		return cmp.Compare(int64(x.kept), int64(y.kept))
	}
	xGone := x.isGone()
	yGone := y.isGone()
	if xGone == yGone {
		if xGone {
			return x.first.compare(y.first)
		}
		return x.second.compare(y.second)
	}
	if c.oneNumbering {
		at := func(p *pair, gone bool) spot {
			if gone {
				return p.first
			}
			return p.second
		}
		if o := at(x, xGone).compare(at(y, yGone)); o != 0 {
			return o
		}
	}
	if xGone {
		return -1
	}
	return 1
}

// longestRun returns the longest subsequence of pairs in which the second spots ascend.
func longestRun(pairs []*pair) []*pair {
	return ascending.LongestRun(pairs, func(a, b *pair) int { return a.second.compare(b.second) })
}
