package routetable

import (
	"runtime"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/index"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// A large edit prepares its routes on all processors, in batches called bunches, and then indexes
// them in order.

// bunchRoutes is the number of routes in a bunch.
const bunchRoutes = 2048

// bunch holds one batch of a large edit's routes: their records, and their index keys.
type bunch struct {
	from, to int // the range of the edit's new routes that the bunch covers
	raw      []byte

	records []byte                // the concatenated records that are not in the table yet
	order   []persistent.OrderKey // filled only for records that are read from disk
	keys    index.Batch
	whens   int
	err     error
	done    chan struct{}
}

func (b *bunch) clear() {
	b.records = b.records[:0]
	b.order = b.order[:0]
	b.keys.Reset()
	b.whens = 0
	b.err = nil
}

// addRoute adds a compiled route to the bunch.
func (b *bunch) addRoute(r *Route) {
	at := len(b.records)
	b.records = appendRecord(b.records, r)
	b.file(b.records[at:], r.compiled.pattern)
}

// file adds the index keys of a route. Its record is the last in b.records, unless the table has it
// already.
func (b *bunch) file(rec record, p *pattern.Pattern) {
	b.whens += rec.predicates()
	b.keys.Add(entryOf(rec.slot(), p, rec.origin()))
}

// inBunches runs a pipeline of bunches. next fills a bunch, and reports false if nothing is left.
// work runs on any goroutine. put runs on the caller's goroutine, in the order in which next filled
// the bunches.
func inBunches(next func(*bunch) bool, work func(*bunch), put func(*bunch) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	var running, idle []*bunch
	last := func() error {
		b := running[0]
		running = running[1:]
		<-b.done
		idle = append(idle, b)
		if b.err != nil {
			return b.err
		}
		return put(b)
	}
	for {
		b := &bunch{done: make(chan struct{}, 1)}
		if n := len(idle); n > 0 {
			b = idle[n-1]
			idle = idle[:n-1]
		}
		b.clear()
		if !next(b) {
			break
		}
		wg.Go(func() { work(b); b.done <- struct{}{} })
		running = append(running, b)
		if len(running) > runtime.GOMAXPROCS(0) {
			if err := last(); err != nil {
				return err
			}
		}
	}
	for len(running) > 0 {
		if err := last(); err != nil {
			return err
		}
	}
	return nil
}

// putBunch writes and indexes the new routes of a bunch. It leaves the order of the table to the caller.
func (e *edit) putBunch(b *bunch) error {
	for rest := b.records; len(rest) > 0; {
		rec := record(rest[:record(rest).size()])
		if e.snapshot.record(rec.slot()) != nil {
			return errChange
		}
		e.writeRecord(rec)
		rest = rest[len(rec):]
	}
	e.snapshot.index.AddBatch(&b.keys, indexedRoutes{e.snapshot}, e.owner)
	e.snapshot.whens += b.whens
	return nil
}

// putAll adds new routes that are compiled and have their positions.
func (e *edit) putAll(routes []*Route) error {
	var all []persistent.OrderKey
	ids := e.ids
	many := e.isMany(len(routes))
	if many {
		keys := make([]persistent.OrderKey, len(routes), len(routes)+e.snapshot.Len())
		for i, r := range routes {
			r.ID = e.ids.next()
			keys[i] = r.orderKey()
		}
		all, many = e.snapshot.order.Merge(keys)
	}
	if !many { // The routes are few, or a position is taken and its route has to move.
		e.ids = ids
		for _, r := range routes {
			e.put(r)
		}
		return nil
	}
	words := len(routes)
	for _, r := range routes {
		e.touchNew(r.ID, r)
		words += len(r.compiled.pattern.Forms)
	}
	return e.fileAll(len(routes), words, all, func(b *bunch) {
		for _, r := range routes[b.from:b.to] {
			b.addRoute(r)
		}
	})
}

// isMany reports whether n new routes are enough to justify rebuilding the table's order.
func (e *edit) isMany(n int) bool { return n >= bulk && n >= e.snapshot.Len()/16 }

// fileAll adds and indexes n new routes, which fill puts into bunches. words estimates the number
// of index entries that they need. order is the table's order including the new routes.
func (e *edit) fileAll(n, words int, order []persistent.OrderKey, fill func(*bunch)) error {
	e.snapshot.index.Reserve(words, e.owner)
	e.snapshot.order.Fill(order, e.owner)
	at := 0
	return inBunches(func(b *bunch) bool {
		b.from = at
		b.to = min(at+bunchRoutes, n)
		at = b.to
		return b.from < b.to
	}, fill, e.putBunch)
}

// dropRoutes drops the routes with these ids. If they are a large part of the table, it rebuilds
// the index from the remaining routes, which is much cheaper than removing each route.
func (e *edit) dropRoutes(ids []uint64) error {
	left := e.snapshot.Len() - len(ids)
	if len(ids) < bulk || left > 4*len(ids) {
		for _, id := range ids {
			e.drop(e.snapshot.peekRoute(slotOf(id)))
		}
		return nil
	}
	e.touched = slices.Grow(e.touched, len(ids))
	e.dropped = slices.Grow(e.dropped, len(ids))
	first := len(e.touched)
	for _, id := range ids {
		e.touch(id, nil, nil)
		e.setSlot(slotOf(id), 0)
	}
	if !e.packed {
		inParts(len(e.touched)-first, func(from, to int) {
			for i := first + from; i < first+to; i++ {
				e.versions[i].was = decodeRecord(e.recordOf(e.touched[i].ref), 0)
			}
		})
	}
	keys := make([]persistent.OrderKey, 0, left)
	slots := make([]uint32, 0, left)
	wild := 0
	e.snapshot.order.Each(0, func(k persistent.OrderKey) bool {
		if rec := e.snapshot.record(k.Slot); rec != nil {
			keys = append(keys, k)
			slots = append(slots, k.Slot)
			if rec.isWild() {
				wild++
			}
		}
		return true
	})
	e.snapshot.index = index.Index{}
	e.snapshot.whens = 0
	return e.fileSlots(slots, wild, keys)
}

// fileSlots indexes the routes in slots, whose records are already written. wild is how many of
// them have wildcards. order is the table's order including these routes.
func (e *edit) fileSlots(slots []uint32, wild int, order []persistent.OrderKey) error {
	e.reserveWild(wild)
	return e.fileAll(len(slots), len(slots)+wild, order, func(b *bunch) {
		var scratch routeScratch
		for _, slot := range slots[b.from:b.to] {
			rec := e.snapshot.record(slot)
			if b.err = scratch.recompilePattern(rec); b.err != nil {
				return
			}
			b.file(rec, &scratch.pattern)
		}
	})
}

// reserveWild prepares the index for more routes with wildcards.
func (e *edit) reserveWild(more int) {
	e.snapshot.index.Settle(e.owner)
	e.snapshot.index.ReserveWild(indexedRoutes{e.snapshot}, more)
}

// inParts calls f for ranges that cover 0 to n, on all processors if n is large.
func inParts(n int, f func(from, to int)) {
	parts := runtime.GOMAXPROCS(0)
	if n < bulk {
		parts = 1
	}
	var wg sync.WaitGroup
	for i := range parts - 1 {
		wg.Go(func() { f(n*i/parts, n*(i+1)/parts) })
	}
	f(n*(parts-1)/parts, n)
	wg.Wait()
}
