package survey

import (
	"maps"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// maxTotalled bounds the addresses, and the hops, that have totals of their own.
const maxTotalled = 100

// totalledFor is how long an address without a message keeps its totals.
const totalledFor = time.Hour

// Addresses beyond the limit are counted under otherAddresses, which is no valid address. Hops
// beyond the limit are counted under otherHops.
const (
	otherAddresses = ""
	otherHops      = "other"
)

// Flow is the key of a total: one address, hop and direction.
type Flow struct {
	Address, Hop string
	IsToBroker   bool
}

// totals counts the messages since the survey began. The data path counts a message only in its
// tally. The totals catch up when they are read, and before a tally is dropped.
type totals struct {
	messages        map[Flow]uint64
	addresses, hops firstNames
}

func newTotals() totals {
	shared := map[Flow]uint64{{otherAddresses, otherHops, true}: 0, {otherAddresses, otherHops, false}: 0}
	return totals{messages: shared, addresses: firstNames{}, hops: firstNames{}}
}

// firstNames has the names that have totals of their own, and when each total last grew.
type firstNames map[string]time.Time

func (first firstNames) has(name string) bool { return !first[name].IsZero() }

func (first firstNames) admits(name string) bool { return first.has(name) || len(first) < maxTotalled }

// admit returns name if it is among the first maxTotalled names, and otherwise shared.
func (first firstNames) admit(name, shared string) string {
	if !first.admits(name) {
		return shared
	}
	first[name] = time.Now()
	return name
}

// update adds what some tallies have counted since their last update. The caller holds Survey.mu.
func (x *totals) update(tallies ...*Tally) {
	for _, t := range tallies {
		messages := t.messages.Load()
		if messages == t.totalled {
			continue
		}
		flow := Flow{Hop: x.hops.admit(t.hop, otherHops), IsToBroker: t.isSender}
		if t.record.Kind == Temporary {
			flow.Address = temporaryAt(flow.Hop)
		} else {
			flow.Address = x.addresses.admit(routetable.MaskSecrets(t.record.name), otherAddresses)
		}
		x.messages[flow] += messages - t.totalled
		t.totalled = messages
	}
}

// updateAdmitted is update for the tallies that have or get totals of their own. The others wait for
// the next reading, which may free some.
func (x *totals) updateAdmitted(tallies ...*Tally) {
	for _, t := range tallies {
		if x.hops.admits(t.hop) && x.addresses.admits(routetable.MaskSecrets(t.record.name)) {
			x.update(t)
		}
	}
}

// dropOrphans removes the flows whose address or hop has given its totals up.
func (x *totals) dropOrphans() {
	maps.DeleteFunc(x.messages, func(f Flow, _ uint64) bool {
		hasAddress := x.addresses.has(f.Address) || f.Address == otherAddresses || f.Address == temporaryAt(f.Hop)
		hasHop := x.hops.has(f.Hop) || f.Hop == otherHops
		return !hasAddress || !hasHop
	})
}

func (s *Survey) updateTotals(t *Tally) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.totals.updateAdmitted(t)
}

// KeepTotalsOf names the hops that have totals of their own from now on.
func (s *Survey) KeepTotalsOf(hops []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.totals.hops)
	for _, hop := range hops {
		s.totals.hops.admit(hop, otherHops)
	}
	s.totals.dropOrphans()
}

// Totals returns the messages of each flow. No count falls, but an address gives its flows up when it
// has left the survey, or has had no message for an hour.
func (s *Survey) Totals() map[Flow]uint64 {
	x := &s.totals
	records := s.listRecords()
	began := time.Now()
	isSurveyed := map[string]bool{}
	for _, r := range records {
		s.mu.Lock()
		x.updateAdmitted(r.tallies...)
		if name := routetable.MaskSecrets(r.name); x.addresses.has(name) {
			isSurveyed[name] = true
		}
		s.mu.Unlock()
	}
	s.mu.Lock()
	maps.DeleteFunc(x.addresses, func(name string, grewAt time.Time) bool {
		hasLeft := !isSurveyed[name] && s.records[name] == nil
		return hasLeft || began.Sub(grewAt) >= totalledFor
	})
	x.dropOrphans()
	s.mu.Unlock()
	for _, r := range records {
		s.mu.Lock()
		x.update(r.tallies...)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(x.messages)
}
