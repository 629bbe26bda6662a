package interest

// SetTemporaries replaces the temporary addresses that are announced to the members. hops maps each
// address to the hop that has it. The set keeps the map.
func (s *Set[R]) SetTemporaries(hops map[string]string) {
	for address := range s.temporaries {
		if hops[address] == "" {
			s.announceTemporary(address, "")
		}
	}
	for address, hop := range hops {
		if s.temporaries[address] != hop {
			s.announceTemporary(address, hop)
		}
	}
	s.temporaries = hops
}

func (s *Set[R]) announceTemporary(address, hop string) {
	for f := range s.feeds {
		f.temporaries.set(address, hop)
		f.changed()
	}
}

// changes are the changes of a map that have yet to be announced. An empty value removes its key.
type changes map[string]string

func (x *changes) set(key, value string) {
	if *x == nil {
		*x = changes{}
	}
	(*x)[key] = value
}

// take removes and returns changes for an announcement, and subtracts their size from space, as long as that
// is positive.
func (x *changes) take(space *int) (taken changes) {
	for key, value := range *x {
		if *space <= 0 {
			return taken
		}
		taken.set(key, value)
		*space -= entryBytes + len(key) + len(value)
		delete(*x, key)
	}
	*x = nil // A map does not shrink.
	return taken
}
