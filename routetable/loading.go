package routetable

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// loading holds the state of a load in progress. routes holds the routes of the file. old, pos,
// keeps and adopted are parallel to it.
type loading struct {
	edit    *edit
	origin  string
	routes  RouteList
	chunks  *fileChunks // the memory of packed routes, or nil
	merging bool        // existing routes keep their position and the spelling of their address
	scratch [2]Route
	old     []uint64 // the ref of the record that the table had, or 0
	pos     []int64  // the position that the route gets
	keeps   []bool   // the route keeps its position
	adopted []uint64 // the ref of the file's own record, if the table has adopted its memory
	// first maps each order to the place where the origin's first route was. It is set only for a
	// table file's origin.
	first map[int]persistent.OrderKey
}

// newLoading finds the routes of the file that the table has already.
func (e *edit) newLoading(routes RouteList, origin string) *loading {
	l := &loading{edit: e, origin: origin, routes: routes, old: make([]uint64, routes.Len()), pos: make([]int64, routes.Len())}
	if e.snapshot.Len() < min(bulk, routes.Len()) && !e.snapshot.hasReached(origin) { // Even a new router has system routes.
		return l
	}
	for i := range l.old {
		if rec := routes.findIn(&e.finder, i, origin); rec != nil {
			l.old[i] = *e.snapshot.slots.At(int(rec.slot()))
		}
	}
	return l
}

// hasReached reports whether an op with this origin can apply to any route of the table.
func (s *Snapshot) hasReached(origin string) bool {
	for rec := range s.records {
		if s.reaches(origin, rec.origin()) {
			return true
		}
	}
	return false
}

// route returns route i, compiled and with its origin and position.
func (l *loading) route(i int) *Route {
	r := l.routes.compiled(i)
	r.Origin = l.origin
	r.pos = l.pos[i]
	return r
}

// differs reports whether route i has other columns than a record.
func (l *loading) differs(i int, rec record) bool {
	rec.decode(&l.scratch[0])
	return !sameColumns(&l.scratch[0], l.routes.at(i, &l.scratch[1]))
}

// merge appends the new routes, and gives existing routes the columns from the file.
func (l *loading) merge() error {
	l.merging = true
	var changed []int32
	for i, ref := range l.old {
		if rec := l.edit.recordOf(ref); rec == nil {
			l.pos[i] = l.edit.lastPos()
		} else if l.differs(i, rec) {
			changed = append(changed, int32(i))
		}
	}
	return l.write(changed)
}

// write updates the routes with the given indexes. It then adds the routes that are not in the
// table: new routes, and routes that were taken out in order to move them. All routes must have
// their positions.
func (l *loading) write(changed []int32) error {
	e := l.edit
	absent := make([]int32, 0, len(l.old)-len(changed))
	for i := range l.old {
		if l.current(i) == nil {
			absent = append(absent, int32(i))
		}
	}
	l.adopt(len(changed) + len(absent))
	for _, i := range changed {
		l.change(int(i))
	}
	l.moveUnchanged()
	if l.routes.records != nil && e.isMany(len(absent)) {
		if done, err := l.putPacked(absent); done {
			return err
		}
	}
	fresh := make([]*Route, 0, len(absent))
	wild := 0
	for _, i := range absent {
		r := l.route(int(i))
		if was := e.recordOf(l.old[i]); was != nil { // A load keeps a route's origin.
			r.ID = was.id()
			r.Origin = strings.Clone(was.origin())
			e.move(r.ID)
			e.restore(r)
		} else if fresh = append(fresh, r); l.routes.isWild(int(i)) {
			wild++
		}
	}
	e.reserveWild(wild)
	return e.putAll(fresh)
}

// current returns the record that the table has now for route i, or nil.
func (l *loading) current(i int) record {
	if was := l.edit.recordOf(l.old[i]); was != nil {
		return l.edit.snapshot.record(was.slot())
	}
	return nil
}

// change gives a route of the table the columns of route i.
func (l *loading) change(i int) {
	now := l.current(i)
	if l.merging {
		l.pos[i] = now.pos()
	}
	if l.routes.records != nil {
		l.changePacked(i, now)
		return
	}
	old := l.edit.snapshot.peekRoute(now.slot())
	r := l.route(i)
	r.Origin = old.Origin
	if l.merging {
		r.Address = old.Address
	}
	l.edit.change(old, r)
}

// ours reports whether the load may replace the routes of an origin.
func (l *loading) ours(origin string) bool {
	if l.origin == OriginOperator {
		return l.edit.snapshot.reaches(l.origin, origin) && origin != OriginCluster
	}
	return origin == l.origin
}

// replace replaces the routes that the load owns (see ours) with the routes of the file. Existing
// routes keep their ids. They also keep their positions if these agree with the order of the file.
// A new route goes between its neighbours in the file. The routes of a table file's origin go where
// that origin's routes were, even if all of the old routes are removed.
func (l *loading) replace() error {
	e := l.edit
	l.keeps = make([]bool, len(l.old))
	inOrder := true
	last := map[int]int64{} // keyed by order; positions count only within one order
	keep := make([]bool, e.snapshot.slots.Len())
	for i, ref := range l.old {
		o := e.recordOf(ref)
		if o == nil {
			continue
		}
		keep[o.slot()] = true
		l.keeps[i] = l.ours(o.origin()) && l.routes.order(i) == o.order()
		if l.keeps[i] {
			before, hasLast := last[o.order()]
			inOrder = inOrder && (!hasLast || o.pos() > before)
			last[o.order()] = o.pos()
		}
	}
	_, err := e.dropAll(func(rec record) bool { return l.ours(rec.origin()) && !keep[rec.slot()] })
	if err == nil && !inOrder {
		err = l.takeOut()
	}
	if err != nil {
		return err
	}
	l.place()
	return l.write(l.changed())
}

// noteFirstPlaces fills l.first for the load of a table file's origin.
func (l *loading) noteFirstPlaces() {
	l.first = map[int]persistent.OrderKey{}
	for rec := range l.edit.snapshot.records {
		if _, known := l.first[rec.order()]; !known && l.ours(rec.origin()) {
			l.first[rec.order()] = persistent.OrderKey{Pos: rec.pos(), Order: int32(rec.order()), Slot: rec.slot()}
		}
	}
}

// takeOut drops every route that the load owns, so that each can get a new position.
func (l *loading) takeOut() error {
	clear(l.keeps)
	ids := make([]uint64, 0, len(l.old))
	for _, ref := range l.old {
		if o := l.edit.recordOf(ref); o != nil && l.ours(o.origin()) {
			ids = append(ids, o.id())
		}
	}
	return l.edit.dropRoutes(ids)
}

// changed returns the indexes of the routes that the table has with a different address text,
// position or column. It warns of a route that belongs to another configured origin, and leaves
// that route unchanged.
func (l *loading) changed() (list []int32) {
	for i := range l.old {
		now := l.current(i)
		if now == nil {
			continue
		}
		if _, address := l.routes.texts(i); !l.ours(now.origin()) {
			l.edit.warn = append(l.edit.warn, warning(l.routes.at(i, &l.scratch[1]), "the route already exists, with the origin "+now.origin()))
		} else if address != now.address() || l.pos[i] != now.pos() || l.differs(i, now) {
			list = append(list, int32(i))
		}
	}
	return list
}
