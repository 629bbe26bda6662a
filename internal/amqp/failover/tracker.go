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

	// Spreads, if not nil, says whether dials now take the addresses in turn. Otherwise they prefer
	// the address that is in use. It is called under the lock.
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

	// CheckTimeout, if not 0, limits a check to less than the time of a dial.
	CheckTimeout time.Duration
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
	turns     uint64    // counts the choices of an address
	watchedAt time.Time // the latest call of Watch
}

type address struct {
	failure     error     // why the latest dial or check failed, or nil
	dialledAt   time.Time // when the latest dial ended, not counting checks
	lostAt      time.Time // see Tracker.LostAt
	isKnown     bool      // a dial or a check has ended
	isSilent    bool
	isChecking  bool   // a check is under way
	turn        uint64 // trackedHop.turns when a dial last chose the address
	fault       string // why the address does not serve although it answers, or empty
	connections int
	relayed     int // how many of the connections are relayed, so that nobody judges them
	dials       int // the dials that are under way
}

func (a *address) isDown() bool { return a.failure != nil || a.isSilent }
func (a *address) load() int    { return a.connections + a.dials }

// isInUse reports whether new connections should join those of the address. Relayed connections do
// not count, since nobody would notice their silence.
func (a *address) isInUse() bool { return a.connections > a.relayed }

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
// The addresses that except names are left out.
func (t *Tracker) Attempts(hop Hop, addresses []amqp.DialOptions, except ...string) iter.Seq2[int, func(error)] {
	return func(yield func(int, func(error)) bool) {
		var left []int
		for i, o := range addresses {
			if !slices.Contains(except, o.Address) {
				left = append(left, i)
			}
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

// beginDial chooses among the addresses that are left. The list's order decides between equals.
func (t *Tracker) beginDial(hop Hop, addresses []amqp.DialOptions, left []int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop.Name]
	if h == nil {
		h = &trackedHop{addresses: map[string]*address{}, checkAt: time.Now().Add(checkEvery)}
		t.hops[hop.Name] = h
	}
	h.Hop = hop
	best := slices.MinFunc(left, func(i, j int) int { return h.compare(h.at(addresses[i].Address), h.at(addresses[j].Address)) })
	chosen := h.at(addresses[best].Address)
	chosen.dials++
	if addresses[0].LoggedIn == nil { // Otherwise the dial goes on at an address that was chosen before.
		h.list(addresses)
		h.turns++
		chosen.turn = h.turns
	}
	return best
}

// compare returns a negative number if a dial prefers a to b. A spread hop does not go by the number
// of connections, because an ill node, which its clients leave, has the fewest.
func (h *trackedHop) compare(a, b *address) int {
	switch {
	case a.isDown() != b.isDown():
		return preferIf(b.isDown())
	case h.isSpread():
		return cmp.Compare(a.turn, b.turn)
	case a.isInUse() != b.isInUse() && !a.isDown():
		return preferIf(a.isInUse())
	}
	return 0
}

func preferIf(isBetter bool) int {
	if isBetter {
		return -1
	}
	return 1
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

// setFailure records whether an address answers.
func (t *Tracker) setFailure(hop, at string, err error) {
	if !amqp.IsUnreachable(err) {
		err = nil
	}
	var hasRecovered, hasFailed, isOneOfSeveral bool
	t.update(hop, at, func(a *address) {
		hasRecovered = err == nil && a.failure != nil
		hasFailed = err != nil && a.failure == nil
		isOneOfSeveral = len(t.hops[hop].listed) > 1
		a.failure = err
		a.isKnown = true
		if err != nil {
			a.lostAt = time.Now()
		}
	})
	switch {
	case !isOneOfSeveral: // The hop's user logs the outage of a whole hop.
	case hasFailed:
		t.options.Log.Info("address of a hop is down", "hop", hop, "at", at, "reason", err)
	case hasRecovered:
		t.options.Log.Info("address of a hop is up", "hop", hop, "at", at)
	}
	if hasRecovered {
		t.options.Cleared(hop)
	}
}

// SetFault records for Report why an address does not serve although it answers. An empty reason ends
// that. Dials still take the address, since only a client can show that it has recovered.
func (t *Tracker) SetFault(hop, at, reason string) {
	t.update(hop, at, func(a *address) { a.fault = reason })
}

// SetSilent records whether the connections to an address are silent. That ends with the last of
// them, or when a dial has a newer result.
func (t *Tracker) SetSilent(hop, at string, isSilent bool) {
	t.update(hop, at, func(a *address) { a.isSilent = isSilent && a.isInUse() })
	if isSilent {
		t.NoteLoss(hop, at)
	}
}

// NoteLoss records for LostAt that a connection to an address has ended unexpectedly.
func (t *Tracker) NoteLoss(hop, at string) {
	t.update(hop, at, func(a *address) { a.lostAt = time.Now() })
}

// LostAt returns when an address was last unreachable, fell silent or lost a connection, or else zero.
func (t *Tracker) LostAt(hop, at string) (lostAt time.Time) {
	t.update(hop, at, func(a *address) { lostAt = a.lostAt })
	return lostAt
}

// Count adds to the open connections of an address.
func (t *Tracker) Count(hop, at string, connections int) {
	t.update(hop, at, func(a *address) {
		a.connections += connections
		a.isSilent = a.isSilent && a.isInUse()
	})
}

// CountRelayed is Count for the connections of other protocols.
func (t *Tracker) CountRelayed(hop, at string, connections int) {
	t.update(hop, at, func(a *address) {
		a.connections += connections
		a.relayed += connections
	})
}

// Connections returns the number of open connections to an address, including the relayed ones.
func (t *Tracker) Connections(hop, at string) (n int) {
	t.update(hop, at, func(a *address) { n = a.connections })
	return n
}

// IsInUse reports whether some address of a hop has a connection whose health is judged.
func (t *Tracker) IsInUse(hop string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop]
	return h != nil && slices.ContainsFunc(h.listed, func(at string) bool { return h.at(at).isInUse() })
}

// IsDown reports whether every address of a hop is down, apart from those that except names. A hop
// that has not been dialled is not down.
func (t *Tracker) IsDown(hop string, except ...string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hops[hop]
	mayAnswer := func(at string) bool { return !h.at(at).isDown() && !slices.Contains(except, at) }
	return h != nil && !slices.ContainsFunc(h.listed, mayAnswer)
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
