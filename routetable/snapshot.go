package routetable

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Snapshot is an immutable view of the table. All lookups for one message should use the same one.
type Snapshot struct {
	generation   uint64
	revision     uint64
	match        MatchMode
	dynamicHosts bool // captures may supply whole hosts in every route
	follows      bool // the table is a mirror; see state_mirror.go

	chunks  []chunk              // the memory of the records
	slots   persistent.RefArray  // the ref of each slot's record; 0 if the slot is free
	order   persistent.OrderTree // routes in table order
	index   index.Index          // routes by pattern
	whens   int                  // the number of routes with a predicate
	links   linkSummary
	marks   map[string]string
	objects map[string]string // the texts of the objects, keyed by name
	recent  recentChanges
	caches  *caches // shared by the table's snapshots; nil while the snapshot is being built

	emptied *emptied // shared by the table's snapshots

	// lastRehearsal owns the newest pages if a rehearsal has made the snapshot. A further rehearsal must copy those too.
	lastRehearsal persistent.Owner

	unlinked string        // the address for which link routes are left out, or empty; see WithoutLinkRoutesFor
	passed   []passedRoute // nil unless this is a view; see Behind

	scanned *atomic.Int64 // counts the records that searches by pattern read; only tests set it
}

// Generation returns the number of changes to the table, including changes of learned routes.
//
// It serves the router itself.
func (s *Snapshot) Generation() uint64 { return s.generation }

// Revision returns the number of changes to the configured routes, the objects and the match mode.
func (s *Snapshot) Revision() uint64 { return s.revision }

// Match returns the match mode for plain names.
func (s *Snapshot) Match() MatchMode { return s.match }

// Len returns the number of routes.
func (s *Snapshot) Len() int { return s.order.Len() }

// HasWhen reports whether any route has a predicate, so that a lookup needs the message's properties.
//
// It serves the router itself.
func (s *Snapshot) HasWhen() bool { return s.whens > 0 }

// Mark returns the value that Author.Marks last set for a name.
//
// It serves the router itself.
func (s *Snapshot) Mark(name string) (value string, ok bool) {
	value, ok = s.marks[name]
	return value, ok
}

// Origins counts the routes by their origins.
//
// It serves the router itself.
func (s *Snapshot) Origins() map[string]int {
	n := map[string]int{}
	// Adjacent routes usually have the same origin, so each run of them is counted at once.
	origin := ""
	run := 0
	endRun := func() {
		if run > 0 {
			n[strings.Clone(origin)] += run
		}
	}
	s.records(func(rec record) bool {
		if o := rec.origin(); o != origin {
			endRun()
			origin = o
			run = 0
		}
		run++
		return true
	})
	endRun()
	return n
}

// Routes yields the routes in table order. Each is decoded on demand, in about a microsecond.
func (s *Snapshot) Routes() iter.Seq[*Route] { return s.RoutesFrom(0) }

// RoutesFrom yields the routes in table order, starting at position n. The first route has position
// 0.
//
// It serves the router itself.
func (s *Snapshot) RoutesFrom(n int) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		s.order.Each(n, func(k persistent.OrderKey) bool { return yield(decodeRecord(s.record(k.Slot), 0)) })
	}
}

// Where selects the routes for whose pattern and origin takes returns true. It returns their
// number, and a function that yields them in table order, starting at the i-th. It reads every
// route, in about 50 ns each, and decodes only the routes that it yields.
//
// It serves the router itself.
func (s *Snapshot) Where(takes func(pattern, origin string) bool) (n int, from func(i int) iter.Seq[*Route]) {
	s.records(func(rec record) bool {
		if takes(rec.pattern(), rec.origin()) {
			n++
		}
		return true
	})
	return n, func(i int) iter.Seq[*Route] {
		return func(yield func(*Route) bool) {
			left := i
			s.records(func(rec record) bool {
				if !takes(rec.pattern(), rec.origin()) {
					return true
				}
				left--
				if left >= 0 {
					return true
				}
				return yield(decodeRecord(rec, 0))
			})
		}
	}
}

