package routetable

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
)

// A crowd holds the routes under one index key when there are too many to try one by one. They are
// grouped by pattern, so a lookup matches each pattern once and then consults an index of that
// pattern's predicates. A crowd is immutable, except for the field until, which only increases.
type crowd struct {
	from  uint64        // the generation at which the crowd was built
	until atomic.Uint64 // the crowd is valid for from <= generation <= until
	// words is the multimap's own slice for the key. The multimap copies it on every change.
	words    []uint64
	families []*family
}

// family holds the routes of a crowd that have the same pattern.
type family struct {
	pattern   *pattern.Pattern
	always    []member // the routes without a predicate
	alwaysKey uint64   // represents all of always in Matched.Keys
	selective Selective
	forms     formIndex

	// The routes with a predicate are base - gone + recent. An edit of a large family then indexes
	// only the few recent routes again.
	base, recent *predicateSet
	gone         []bool // gone[i] is true if member i of base was removed; nil if none was
}

// member is a route of a family. Lists of members ascend by slot.
type member struct {
	key       uint64 // the key of the route's record
	when      *When
	form      *pattern.Pattern // see Route.form
	slot      uint32
	selective Selective
}

// predicateSet holds routes and an index of their predicates. A nil *predicateSet is empty.
type predicateSet struct {
	members  []member
	index    *predicate.Index
	firstKey uint64 // firstKey+i represents members[i] in Matched.Keys
}

func (c *crowdCache) newPredicateSet(members []member) *predicateSet {
	if len(members) == 0 {
		return nil
	}
	list := make([]*When, len(members))
	for i := range members {
		list[i] = members[i].when
	}
	return &predicateSet{members, predicate.NewIndex(list), c.newKeys(len(members))}
}

// newKeys returns the first of n consecutive keys for Matched.Keys. No record's key has the top bit.
func (c *crowdCache) newKeys(n int) uint64 { return 1<<63 | (c.usedKeys.Add(uint64(n)) - uint64(n)) }

func (p *predicateSet) list() []member {
	if p == nil {
		return nil
	}
	return p.members
}

// crowdCache holds the crowds that lookups have needed, by index key. It never holds more routes
// than the table had, and sweep drops the crowds that are removed or unused.
type crowdCache struct {
	entries  sync.Map // maps uint32 to *crowdEntry
	count    atomic.Int64
	compiled atomic.Int64  // routes added since the last sweep for unused crowds
	usedKeys atomic.Uint64 // the number of keys that newKeys has allocated

	// These fields are owned by the goroutine that publishes snapshots.
	edits  int // the number of edits since the last sweep for removed routes
	routes int // the number of routes in the table at the last edit
}

type crowdEntry struct {
	building sync.Mutex            // makes other goroutines wait for a crowd instead of building it too
	now      atomic.Pointer[crowd] // the newest
	before   atomic.Pointer[crowd] // the previous crowd, for readers of older snapshots
	used     atomic.Bool           // a lookup has used the crowd since the last sweep for unused crowds
}

// sweepAfter is the number of newly compiled routes after which unused crowds are dropped. So many
// routes with a predicate take some tens of megabytes.
const sweepAfter = 1 << 16

// crowd returns the crowd under a key that has more than index.FewSlots routes. s must be published.
func (s *Snapshot) crowd(key uint32) *crowd {
	cache := &s.caches.crowds
	v, ok := cache.entries.Load(key)
	if !ok {
		v, ok = cache.entries.LoadOrStore(key, &crowdEntry{})
		if !ok {
			cache.count.Add(1)
		}
	}
	e := v.(*crowdEntry)
	if !e.used.Load() {
		e.used.Store(true)
	}
	if c := e.find(s, key); c != nil {
		return c
	}
	e.building.Lock()
	defer e.building.Unlock()
	if c := e.find(s, key); c != nil {
		return c
	}
	old := e.now.Load()
	c := s.buildCrowd(key, old)
	switch {
	case old == nil:
		e.now.Store(c)
		if cache.compiled.Add(int64(len(c.words))) > sweepAfter {
			cache.compiled.Store(0)
			cache.sweep(func(_ uint32, e *crowdEntry) bool { return e.used.Swap(false) })
		}
	case old.from < c.from:
		e.before.Store(old)
		e.now.Store(c)
	default:
		e.before.Store(c)
	}
	return c
}

// find returns the version of the crowd that is valid for s, or nil.
func (e *crowdEntry) find(s *Snapshot, key uint32) *crowd {
	if c := e.now.Load(); c != nil && c.holds(s, key) {
		return c
	}
	if c := e.before.Load(); c != nil && c.holds(s, key) {
		return c
	}
	return nil
}

// holds reports whether c still describes the routes that s has under the key.
func (c *crowd) holds(s *Snapshot, key uint32) bool {
	until := c.until.Load()
	if s.generation <= until {
		return c.from <= s.generation
	}
	words := s.index.Crowd(key)
	changes, known := s.recent.since(until)
	if !known || len(words) != len(c.words) || &words[0] != &c.words[0] {
		return false
	}
	for _, f := range c.families {
		if hasPattern(changes, f.pattern) {
			return false
		}
	}
	c.until.CompareAndSwap(until, s.generation)
	return true
}

// sweep drops the entries for which keep returns false.
func (c *crowdCache) sweep(keep func(key uint32, e *crowdEntry) bool) {
	c.entries.Range(func(key, e any) bool {
		if !keep(key.(uint32), e.(*crowdEntry)) && c.entries.CompareAndDelete(key, e) {
			c.count.Add(-1)
		}
		return true
	})
}

