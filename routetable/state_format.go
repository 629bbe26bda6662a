package routetable

import (
	"iter"
	"slices"
)

// Format is the lowest version of the storage format that can hold a set of routes. A release
// cannot read a state directory, an export or encoded ops that need a later version than it knows.
//
// It serves the router itself.
type Format struct {
	// Version is the number of the format, counted from 1.
	Version uint32
	// Column names a column that needs this version. It is empty for version 1.
	Column string
}

// LatestFormatVersion returns the last version that this release reads.
//
// It serves the router itself.
func LatestFormatVersion() uint32 { return latestFormatVersion }

const latestFormatVersion = 6

var firstFormat = Format{Version: 1}

// rankedFormat is the format of a table in which one pattern has both a link-senders route and a
// link route. The link-senders route then gets the senders. Earlier releases would refuse such an
// edit, and would give the senders to whichever route comes first.
var rankedFormat = Format{6, "mode=link-senders beside mode=link"}

// format returns the format that the route needs. A state directory stays at version 1, which older
// routers can read, until it stores a route that needs a later version. The version never drops
// again, because the history keeps the route.
func (r *Route) format() Format {
	switch {
	case r.isStandby():
		return Format{6, "mode=link-standby"}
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

// includeRecord is include for a record, which may be nil. It skips the record if keeps returns
// false for its origin.
func (f *Format) includeRecord(rec record, keeps func(origin string) bool) {
	var r Route
	if rec != nil && keeps(rec.origin()) && rec.decode(&r) {
		f.include(&r)
	}
}

// formatOfOps returns the format that the routes of the ops need.
func formatOfOps(ops []Op) Format {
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

// FormatOf returns the format that the ops need if they are applied to s.
//
// It serves the router itself.
func (s *Snapshot) FormatOf(ops []Op) Format {
	f := formatOfOps(ops)
	isSet := func(op Op) bool { return op.Verb == VerbSet }
	mayRankModes := f.Version == 5 || (f.Version < 5 && s.HasLinkRoutes() && slices.ContainsFunc(ops, isSet))
	if !mayRankModes {
		return f
	}
	if c, err := s.dryRun(ops...); err == nil && c.ranksModes {
		return rankedFormat
	}
	return f
}

// ranksModes reports whether a change needs rankedFormat.
func (s *Snapshot) ranksModes(changed ChangeLists) bool {
	return s.hasRankedModes(func(yield func(record) bool) {
		for _, routes := range [...]RouteList{changed.Added, changed.Updated} {
			for i := range routes.Len() {
				if !yield(s.record(uint32(routes.id(i)))) {
					return
				}
			}
		}
	})
}

// hasRankedModes reports whether one of the records is a link route that competes for senders with
// a route of another mode. The two routes have the same pattern, and are not in the same group.
func (s *Snapshot) hasRankedModes(records iter.Seq[record]) (found bool) {
	if s.links.count < 2 {
		return false
	}
	seen := map[linkRank]bool{}
	for rec := range records {
		rank := rankOf(rec)
		if !rank.mode.Passes(true) || seen[rank] {
			continue
		}
		read := 0
		s.recordsOf(rank.pattern, func(o record) bool {
			other := rankOf(o)
			read++
			found = other.mode.Passes(true) && other.mode != rank.mode && other.fallback == rank.fallback && !areOneGroup(o, rec)
			return !found
		})
		if found {
			return true
		}
		if read > manyRoutes {
			seen[rank] = true
		}
	}
	return false
}

// Format returns the format that the stored routes and the history need. It reads all of them.
//
// It serves the router itself.
func (t *Table) Format() Format {
	t.editMu.Lock()
	s := t.snapshot.Load()
	entries := slices.Clone(t.history.entries)
	t.editMu.Unlock()
	return formatOfState(s, durable, entries)
}

// formatOfState returns the format that the output of writeState needs.
func formatOfState(s *Snapshot, keeps func(origin string) bool, entries []*historyEntry) Format {
	f := firstFormat
	if s.hasRankedModes(s.records) {
		f = rankedFormat
	}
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
		if changes[i].ranksModes {
			f = rankedFormat
		}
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
