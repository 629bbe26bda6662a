package routetable

// The short forms: each applies one op.

// The op is on the heap at once: a stack need not grow for its copies.
func (t *Table) one(ops []Op, cols []Column) (Change, error) {
	for _, c := range cols {
		c(&ops[0])
	}
	return t.Apply(ops...)
}

// Add appends a route. One that exists is done and noted "already there"; with other columns than those named it is a ConflictError.
func (t *Table) Add(pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbAdd, Route: NewRoute(pattern, address)}}, cols)
}

// InsertBefore puts a route before the first route of the pattern anchor, with its order unless one is named.
func (t *Table) InsertBefore(anchor, pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbInsert, Route: NewRoute(pattern, address), Anchor: anchor, Before: true}}, cols)
}

// InsertAfter puts a route after the last route of the pattern anchor, with its order unless one is named.
func (t *Table) InsertAfter(anchor, pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbInsert, Route: NewRoute(pattern, address), Anchor: anchor}}, cols)
}

// Set changes the named columns of a route. A route that is not there is ErrNotFound.
func (t *Table) Set(pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbSet, Route: NewRoute(pattern, address)}}, cols)
}

// Replace gives the first configured route of the pattern another address and, but for its note, the default of every column that is not
// named; without such a route it adds one. An equal route further on is removed.
func (t *Table) Replace(pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbReplace, Route: NewRoute(pattern, address)}}, cols)
}

// ReplaceAll makes the addresses the only configured routes of the pattern, in this order, where its first route was.
func (t *Table) ReplaceAll(pattern string, addresses []string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbReplaceAll, Route: NewRoute(pattern, ""), Addresses: addresses}}, cols)
}

// Delete removes the route of pattern and address; none is done too, and noted.
func (t *Table) Delete(pattern, address string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbDelete, Route: NewRoute(pattern, address)}}, cols)
}

// DeletePattern removes the routes of the pattern.
func (t *Table) DeletePattern(pattern string, cols ...Column) (Change, error) {
	return t.one([]Op{{Verb: VerbDeletePattern, Route: NewRoute(pattern, "")}}, cols)
}

// Clear removes all configured routes, or with WithOrigin those of one origin.
func (t *Table) Clear(cols ...Column) (Change, error) { return t.one([]Op{{Verb: VerbClear}}, cols) }

// Withdraw removes the routes of an origin, or of all origins with a prefix that ends with "/".
func (t *Table) Withdraw(origin string) (Change, error) {
	return t.Apply(Op{Verb: VerbWithdraw, Origin: origin})
}

// LoadFile loads the routes of a file. LoadReplace drops every configured route but the cluster's first and takes the file's match mode, all
// where it says none;
// with WithOrigin the routes get that origin, and only its routes are dropped. LoadMerge keeps what is there; a route that exists takes the
// file's columns.
//
// LoadFile takes the file as it is. With LoadReplace an empty file removes all routes, whereas
// routectl load refuses one: see [File.Empty]. Lines that are marked as learned become configured
// routes, whereas a router loads the [Snapshot.ConfiguredPart].
func (t *Table) LoadFile(f *File, mode LoadMode, cols ...Column) (Change, error) {
	return t.one([]Op{f.Op(mode)}, cols)
}

// Op returns the op that loads the file.
func (f *File) Op(mode LoadMode) Op {
	return Op{Verb: VerbLoad, Routes: f.Routes, compiled: f.compiled, once: f.once, records: f.distinct, chunks: f.chunks, Mode: mode, Match: f.Match, SetMatch: f.HasMatch || mode == LoadReplace}
}

// SetMatch sets the match mode of plain names.
func (t *Table) SetMatch(m MatchMode) (Change, error) {
	return t.Apply(Op{Verb: VerbMatch, Match: m})
}
