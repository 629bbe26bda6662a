package routetable

import (
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// The limits on remembered patterns that have lost their routes. The oldest is forgotten first.
const (
	maxEmptied     = 10_000
	maxEmptiedWild = 256 // lower for wildcard patterns, because each must be tried
)

// Emptied describes a pattern whose last route has been removed.
//
// It serves the router itself.
type Emptied struct {
	// Pattern is the text of the pattern.
	Pattern string `json:"pattern"`
	// Revision is the table's revision after the removal.
	Revision uint64 `json:"revision"`
	// At is the time of the removal.
	At time.Time `json:"at"`

	wasLearned bool // the last route was a receiver's or a peer's, and not one that an operator wrote
}

// emptied remembers the patterns whose last route was removed. All snapshots of a table share it.
// When an address matches nothing, it distinguishes an address that never had a route from an
// address whose handler has gone. It is not persisted, and of the lookups only TargetDecides uses it.
type emptied struct {
	mu    sync.Mutex // a leaf lock: no other lock is taken while it is held
	names map[string]Emptied
	// order lists the entries of names, oldest first. An element that differs from its entry in
	// names, or has none, is stale.
	order []Emptied
	wild  []wildEmptied
}

type wildEmptied struct {
	Emptied
	pattern *pattern.Pattern
}

// Emptied reports whether addr, which matches no route, used to match some. It returns the most
// recently emptied pattern that fits addr. Optional routes and patterns that fit everything are not
// remembered.
//
// It serves the router itself.
func (s *Snapshot) Emptied(addr string) (e Emptied, ok bool) {
	m := s.emptied
	if m == nil || len(addr) > MaxTextBytes {
		return e, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok = m.names[addr]
	for i := len(m.wild) - 1; i >= 0; i-- {
		w := &m.wild[i]
		if (!ok || w.At.After(e.At)) && pattern.MayMatch(w.Pattern, addr) && w.pattern.Match(addr) {
			return w.Emptied, true
		}
	}
	return e, ok
}

// noteAdded forgets the patterns that have routes again. It is called after s, which includes c, is
// published, and noteRemoved before. So the current table always has either the route or its record.
func (m *emptied) noteAdded(s *Snapshot, c *Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.names)+len(m.wild) == 0 {
		return
	}
	for r := range c.Lists().Added.All() {
		if s.hasPattern(r.Pattern) { // A later change in s may have removed it again.
			m.forget(r)
		}
	}
}

// noteRemoved records the patterns that c left without routes. s must include c.
func (m *emptied) noteRemoved(s *Snapshot, c *Change) {
	l := c.Lists()
	if l.Removed.Len() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for i := max(0, l.Removed.Len()-maxEmptied); i < l.Removed.Len(); i++ {
		if r := l.Removed.compiled(i); wasHandler(r) && !s.hasPattern(r.Pattern) {
			m.forget(r)
			m.add(r, Emptied{r.Pattern, c.Revision, now.Round(0), Learned(r.Origin)})
		}
	}
}

// wasHandler reports whether a removed route shows that its addresses were once served. A tap does
// not. Neither does a catch-all, which also fits unintended addresses. The router's own names, such
// as reply addresses, are ignored because they come and go all the time.
func wasHandler(r *Route) bool {
	return !strings.HasPrefix(r.Pattern, "$") && !r.Optional && (r.compiled.pattern.IsLiteral() || !isCatchAll(r.Pattern))
}

// isCatchAll reports whether a wildcard pattern names nothing but a scheme: "*", "%/*", "event:req/*".
func isCatchAll(text string) bool {
	name := strings.TrimPrefix(text, pattern.GlobPrefix)
	if scheme, ok := address.ReservedScheme(name); ok {
		name = name[len(scheme)+1:]
		if scheme == "event" {
			name = strings.TrimPrefix(strings.TrimPrefix(name, "req/"), "res/")
		}
	}
	return strings.Trim(name, "*%?/.") == ""
}

func (m *emptied) forget(r *Route) {
	if pattern.IsPlain(r.Pattern) {
		delete(m.names, r.Pattern)
		return
	}
	for i := range m.wild {
		if m.wild[i].Pattern == r.Pattern {
			m.wild = append(m.wild[:i], m.wild[i+1:]...)
			return
		}
	}
}

func (m *emptied) add(r *Route, e Emptied) {
	e.Pattern = strings.Clone(e.Pattern) // The clone avoids retaining the record's chunk.
	if !r.compiled.pattern.IsPlain() {
		p, err := pattern.Recompile(e.Pattern)
		if err != nil {
			return
		}
		if len(m.wild) == maxEmptiedWild {
			m.wild = append(m.wild[:0], m.wild[1:]...)
		}
		m.wild = append(m.wild, wildEmptied{e, p})
		return
	}
	if m.names == nil {
		m.names = map[string]Emptied{}
	}
	m.names[e.Pattern] = e
	m.order = append(m.order, e)
	for len(m.names) > maxEmptied {
		if old := m.order[0]; m.names[old.Pattern] == old {
			delete(m.names, old.Pattern)
		}
		m.order = m.order[1:]
	}
	if len(m.order) > 2*maxEmptied {
		m.compact()
	}
}

// compact removes the stale elements from m.order.
func (m *emptied) compact() {
	kept := make([]Emptied, 0, len(m.names))
	for _, e := range m.order {
		if m.names[e.Pattern] == e {
			kept = append(kept, e)
		}
	}
	m.order = kept
}
