package routetable

import (
	"math/bits"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// compact is a second index, for small tables: a hash table of the literal routes, and an index.Sieve
// of the others. Without it, a router runs about 12 % more instructions for a message that takes a
// wildcard route.
//
// It is built from a whole snapshot, after compactAfter lookups. It is not built for a snapshot
// that has more than 64 wildcard routes, or a crowd (see index_crowd.go).
type compact struct {
	generation uint64
	lookups    atomic.Int32 // counted until the index is built
	built      atomic.Bool

	// exact is a hash table keyed by address. It uses open addressing, its size is a power of two,
	// and it is half empty.
	exact []exactRoute
	wild  []*Route    // the wildcard routes in table order; wild[i] is bit i of the sieve's result
	sieve index.Sieve // selects candidates from wild
}

// exactRoute is a route with the hash of an address that its pattern matches literally.
type exactRoute struct {
	hash  uint64
	route *Route // nil in an empty entry
}

// The limits of the compact index.
const (
	compactMaxRoutes = 256 // every edit discards the index, so building it must be cheap
	compactTried     = 4   // up to this many wildcard routes, trying all is cheaper than the sieve
	compactAfter     = 16  // lookups before it is built, which spares a table that changes constantly
)

// compact returns the compact index of s, or nil if s is not suitable or has had too few lookups.
func (s *Snapshot) compact() *compact {
	if s.order.Len() > compactMaxRoutes || !s.isPublished() {
		return nil
	}
	c := s.caches.compact.Load()
	if c == nil || c.generation != s.generation {
		if c != nil && c.generation > s.generation {
			return nil
		}
		c = &compact{generation: s.generation}
		s.caches.compact.Store(c)
	}
	if !c.built.Load() {
		if c.lookups.Add(1) != compactAfter {
			return nil
		}
		c.build(s)
		c.built.Store(true)
	}
	if c.exact == nil {
		return nil
	}
	return c
}

// build builds the index, unless there are too many wildcard routes or too many routes of one
// pattern.
func (c *compact) build(s *Snapshot) {
	var literals []exactRoute
	var patterns []*pattern.Pattern
	var routes []*Route
	s.records(func(rec record) bool { routes = append(routes, s.routeOf(rec.slot())); return true })
	perPattern := map[string]int{}
	for _, r := range routes {
		perPattern[r.Pattern]++
		if perPattern[r.Pattern] > index.FewSlots {
			c.wild = nil
			return
		}
		for _, lit := range r.compiled.pattern.Literals {
			literals = append(literals, exactRoute{index.Hash(lit), r})
		}
		if len(r.compiled.pattern.Forms) == 0 {
			continue
		}
		if len(c.wild) == 64 {
			c.wild = nil
			return
		}
		c.wild = append(c.wild, r)
		patterns = append(patterns, r.compiled.pattern)
	}
	c.sieve = index.NewSieve(patterns)
	c.exact = make([]exactRoute, 1<<bits.Len(uint(2*len(literals))))
	for _, one := range literals {
		at := int(one.hash) & (len(c.exact) - 1)
		for c.exact[at].route != nil {
			at = (at + 1) & (len(c.exact) - 1)
		}
		c.exact[at] = one
	}
}

// find appends the routes that fit addr, in no order and possibly more than once.
func (c *compact) find(dst []*Route, addr string, hash uint64) []*Route {
	for at := int(hash); ; at++ {
		e := &c.exact[at&(len(c.exact)-1)]
		if e.route == nil {
			break
		}
		if e.hash == hash && e.route.fits(addr) {
			dst = append(dst, e.route)
		}
	}
	if len(c.wild) == 0 {
		return dst
	}
	set := uint64(1)<<len(c.wild) - 1
	if len(c.wild) > compactTried {
		set = c.sieve.Candidates(addr)
	}
	for ; set != 0; set &= set - 1 {
		r := c.wild[bits.TrailingZeros64(set)]
		if r.compiled.pattern.Fits(addr) {
			dst = append(dst, r)
		}
	}
	return dst
}
