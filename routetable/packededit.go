package routetable

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// An edit that loads a packed file is packed too. It keeps no Route of the routes that it touches,
// and its Change lists their records.

// listPacked is listTouched for a packed edit.
func (e *edit) listPacked(c *Change) (configured bool) {
	added, removed := make([]record, 0, len(e.fresh)), make([]record, 0, len(e.touched)-len(e.fresh))
	var updated, before []record
	var a, b Route
	for _, x := range e.touched {
		was, now := e.recordOf(x.ref), e.s.record(uint32(x.id))
		switch {
		case was == nil && now == nil:
			continue
		case was == nil:
			added, was = append(added, now), now
		case now == nil:
			removed = append(removed, was)
		case !e.moved[x.id] && was.row(&a) && now.row(&b) && sameRow(&a, &b):
			e.noteStayed(c, decodeRecord(was, 0), decodeRecord(now, 0))
			continue
		default:
			updated, before = append(updated, now), append(before, was)
		}
		configured = configured || Configured(was.origin())
	}
	c.packed = &ChangeLists{RouteList{records: added}, RouteList{records: removed}, RouteList{records: updated}, RouteList{records: before}}
	if c.packed.Len() <= bulk {
		*c = c.Unpack()
	}
	return configured
}

// putPacked is putAll for the routes of a packed load that have the given indexes. wild of them
// have wildcards.
func (l *loading) putPacked(fresh []int, wild int) error {
	e := l.e
	newIDs := make([]uint64, len(fresh))
	keys := make([]persistent.OrderKey, len(fresh), len(fresh)+e.s.Len())
	ids := e.ids
	for n, i := range fresh {
		newIDs[n] = e.ids.next()
		keys[n] = persistent.OrderKey{Pos: l.pos[i], Order: int32(l.rows.order(i)), Slot: uint32(newIDs[n])}
	}
	all, ok := e.s.order.Merge(keys)
	if !ok { // A position is taken, and its route has to move.
		e.ids = ids
		for _, i := range fresh {
			e.put(l.route(i))
		}
		return nil
	}
	e.touched, e.fresh, e.written = slices.Grow(e.touched, len(fresh)), slices.Grow(e.fresh, len(fresh)), slices.Grow(e.written, len(fresh))
	for _, id := range newIDs {
		e.fresh, e.touched = append(e.fresh, len(e.touched)), append(e.touched, touch{id: id})
	}
	adopted := l.adopt(fresh, newIDs)
	return e.fileAll(len(fresh), len(fresh)+wild, all, func(b *bunch) {
		var scratch rowScratch
		r := &scratch.route
		for n := b.from; n < b.to && b.err == nil; n++ {
			rec := l.rows.records[fresh[n]]
			rec.row(r)
			r.ID, r.pos, r.Origin = newIDs[n], l.pos[fresh[n]], l.origin
			if !adopted {
				b.records = appendHashedRecord(b.records, r, rec.keyHash(), rec.flags()&recWild != 0)
			}
			if b.err = scratch.recompilePattern(rec); b.err == nil {
				b.file(r, &scratch.pattern)
			}
		}
	})
}

// fileChunks is the memory that holds the records of a packed file, in their order.
type fileChunks struct {
	list [][]byte // nil once a table has adopted it; the records must not change after that
}

// adopt makes the records of the new routes the table's own, where they are, and reports whether it
// did. That saves a copy of the whole table. It does not pay if most routes are not new, and the
// records have no space for an origin.
func (l *loading) adopt(fresh []int, ids []uint64) bool {
	if l.chunks == nil || l.chunks.list == nil || l.origin != OriginOperator || 2*len(fresh) < len(l.old) {
		return false
	}
	e, n := l.e, 0
	for _, b := range l.chunks.list {
		first := e.t.arena.adopt(b)
		e.s.chunks = e.t.arena.chunks
		for at := 0; at < len(b) && n < len(fresh); at += record(b[at:]).size() {
			if rec := l.rows.records[fresh[n]]; &rec[0] == &b[at] {
				ref := first + uint64(at)
				rec.place(ids[n], l.pos[fresh[n]])
				e.t.arena.revive(ref)
				e.written = append(e.written, ref)
				e.setSlot(rec.slot(), ref)
				n++
			}
		}
	}
	l.chunks.list = nil
	return true
}
