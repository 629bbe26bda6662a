package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// A Matcher finds the routes that apply to a message, without a cache of addresses. [Matcher.Match]
// does not allocate. The zero value works. Only one goroutine may use it at a time.
//
// Predicates, and patterns with escapes or with glob syntax other than stars, are compiled at their
// first use. That allocates; the table then caches them.
//
// It serves the router itself.
type Matcher struct {
	matched Matched
	hits    []hit     // the routes that apply, unordered and possibly with duplicates
	always  []*family // families whose routes without a predicate also apply
	fitting fitting

	// Buffers of the search.
	probes  index.Probes
	pattern pattern.Pattern // the pattern of a record that is not in the route cache
	scratch pattern.Scratch
	holding []int32
	touch   uint32 // accumulates the bytes that are loaded only to prefetch them

	// Buffers of the result.
	found  []*Route
	drafts []draftGroup

	sideCopies []*Route // the spent routes that still get a copy: see appendSideCopies
}

// hit is a route that applies.
type hit struct {
	key uint64 // see Matched.Keys

	// The first of these fields that is set identifies the route.
	route  *Route
	member *member // dereferenced only when needed, since it is rarely in the CPU cache
	slot   uint32
}

// Matched identifies the routes that apply to a message. Two names with equal Keys and Mode get the
// same groups from [Snapshot.LookupInto], except for the addresses of routes with captures.
//
// It serves the router itself.
type Matched struct {
	// Keys lists the routes whose pattern fits and whose predicate holds, including fallback and
	// optional routes, in a deterministic order. In all snapshots of one table, equal keys mean the
	// same route with the same columns and the same place among the others. If a pattern has many
	// routes, one key may represent all of its routes without a predicate, and a route's key may
	// change when other routes are edited. A name that a route skips as renamed has a further key, which
	// represents no route.
	Keys []uint64
	// Mode distinguishes the match modes under which equal Keys would give different groups. Its
	// values are meant only for comparison.
	Mode uint8
	// Tested is set if a route whose pattern fits has a predicate.
	Tested bool
	// Plain is set if a route in Keys has a pattern that fits only this name.
	Plain bool
	// Selective describes the routes that are not optional, whose pattern fits and that have a
	// predicate, whether it holds or not.
	Selective Selective
}

// Selective is a set of kinds of routes with a predicate.
//
// It serves the router itself.
type Selective uint8

// The kinds of routes with a predicate.
const (
	// SelectiveCopy is a receiver's route (origin link:… or member:…) with PickAll.
	SelectiveCopy Selective = 1 << iota
	// SelectiveCompeting is a receiver's route with any other pick.
	SelectiveCompeting
	// SelectiveOther is a route with any other origin.
	SelectiveOther
)

// selective returns the kind of a route that has a predicate, or 0 if the route is optional.
func (r *Route) selective() Selective {
	switch {
	case r.Optional:
		return 0
	case !r.isReceivers():
		return SelectiveOther
	case r.Pick == PickAll:
		return SelectiveCopy
	}
	return SelectiveCompeting
}

// Match finds the routes of s that apply to a message for name. If property is nil, no predicate
// holds. The result is valid until the next call of m. Match retains neither name nor property.
func (m *Matcher) Match(s *Snapshot, name string, property func(string) (string, bool)) *Matched {
	out := &m.matched
	f := &m.fitting
	if f.isFor(s, name) {
		m.hits = m.hits[:f.hits]
		out.Keys = out.Keys[:0]
		out.Plain = f.plain
	} else {
		m.findFitting(s, name, index.Hash(name))
		out.Mode = s.matchedMode(name)
		f.keepFor(s, name, len(m.hits), out.Plain)
	}
	m.testPredicates(name, property)
	for _, h := range m.hits {
		out.Keys = append(out.Keys, h.key)
	}
	for _, f := range m.always {
		out.Keys = append(out.Keys, f.alwaysKey)
	}
	for _, x := range f.renamings {
		out.Keys = append(out.Keys, ^x.key)
	}
	if len(out.Keys) > 1 {
		slices.Sort(out.Keys)
		out.Keys = slices.Compact(out.Keys)
	}
	return out
}

// Repeats reports whether Match would return the same result as in its latest call. It costs less
// than Match. It always reports false for a name without predicates. The latest result of Match
// must not be read afterwards.
func (m *Matcher) Repeats(s *Snapshot, name string, property func(string) (string, bool)) bool {
	if !m.fitting.isFor(s, name) {
		return false
	}
	n := len(m.hits)
	m.testPredicates(name, property)
	before := m.hits[m.fitting.hits:n]
	now := m.hits[n:]
	m.hits = m.hits[:n]
	if len(before) != len(now) {
		return false
	}
	for i := range now {
		if now[i].key != before[i].key {
			return false
		}
	}
	return true
}

