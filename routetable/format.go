package routetable

import "slices"

// Format is the first version of the stored form of routes that can hold some routes. Older releases
// read neither a state directory, nor an export, nor ops that need a later version than theirs.
type Format struct {
	Version uint32
	Column  string // a column that needs the version; empty for version 1
}

// LatestFormatVersion returns the last version that this release reads.
func LatestFormatVersion() uint32 { return latestFormatVersion }

const latestFormatVersion = 5

var firstFormat = Format{Version: 1}

// format returns the format that the route needs. A directory stays at version 1, which older routers
// read, until it stores a route that needs a later one. It does not go back, because the history
// keeps the route.
func (r *Route) format() Format {
	switch {
	case r.Mode != ModeMessage:
		return Format{5, "mode"}
	case r.Encode != EncodeNone:
		return Format{4, "encode"}
	case r.Selector != "":
		return Format{3, "selector"}
	case r.DeadLetter != "":
		return Format{3, "dead-letter"}
	case r.Capabilities != "":
		return Format{2, "capabilities"}
	case r.Durability != DurabilityNone:
		return Format{2, "durability"}
	}
	return firstFormat
}

// include raises the format to what the route needs.
func (f *Format) include(r *Route) {
	if needed := r.format(); needed.Version > f.Version {
		*f = needed
	}
}

// includeRecord is include for a record, which may be nil. It skips an origin that keeps refuses.
func (f *Format) includeRecord(rec record, keeps func(origin string) bool) {
	var r Route
	if rec != nil && keeps(rec.origin()) && rec.decode(&r) {
		f.include(&r)
	}
}

// FormatOf returns the format that the routes of the ops need.
func FormatOf(ops []Op) Format {
	f := firstFormat
	for i := range ops {
		op := &ops[i]
		f.include(&op.Route)
		for j := range op.Routes {
			f.include(&op.Routes[j])
		}
		for _, rec := range op.records {
			f.includeRecord(rec, durable)
		}
	}
	return f
}

// Format returns the format that the stored routes and the history need. It reads all of them.
func (t *Table) Format() Format {
	t.editMu.Lock()
	s, entries := t.snapshot.Load(), slices.Clone(t.history.entries)
	t.editMu.Unlock()
	return formatOfState(s, durable, entries)
}

// formatOfState returns the format of what writeState writes.
func formatOfState(s *Snapshot, keeps func(origin string) bool, entries []*historyEntry) Format {
	f := firstFormat
	for rec := range s.records {
		f.includeRecord(rec, keeps)
	}
	for _, x := range entries {
		x.undo.read(func(MatchMode) {}, func([]shift) {}, func(it undoItem) { f.includeRecord(it.route, keeps) })
	}
	return f
}

// versionFor returns the format version that the journal needs to store the changes.
func versionFor(changes []Change) uint32 {
	f := firstFormat
	for i := range changes {
		l := changes[i].Lists()
		for _, routes := range [...]RouteList{l.Added, l.Updated} {
			for r := range routes.All() {
				if durable(r.Origin) {
					f.include(r)
				}
			}
		}
	}
	return f.Version
}