// noteEdit drops the crowds that have lost half of their routes in s. It scans the crowds only
// after several edits or removals per crowd, so that the amortised cost of an edit is constant.
func (c *crowdCache) noteEdit(s *Snapshot) {
	c.edits += max(1, c.routes-s.Len())
	c.routes = s.Len()
	if c.edits < index.FewSlots*int(c.count.Load()) {
		return
	}
	c.edits = 0
	if c.count.Load() == 0 {
		return
	}
	c.sweep(func(key uint32, e *crowdEntry) bool {
		e.before.Store(nil)
		now := e.now.Load()
		return now == nil || len(s.index.Crowd(key)) > max(index.FewSlots, len(now.words)/2)
	})
}

// buildCrowd compiles the routes under a key. It reuses the unchanged parts of old, which may be
// nil.
func (s *Snapshot) buildCrowd(key uint32, old *crowd) *crowd {
	c := &crowd{from: s.generation, words: s.index.Crowd(key)}
	c.until.Store(s.generation)
	type run struct {
		text  string
		slots []uint32
	}
	var runs []*run
	var last *run
	byText := map[string]*run{}
	for _, w := range c.words {
		rec := s.record(uint32(w))
		if rec == nil {
			continue
		}
		if text := rec.pattern(); last == nil || last.text != text {
			last = byText[text]
			if last == nil {
				last = &run{text: text}
				byText[text] = last
				runs = append(runs, last)
			}
		}
		last.slots = append(last.slots, uint32(w))
	}
	known := map[string]*family{}
	if old != nil {
		for _, f := range old.families {
			known[f.pattern.Text] = f
		}
	}
	for _, r := range runs {
		was := known[r.text]
		if was == nil {
			p, _ := pattern.Recompile(strings.Clone(r.text)) // The table has checked the text.
			was = &family{pattern: p}
		}
		c.families = append(c.families, s.buildFamily(r.slots, was))
	}
	return c
}

// buildFamily compiles the routes of one pattern, whose slots must ascend. It reuses the unchanged
// parts of old.
func (s *Snapshot) buildFamily(slots []uint32, old *family) *family {
	f := &family{pattern: old.pattern, alwaysKey: old.alwaysKey, base: old.base, recent: old.recent}
	inBase := cursor{list: old.base.list()}
	inRecent := cursor{list: old.recent.list()}
	inAlways := cursor{list: old.always}
	gone := slices.Repeat([]bool{true}, len(inBase.list))
	kept := 0
	var recent []member
	for _, slot := range slots {
		ref := *s.slots.At(int(slot))
		m := member{key: recordKey(s.chunks, ref), slot: slot}
		isInBase := inBase.seek(m)
		switch {
		case isInBase:
			m = inBase.list[inBase.at]
		case inRecent.seek(m):
			m = inRecent.list[inRecent.at]
		case inAlways.seek(m):
			m = inAlways.list[inAlways.at]
		default:
			m.compile(recordAt(s.chunks, ref), f.pattern)
		}
		f.selective |= m.selective
		if m.form != nil {
			f.forms.add(renaming{f.pattern.Text, m.form, m.key})
		}
		switch {
		case isInBase:
			gone[inBase.at] = false
			kept++
		case m.when == nil:
			f.always = append(f.always, m)
		default:
			recent = append(recent, m)
		}
	}
	if !slices.Equal(f.always, old.always) {
		f.alwaysKey = s.caches.crowds.newKeys(1)
	}
	if kept < len(gone) {
		f.gone = gone
	}
	// The base is indexed again when the changes exceed 4√n, which balances the two costs.
	n := kept + len(recent)
	changed := len(gone) - kept + len(recent)
	switch {
	case (changed > 0 && n <= smallFamily) || changed*changed > 16*n:
		for i, m := range inBase.list {
			if !gone[i] {
				recent = append(recent, m)
			}
		}
		slices.SortFunc(recent, func(a, b member) int { return cmp.Compare(a.slot, b.slot) })
		f.base = s.caches.crowds.newPredicateSet(recent)
		f.recent = nil
		f.gone = nil
	case !slices.Equal(recent, inRecent.list):
		f.recent = s.caches.crowds.newPredicateSet(recent)
	}
	return f
}

// smallFamily is the number of predicates up to which a family is reindexed at every change, which
// takes about 0.1 ms.
const smallFamily = 128

// compile reads the predicate and the form of the member's record, and keeps nothing else of the
// route. A damaged record has neither, as in decode.
func (m *member) compile(rec record, p *pattern.Pattern) {
	if _, isName := nameHead(rec.address()); !isName && rec.flags()&recWhen == 0 {
		return
	}
	var r Route
	var c compiled
	// The copy avoids retaining the chunk.
	if !slices.Clone(rec).decode(&r) || c.compile(&r, p) != nil {
		return
	}
	r.compiled = &c
	m.form = r.findForm()
	if c.when != nil {
		m.when = c.when
		m.selective = r.selective()
	}
}

// cursor finds members in a sorted list. They must be sought in ascending order of slot.
type cursor struct {
	list []member
	at   int
}

// seek reports whether the list has the record of m, which is then list[at].
func (c *cursor) seek(m member) bool {
	for c.at < len(c.list) && c.list[c.at].slot < m.slot {
		c.at++
	}
	return c.at < len(c.list) && c.list[c.at].key == m.key
}