// Prefetch warms the CPU cache for a later call of Match with another message and the same name as
// in the latest call. It reports whether that name has enough predicates to make it worth
// prefetching for several messages before matching them. It changes no result.
func (m *Matcher) Prefetch(property func(string) (string, bool)) (pays bool) {
	for _, f := range m.fitting.families {
		pays = (f.base != nil && f.base.index.Prefetch(property)) || pays
	}
	return pays
}

// find sets hits, always and the flags of matched for an address whose hash is given.
func (m *Matcher) find(s *Snapshot, addr string, hash uint64, property func(string) (string, bool)) {
	m.findFitting(s, addr, hash)
	m.testPredicates(addr, property)
}

// findFitting finds the routes whose pattern fits an address. Routes without a predicate go to
// m.hits, and the others to m.fitting.
func (m *Matcher) findFitting(s *Snapshot, addr string, hash uint64) {
	m.matched = Matched{Keys: m.matched.Keys[:0]}
	m.hits = m.hits[:0]
	m.fitting.reset()
	if len(addr) > MaxTextBytes {
		return
	}
	if c := s.compact(); c != nil {
		m.found = c.find(m.found[:0], addr, hash)
		for _, r := range m.found {
			m.noteRoute(r, addr)
		}
		return
	}
	p := &m.probes
	s.index.Find(p, addr, hash)
	if len(p.Crowded) > 0 && !s.isPublished() {
		p.Expand(&s.index)
	}
	for slots := range slices.Chunk(p.Slots, sideBySide) {
		m.trySlots(s, slots, addr)
	}
	for _, key := range p.Crowded {
		for _, f := range s.crowd(key).families {
			if f.pattern.Fits(addr) {
				m.fitting.families = append(m.fitting.families, f)
				m.fitting.renamings = f.forms.appendFirst(m.fitting.renamings, addr)
			}
		}
	}
}

// noteRoute notes a route whose pattern fits addr.
func (m *Matcher) noteRoute(r *Route, addr string) {
	if r.form != nil && r.form.Fits(addr) {
		m.fitting.renamings = append(m.fitting.renamings, renaming{r.Pattern, r.form, r.key})
	}
	if r.compiled.when != nil {
		m.fitting.routes = append(m.fitting.routes, r)
		m.matched.Tested = true
		m.matched.Selective |= r.selective()
	} else {
		m.takeRoute(r)
	}
}

// testPredicates tests the predicates of the routes in m.fitting, which fit addr, and records the routes
// that apply.
func (m *Matcher) testPredicates(addr string, ofMessage func(string) (string, bool)) {
	if len(m.always) > 0 {
		clear(m.always) // A family can be large, and its routes may be gone.
		m.always = m.always[:0]
	}
	property := forName(addr, ofMessage)
	for _, r := range m.fitting.routes {
		if property != nil && r.compiled.when.Match(property) {
			m.takeRoute(r)
		}
	}
	for _, f := range m.fitting.families {
		m.takeFamily(f, property)
	}
}

// forName returns the properties that a predicate reads when a name is matched. There "to" is that name,
// since a message often has no such field, or one that its link or a route has replaced. An application
// property of that name still comes first, as it does for each standard property.
func forName(name string, property func(string) (string, bool)) func(string) (string, bool) {
	if property == nil {
		return nil
	}
	return func(key string) (string, bool) {
		if key != "to" {
			return property(key)
		}
		if own, ok := property(wire.TypedPrefix + "to"); ok && own != wire.EncodedNull {
			return property(key)
		}
		return name, true
	}
}

// sideBySide is the number of records that are fetched from memory in parallel.
const sideBySide = 8

// trySlots tests up to sideBySide routes, and records the routes that fit. It prefetches all
// records before it reads any, so that their cache misses overlap.
func (m *Matcher) trySlots(s *Snapshot, slots []uint32, addr string) {
	var refs [sideBySide]uint64
	for i, slot := range slots {
		if int(slot) < s.slots.Len() {
			refs[i] = *s.slots.At(int(slot))
		}
	}
	var routes [sideBySide]*Route
	cache := s.caches.routes.Load()
	for i, slot := range slots {
		if refs[i] == 0 {
			continue
		}
		routes[i] = cache.get(slot, recordKey(s.chunks, refs[i]))
		if routes[i] == nil {
			m.touch += prefetchRecord(s.chunks, refs[i])
		}
	}
	for i, slot := range slots {
		r := routes[i]
		if r == nil && refs[i] != 0 && !m.tryRecord(recordAt(s.chunks, refs[i]), recordKey(s.chunks, refs[i]), addr) {
			r = s.loadRoute(slot, refs[i])
		}
		if r != nil && r.fits(addr) {
			m.noteRoute(r, addr)
		}
	}
}

// prefetchRecord reads one byte from each CPU cache line of a typical record, and returns the sum
// of those bytes. It stays within the record, because an edit may be writing the next record. The
// processor predicts the branches, so the later loads need not wait for the size.
func prefetchRecord(chunks []chunk, ref uint64) (sum uint32) {
	const cacheLine = 64
	b := chunks[chunkOf(ref)].data[offsetOf(ref):]
	size := record(b).size()
	if size > cacheLine {
		sum += uint32(b[cacheLine])
	}
	if size > 2*cacheLine {
		sum += uint32(b[2*cacheLine])
	}
	return sum
}

