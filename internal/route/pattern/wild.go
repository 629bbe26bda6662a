package pattern

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// The kinds of wildcard.
const (
	wildAny  = '*' // any run of bytes
	wildSeg  = '%' // any run without a slash
	wildSeg1 = '+' // a run of at least one byte without a slash (topics)
)

// wild is a pattern as literals with wildcards between: lits[0] kinds[0] lits[1] … lits[k].
//
// Invariant: len(lits) == len(kinds)+1.
type wild struct {
	lits   []string
	kinds  []byte
	minLen int // the least length of a match
	// first is the index of the literal before the first "*", if segment wildcards precede that
	// literal. Otherwise it is 0.
	first       int
	leadSlashes int // the number of slashes in lits[1:first]
}

// bindFirst sets first and leadSlashes.
func (w *wild) bindFirst() {
	n := max(bytes.IndexByte(w.kinds, wildAny), 0)
	w.first = n
	w.leadSlashes = 0
	for i := 1; i < n; i++ {
		w.leadSlashes += strings.Count(w.lits[i], "/")
	}
}

// firstEnd returns the greatest offset in s at which the literal before the first "*" can end.
// There is such a bound because the text before that literal has a fixed number of slashes.
func (w *wild) firstEnd(s string, floor int) int {
	at := floor
	for range w.leadSlashes + 1 {
		n := strings.IndexByte(s[at:], '/')
		if n < 0 {
			return len(s)
		}
		at += n + 1
	}
	return at - 1 + len(w.lits[w.first])
}

// maxRescans limits the slashes in the literals between two "*", and so how often a match reads one
// byte of the address. Without it, the time for a match would grow with the product of the
// pattern's length and the address's length.
const maxRescans = 32

// check refuses a pattern that would take too long to match. A run of literals and segment
// wildcards between two "*" can start at any segment, and each attempt reads as many segments as
// the run has. A run before the first "*" or after the last has a fixed place.
func (w *wild) check() error {
	slashes := 0
	segments := false
	floating := false
	for i, kind := range w.kinds {
		slashes += strings.Count(w.lits[i], "/")
		if kind != wildAny {
			segments = true
			continue
		}
		if floating && segments && slashes > maxRescans {
			return &refusal.Error{
				What:  fmt.Sprintf("the pattern has %d slashes, and segment wildcards, between two wildcards that take slashes", slashes),
				Where: "pattern", Hint: fmt.Sprintf("at most %d can be matched in linear time", maxRescans),
			}
		}
		slashes = 0
		segments = false
		floating = true
	}
	return nil
}

// match reports whether s matches. If pos is not nil it must have len(lits) elements, and receives
// the start of each literal: wildcard i matched s[pos[i]+len(lits[i]):pos[i+1]].
//
// Wildcards are greedy, from the left. Valid placements of the literals form a lattice: taking the
// rightmost of two placements for every literal is valid too. The greedy result is therefore the
// greatest placement, which match finds from the right by putting each literal as far right as it
// goes. It backtracks only to the last "*", because moving a literal left within a segment gains
// nothing for the segment wildcard before it. Time is linear; see maxRescans.
func (w *wild) match(s string, pos []int) bool {
	k := len(w.kinds)
	if len(s) < w.minLen || !strings.HasPrefix(s, w.lits[0]) || !strings.HasSuffix(s, w.lits[k]) {
		return false
	}
	floor := len(w.lits[0])      // only the first literal begins before this offset
	e := len(s) - len(w.lits[k]) // the gap of wildcard i ends here
	if pos != nil {
		pos[0] = 0
		pos[k] = e
	}
	switch {
	case k == 0:
		return len(s) == floor
	case k == 1: // the common case
		gap := s[floor:e]
		return w.kinds[0] == wildAny || (strings.IndexByte(gap, '/') < 0 && (gap != "" || w.kinds[0] == wildSeg))
	}
	slashes := slashFinder{text: s, floor: floor, at: len(s)}
	// star is the literal to backtrack to, or 0 if there is none. starAt is its offset.
	star := 0
	starAt := 0
	for i := k - 1; ; i-- {
		if i == w.first && i > 0 {
			e = min(e, w.firstEnd(s, floor))
		}
		p := w.place(&slashes, i, e)
		if p < 0 {
			// Backtracking helps neither a literal next to a star nor the run before the first star.
			if w.kinds[i] == wildAny || star == 0 || star == w.first {
				return false
			}
			// Another offset in the same segment would fail too, so move to the previous segment.
			slash := slashes.before(starAt)
			if slash < floor {
				return false
			}
			i = star
			e = min(slash+len(w.lits[star]), starAt+len(w.lits[star])-1)
			p = w.place(&slashes, i, e)
			if p < 0 {
				return false
			}
		}
		if pos != nil {
			pos[i] = p
		}
		if i == 0 {
			return true
		}
		if w.kinds[i] == wildAny {
			star = i
			starAt = p
		}
		e = p
	}
}

// place returns the rightmost offset of literal i at which wildcard i fills the gap up to e, or -1.
func (w *wild) place(c *slashFinder, i, e int) int {
	lit := w.lits[i]
	// the literal lies in s[lo:hi]
	lo := c.floor
	hi := e
	if w.kinds[i] != wildAny {
		if w.kinds[i] == wildSeg1 {
			hi--
		}
		slash := c.before(e)
		if own := strings.LastIndexByte(lit, '/'); own >= 0 && i > 0 {
			// The literal's last slash must be the last slash before e.
			p := slash - own
			if p < lo || p+len(lit) > hi || c.text[p:p+len(lit)] != lit {
				return -1
			}
			return p
		}
		lo = slash + 1
		if i == 0 && lo > c.floor {
			return -1
		}
	}
	switch {
	case hi < lo:
		return -1
	case i == 0:
		return 0
	}
	p := strings.LastIndex(c.text[lo:hi], lit)
	if p < 0 {
		return -1
	}
	return lo + p
}

// slashFinder finds the last slash before an offset. While the offsets decrease, it reads each byte
// once.
type slashFinder struct {
	text  string
	floor int
	at    int // there is no slash in text[at+1:end]
	end   int
}

// before returns the offset of the last slash in s[floor:e], or floor-1 if there is none.
func (c *slashFinder) before(e int) int {
	if e <= c.at || e > c.end {
		c.at = c.floor - 1
		c.end = e
		if e > c.floor {
			c.at += 1 + strings.LastIndexByte(c.text[c.floor:e], '/')
		}
	}
	return c.at
}
