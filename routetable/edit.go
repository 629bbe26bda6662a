package routetable

import (
	"errors"
	"fmt"
	"maps"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// edit applies a list of ops to a base snapshot and builds the next snapshot. Readers see none of
// it until that snapshot is published.
type edit struct {
	table  *Table
	base   *Snapshot
	finder // searches the snapshot under construction
	owner  persistent.Owner

	// shared is true if base belongs to an unpublished batch. The edit may then change the pages of
	// base in place.
	shared bool

	mirrored bool // the edit repeats a change of another table: see state_mirror.go
	reloads  bool // the edit loads a watched file: see edit_watched.go
	packed   bool // the edit holds only records, no Routes: see edit_packed.go

	isDecoded bool // the edit's ops come from ReadOps

	nextPos  int64
	appended int64 // the last position that lastPos returned
	ids      idSource
	touched  []touch
	versions []versions // parallel to touched; empty in a packed edit
	places   slotMap    // maps the slot of a route of base to its index in touched, plus 1
	fresh    []int32    // the indexes in touched of the new routes, ordered by serial number
	moved    slotMap    // the routes of base that the edit reorders on purpose
	marked   bool       // the edit has changed the marks, and the snapshot has its own copy of the map
	// the names of the objects that were set; nil while the snapshot shares the objects of base
	objects map[string]bool
	written []uint64 // refs of records written
	dropped []uint64 // refs of the records that were replaced or removed
	// stayed lists the touched configured routes of which at most the position changed. finish sets
	// it.
	stayed     []stayed
	renumbered bool // all routes have new positions
	buffer     []byte
	notes      []string
	warn       []Warning
}

// touch is a route that the edit changes.
type touch struct {
	id  uint64
	ref uint64 // the ref of the record before the edit; 0 for a new route
}

// versions holds a touched route before and after the edit. was is nil for a new route, and now is
// nil for a removed route.
type versions struct{ was, now *Route }

// haveSameContent reports whether the versions differ at most in their position. Neither may be nil.
func (v versions) haveSameContent() bool {
	hasSameAddress := v.was.compiled.key == v.now.compiled.key && v.was.Address == v.now.Address
	return hasSameAddress && v.was.Origin == v.now.Origin && sameColumns(v.was, v.now)
}

// newEdit begins an edit of base. forget must have been called on the previous edit.
func newEdit(t *Table, base *Snapshot) *edit {
	e := t.spareEdit
	s := t.scratch
	t.spareEdit = nil
	t.scratch = nil
	if e == nil {
		e = &edit{}
	}
	if s == nil {
		s = &Snapshot{}
	}
	if t.indexes == nil {
		t.indexes = map[string]*patternIndex{}
	}
	*s = *base
	*e = edit{
		table: t, base: base, finder: finder{s, t.indexes}, nextPos: t.nextPos, ids: t.ids, buffer: e.buffer[:0],
		touched: e.touched[:0], versions: e.versions[:0], fresh: e.fresh[:0], written: e.written[:0], dropped: e.dropped[:0],
	}
	if t.batch.snapshot == base {
		e.owner = t.batch.owner
		e.shared = true
		return e
	}
	t.owner++
	e.owner = t.owner
	return e
}

// forget recycles a finished edit, so that the next edit reuses its buffers. It also recycles a
// snapshot that no reader can have seen: the base, if it was never published and has been
// superseded, or else the edit's abandoned snapshot. The results of finish stay valid.
func (e *edit) forget() {
	t := e.table
	if cap(e.touched) > maxSpareRequests || cap(e.buffer) > MaxTextBytes {
		return
	}
	if e.shared && t.head == e.snapshot {
		t.scratch = e.base
	} else if t.head == e.base {
		t.scratch = e.snapshot
	}
	clear(e.versions)
	e.base = nil
	e.snapshot = nil
	t.spareEdit = e
}

// touch records that a route changes from was to now. It must be called before the slot changes.
// Either route may be nil, and a packed edit ignores both.
func (e *edit) touch(id uint64, was, now *Route) {
	at, known := e.placeOf(id)
	if known && !e.packed {
		e.versions[at].now = now
	} else if !known {
		slot := slotOf(id)
		e.appendTouch(touch{id, *e.snapshot.slots.At(int(slot))}, versions{was, now})
		e.places.set(slot, int32(len(e.touched)), e.base.slots.Len())
	}
}

// touchNew records a new route, whose id must be the latest one allocated. r may be nil in a packed
// edit.
func (e *edit) touchNew(id uint64, r *Route) {
	e.fresh = append(e.fresh, int32(len(e.touched)))
	e.appendTouch(touch{id: id}, versions{now: r})
}

func (e *edit) appendTouch(x touch, v versions) {
	e.touched = append(e.touched, x)
	if !e.packed {
		e.versions = append(e.versions, v)
	}
}

// freshIndex returns the index in fresh of an id. ok is false if the id is older than the edit.
func (e *edit) freshIndex(id uint64) (i uint32, ok bool) {
	i = serialOf(id) - e.table.ids.serial - 1
	return i, i < uint32(len(e.fresh))
}

// placeOf returns the index of a route in touched.
func (e *edit) placeOf(id uint64) (at int32, known bool) {
	if i, ok := e.freshIndex(id); ok {
		return e.fresh[i], true
	}
	at = e.places.get(slotOf(id)) - 1
	return at, at >= 0
}

// put adds a new route at r.pos.
func (e *edit) put(r *Route) {
	if r.pos != e.appended {
		e.makePlace(r)
	}
	r.ID = e.ids.next()
	e.touchNew(r.ID, r)
	e.insertRoute(r)
}

// insertRoute adds r, whose id is set, to the snapshot under construction.
func (e *edit) insertRoute(r *Route) {
	e.write(r)
	e.snapshot.order.Add(r.orderKey(), e.owner)
	e.snapshot.index.Add(r.entry(), e.owner)
	if r.compiled.when != nil {
		e.snapshot.whens++
	}
}

// write writes the route's record, which replaces the current record of its slot.
func (e *edit) write(r *Route) {
	e.buffer = appendRecord(e.buffer[:0], r)
	e.writeRecord(e.buffer)
}

// writeRecord copies a record into the arena, and points its slot at the copy.
func (e *edit) writeRecord(rec record) {
	ref := e.table.arena.put(rec)
	e.written = append(e.written, ref)
	e.snapshot.chunks = e.table.arena.chunks
	e.setSlot(rec.slot(), ref)
}

// setSlot points a slot at another record, or empties the slot if ref is 0.
func (e *edit) setSlot(slot uint32, ref uint64) {
	at := e.snapshot.slots.Edit(int(slot), e.owner)
	old := *at
	*at = ref
	if old != 0 {
		e.dropped = append(e.dropped, old)
	}
	e.snapshot.links.replace(e.recordOf(old), e.recordOf(ref))
	if len(e.indexes) > 0 {
		e.finder.replace(e.recordOf(old), e.recordOf(ref))
	}
}

// recordOf returns the record of a ref, or nil for 0.
func (e *edit) recordOf(ref uint64) record {
	if ref == 0 {
		return nil
	}
	return recordAt(e.snapshot.chunks, ref)
}

// change replaces old with r, which inherits the id. Both routes must have the same pattern.
func (e *edit) change(old, r *Route) {
	r.ID = old.ID
	if r.Order != old.Order {
		e.makePlace(r)
	}
	r.compiled = r.compiled.of(r)
	e.touch(r.ID, old, r)
	e.write(r)
	if r.orderKey() != old.orderKey() {
		e.snapshot.order.Remove(old.orderKey(), e.owner)
		e.snapshot.order.Add(r.orderKey(), e.owner)
	}
	if r.Origin != old.Origin && (Learned(r.Origin) || Learned(old.Origin)) {
		e.snapshot.index.Remove(old.entry(), e.owner)
		e.snapshot.index.Add(r.entry(), e.owner)
	}
	if old.compiled.when != nil {
		e.snapshot.whens--
	}
	if r.compiled.when != nil {
		e.snapshot.whens++
	}
}

// restore puts a dropped route back as r, whose id is set.
func (e *edit) restore(r *Route) {
	e.makePlace(r)
	e.touch(r.ID, nil, r)
	e.insertRoute(r)
}

func (e *edit) drop(r *Route) {
	e.touch(r.ID, r, nil)
	e.setSlot(slotOf(r.ID), 0)
	e.snapshot.order.Remove(r.orderKey(), e.owner)
	e.snapshot.index.Remove(r.entry(), e.owner)
	if r.compiled.when != nil {
		e.snapshot.whens--
	}
}

// move records that the edit reorders a route on purpose.
func (e *edit) move(id uint64) {
	if _, isNew := e.freshIndex(id); !isNew {
		e.moved.set(slotOf(id), 1, e.base.slots.Len())
	}
}

// isMoved reports whether move was called for a route of base.
func (e *edit) isMoved(id uint64) bool { return e.moved.get(slotOf(id)) != 0 }

func (e *edit) note(format string, args ...any) {
	e.notes = append(e.notes, fmt.Sprintf(format, args...))
}

// mark sets the given marks. An empty value deletes a mark.
func (e *edit) mark(marks map[string]string) {
	for name, value := range marks {
		if e.snapshot.marks[name] == value {
			continue
		}
		if !e.marked {
			e.snapshot.marks = maps.Clone(e.snapshot.marks)
			e.marked = true
			if e.snapshot.marks == nil {
				e.snapshot.marks = map[string]string{}
			}
		}
		e.snapshot.marks[name] = value
		if value == "" {
			delete(e.snapshot.marks, name)
		}
	}
}

// run applies the ops in order, and returns the new snapshot and the change.
func (e *edit) run(ops []Op) (*Snapshot, Change, error) {
	for i := range ops {
		if err := e.do(&ops[i]); err != nil {
			if len(ops) > 1 {
				err = &OpError{i, ops[i].Verb, err}
			}
			return nil, Change{}, err
		}
	}
	e.giveRoutesToFiles()
	s, c, err := e.finish()
	if refused, ok := errors.AsType[*routeError](err); ok {
		err = refused.error
		if len(ops) > 1 {
			err = refused.byOp(ops)
		}
	}
	if err != nil || s == e.base {
		return s, c, err
	}
	s.index.Refresh(indexedRoutes{s}, e.owner)
	if len(c.Added)+len(c.Updated) <= bulk {
		for _, routes := range [...][]*Route{c.Added, c.Updated} {
			for _, r := range routes {
				c.Warnings = s.warnRoute(warnTexts(c.Warnings, r), r)
				c.Warnings = s.warnTouched(c.Warnings, r)
			}
		}
		c.Warnings = s.warnManyUnindexed(c.Warnings, c.Added)
	}
	c.Warnings = s.warnOverlaps(c.Warnings, &c)
	c.Warnings = s.warnLonePicks(c.Warnings, &c)
	c.Warnings = s.warnWeightedReceivers(c.Warnings, &c)
	return s, c, nil
}