// tryRecord tests a route without decoding it, and records a hit if it applies. It reports false if
// the route must be decoded to decide.
func (m *Matcher) tryRecord(rec record, key uint64, addr string) (decided bool) {
	var fits, literal bool
	switch text := rec.pattern(); {
	case rec.flags()&recWild == 0:
		fits = text == addr
		literal = true
	case m.pattern.Text == text || m.scratch.Compile(&m.pattern, text):
		fits = m.pattern.Fits(addr)
		literal = m.pattern.IsLiteral()
	default:
		return !pattern.MayMatch(text, addr)
	}
	if fits && rec.flags()&recWhen != 0 {
		return false
	}
	if fits && !literal {
		if head, isName := nameHead(rec.address()); isName && strings.HasPrefix(addr, head) {
			return false // The address may have the form of the route's results.
		}
	}
	if fits {
		m.hits = append(m.hits, hit{key: key, slot: rec.slot()})
		m.matched.Plain = m.matched.Plain || literal
	}
	return true
}

// takeRoute records a hit for a route that applies.
func (m *Matcher) takeRoute(r *Route) {
	m.hits = append(m.hits, hit{key: r.key, route: r})
	m.matched.Plain = m.matched.Plain || r.plain || r.compiled.pattern.IsLiteral()
}

// takeFamily records the routes of a family that apply. The family's pattern must fit.
func (m *Matcher) takeFamily(f *family, property func(string) (string, bool)) {
	before := len(m.hits)
	if len(f.always) > 0 {
		m.always = append(m.always, f)
	}
	if f.base != nil {
		m.matched.Tested = true
		m.matched.Selective |= f.selective
		m.takeHolding(f.base, f.gone, property)
		m.takeHolding(f.recent, nil, property)
	}
	if (len(f.always) > 0 || len(m.hits) > before) && f.pattern.IsLiteral() {
		m.matched.Plain = true
	}
}

// takeHolding records the routes of a set whose predicates hold, except routes that are marked in
// gone.
func (m *Matcher) takeHolding(set *predicateSet, gone []bool, property func(string) (string, bool)) {
	if set == nil || property == nil {
		return
	}
	m.holding = set.index.Append(m.holding[:0], property)
	for _, i := range m.holding {
		if gone == nil || !gone[i] {
			m.hits = append(m.hits, hit{key: set.firstKey + uint64(i), member: &set.members[i]})
		}
	}
}

// sortedRoutes returns the routes that apply, in table order, without the spent ones. It decodes
// any route that is not in the route cache.
func (m *Matcher) sortedRoutes(s *Snapshot) []*Route {
	for _, f := range m.always {
		for i := range f.always {
			m.hits = append(m.hits, hit{key: f.always[i].key, slot: f.always[i].slot})
		}
	}
	routes := m.found[:0]
	for _, h := range m.hits {
		switch {
		case h.route != nil:
			routes = append(routes, h.route)
		case h.member != nil:
			routes = append(routes, s.routeOf(h.member.slot))
		default:
			routes = append(routes, s.routeOf(h.slot))
		}
	}
	m.found = routes
	routes = sortRoutes(routes)
	m.sideCopies = s.sideCopies(routes, m.fitting.renamings)
	return s.withoutSpent(routes, m.fitting.renamings)
}

// fitting holds the routes whose pattern fits an address, and whose predicates are still to be
// tested. It is kept between calls of Match, so the next message to the same address skips the
// pattern search.
type fitting struct {
	routes   []*Route
	families []*family

	renamings []renaming // see lookup_spent.go

	// These fields identify the lookup that produced the lists. table is nil if the lists must not
	// be reused.
	table      *caches
	generation uint64
	address    []byte

	hits  int  // the number of leading Matcher.hits that need no predicate test
	plain bool // Matched.Plain for those leading hits
}

func (f *fitting) reset() {
	f.renamings = f.renamings[:0]
	if len(f.routes)+len(f.families) > 0 {
		clear(f.routes)
		clear(f.families)
		f.routes = f.routes[:0]
		f.families = f.families[:0]
		f.table = nil
	}
}

// keepFor marks the lists as reusable for an address in s. It does nothing if there are no
// predicates, because reuse would save little.
func (f *fitting) keepFor(s *Snapshot, address string, hits int, plain bool) {
	if len(f.routes)+len(f.families) > 0 && s.isPublished() {
		f.table = s.caches
		f.generation = s.generation
		f.address = append(f.address[:0], address...)
		f.hits = hits
		f.plain = plain
	}
}

func (f *fitting) isFor(s *Snapshot, address string) bool {
	return f.table != nil && f.table == s.caches && f.generation == s.generation && string(f.address) == address
}
