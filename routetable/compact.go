package routetable

import (
	"math/bits"
	"strings"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable/internal/pattern"
)

// compact is a second index, for small tables. For each segment position it has the set of wildcard
// routes that accept a given segment there, as a bit mask. The intersection of the sets of an address
// holds the candidates. Without it, a router runs about 12 % more instructions for a message that
// takes a wildcard route.
//
// It is built from a whole snapshot, after compactAfter lookups. A snapshot with more than 64
// wildcard routes has none, and neither has one with a crowd.
type compact struct {
	generation uint64
	lookups    atomic.Int32 // counted until the index is built
	built      atomic.Bool

	exact    []exactRoute                // by address hash; open addressing, a power of two in size, half empty
	wild     []*Route                    // by bit, in table order
	sized    [compactLevels + 2]routeSet // by the number of segments; the last is for more
	open     [compactLevels]routeSet     // by position from the start: the routes that accept any segment there
	openEnd  [compactEnds]routeSet       // the same by position from the end
	ends     routeSet                    // the routes that require a segment at a position from the end
	segments []segmentRoutes             // open addressing, as exact
}

// routeSet has a bit for each wildcard route.
type routeSet uint64

// exactRoute is a route with the hash of an address that its pattern matches literally.
type exactRoute struct {
	hash  uint64
	route *Route // nil in an empty entry
}

// segmentRoutes holds the routes that require one segment at one position, by its hashAt. Segments
// whose hashes collide share an entry, which is safe because every candidate is matched.
type segmentRoutes struct {
	hash   uint64
	routes routeSet // 0 in an empty entry
}

// The limits of the compact index.
const (
	compactMaxRoutes = 256 // every edit discards the index, so building it must be cheap
	compactLevels    = 8   // indexed segments from the start
	compactEnds      = 2   // indexed segments from the end, after a wildcard that matches slashes
	compactTried     = 4   // so few wildcard routes are cheaper to try than to select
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
	var segs []segmentRoutes
	var routes []*Route
	s.records(func(rec record) bool { routes = append(routes, s.routeOf(rec.slot())); return true })
	perPattern := map[string]int{}
	for _, r := range routes {
		if perPattern[r.Pattern]++; perPattern[r.Pattern] > fewSlots {
			c.wild = nil
			return
		}
		for _, lit := range r.c.pattern.Literals {
			literals = append(literals, exactRoute{hashAddress(lit), r})
		}
		if len(r.c.pattern.Forms) == 0 {
			continue
		}
		if len(c.wild) == 64 {
			c.wild = nil
			return
		}
		bit := routeSet(1) << len(c.wild)
		c.wild = append(c.wild, r)
		for i := range r.c.pattern.Forms {
			segs = c.addForm(segs, &r.c.pattern.Forms[i], bit)
		}
	}
	c.segments = make([]segmentRoutes, 1<<bits.Len(uint(2*len(segs))))
	for _, one := range segs {
		at := int(one.hash) & (len(c.segments) - 1)
		for c.segments[at].routes != 0 && c.segments[at].hash != one.hash {
			at = (at + 1) & (len(c.segments) - 1)
		}
		c.segments[at].hash = one.hash
		c.segments[at].routes |= one.routes
	}
	c.exact = make([]exactRoute, 1<<bits.Len(uint(2*len(literals))))
	for _, one := range literals {
		at := int(one.hash) & (len(c.exact) - 1)
		for c.exact[at].route != nil {
			at = (at + 1) & (len(c.exact) - 1)
		}
		c.exact[at] = one
	}
}

// addForm adds a form of the route that has bit to the sets, and appends the segments that the form
// requires.
func (c *compact) addForm(segs []segmentRoutes, form *pattern.Form, bit routeSet) []segmentRoutes {
	var path segments
	path.read(form)
	least, most := len(path.before()), len(path.before())
	if path.deep {
		least, most = least+len(path.after())+1, len(c.sized)
	}
	if path.long {
		least, most = 0, len(c.sized)
	}
	for n := range c.sized {
		if n >= min(least, len(c.sized)-1) && n <= most {
			c.sized[n] |= bit
		}
	}
	for i := range c.open {
		if path.long || i >= len(path.before()) || path.before()[i].wild {
			c.open[i] |= bit
		} else {
			segs = append(segs, segmentRoutes{hashAt(path.before()[i].text, i), bit})
		}
	}
	for i := range c.openEnd {
		if last := len(path.after()) - 1 - i; path.long || last < 0 || path.after()[last].wild {
			c.openEnd[i] |= bit
		} else {
			segs = append(segs, segmentRoutes{hashAt(path.after()[last].text, ^i), bit})
			c.ends |= bit
		}
	}
	return segs
}

// hashAt returns the hash of a segment at a position, which is i from the start or -1-i from the end.
func hashAt(segment string, position int) uint64 { return hashSegment(segment) + uint64(position) }

// find appends the routes that fit addr, in no order and possibly more than once.
func (c *compact) find(dst []*Route, addr string, hash uint64) []*Route {
	for at := int(hash); ; at++ {
		e := &c.exact[at&(len(c.exact)-1)]
		if e.route == nil {
			break
		}
		if e.hash == hash && (e.route.plain && e.route.group.Pattern == addr || !e.route.plain && e.route.c.pattern.Fits(addr)) {
			dst = append(dst, e.route)
		}
	}
	if len(c.wild) == 0 {
		return dst
	}
	set := routeSet(1)<<len(c.wild) - 1
	if len(c.wild) > compactTried {
		set = c.candidates(addr)
	}
	for ; set != 0; set &= set - 1 {
		r := c.wild[bits.TrailingZeros64(uint64(set))]
		if r.c.pattern.Fits(addr) {
			dst = append(dst, r)
		}
	}
	return dst
}

// candidates returns the wildcard routes that may fit addr.
func (c *compact) candidates(addr string) routeSet {
	set := ^routeSet(0)
	n, previous, rest := 0, "", addr // n segments are read; previous is the last of them
	for end := strings.IndexByte(rest, '/'); end >= 0; end = strings.IndexByte(rest, '/') {
		previous, rest = rest[:end], rest[end+1:]
		if n < compactLevels {
			set &= c.open[n] | c.accepting(hashAt(previous, n))
		}
		n++
	}
	if n < compactLevels {
		set &= c.open[n] | c.accepting(hashAt(rest, n))
	}
	if set &= c.sized[min(n+1, len(c.sized)-1)]; set&c.ends == 0 {
		return set
	}
	set &= c.openEnd[0] | c.accepting(hashAt(rest, -1))
	if n > 0 {
		set &= c.openEnd[1] | c.accepting(hashAt(previous, -2))
	}
	return set
}

// accepting returns the routes that require the segment with a hash.
func (c *compact) accepting(hash uint64) routeSet {
	for at := hash; ; at++ {
		e := &c.segments[at&uint64(len(c.segments)-1)]
		if e.hash == hash || e.routes == 0 {
			return e.routes
		}
	}
}
