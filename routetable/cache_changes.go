package routetable

import (
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// recentChanges lists the patterns that the latest edits changed, so that an edit invalidates only
// the cached results that it may affect. The list is append-only: snapshots share it, and each has
// its own length.
type recentChanges struct {
	list  []recentChange // ascending by generation
	start uint64         // list has all changes after this generation
}

type recentChange struct {
	generation uint64
	hash       uint64           // the address's hash, if the pattern is literal
	pattern    *pattern.Pattern // nil if the pattern is literal
}

// The list is cut to keepRecent entries when it would exceed maxRecent. A result that is more than
// maxReplay entries old is looked up again. An edit of more than maxRecentPatterns patterns
// invalidates all results.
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
		i--
		if len(c.list)-i > maxReplay {
			return nil, false
		}
	}
	return c.list[i:], true
}

// touches reports whether a change between the generations from and to may affect the lookup of addr.
func (c *recentChanges) touches(from, to uint64, addr string, hash uint64) bool {
	changes, known := c.since(from)
	if !known || to < from {
		return true
	}
	for i := range changes {
		if ch := &changes[i]; (ch.pattern == nil && ch.hash == hash) || (ch.pattern != nil && ch.pattern.Fits(addr)) {
			return true
		}
	}
	return false
}

// hasPattern reports whether one of the changes may affect a route with the pattern p.
func hasPattern(changes []recentChange, p *pattern.Pattern) bool {
	want := changeOf(p)
	for i := range changes {
		if ch := &changes[i]; ch.hash == want.hash && (ch.pattern == nil || ch.pattern.Text == p.Text) {
			return true
		}
	}
	return false
}

// changeOf returns the entry for a change of p, without its generation.
func changeOf(p *pattern.Pattern) recentChange {
	if p.IsLiteral() {
		return recentChange{hash: index.Hash(p.Literals[0])}
	}
	return recentChange{pattern: p}
}

// with returns c extended by the patterns that the given generation changed. If patterns is nil,
// everything counts as changed.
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
