package routetable

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// routeCache holds decoded routes, which saves decoding a record and compiling its pattern at each
// lookup. It is direct-mapped by slot, so a table of up to maxRouteCache slots has no collisions. An
// entry is identified by its record's key, and a record never changes.
type routeCache struct {
	// tags holds the tag of each route's key, so that a cache miss reads only this small array.
	tags   []atomic.Uint32
	routes []atomic.Pointer[Route]
}

func newRouteCache(n int) *routeCache {
	return &routeCache{make([]atomic.Uint32, n), make([]atomic.Pointer[Route], n)}
}

// routeTag returns the tag of a record's key. It is never 0, which marks an empty entry.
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

// put caches a route. In a cache of the largest size it replaces an entry only one time in four, so
// that routes which are used once rarely evict frequent ones.
func (c *routeCache) put(slot uint32, r *Route) {
	i := int(slot) & (len(c.routes) - 1)
	if len(c.routes) == maxRouteCache && c.tags[i].Load() != 0 && rand.Uint32()%4 != 0 {
		return
	}
	c.routes[i].Store(r)
	c.tags[i].Store(routeTag(r.key))
}

// growRouteCache replaces the route cache with an empty, larger one if a table of n slots needs it.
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

// routeOf returns the shared route of a slot that is in use.
func (s *Snapshot) routeOf(slot uint32) *Route { return s.loadRoute(slot, *s.slots.At(int(slot))) }

// loadRoute returns the shared route of a slot whose record is at ref. It decodes and caches the
// route if necessary.
func (s *Snapshot) loadRoute(slot uint32, ref uint64) *Route {
	if r := s.cachedRoute(slot, ref); r != nil {
		return r
	}
	r := decodeRecord(recordAt(s.chunks, ref), recordKey(s.chunks, ref))
	s.caches.routes.Load().put(slot, r)
	return r
}

// peekRoute is routeOf without filling the cache, for a route that is about to be removed.
func (s *Snapshot) peekRoute(slot uint32) *Route {
	ref := *s.slots.At(int(slot))
	if r := s.cachedRoute(slot, ref); r != nil {
		return r
	}
	return decodeRecord(recordAt(s.chunks, ref), recordKey(s.chunks, ref))
}

// cachedRoute returns the route of a slot whose record is at ref, or nil if it is not cached.
func (s *Snapshot) cachedRoute(slot uint32, ref uint64) *Route {
	return s.caches.routes.Load().get(slot, recordKey(s.chunks, ref))
}

// decodedRoute holds a route and what it points to, so that decoding costs one allocation.
type decodedRoute struct {
	Route
	group    Group
	compiled compiled
	pattern  pattern.Pattern
	literal  pattern.PlainStorage
	texts    [160]byte // holds the copy of a record of the usual size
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

// decodeRecord returns the route of a record. The route has its own copy of the texts, so that it
// does not keep a chunk alive.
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

// finish compiles the address and the predicate, and returns the route. The caller has compiled the
// pattern; ok is false if that compilation or the decoding failed.
func (w *decodedRoute) finish(key uint64, ok bool) *Route {
	r := &w.Route
	c := &w.compiled
	if !ok {
		w.pattern.Text = r.Pattern
	}
	if err := c.compile(r, &w.pattern); err != nil || !ok {
		// The record is damaged although its checksum was valid. The route stays, and leads nowhere.
		c.match[0] = Match{Result: r.Address, Problem: "the route's record is damaged"}
		c.template = &literalTemplate
		c.when = nil
	}
	r.compiled = c
	r.key = key
	c.match[0].Route = r
	w.group = Group{
		Pattern:  r.Pattern,
		Pick:     r.Pick,
		Balance:  r.Balance,
		HashKey:  hashKey(r),
		Fallback: r.Fallback,
		Number:   1,
		Matches:  c.match[:],
	}
	r.group = &w.group
	r.plain = w.pattern.IsPlain()
	r.barrier = r.findBarrier()
	r.form = r.findForm()
	r.simple = c.template.literal && c.match[0].Problem == "" && !r.Optional && !r.Fallback && r.Mode == ModeMessage && !w.pattern.Competes()
	return r
}
