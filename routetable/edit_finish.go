package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// finish returns the next snapshot and the change that leads to it. If nothing changed, it returns
// base.
func (e *edit) finish() (*Snapshot, Change, error) {
	e.snapshot.index.Settle(e.owner)
	c := Change{Note: strings.Join(e.notes, "; "), Warnings: e.warn, MatchSet: e.snapshot.match != e.base.match, Objects: e.objectChanges()}
	configured := e.listTouched(&c) || c.MatchSet || len(c.Objects) > 0
	if !c.Changed() && len(c.moved) == 0 && !e.marked {
		c.Revision = e.base.revision
		c.Generation = e.base.generation
		return e.base, c, nil
	}
	s := e.snapshot
	// A table that mirrors another table cannot refuse a change. If its own routes then complete a
	// cycle, lookups stop at MaxDepth. If they would send a link to several hops, the first route
	// wins.
	if !e.mirrored {
		if err := e.checkCycles(c.Lists()); err != nil {
			return nil, Change{}, err
		}
		if err := s.checkFanOut(c.Lists()); err != nil {
			return nil, Change{}, err
		}
	}
	c.ranksModes = s.ranksModes(c.Lists())
	if err := s.checkObjects(); len(c.Objects) > 0 && err != nil {
		return nil, Change{}, err
	}
	s.generation++
	if configured && !s.follows {
		s.revision++
	}
	c.Revision = s.revision
	c.Generation = s.generation
	s.recent = s.recent.with(s.generation, e.patterns(&c))
	return s, c, nil
}

// listTouched fills the lists of c, and reports whether a configured route is in them.
func (e *edit) listTouched(c *Change) (configured bool) {
	if e.packed {
		return e.listPacked(c)
	}
	c.Added = make([]*Route, 0, len(e.fresh))
	for i, v := range e.versions {
		was := v.was
		now := v.now
		switch {
		case was == nil && now == nil:
			continue
		case was == nil:
			c.Added = append(c.Added, now)
		case now == nil:
			c.Removed = append(c.Removed, was)
		case v.haveSameContent() && !e.isMoved(was.ID):
			e.noteStayed(c, e.recordOf(e.touched[i].ref), e.snapshot.record(slotOf(now.ID)))
			continue
		default:
			c.Updated = append(c.Updated, now)
			c.Before = append(c.Before, was)
		}
		if was != nil {
			configured = configured || Configured(was.Origin)
		} else {
			configured = configured || Configured(now.Origin)
		}
	}
	return configured
}

// noteStayed records a route that the edit touched without changing more than its position.
func (e *edit) noteStayed(c *Change, was, now record) {
	if was.pos() != now.pos() {
		c.moved = append(c.moved, now)
	}
	if Configured(now.origin()) {
		e.stayed = append(e.stayed, stayed{now.order(), was.pos(), now.pos()})
	}
}

// patterns returns the patterns that a change affects. It returns nil if the change affects too
// many patterns, or all.
func (e *edit) patterns(c *Change) []*pattern.Pattern {
	if c.MatchSet || c.packed != nil || len(c.Added)+len(c.Removed)+len(c.Updated) > maxRecentPatterns {
		return nil
	}
	list := make([]*pattern.Pattern, 0, 4)
	for _, routes := range [...][]*Route{c.Added, c.Removed, c.Updated} {
		for _, r := range routes {
			if !slices.ContainsFunc(list, func(p *pattern.Pattern) bool { return p.Text == r.Pattern }) {
				list = append(list, r.compiled.pattern)
			}
		}
	}
	return list
}

// commit makes the edit's use of the table's ids, positions and arena final. It must follow finish.
func (e *edit) commit() {
	t := e.table
	t.nextPos = e.nextPos
	t.ids = e.ids
	for i := range e.touched {
		if slot := slotOf(e.touched[i].id); e.snapshot.record(slot) == nil {
			t.ids.free = append(t.ids.free, slot)
		}
	}
	for _, ref := range e.dropped {
		t.arena.drop(ref)
	}
}

// tidy compacts the arena: while there are many dead bytes, it empties the chunk that has the most.
// It stops when it has moved more records than the edit dropped, so that its cost is proportional
// to the size of the edit. A large edit first empties all chunks that have few live records.
func (e *edit) tidy() {
	if len(e.dropped) > bulk {
		for i := range e.table.arena.use {
			if e.table.arena.isSparse(i) {
				e.emptyChunk(i)
			}
		}
	}
	for moved := 0; moved <= len(e.dropped); {
		worst := e.table.arena.worst()
		if worst < 0 {
			return
		}
		moved += e.emptyChunk(worst)
	}
}

// emptyChunk copies the live records of a chunk elsewhere and releases the chunk. It returns the
// number of records that it copied.
func (e *edit) emptyChunk(chunkIndex int) (moved int) {
	a := &e.table.arena
	b := record(a.chunks[chunkIndex].data[:a.use[chunkIndex].end])
	hasLive := a.use[chunkIndex].dead < len(b)
	for at := 0; hasLive && at < len(b); {
		rec := b[at:]
		rec = rec[:rec.size()]
		ref := makeRef(chunkIndex, at)
		if slot := int(rec.slot()); slot < e.snapshot.slots.Len() && *e.snapshot.slots.At(slot) == ref {
			*e.snapshot.slots.Edit(slot, e.owner) = a.put(rec)
			moved++
		}
		at += len(rec)
	}
	a.release(chunkIndex)
	e.snapshot.chunks = a.chunks
	return moved
}

// abandon undoes the edit, and returns a snapshot that is equivalent to base. Records that the edit
// wrote stay in the arena as dead bytes, because a record is identified by its location.
func (e *edit) abandon() *Snapshot {
	if !e.shared || len(e.touched) == 0 {
		for _, ref := range e.written {
			e.table.arena.drop(ref)
		}
		if len(e.touched) > 0 {
			clear(e.indexes)
		}
		return e.base
	}
	// The edit changed the pages of base in place, so those changes must be reverted.
	touched := e.touched
	for _, x := range touched {
		if r := e.snapshot.Row(x.id); r != nil {
			e.drop(r)
		}
	}
	for _, x := range touched {
		if x.ref != 0 {
			e.insertRoute(decodeRecord(e.recordOf(x.ref), 0))
		}
	}
	for _, ref := range e.dropped {
		e.table.arena.drop(ref)
	}
	s := e.snapshot
	s.index.Settle(e.owner)
	s.match = e.base.match
	s.generation = e.base.generation
	s.revision = e.base.revision
	s.recent = e.base.recent
	s.marks = e.base.marks
	s.objects = e.base.objects
	return s
}
