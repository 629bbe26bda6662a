package failover

import (
	"maps"
	"slices"
)

// State says whether an address answers.
type State string

// These are the states of an address.
const (
	Untried State = "untried"
	Up      State = "up"
	Silent  State = "silent"
	Down    State = "down"
	Failing State = "failing" // it answers, but does not serve
)

// Address describes one address of a hop for operators.
type Address struct {
	Address     string
	State       State
	Reason      string // why it is down or failing
	Connections int

	// IsExpected is false for a failover address of a hop that is not spread. That may be the
	// passive backup of a pair, which does not listen.
	IsExpected bool
}

// Answers reports whether the latest dial or check has reached the address.
func (a Address) Answers() bool { return a.State == Up || a.State == Failing }

// Report returns the addresses of each hop, in the order of its settings.
func (t *Tracker) Report() map[string][]Address {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string][]Address{}
	for name, h := range t.hops {
		for i, at := range h.listed {
			a := h.at(at)
			x := Address{Address: at, State: Untried, Connections: a.connections, IsExpected: i == 0 || h.isSpread()}
			switch {
			case a.isSilent:
				x.State = Silent
			case a.failure != nil:
				x.State = Down
				x.Reason = a.failure.Error()
			case a.fault != "":
				x.State = Failing
				x.Reason = a.fault
			case a.isKnown:
				x.State = Up
			}
			all[name] = append(all[name], x)
		}
	}
	return all
}

// Unlisted returns, for each hop, the addresses that still have connections although its settings no
// longer list them.
func (t *Tracker) Unlisted() map[string][]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string][]string{}
	for name, h := range t.hops {
		for _, at := range slices.Sorted(maps.Keys(h.addresses)) {
			if len(h.listed) > 0 && h.addresses[at].connections > 0 && !slices.Contains(h.listed, at) {
				all[name] = append(all[name], at)
			}
		}
	}
	return all
}