// records yields the records in table order.
func (s *Snapshot) records(yield func(record) bool) {
	s.order.Each(0, func(k persistent.OrderKey) bool { return yield(s.record(k.Slot)) })
}

// Row returns the route with the id, or nil.
//
// It serves the router itself.
func (s *Snapshot) Row(id uint64) *Route {
	if rec := s.record(slotOf(id)); rec != nil && rec.id() == id {
		return s.routeOf(slotOf(id))
	}
	return nil
}

// Position returns the position of a route in the table, counted from 0.
//
// It serves the router itself.
func (s *Snapshot) Position(r *Route) int { return s.order.Rank(r.orderKey()) }

// Find returns the route with a pattern and an address that an edit by origin would act on, or nil.
// Among configured routes the origin does not matter. Addresses are compared in normalised form.
//
// It serves the router itself.
func (s *Snapshot) Find(pattern, address, origin string) *Route {
	normal := key(address)
	if r := s.find(pattern, normal, origin); r != nil || !s.HasStandbyRoutes() {
		return r
	}
	return s.find(pattern, keyFor(ModeLinkStandby, normal), origin)
}

// Named returns the first route whose Name is name, or nil. It reads every route, in about 50 ns
// each.
//
// It serves the router itself.
func (s *Snapshot) Named(name string) *Route {
	var found *Route
	s.records(func(rec record) bool {
		if bytes.Contains(rec.tail(), unsafe.Slice(unsafe.StringData(name), len(name))) {
			if r := s.routeOf(rec.slot()); r.Name == name {
				found = r
			}
		}
		return found == nil
	})
	return found
}

// record returns the record of a slot, or nil.
func (s *Snapshot) record(slot uint32) record {
	if int(slot) >= s.slots.Len() {
		return nil
	}
	ref := *s.slots.At(int(slot))
	if ref == 0 {
		return nil
	}
	return recordAt(s.chunks, ref)
}

// recordsOf calls yield with the records of the routes of a pattern, in no order.
func (s *Snapshot) recordsOf(text string, yield func(record) bool) {
	s.recordsOfKind(textKind(text), text, yield)
}

// recordsOfKind is recordsOf for a caller that knows the textKind of the pattern.
func (s *Snapshot) recordsOfKind(kind index.Kind, text string, yield func(record) bool) {
	for _, w := range s.index.Slots(kind, text) {
		if s.scanned != nil {
			s.scanned.Add(1)
		}
		rec := s.record(uint32(w))
		// Another pattern that matches this text literally has the same index.Exact key, so the record's own
		// pattern decides.
		if rec != nil && rec.pattern() == text && (rec.flags()&recWild != 0) == (kind == index.Text) && !yield(rec) {
			return
		}
	}
}

// recordsOfOrigin is recordsOf for the routes of one learned origin.
func (s *Snapshot) recordsOfOrigin(origin, text string, yield func(record) bool) {
	words := s.index.Slots(index.Origin, origin)
	if len(words) > manyRoutes {
		s.recordsOf(text, yield)
		return
	}
	for _, w := range words {
		if rec := s.record(uint32(w)); rec != nil && rec.origin() == origin && rec.pattern() == text && !yield(rec) {
			return
		}
	}
}

// hasPattern reports whether any route has the pattern.
func (s *Snapshot) hasPattern(text string) bool {
	has := false
	s.recordsOf(text, func(record) bool { has = true; return false })
	return has
}

// RowsOf returns the routes of a pattern in table order, and reads no other route. ok is false if
// there are more than most.
//
// It serves the router itself.
func (s *Snapshot) RowsOf(pattern string, most int) (routes []*Route, ok bool) {
	n := 0
	s.recordsOf(pattern, func(record) bool { n++; return n <= most })
	if n > most {
		return nil, false
	}
	return s.routesOf(pattern), true
}

// routesOf returns the routes of a pattern, in table order.
func (s *Snapshot) routesOf(text string) []*Route {
	var routes []*Route
	s.recordsOf(text, func(rec record) bool { routes = append(routes, s.routeOf(rec.slot())); return true })
	slices.SortFunc(routes, compareRoutes)
	return routes
}

