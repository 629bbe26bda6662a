package routetable

import (
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/routetable/internal/pattern"
)

// caches are what lookups keep between them, shared by all snapshots of a table. They only save work: an entry is used where it is known
// to be what the snapshot says.
type caches struct {
	routes  atomic.Pointer[routeCache]
	matches atomic.Pointer[matchCache]
	compact atomic.Pointer[compact]
	crowds  crowdCache

	published atomic.Uint64 // the newest generation that readers have
	matchers  sync.Pool     // of *Matcher, for the lookups of Snapshot
}

// isPublished reports whether readers have s. A snapshot that only an edit has seen may still change
// or be given up, so what is cached by generation must not come from it.
func (s *Snapshot) isPublished() bool { return s.generation <= s.caches.published.Load() }

// prepareCaches is called just before s is published.
func (s *Snapshot) prepareCaches() {
	s.caches.growRouteCache(s.slots.Len())
	s.caches.crowds.noteEdit(s)
	s.caches.published.Store(s.generation)
}

// routeCache is routes made of their records, at the place that their slot gives: a table that fits has a place for each. What is in a place
// is told by the key of the record, which never changes.
type routeCache struct {
	tags   []atomic.Uint32 // of the keys of the routes, so that a route that is not there costs one look at a small array
	routes []atomic.Pointer[Route]
}

func newRouteCache(n int) *routeCache {
	return &routeCache{make([]atomic.Uint32, n), make([]atomic.Pointer[Route], n)}
}

// routeTag is what a place tells of the route in it.
func routeTag(key uint64) uint32 { return uint32(key*0x9e3779b97f4a7c15>>32) | 1 }

func (c *routeCache) get(slot uint32, key uint64) *Route {
	i := int(slot) & (len(c.routes) - 1)
	if c.tags[i].Load() != routeTag(key) {
		return nil
	}
	if r := c.routes[i].Load(); r != nil && r.key == key {
		return r
	}
	return nil
}

// put keeps the route, unless others are there and it is not its turn: of routes that are looked up once, most would only push others out.
func (c *routeCache) put(slot uint32, r *Route) {
	i := int(slot) & (len(c.routes) - 1)
	if len(c.routes) == maxRouteCache && c.tags[i].Load() != 0 && rand.Uint32()%4 != 0 {
		return
	}
	c.routes[i].Store(r)
	c.tags[i].Store(routeTag(r.key))
}

// Bounds of the caches, in entries.
const (
	minRouteCache = 1 << 8
	maxRouteCache = 1 << 14
	minMatchCache = 1 << 10
	maxMatchCache = 1 << 16
)

func newCaches() *caches {
	c := &caches{}
	c.matchers.New = func() any { return newMatcher() }
	c.routes.Store(newRouteCache(minRouteCache))
	c.matches.Store(newMatchCache(minMatchCache))
	return c
}

// growRouteCache makes the route cache fit a table of n slots.
func (c *caches) growRouteCache(n int) {
	have := len(c.routes.Load().routes)
	want := have
	for want < maxRouteCache && want < n {
		want *= 2
	}
	if want != have {
		c.routes.Store(newRouteCache(want))
	}
}

// routeOf returns the route of a slot that has one. It is shared.
func (s *Snapshot) routeOf(slot uint32) *Route { return s.loadRoute(slot, *s.slots.At(int(slot))) }

// loadRoute returns the route of a slot's ref. It is shared.
func (s *Snapshot) loadRoute(slot uint32, ref uint64) *Route {
	if r := s.cachedRoute(slot, ref); r != nil {
		return r
	}
	r := decodeRecord(recordAt(s.chunks, ref), recordKey(s.chunks, ref))
	s.caches.routes.Load().put(slot, r)
	return r
}

// peekRoute is routeOf for a route that goes: the cache does not take it up.
func (s *Snapshot) peekRoute(slot uint32) *Route {
	ref := *s.slots.At(int(slot))
	if r := s.cachedRoute(slot, ref); r != nil {
		return r
	}
	return decodeRecord(recordAt(s.chunks, ref), recordKey(s.chunks, ref))
}

// cachedRoute returns the route of a slot's ref if it is in the cache.
func (s *Snapshot) cachedRoute(slot uint32, ref uint64) *Route {
	return s.caches.routes.Load().get(slot, recordKey(s.chunks, ref))
}

// decodedRoute is a route with all that belongs to it, in one piece.
type decodedRoute struct {
	Route
	group   Group
	c       compiled
	pattern pattern.Pattern
	literal pattern.PlainStorage
	texts   [160]byte // of a usual record
}

// decodedWildRoute is a route whose pattern has wildcards.
type decodedWildRoute struct {
	decodedRoute
	storage pattern.WildStorage
}

// decodedGlobRoute is a route whose pattern is a glob.
type decodedGlobRoute struct {
	decodedRoute
	storage pattern.GlobStorage
}

