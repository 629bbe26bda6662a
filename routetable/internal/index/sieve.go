package index

import (
	"math/bits"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Sieve selects among at most 64 wildcard patterns. For each segment position it has the set of routes
// that accept a given segment there, as a bit mask. The intersection of the sets of an address holds
// the candidates.
type Sieve struct {
	// sized holds the routes that accept an address with a given number of segments. The last
	// element covers all larger numbers.
	sized [sieveLevels + 2]routeSet
	// open holds, for each position from the start, the routes that accept any segment there.
	open     [sieveLevels]routeSet
	openEnd  [sieveEnds]routeSet // the same by position from the end
	ends     routeSet            // the routes that require a segment at a position from the end
	segments []segmentRoutes     // open addressing; a power of two in size, half empty
}

// routeSet has a bit for each wildcard route.
type routeSet uint64

// segmentRoutes holds the routes that require one segment at one position, by its hashAt. Segments
// whose hashes collide share an entry, which is safe because every candidate is matched.
type segmentRoutes struct {
	hash   uint64
	routes routeSet // 0 in an empty entry
}

const (
	sieveLevels = 8 // indexed segments from the start
	sieveEnds   = 2 // indexed segments from the end, after a wildcard that matches slashes
)

// NewSieve returns the sieve of the patterns of some routes.
func NewSieve(patterns []*pattern.Pattern) (c Sieve) {
	var segs []segmentRoutes
	for bit, p := range patterns {
		for i := range p.Forms {
			segs = c.addForm(segs, &p.Forms[i], 1<<bit)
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
	return c
}

// addForm adds a form of the route that has bit to the sets, and appends the segments that the form
// requires.
func (c *Sieve) addForm(segs []segmentRoutes, form *pattern.Form, bit routeSet) []segmentRoutes {
	var path segments
	path.read(form)
	least := len(path.before())
	most := len(path.before())
	if path.deep {
		least += len(path.after()) + 1
		most = len(c.sized)
	}
	if path.long {
		least = 0
		most = len(c.sized)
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

// Candidates returns the patterns that may fit addr: bit i is pattern i.
func (c *Sieve) Candidates(addr string) uint64 {
	set := ^routeSet(0)
	// n counts the segments that have been read, and previous is the last of them.
	n := 0
	previous := ""
	rest := addr
	for end := strings.IndexByte(rest, '/'); end >= 0; end = strings.IndexByte(rest, '/') {
		previous = rest[:end]
		rest = rest[end+1:]
		if n < sieveLevels {
			set &= c.open[n] | c.accepting(hashAt(previous, n))
		}
		n++
	}
	if n < sieveLevels {
		set &= c.open[n] | c.accepting(hashAt(rest, n))
	}
	set &= c.sized[min(n+1, len(c.sized)-1)]
	if set&c.ends == 0 {
		return uint64(set)
	}
	set &= c.openEnd[0] | c.accepting(hashAt(rest, -1))
	if n > 0 {
		set &= c.openEnd[1] | c.accepting(hashAt(previous, -2))
	}
	return uint64(set)
}

// accepting returns the routes that require the segment with a hash.
func (c *Sieve) accepting(hash uint64) routeSet {
	for at := hash; ; at++ {
		e := &c.segments[at&uint64(len(c.segments)-1)]
		if e.hash == hash || e.routes == 0 {
			return e.routes
		}
	}
}