// firstOf returns the first route of a pattern that satisfies is, or nil.
func (s *Snapshot) firstOf(text string, is func(record) bool) *Route {
	var first record
	s.recordsOf(text, func(rec record) bool {
		if (first == nil || rec.before(first)) && is(rec) {
			first = rec
		}
		return true
	})
	if first == nil {
		return nil
	}
	return s.routeOf(first.slot())
}

// find is Find for a normalised address. For a learned origin it searches the origin's routes, which
// are usually few, while a pattern may have thousands.
func (s *Snapshot) find(text, key, origin string) *Route {
	var found *Route
	hash := keyHash32(key)
	routes := func(yield func(record) bool) { s.recordsOf(text, yield) }
	if Learned(origin) {
		routes = func(yield func(record) bool) { s.recordsOfOrigin(origin, text, yield) }
	}
	routes(func(rec record) bool {
		if rec.keyHash() != hash {
			return true
		}
		if !s.reaches(origin, rec.origin()) {
			return true
		}
		if r := s.routeOf(rec.slot()); r.compiled.key == key {
			found = r
		}
		return found == nil
	})
	return found
}

// fitting yields the routes whose pattern fits addr, whatever their predicates, in no order. A
// route may be yielded more than once. It tries every candidate, so it suits diagnosis but not the
// routing of messages.
func (s *Snapshot) fitting(addr string) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		if len(addr) > MaxTextBytes {
			return
		}
		var p index.Probes
		s.index.Find(&p, addr, index.Hash(addr))
		for _, slot := range p.Expand(&s.index) {
			if rec := s.record(slot); rec == nil || !mayFit(rec, addr) {
				continue
			}
			if r := s.routeOf(slot); r.compiled.pattern.Fits(addr) && !yield(r) {
				return
			}
		}
	}
}

// RoutesFor returns the routes whose pattern fits addr, whatever their predicates, in table order.
//
// It serves the router itself.
func (s *Snapshot) RoutesFor(addr string) []*Route {
	return sortRoutes(slices.Collect(s.fitting(addr)))
}

// hasRouteFor reports whether the pattern of any route fits addr.
func (s *Snapshot) hasRouteFor(addr string) bool {
	renamings := s.renamingsOf(addr)
	for r := range s.fitting(addr) {
		if !r.isStandby() && !s.isSpent(r, renamings) {
			return true
		}
	}
	return false
}

// sortRoutes sorts routes in table order and removes duplicates, in place. A route is found once for
// each of its forms that fits, and again after a filter's false positive.
func sortRoutes(routes []*Route) []*Route {
	slices.SortFunc(routes, compareRoutes)
	return slices.CompactFunc(routes, func(a, b *Route) bool { return a.ID == b.ID })
}

// ChangedSince reports whether the lookup of addr may have changed since an earlier generation. False
// positives are possible.
//
// A caller that caches results stores their generation, and asks this at each use for every name that
// it looked up. It costs a few nanoseconds for each change since.
//
// It serves the router itself.
func (s *Snapshot) ChangedSince(generation uint64, addr string) bool {
	return generation != s.generation && s.recent.touches(generation, s.generation, addr, index.Hash(addr))
}

// OfOrigin returns the routes of a learned origin, in table order. An origin that ends with a slash
// selects all origins with that prefix.
//
// It serves the router itself.
func (s *Snapshot) OfOrigin(origin string) []*Route {
	var routes []*Route
	for _, w := range s.index.Slots(index.Origin, origin) {
		rec := s.record(uint32(w))
		if rec == nil {
			continue
		}
		if o := rec.origin(); o == origin || (strings.HasSuffix(origin, "/") && strings.HasPrefix(o, origin)) {
			routes = append(routes, s.routeOf(rec.slot()))
		}
	}
	slices.SortFunc(routes, compareRoutes)
	return routes
}

// mayFit reports whether a record may fit addr.
func mayFit(rec record, addr string) bool {
	if rec.flags()&recWild == 0 {
		return rec.pattern() == addr
	}
	return pattern.MayMatch(rec.pattern(), addr)
}
