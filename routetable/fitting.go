package routetable

// fitting holds the routes whose pattern fits an address, and whose predicates are still to be tested.
// It outlives a call of Match, so a further message to the address saves the search for patterns.
type fitting struct {
	routes   []*Route
	families []*family

	// These say what the lists were found for. table is nil if they are not to be used again.
	table      *caches
	generation uint64
	address    []byte

	hits  int  // Matcher.hits begins with so many routes that need no test
	plain bool // Matched.Plain of those
}

func (f *fitting) reset() {
	if len(f.routes)+len(f.families) > 0 {
		clear(f.routes)
		clear(f.families)
		f.routes, f.families, f.table = f.routes[:0], f.families[:0], nil
	}
}

// keepFor marks the lists as those of an address in s. Without predicates there is little to save.
func (f *fitting) keepFor(s *Snapshot, address string, hits int, plain bool) {
	if len(f.routes)+len(f.families) > 0 && s.isPublished() {
		f.table, f.generation, f.address = s.caches, s.generation, append(f.address[:0], address...)
		f.hits, f.plain = hits, plain
	}
}

func (f *fitting) isFor(s *Snapshot, address string) bool {
	return f.table != nil && f.table == s.caches && f.generation == s.generation && string(f.address) == address
}