// decodeRecord makes the route of a record. The route has its own copy of the texts, so that it does not keep a chunk alive.
func decodeRecord(rec record, key uint64) *Route {
	switch {
	case rec.flags()&recWild == 0:
		w := &decodedRoute{}
		ok := w.read(rec)
		w.pattern.CompilePlain(&w.literal, w.Pattern)
		return w.finish(key, ok)
	case strings.HasPrefix(rec.pattern(), pattern.GlobPrefix):
		if pattern.IsStars(rec.pattern()) {
			w := &decodedWildRoute{}
			if ok := w.read(rec); w.pattern.CompileStars(&w.storage, w.Pattern) {
				return w.finish(key, ok)
			}
		}
		w := &decodedGlobRoute{}
		ok := w.read(rec) && w.pattern.CompileGlob(&w.storage, w.Pattern) == nil
		return w.finish(key, ok)
	}
	w := &decodedWildRoute{}
	ok := w.read(rec)
	w.pattern.CompileWild(&w.storage, w.Pattern)
	return w.finish(key, ok)
}

// read fills the columns of the route from a copy of the record.
func (w *decodedRoute) read(rec record) (ok bool) {
	return append(record(w.texts[:0]), rec...).decode(&w.Route)
}

// finish compiles what is left, and returns the route. The pattern is there; ok tells whether all was well until now.
func (w *decodedRoute) finish(key uint64, ok bool) *Route {
	r, c := &w.Route, &w.c
	if !ok {
		w.pattern.Text = r.Pattern
	}
	if err := c.compile(r, &w.pattern); err != nil || !ok {
		// Only a record that was damaged in a way that its checksum does not tell: the route is there and leads nowhere.
		c.match[0], c.template, c.when = Match{Result: r.Address, Problem: "the row's record is damaged"}, &literalTemplate, nil
	}
	r.c = c
	r.key = key
	c.match[0].Route = r
	w.group = Group{Pattern: r.Pattern, Pick: r.Pick, Balance: r.Balance, HashKey: hashKey(r), Fallback: r.Fallback, Number: 1, Matches: c.match[:]}
	r.group, r.plain = &w.group, w.pattern.IsPlain()
	r.simple = c.template.literal && c.match[0].Problem == "" && !r.Optional && !r.Fallback && !w.pattern.Competes()
	return r
}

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

// recentChanges are the patterns that the last changes touched. It is append-only: snapshots share it, each up to its own end.
type recentChanges struct {
	list  []recentChange // ascending by generation
	start uint64         // changes after this generation are all in list
}

type recentChange struct {
	generation uint64
	hash       uint64           // of the one address that the pattern fits, or
	pattern    *pattern.Pattern // of what it fits
}

// Bounds: a change of more patterns than maxRecentPatterns counts as one of all; the list is cut to keepRecent when it is full.
const (
	maxRecent         = 2048
	keepRecent        = 1024
	maxReplay         = 512
	maxRecentPatterns = 64
)

// since returns the changes after a generation. known is false if they are too many or too old.
func (c *recentChanges) since(generation uint64) (changes []recentChange, known bool) {
	if generation < c.start {
		return nil, false
	}
	i := len(c.list)
	for i > 0 && c.list[i-1].generation > generation {
		if i--; len(c.list)-i > maxReplay {
			return nil, false
		}
	}
	return c.list[i:], true
}

// touches reports whether a change after from and up to to may have changed what addr finds.
func (c *recentChanges) touches(from, to uint64, addr string, hash uint64) bool {
	changes, known := c.since(from)
	if !known || to < from {
		return true
	}
	for i := range changes {
		if ch := &changes[i]; ch.pattern == nil && ch.hash == hash || ch.pattern != nil && ch.pattern.Fits(addr) {
			return true
		}
	}
	return false
}

// hasPattern reports whether one of the changes may be of a route with the pattern p.
func hasPattern(changes []recentChange, p *pattern.Pattern) bool {
	want := changeOf(p)
	for i := range changes {
		if ch := &changes[i]; ch.hash == want.hash && (ch.pattern == nil || ch.pattern.Text == p.Text) {
			return true
		}
	}
	return false
}

// changeOf returns the note of a change of a pattern, without its generation.
func changeOf(p *pattern.Pattern) recentChange {
	if p.IsLiteral() {
		return recentChange{hash: hashAddress(p.Literals[0])}
	}
	return recentChange{pattern: p}
}

// with returns the changes with those of one more generation. patterns nil is a change of everything.
func (c recentChanges) with(generation uint64, patterns []*pattern.Pattern) recentChanges {
	if patterns == nil {
		return recentChanges{start: generation}
	}
	if len(c.list)+len(patterns) > maxRecent {
		cut := len(c.list) - keepRecent
		if cut > 0 {
			c.start = c.list[cut-1].generation
			c.list = append(make([]recentChange, 0, maxRecent), c.list[cut:]...)
		}
	}
	for _, p := range patterns {
		ch := changeOf(p)
		ch.generation = generation
		c.list = append(c.list, ch)
	}
	return c
}
