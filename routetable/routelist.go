package routetable

import "iter"

// RouteList is a read-only list of routes. A long one may be packed: it then holds records, which
// take a sixth of the memory of a compiled Route and which the garbage collector does not scan.
//
// It serves the router itself.
type RouteList struct {
	routes  []*Route
	records []record // set instead of routes
}

// Len returns the number of routes.
func (l RouteList) Len() int { return len(l.routes) + len(l.records) }

// All yields the routes in order. A Route is valid only until the next one is yielded, and only its
// fields may be used. Its strings stay valid.
func (l RouteList) All() iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		scratch := l.newScratch()
		for i := range l.Len() {
			if !yield(l.at(i, scratch)) {
				return
			}
		}
	}
}

// Where is like [RouteList.All], but yields only the routes for whose pattern and origin takes
// returns true. It decodes no other routes.
func (l RouteList) Where(takes func(pattern, origin string) bool) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		scratch := l.newScratch()
		for i := range l.Len() {
			if pattern, _ := l.texts(i); takes(pattern, l.origin(i)) && !yield(l.at(i, scratch)) {
				return
			}
		}
	}
}

// newScratch returns the memory that at needs.
func (l RouteList) newScratch() *Route {
	if l.records == nil {
		return nil
	}
	return new(Route)
}

// at returns route i. In a packed list, the route is decoded into scratch and is not compiled.
func (l RouteList) at(i int, scratch *Route) *Route {
	if l.records == nil {
		return l.routes[i]
	}
	l.records[i].decode(scratch)
	return scratch
}

// compiled returns route i, which the caller may keep.
func (l RouteList) compiled(i int) *Route {
	if l.records == nil {
		return l.routes[i]
	}
	return decodeRecord(l.records[i], 0)
}

// id returns the id of route i.
func (l RouteList) id(i int) uint64 {
	if l.records == nil {
		return l.routes[i].ID
	}
	return l.records[i].id()
}

// origin returns the origin of route i.
func (l RouteList) origin(i int) string {
	if l.records == nil {
		return l.routes[i].Origin
	}
	return l.records[i].origin()
}

// order returns the order column of route i.
func (l RouteList) order(i int) int {
	if l.records == nil {
		return l.routes[i].Order
	}
	return l.records[i].order()
}

// isWild reports whether the pattern of route i is not plain. A plain pattern matches only its own
// text.
func (l RouteList) isWild(i int) bool {
	if l.records == nil {
		return !l.routes[i].compiled.pattern.IsPlain()
	}
	return l.records[i].flags()&recWild != 0
}

// texts returns the pattern and the address of route i.
func (l RouteList) texts(i int) (pattern, address string) {
	if l.records == nil {
		return l.routes[i].Pattern, l.routes[i].Address
	}
	return l.records[i].pattern(), l.records[i].address()
}

// findIn returns the record in f's table that has the pattern and address of route i, and that an
// op with this origin applies to. It returns nil if there is none.
func (l RouteList) findIn(f *finder, i int, origin string) record {
	if f.snapshot.Len() == 0 {
		return nil
	}
	text, address := l.texts(i)
	if l.records == nil {
		return f.findRecord(text, address, keyHash32(l.routes[i].compiled.key), origin)
	}
	return f.findRecord(text, address, l.records[i].keyHash(), origin)
}

// count returns the number of routes whose origin is of a kind, such as Configured.
func (l RouteList) count(is func(origin string) bool) (n int) {
	for i := range l.Len() {
		if is(l.origin(i)) {
			n++
		}
	}
	return n
}

// appendRecord appends the record of route i.
func (l RouteList) appendRecord(dst []byte, i int) []byte {
	if l.records == nil {
		return appendRecord(dst, l.routes[i])
	}
	return append(dst, l.records[i]...)
}

// unpack returns the compiled routes.
func (l RouteList) unpack() []*Route {
	if l.records == nil {
		return l.routes
	}
	routes := make([]*Route, len(l.records))
	inParts(len(routes), func(from, to int) {
		for i := from; i < to; i++ {
			routes[i] = l.compiled(i)
		}
	})
	return routes
}

// normalAddress returns the key that distinguishes the routes of a pattern. r need not be compiled.
func (r *Route) normalAddress() string {
	if r.compiled != nil {
		return r.compiled.key
	}
	return keyOf(r).key
}

// ChangeLists holds the four lists of routes of a [Change], whether it is packed or not. Each field
// corresponds to the Change's field of the same name.
//
// It serves the router itself.
type ChangeLists struct{ Added, Removed, Updated, Before RouteList }

// Lists returns the routes that the change touched.
//
// It serves the router itself.
func (c Change) Lists() ChangeLists {
	if c.packed != nil {
		return *c.packed
	}
	return ChangeLists{RouteList{routes: c.Added}, RouteList{routes: c.Removed}, RouteList{routes: c.Updated}, RouteList{routes: c.Before}}
}

// Unpack returns the change with the fields Added, Removed, Updated and Before filled. Only the load
// of a packed file (see [ScanFile]) and an op with Packed leave them empty. It costs about 1 KiB a route.
//
// It serves the router itself.
func (c Change) Unpack() Change {
	if l := c.packed; l != nil {
		c.Added = l.Added.unpack()
		c.Removed = l.Removed.unpack()
		c.Updated = l.Updated.unpack()
		c.Before = l.Before.unpack()
		c.packed = nil
	}
	return c
}

// Len returns the number of routes that were added, removed or updated.
func (l ChangeLists) Len() int { return l.Added.Len() + l.Removed.Len() + l.Updated.Len() }

// All yields the routes of all four lists, as [RouteList.All] does.
func (l ChangeLists) All() iter.Seq[*Route] { return l.Where(func(_, _ string) bool { return true }) }

// Where is [RouteList.Where] for all four lists.
func (l ChangeLists) Where(takes func(pattern, origin string) bool) iter.Seq[*Route] {
	return func(yield func(*Route) bool) {
		for _, list := range [...]RouteList{l.Added, l.Removed, l.Updated, l.Before} {
			for r := range list.Where(takes) {
				if !yield(r) {
					return
				}
			}
		}
	}
}
