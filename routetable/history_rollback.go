package routetable

import (
	"cmp"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Rollback restores the configured routes, the objects and the match mode of an earlier revision.
// That includes address texts, origins, columns and the order of the routes. The rollback is a new
// change, which can itself be undone. Routes that come back get new ids, and learned routes are not
// touched. If the history does not reach the revision, the error is a *RefusedError.
func (t *Table) Rollback(a Author, revision uint64) (Change, error) {
	return t.applyAs(a, Op{Verb: VerbRollback, To: revision})
}

// goal holds a route's current record (now) and the record to restore (then). Either may be nil.
type goal struct {
	now, then record
	pos       int64 // the position that the rollback gives the route
	moved     bool  // the route changes its position among the others
}

// rollback restores the revision op.To. It must be the only op of its edit.
func (e *edit) rollback(op *Op) error {
	s := e.base
	entries, err := e.table.history.since(s, op.To)
	if err != nil {
		return err
	}
	if op.To == s.revision {
		e.note("the table is at revision %d already", op.To)
		return nil
	}
	p := s.before(entries)
	goals := e.goalsInPlace(p)
	if !slices.ContainsFunc(goals, goal.differs) {
		d := s.between(s.before(nil), p)
		if d.Len()+len(d.Objects) == 0 && !d.MatchDiffer {
			e.note("the table is as it was at revision %d already", op.To)
			return nil
		}
		if goals == nil {
			goals = e.goalsAnew(p, d)
		}
	}
	e.snapshot.match = p.match
	for name, text := range p.objects {
		e.setObject(name, text)
	}
	return e.reach(goals)
}

// differs reports whether anything but the position of the route is to change.
func (g goal) differs() bool {
	if g.now == nil || g.then == nil {
		return g.now != nil || g.then != nil
	}
	var now, then Route
	g.now.decode(&now)
	g.then.decode(&then)
	return !sameRoute(&now, &then)
}

// arrival returns the route's target place, and its id if the route is in the table now.
func (g goal) arrival() arrival {
	x := arrival{spot: spot{g.then.order(), g.pos}}
	if g.now != nil {
		x.id = g.now.id()
	}
	return x
}

// reach applies the goals. It first drops all of their routes, so that two routes never have the
// same position.
func (e *edit) reach(goals []goal) error {
	gone := make([]arrival, 0, len(goals))
	for _, g := range goals {
		if g.now != nil {
			gone = append(gone, arrival{spot{g.now.order(), g.now.pos()}, g.now.id()})
		}
		if g.moved {
			e.move(g.now.id())
		}
	}
	slices.SortFunc(gone, func(a, b arrival) int { return cmp.Or(a.compare(b.spot), cmp.Compare(slotOf(a.id), slotOf(b.id))) })
	ids := make([]uint64, len(gone))
	for i := range gone {
		ids[i] = gone[i].id
	}
	if err := e.dropRoutes(ids); err != nil {
		return err
	}
	goals = slices.DeleteFunc(goals, func(g goal) bool { return g.then == nil })
	slices.SortFunc(goals, func(a, b goal) int {
		return cmp.Or(spot{a.then.order(), a.pos}.compare(spot{b.then.order(), b.pos}), cmp.Compare(a.then.slot(), b.then.slot()))
	})
	if e.packed && e.isMany(len(goals)) {
		write := func(i int, id uint64) { e.writeCopy(goals[i].then, id, goals[i].pos) }
		if done, err := e.putRecords(len(goals), func(i int) arrival { return goals[i].arrival() }, write); done {
			return err
		}
	}
	return e.putGoals(goals)
}

// putGoals decodes the records to restore, and adds them to the table, from which they must have
// been dropped.
func (e *edit) putGoals(goals []goal) error {
	var fresh []*Route
	for _, g := range goals {
		if g.now != nil {
			r := decodeRecord(g.then, 0)
			r.ID = g.now.id()
			r.pos = g.pos
			e.restore(r)
			continue
		}
		r := new(Route)
		g.then.decode(r)
		r.ID = 0
		r.pos = g.pos
		fresh = append(fresh, r)
	}
	if err := e.compileAll(fresh); err != nil {
		return err
	}
	return e.putAll(fresh)
}

// compileAll compiles routes before they are added to the table.
func (e *edit) compileAll(routes []*Route) error {
	var mu sync.Mutex
	var failed error
	inParts(len(routes), func(from, to int) {
		for _, r := range routes[from:to] {
			p, err := pattern.Compile(r.Pattern)
			if err == nil {
				err = e.compile(r, p)
			}
			if err != nil {
				mu.Lock()
				failed = err
				mu.Unlock()
				return
			}
		}
	})
	return failed
}

// goalsInPlace returns goals that give the changed routes their old positions. It returns nil if
// the old positions cannot be reused, because routes have been renumbered since or a learned route
// now has such a position.
func (e *edit) goalsInPlace(p *past) []goal {
	if len(p.shifts) > 0 {
		return nil
	}
	goals := e.base.differing(p)
	if !slices.ContainsFunc(goals, func(g goal) bool { return g.then != nil }) {
		return goals
	}
	taken := map[spot]bool{}
	for rec := range e.base.records {
		if !Configured(rec.origin()) {
			taken[spot{rec.order(), rec.pos()}] = true
		}
	}
	last := e.nextPos // A renumbering that no route survived may have lowered nextPos.
	for _, g := range goals {
		if g.then == nil {
			continue
		}
		if taken[spot{g.then.order(), g.pos}] {
			return nil
		}
		last = max(last, g.pos)
	}
	e.nextPos = last
	return goals
}

// differing returns goals for the routes that had other columns or positions in p, which must have
// no renumberings. The result is never nil.
func (s *Snapshot) differing(p *past) []goal {
	goals := make([]goal, 0, len(p.routes))
	f := newFinder(s)
	for k, was := range p.routes {
		g := goal{now: f.findNormal(k.pattern, k.key, OriginOperator), then: was.route}
		if g.then != nil {
			g.pos = g.then.pos()
			g.moved = g.now != nil && g.now.pos() != g.pos
		}
		if g.moved || g.differs() {
			goals = append(goals, g)
		}
	}
	return goals
}

// goalsAnew returns goals that renumber all routes of the table. Learned routes keep their relative
// order. Each stays after the nearest preceding configured route that does not move.
func (e *edit) goalsAnew(p *past, d *PackedDiff) []goal {
	present := slices.AppendSeq(make([]record, 0, e.snapshot.Len()), e.snapshot.records)
	slices.SortFunc(present, func(a, b record) int { return cmp.Compare(a.pos(), b.pos()) })
	goals := p.configuredGoals(present, d)
	var both []*pair // the routes in both revisions; index is the slot
	for _, g := range goals {
		if g.now != nil && g.then != nil {
			both = append(both, &pair{second: spot{pos: g.pos}, index: int(g.now.slot())})
		}
	}
	stay := longestRun(both)
	staysNext := func(rec record) bool { return len(stay) > 0 && rec != nil && int(rec.slot()) == stay[0].index }
	slices.SortFunc(goals, func(x, y goal) int { return cmp.Compare(x.pos, y.pos) })

	e.nextPos = 0
	e.renumbered = true
	// placeLearned places the learned routes up to the next configured route that does not move.
	placeLearned := func() {
		for ; len(present) > 0 && !staysNext(present[0]); present = present[1:] {
			if rec := present[0]; !Configured(rec.origin()) {
				goals = append(goals, goal{now: rec, then: rec, pos: e.lastPos()})
			}
		}
	}
	configured := len(goals)
	placeLearned()
	for i := range configured {
		if goals[i].then == nil {
			continue
		}
		goals[i].pos = e.lastPos()
		if staysNext(goals[i].now) {
			stay = stay[1:]
			present = present[1:]
			placeLearned()
		}
	}
	return goals
}

// configuredGoals returns goals that carry the past positions. It returns a goal for each
// configured route of present, in that order, and then a goal for each route that exists only in p.
// d is the diff from the current table to p.
func (p *past) configuredGoals(present []record, d *PackedDiff) []goal {
	moved := map[routeKey]bool{}
	seen := map[routeKey]bool{}
	for i := range d.Len() {
		if r := d.At(i); r.Moved {
			moved[keyOf(r.After)] = true
		}
	}
	goals := make([]goal, 0, len(present))
	add := func(now record, was pastRoute, moved bool) {
		g := goal{now: now, then: was.route, moved: moved}
		if g.then != nil {
			g.pos = p.pos(g.then.order(), g.then.pos(), was.shifts)
		}
		goals = append(goals, g)
	}
	for _, rec := range present {
		if !Configured(rec.origin()) {
			continue
		}
		k := routeKey{rec.pattern(), rec.key()}
		was, differs := p.routes[k]
		if differs {
			seen[k] = true
		} else {
			was.route = rec
		}
		add(rec, was, moved[k])
	}
	for k, was := range p.routes {
		if was.route != nil && !seen[k] {
			add(nil, was, false)
		}
	}
	return goals
}
