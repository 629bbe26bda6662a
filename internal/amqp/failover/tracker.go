package failover

import (
	"cmp"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// Hop is one broker or router, which may have several addresses.
type Hop struct {
	Name string

	// Spreads, if not nil, says whether a dial now prefers the address with the fewest connections to
	// the first. It is called under the lock.
	Spreads func() bool

	// Addresses returns the present settings: the hop's own address, then its failover addresses.
	Addresses func() ([]amqp.DialOptions, error)
}

func (h *Hop) isSpread() bool { return h.Spreads != nil && h.Spreads() }

// Options configures a Tracker. Only Log is required. The functions are called without a lock.
type Options struct {
	Log *slog.Logger

	// Wanted says which of some unused hops may be needed again. The others are forgotten. Its
	// calls do not overlap. If it is nil, no hop is forgotten.
	Wanted func(hops []string) map[string]bool
	// Cleared reports that an address of a hop answers again, or that the hop is forgotten.
	Cleared func(hop string)
}

// Tracker knows the addresses of the hops that have been dialled.
type Tracker struct {
	options Options

	mu         sync.Mutex // guards what follows, and all that it leads to
	hops       map[string]*trackedHop
	isChecking bool
	checkedAt  time.Time
}

type trackedHop struct {
	Hop
	listed    []string // the addresses of the latest settings, in order
	addresses map[string]*address
	checkAt   time.Time
}

type address struct {
	failure     error     // why the latest dial or check failed, or nil
	dialledAt   time.Time // when the latest dial ended, not counting checks
	isKnown     bool      // a dial or a check has ended
	isSilent    bool
	connections int
	relayed     int // how many of the connections are relayed, so that nobody judges them
	dials       int // the dials that are under way
}

func (a *address) isDown() bool { return a.failure != nil || a.isSilent }
func (a *address) load() int    { return a.connections + a.dials }

// NewTracker returns a tracker without hops. Its owner calls Tick.
func NewTracker(o Options) *Tracker {
	if o.Cleared == nil {
		o.Cleared = func(string) {}
	}
	return &Tracker{options: o, hops: map[string]*trackedHop{}}
}

// at returns the state of an address, and creates it if necessary.
func (h *trackedHop) at(name string) *address {
	if h.addresses[name] == nil {
		h.addresses[name] = &address{}
	}
	return h.addresses[name]
}

func (h *trackedHop) list(addresses []amqp.DialOptions) {
	h.listed = h.listed[:0]
	for _, o := range addresses {
		if !slices.Contains(h.listed, o.Address) {
			h.listed = append(h.listed, o.Address)
		}
	}
}

// Attempts yields the index of each address in the order in which to dial them, and a function for
// the result of that dial. A dial that was cancelled need not report. An error by which the peer
// has answered, such as a refused login, leaves the address up.
func (t *Tracker) Attempts(hop Hop, addresses []amqp.DialOptions) iter.Seq2[int, func(error)] {
	return func(yield func(int, func(error)) bool) {
		var left []int
		for i := range addresses {
			left = append(left, i)
		}
		for goesOn := true; goesOn && len(left) > 0; {
			i := t.beginDial(hop, addresses, left)
			left = slices.DeleteFunc(left, func(x int) bool { return x == i })
			endDial := sync.OnceFunc(func() { t.update(hop.Name, addresses[i].Address, func(a *address) { a.dials-- }) })
			goesOn = yield(i, func(err error) {
				t.Note(hop.Name, addresses[i].Address, err)
				endDial()
			})
			endDial()
		}
	}
}

// beginDial chooses among the addresses that are left. The dial counts as a connection at once, so
// that clients which come together are spread too.
func (t *Tracker) beginDial(hop Hop, addresses []amqp.DialOptions, left []int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop.Name]
	if h == nil {
		h = &trackedHop{addresses: map[string]*address{}, checkAt: time.Now().Add(checkEvery)}
		t.hops[hop.Name] = h
	}
	h.Hop = hop
	if addresses[0].LoggedIn == nil { // Otherwise the dial goes on at an address that was chosen before.
		h.list(addresses)
	}
	best := slices.MinFunc(left, func(i, j int) int {
		switch a, b := h.at(addresses[i].Address), h.at(addresses[j].Address); {
		case a.isDown() && !b.isDown():
			return 1
		case b.isDown() && !a.isDown():
			return -1
		case hop.isSpread(): // Clients that come one after another take turns.
			return cmp.Or(cmp.Compare(a.load(), b.load()), a.dialledAt.Compare(b.dialledAt))
		}
		return 0
	})
	h.at(addresses[best].Address).dials++
	return best
}

// update changes an address under the lock, unless its hop is unknown.
func (t *Tracker) update(hop, at string, change func(*address)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hops[hop]; h != nil {
		change(h.at(at))
	}
}

// Note records the result of a dial that Attempts did not suggest.
func (t *Tracker) Note(hop, at string, err error) {
	t.update(hop, at, func(a *address) {
		a.dialledAt = time.Now()
		a.isSilent = false
	})
	t.setFailure(hop, at, err)
}

// setFailure records whether an address answers, and reports whether it has recovered.
func (t *Tracker) setFailure(hop, at string, err error) (hasRecovered bool) {
	if !amqp.IsUnreachable(err) {
		err = nil
	}
	var hasFailed, isOneOfSeveral bool
	t.update(hop, at, func(a *address) {
		hasRecovered = err == nil && a.failure != nil
		hasFailed = err != nil && a.failure == nil
		isOneOfSeveral = len(t.hops[hop].listed) > 1
		a.failure = err
		a.isKnown = true
	})
	switch {
	case !isOneOfSeveral: // The hop's user logs the outage of a whole hop.
	case hasFailed:
		t.options.Log.Info("address of a hop is down", "hop", hop, "at", at, "reason", err)
	case hasRecovered:
		t.options.Log.Info("address of a hop is up", "hop", hop, "at", at)
	}
	return hasRecovered
}

// SetSilent records whether the connections to an address are silent. That ends with the last of
// them, or when a dial has a newer result.
func (t *Tracker) SetSilent(hop, at string, isSilent bool) {
	t.update(hop, at, func(a *address) { a.isSilent = isSilent && a.connections > a.relayed })
}

// Count adds to the open connections of an address.
func (t *Tracker) Count(hop, at string, connections int) {
	t.update(hop, at, func(a *address) {
		a.connections += connections
		a.isSilent = a.isSilent && a.connections > a.relayed
	})
}

// CountRelayed is Count for the connections of other protocols.
func (t *Tracker) CountRelayed(hop, at string, connections int) {
	t.update(hop, at, func(a *address) {
		a.connections += connections
		a.relayed += connections
	})
}

// IsDown reports whether every address of a hop is down.
func (t *Tracker) IsDown(hop string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop]
	return h != nil && !slices.ContainsFunc(h.listed, func(at string) bool { return !h.at(at).isDown() })
}

// Failure returns the error of a hop's first address if the dials of all its addresses have failed,
// and otherwise nil.
func (t *Tracker) Failure(hop string) (first error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hops[hop]; h != nil {
		for _, at := range h.listed {
			if h.at(at).failure == nil {
				return nil
			}
			first = cmp.Or(first, h.at(at).failure)
		}
	}
	return first
}
