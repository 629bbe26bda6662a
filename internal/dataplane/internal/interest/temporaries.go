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
		if f.temporaries == nil {
			f.temporaries = map[string]string{}
		}
		f.temporaries[address] = hop
		f.changed()
	}
}

// addTemporaries moves changes into an announcement, up to about space bytes.
func (f *Feed[R]) addTemporaries(a *Announcement, space int) {
	for address, hop := range f.temporaries {
		if space <= 0 {
			a.More = true
			return
		}
		if a.Temporaries == nil {
			a.Temporaries = map[string]string{}
		}
		a.Temporaries[address] = hop
		space -= entryBytes + len(address) + len(hop)
		delete(f.temporaries, address)
	}
	f.temporaries = nil // A map does not shrink.
}
