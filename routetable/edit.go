package routetable

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
	"github.com/fingerpost/fingerpost/routetable/internal/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
	"github.com/fingerpost/fingerpost/routetable/internal/predicate"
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

	mirrored bool // the edit repeats a change of another table: see statemirror.go
	reloads  bool // the edit loads a watched file: see editwatched.go
	packed   bool // the edit holds only records, no Routes: see editpacked.go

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

// slotBits is the width of the slot, which is the lower half of a route's id. The upper half is a
// serial number, which distinguishes successive routes in the same slot.
const slotBits = 32

func makeID(serial, slot uint32) uint64 { return uint64(serial)<<slotBits | uint64(slot) }

func slotOf(id uint64) uint32 { return uint32(id) }

func serialOf(id uint64) uint32 { return uint32(id >> slotBits) }

// idSource allocates route ids.
type idSource struct {
	free   []uint32 // the slots of removed routes
	slots  uint32   // the number of slots ever used
	serial uint32   // the last serial number allocated
}

func (d *idSource) next() uint64 {
	slot := d.slots
	if n := len(d.free); n > 0 {
		slot = d.free[n-1]
		d.free = d.free[:n-1]
	} else {
		d.slots++
	}
	d.serial++
	if d.serial == 0 { // 0 is never a valid serial number
		d.serial = 1
	}
	return makeID(d.serial, slot)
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

// compile checks the texts and columns of r and fills r.compiled.
func (e *edit) compile(r *Route, p *pattern.Pattern) error {
	return e.compileInto(new(compiled), r, p)
}

// compileInto is like compile, but uses the empty c as storage.
func (e *edit) compileInto(c *compiled, r *Route, p *pattern.Pattern) error {
	if err := checkColumns(r); err != nil {
		return err
	}
	if err := c.compile(r, p); err != nil {
		return err
	}
	r.compiled = c
	return nil
}

// compile fills c with the compiled form of the route's texts. It refuses an invalid predicate and
// an invalid literal address.
func (c *compiled) compile(r *Route, p *pattern.Pattern) error {
	c.pattern = p
	if len(r.Address) > MaxTextBytes {
		return &RefusedError{What: "the address is longer than 64 KiB", Where: "address"}
	}
	if r.hasPredicate() {
		w, err := predicate.CompileBoth(r.When, r.Selector)
		if err != nil {
			return err
		}
		c.when = w
	}
	if strings.IndexByte(r.Address, '$') < 0 {
		c.template = &literalTemplate
	} else {
		c.template = compileTemplate(r.Address)
	}
	if !c.template.literal {
		c.key = keyFor(r.Mode, templateKey(r.Address))
		return nil
	}
	value := c.template.of(r.Address)
	var h address.Parsed
	if err := h.Parse(value); err != nil {
		return err
	}
	c.key = keyFor(r.Mode, h.Key)
	c.hop = h.Hop
	c.warning = h.Warning
	c.match[0] = Match{Result: value, Problem: h.Problem}
	if h.Problem == "" {
		c.match[0].Hop = &c.hop
	}
	return nil
}

// holds reports whether c is known to equal the result of compiling r. It reports false for any
// route with a selector.
func (c *compiled) holds(r *Route) bool {
	if c.pattern.Text != r.Pattern || r.Selector != "" || !c.hasWhen(r.When) {
		return false
	}
	if isStandbyKey(c.key) != r.isStandby() {
		return false
	}
	if c.template == &literalTemplate {
		return c.match[0].Result == r.Address
	}
	return c.template.text == r.Address
}

// hasWhen reports whether the predicate of c has the given text. The empty text means no predicate.
func (c *compiled) hasWhen(text string) bool {
	if text == "" {
		return c.when == nil
	}
	return c.when != nil && c.when.String() == text
}

// of returns a copy of c that belongs to the route r.
func (c *compiled) of(r *Route) *compiled {
	fresh := *c
	fresh.become(r)
	return &fresh
}

// become adjusts the pointers in a freshly copied c, so that it belongs to the route r.
func (c *compiled) become(r *Route) {
	c.match[0].Route = r
	if c.match[0].Hop != nil {
		c.match[0].Hop = &c.hop
	}
}

// templateKey returns the normal form of an address template. The scheme is in lower case, and is
// amqp:// if the template has none.
func templateKey(text string) string {
	i := strings.Index(text, "://")
	hasLiteralScheme := i > 0 && !strings.ContainsAny(text[:i], "/$")
	if hasLiteralScheme {
		return "$" + strings.ToLower(text[:i]) + text[i:]
	}
	if scheme, ok := ReservedScheme(text); ok {
		return "$" + scheme + text[len(scheme):]
	}
	if text[0] != '$' && !isSchemeColon(strings.SplitN(text, "$", 2)[0]) {
		return "$amqp://" + text
	}
	return "$" + text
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

// gap is the distance between the positions of appended routes. It allows 19 inserts at one place
// before neighbouring routes must move, and 2^43 appends before positions run out.
const gap = 1 << 20

func (e *edit) lastPos() int64 {
	e.nextPos += gap
	e.appended = e.nextPos
	return e.nextPos
}

// posBeside returns a free position just before or after anchor, among the routes of its order.
func (e *edit) posBeside(anchor *Route, before bool) int64 {
	e.appended = math.MinInt64
	for {
		k := anchor.orderKey()
		prev, next, hasPrev, hasNext := e.snapshot.order.Around(k)
		lo := k.Pos - 2*gap
		hi := k.Pos + 2*gap
		if hasPrev && prev.Order == k.Order {
			lo = prev.Pos
		}
		if hasNext && next.Order == k.Order {
			hi = next.Pos
		}
		if before {
			hi = k.Pos
		} else {
			lo = k.Pos
		}
		if hi-lo > 1 {
			pos := lo + (hi-lo)/2
			e.nextPos = max(e.nextPos, pos)
			return pos
		}
		e.spread(k)
		anchor = e.snapshot.Row(anchor.ID)
	}
}

// makePlace moves r just behind any other route that has the same order and position. Positions are
// unique only among the routes of one order.
func (e *edit) makePlace(r *Route) {
	k := r.orderKey()
	k.Slot = 0
	e.snapshot.order.Each(e.snapshot.order.Rank(k), func(o persistent.OrderKey) bool {
		hasSamePlace := o.Order == k.Order && o.Pos == k.Pos
		isAnotherRoute := r.ID == 0 || o.Slot != slotOf(r.ID)
		if hasSamePlace && isAnotherRoute {
			r.pos = e.posBeside(e.snapshot.routeOf(o.Slot), false)
		}
		return false
	})
}

// spread moves the routes around k to evenly spaced positions. It widens the range of routes until
// there is enough space between them.
func (e *edit) spread(k persistent.OrderKey) {
	const (
		leastStep  = 1 << 10 // allows ten more inserts at one place
		firstWidth = 32      // routes on each side of k
	)
	at := e.snapshot.order.Rank(k)
	for width := firstWidth; ; width *= 2 {
		var keys []persistent.OrderKey
		from := max(at-width, 0)
		e.snapshot.order.Each(from, func(o persistent.OrderKey) bool {
			if o.Order == k.Order {
				keys = append(keys, o)
			}
			return o.Order <= k.Order && len(keys) < 2*width
		})
		lo := keys[0].Pos - gap
		hi := keys[len(keys)-1].Pos + gap
		if prev, _, has, _ := e.snapshot.order.Around(keys[0]); has && prev.Order == k.Order {
			lo = prev.Pos
		}
		if _, next, _, has := e.snapshot.order.Around(keys[len(keys)-1]); has && next.Order == k.Order {
			hi = next.Pos
		}
		step := (hi - lo) / int64(len(keys)+1)
		if step < leastStep && len(keys) >= 2*width {
			continue
		}
		if step < leastStep {
			step = gap
			hi = lo + step*int64(len(keys)+1)
		}
		routes := make([]*Route, len(keys))
		for i, o := range keys {
			routes[i] = e.snapshot.routeOf(o.Slot)
		}
		for i, old := range routes {
			r := *old
			r.pos = lo + step*int64(i+1)
			e.change(old, &r)
		}
		e.nextPos = max(e.nextPos, hi)
		return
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
