package routetable

import (
	"sync"
	"sync/atomic"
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
