package engine

// window finds unsettled deliveries by id. Ids ascend with few gaps, so it is a ring from the oldest
// unsettled delivery to the newest. If a few old deliveries stay while many others pass, they move
// to a map, so that memory depends on the number of unsettled deliveries.
//
// The window also chains the deliveries of each link in order. The chain uses ids and lives in the
// ring, not in the deliveries, so that removing a delivery touches only nearby memory.
//
// Invariant: the ids in [base, base+n) are in ring slots, which are empty if settled. All other ids
// are in old.
type window[T any] struct {
	ring  []entry[T] // length a power of two, or 0
	base  uint32
	count uint32
	live  uint32 // slots in use
	old   map[uint32]*entry[T]
}

// entry is one delivery, with the ids of the previous and the next delivery of its link. The first of a
// chain has no valid prev, and the last has no valid next.
type entry[T any] struct {
	value      *T
	prev, next uint32
}

// chain is the deliveries of one link: n of them, from the oldest to the newest.
type chain struct{ first, last, count uint32 }

// sparse is the span from which a ring that is mostly empty is moved to the map.
const sparse = 4096

func (w *window[T]) mask() uint32 { return uint32(len(w.ring)) - 1 }

// at returns the entry of an id, which must be in the window.
func (w *window[T]) at(id uint32) *entry[T] {
	if id-w.base < w.count {
		return &w.ring[id&w.mask()]
	}
	return w.old[id]
}

// add stores v under id as the newest delivery of the chain c. id must be later than every id added
// before.
func (w *window[T]) add(id uint32, v *T, c *chain) {
	if w.live == 0 {
		w.base = id
		w.count = 0
	}
	if id-w.base >= uint32(len(w.ring)) {
		w.makeRoom(id)
	}
	w.ring[id&w.mask()] = entry[T]{value: v, prev: c.last}
	w.count = id - w.base + 1
	w.live++
	if c.count == 0 {
		c.first = id
	} else {
		w.at(c.last).next = id
	}
	c.last = id
	c.count++
}

// makeRoom lets the ring hold an id beyond its end.
func (w *window[T]) makeRoom(id uint32) {
	if span := id - w.base + 1; span > sparse && w.live < span/4 {
		w.retire()
		w.base = id
	}
	if span := id - w.base + 1; span > uint32(len(w.ring)) {
		w.resize(span)
	}
}

func (w *window[T]) retire() {
	if w.old == nil {
		w.old = map[uint32]*entry[T]{}
	}
	for i := uint32(0); i < w.count; i++ {
		slot := &w.ring[(w.base+i)&w.mask()]
		if slot.value != nil {
			moved := *slot
			w.old[w.base+i] = &moved
			slot.value = nil
		}
	}
	w.live = 0
	w.count = 0
}

// smallRing is the least size of a ring that has been used.
const smallRing = 16

// shrink gives back the part of the ring that the unsettled deliveries do not span.
func (w *window[T]) shrink() {
	if uint32(len(w.ring)) > max(2*w.count, smallRing) {
		w.resize(w.count)
	}
	if len(w.old) == 0 {
		w.old = nil
	}
}

// resize makes the ring the smallest that holds a span.
func (w *window[T]) resize(span uint32) {
	size := uint32(smallRing)
	for size < span {
		size *= 2
	}
	ring := make([]entry[T], size)
	for i := uint32(0); i < w.count; i++ {
		id := w.base + i
		ring[id&(size-1)] = w.ring[id&w.mask()]
	}
	w.ring = ring
}

// remove removes a delivery from the window and from its link's chain c.
func (w *window[T]) remove(id uint32, c *chain) {
	slot := w.at(id)
	if slot == nil || slot.value == nil {
		return
	}
	switch id {
	case c.first:
		c.first = slot.next
	case c.last:
		c.last = slot.prev
	default:
		w.at(slot.prev).next = slot.next
		w.at(slot.next).prev = slot.prev
	}
	c.count--
	if id-w.base >= w.count {
		delete(w.old, id)
		return
	}
	slot.value = nil
	w.live--
	for ; id == w.base && w.count > 0; id++ { // The ring begins with its oldest delivery.
		w.base++
		w.count--
		if w.ring[w.base&w.mask()].value != nil {
			return
		}
	}
}

// of calls f for every delivery of a link, the oldest first. f must not remove any.
func (w *window[T]) of(c *chain, f func(*T)) {
	for id, n := c.first, c.count; n > 0; n-- {
		e := w.at(id)
		f(e.value)
		id = e.next
	}
}

// each calls f for every unsettled delivery with an id in [first, last]. Its work is bounded by the
// window's content, not by the range. f may remove the delivery that it is given.
func (w *window[T]) each(first, last uint32, f func(id uint32, v *T)) {
	if len(w.old) > 0 {
		w.eachOld(first, last-first, f)
	}
	if w.count == 0 {
		return
	}
	// Clip the range to the ring.
	from := first
	to := last
	if d := int32(first - w.base); d < 0 {
		if int32(last-w.base) < 0 {
			return
		}
		from = w.base
	}
	end := w.base + w.count - 1
	if int32(from-end) > 0 {
		return
	}
	if int32(to-end) > 0 {
		to = end
	}
	for id := from; ; id++ {
		if v := w.ring[id&w.mask()].value; v != nil {
			f(id, v)
		}
		if id == to {
			return
		}
	}
}

// eachOld is each for the map. It iterates over the range or the map, whichever is smaller, so that
// one link's unanswered deliveries do not slow the other links.
func (w *window[T]) eachOld(first, span uint32, f func(id uint32, v *T)) {
	if span >= uint32(len(w.old)) {
		for id, e := range w.old {
			if id-first <= span {
				f(id, e.value)
			}
		}
		return
	}
	for i := range span + 1 {
		if e := w.old[first+i]; e != nil {
			f(first+i, e.value)
		}
	}
}
