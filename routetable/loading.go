package routetable

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// loading is a load under way. Its slices have an element for each row of the file.
type loading struct {
	e       *edit
	origin  string
	rows    RouteList
	chunks  *fileChunks // the memory of packed rows, or nil
	scratch [2]Route
	old     []uint64                    // refs of the records that the table had for the rows; 0 for new ones
	pos     []int64                     // the positions that the rows get
	keeps   []bool                      // the row stands where it stood; set where inOrder
	tail    []int                       // rows that go behind all others
	first   map[int]persistent.OrderKey // where the first row of the origin stood, by order; of an origin other than operator
}

// newLoading finds the rows that the table has already.
func (e *edit) newLoading(rows RouteList, origin string) *loading {
	l := &loading{e: e, origin: origin, rows: rows, old: make([]uint64, rows.Len()), pos: make([]int64, rows.Len())}
	for i := range l.old {
		if rec := rows.findIn(&e.finder, i, origin); rec != nil {
			l.old[i] = *e.s.slots.At(int(rec.slot()))
		}
	}
	return l
}

// route returns row i, compiled and with its origin and position.
func (l *loading) route(i int) *Route {
	r := l.rows.compiled(i)
	r.Origin, r.pos = l.origin, l.pos[i]
	return r
}

// differs reports whether row i has other columns than a record.
func (l *loading) differs(i int, rec record) bool {
	rec.row(&l.scratch[0])
	return !sameColumns(&l.scratch[0], l.rows.at(i, &l.scratch[1]))
}

// merge adds the new rows behind all others, and gives the others the columns of the file.
func (l *loading) merge() error {
	for i, ref := range l.old {
		if rec := l.e.recordOf(ref); rec == nil {
			l.pos[i] = l.e.lastPos()
		} else if l.differs(i, rec) {
			old, r := l.e.s.lastOf(rec.slot()), l.route(i)
			r.Address, r.Origin, r.pos = old.Address, old.Origin, old.pos
			l.e.change(old, r)
		}
	}
	return l.putNew()
}

// putNew puts the rows that the table does not have. They have their positions.
func (l *loading) putNew() error {
	fresh, wild := make([]int, 0, len(l.old)), 0
	for i, ref := range l.old {
		if ref == 0 {
			if fresh = append(fresh, i); l.rows.isWild(i) {
				wild++
			}
		}
	}
	l.e.s.index.keys.Settle(l.e.owner)
	l.e.s.index.reserve(l.e.s, wild)
	if l.rows.records != nil && l.e.isMany(len(fresh)) {
		return l.putPacked(fresh, wild)
	}
	routes := make([]*Route, len(fresh))
	for n, i := range fresh {
		routes[n] = l.route(i)
	}
	return l.e.putAll(routes)
}

// ours reports whether the load answers for rows of an origin.
func (l *loading) ours(origin string) bool {
	if l.origin == OriginOperator {
		return l.e.s.reaches(l.origin, origin) && origin != OriginCluster
	}
	return origin == l.origin
}

// replace makes the rows the only ones that the load answers for. Rows that are there already keep their ids, and their positions
// where they stand in the order of the file. A new row stands between those that it stands between in the file; rows of a file stand where
// rows of that file stood before, also where none of them is left.
func (l *loading) replace() error {
	e, origin := l.e, l.origin
	l.keeps, l.first = make([]bool, len(l.old)), map[int]persistent.OrderKey{}
	inOrder := true
	last := map[int]int64{} // by order: rows of two orders stand apart whatever their positions
	keep := make([]bool, e.s.slots.Len())
	for i, ref := range l.old {
		o := e.recordOf(ref)
		if o == nil {
			continue
		}
		keep[o.slot()] = true
		if l.keeps[i] = l.ours(o.origin()) && l.rows.order(i) == o.order(); l.keeps[i] {
			before, any := last[o.order()]
			inOrder = inOrder && (!any || o.pos() > before)
			last[o.order()] = o.pos()
		}
	}
	if origin != OriginOperator {
		e.s.records(func(rec record) bool {
			if _, known := l.first[rec.order()]; !known && l.ours(rec.origin()) {
				l.first[rec.order()] = persistent.OrderKey{Pos: rec.pos(), Order: int32(rec.order()), Slot: rec.slot()}
			}
			return true
		})
	}
	e.dropAll(func(rec record) bool { return l.ours(rec.origin()) && !keep[rec.slot()] })
	if !inOrder { // every row of ours is taken out, to stand elsewhere
		clear(l.keeps)
		var ids []uint64
		for _, ref := range l.old {
			if o := e.recordOf(ref); o != nil && l.ours(o.origin()) {
				ids = append(ids, o.id())
			}
		}
		e.dropRows(ids)
	}
	l.place()
	return l.put()
}

// put puts the rows, which have their positions.
func (l *loading) put() error {
	e := l.e
	for i, ref := range l.old {
		was := e.recordOf(ref)
		if was == nil {
			continue
		}
		switch now, r := e.s.record(was.slot()), l.rows.at(i, &l.scratch[1]); {
		case now == nil: // It was taken out to stand elsewhere. An edit keeps a row's origin.
			r = l.route(i)
			r.ID, r.Origin = was.id(), strings.Clone(was.origin())
			e.move(r.ID)
			e.restore(r)
		case !l.ours(now.origin()):
			// Another configured origin asserts the row: it stays that one's.
			e.warn = append(e.warn, warning(r, "the row is there already, of "+now.origin()))
		case r.Address != now.address() || l.pos[i] != now.pos() || l.differs(i, now):
			o, r := e.s.lastOf(now.slot()), l.route(i)
			r.Origin = o.Origin
			e.change(o, r)
		}
	}
	return l.putNew()
}
