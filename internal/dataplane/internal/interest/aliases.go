package interest

// SetAlias announces that a name stands for a reply address or, if that is empty, that it no longer does.
// It returns the number of this change.
func (s *Set[R]) SetAlias(name, address string) uint64 {
	if address == "" {
		delete(s.aliases, name)
	} else {
		s.aliases.set(name, address)
	}
	s.aliasChanges++
	for f := range s.feeds {
		f.aliases.set(name, address)
		f.changed()
	}
	return s.aliasChanges
}

// HasSpread reports whether every member with a feed has applied the change of an alias with that number.
func (s *Set[R]) HasSpread(change uint64) bool {
	for f := range s.feeds {
		if f.aliasesApplied < change {
			return false
		}
	}
	return true
}

// NoteApplied records that the member has applied all announcements so far. It reports whether the latest
// had aliases.
func (f *Feed[R]) NoteApplied() bool {
	isNews := f.aliasesApplied < f.aliasesSent
	f.aliasesApplied = f.aliasesSent
	f.appliedID = f.nextID
	clear(f.gaps.unapplied)
	f.isLate = f.nextID == 0
	return isNews
}
