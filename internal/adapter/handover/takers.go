package handover

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Options say what differs between adapters.
type Options struct {
	Class string // the class of this adapter's routers in the list of peers
	Noun  string // what the log calls this adapter's messages

	// PatternScheme is the address scheme whose pattern syntax applies to offered names. If it is
	// empty, names are literal.
	PatternScheme string

	HopOf    func(name string) string // names a new taker in the node's outbox
	ShownHop func(Record) string      // names a taker in the list of peers

	// RestartWait is how long the names from a taker's previous run stay valid. A router may get
	// its routes only some time after it starts.
	RestartWait time.Duration

	// Retry is how long a message waits for its answer before it is sent again.
	Retry time.Duration

	// GiveUpAfter limits how long a sender that still holds its message waits for the outcome. Set
	// it only if senders can be notified of a failure. When it is set, a message that is not stored
	// is also given up once the taker stops offering its name.
	GiveUpAfter time.Duration

	File   string             // persists the takers; empty means none
	Encode func([]Record) any // returns the file's content, for JSON
	Log    *slog.Logger
}

// Takers lists the takers of one adapter. Its methods are safe for concurrent use.
type Takers struct {
	options Options
	node    *dataplane.Node
	hasAny  atomic.Bool

	saving    sync.Mutex // held while the file is written
	isFailing bool       // the latest write has failed, and that is logged

	mu        sync.Mutex // guards the fields below, and the takers
	all       []*taker
	deposits  uint64 // the number of deposits so far
	isUnsaved bool
}

// Identity is what is known of a taker apart from its names.
type Identity struct {
	Name      string // the taker's most stable identifier
	IsUnnamed bool   // Name changes when the taker restarts
	Label     string // the name shown to operators
	Via       string // the first link of the latest path to the taker
	Router    string // identifies the taker in answers
	Run       uint64 // differs for each run of the taker
}

// Offer is what a reachable router announces about itself.
type Offer struct {
	Identity

	// Names returns the names that the router leads to a broker. The field may be nil if the names
	// have not changed.
	Names func() []string
}

type taker struct {
	Identity
	hop        string    // the taker's name in the node's outbox; never changes
	reachedAt  time.Time // zero while it is unreachable
	isReported bool      // a warning has said that messages wait for it

	names  nameSet
	former nameSet // names from earlier runs; messages for them are deposited but not sent
	queue
}

// maxTakers bounds the routers that are remembered.
const maxTakers = 10_000

// New returns an empty list.
func New(node *dataplane.Node, o Options) *Takers { return &Takers{options: o, node: node} }

// IsEmpty reports whether there is no taker. It takes no lock.
func (x *Takers) IsEmpty() bool { return !x.hasAny.Load() }

func (t *taker) isReachable() bool { return !t.reachedAt.IsZero() }

func (t *taker) takes(name string) bool { return t.names.matches(name) || t.former.matches(name) }

// hasRoute reports whether the taker is reachable, and leads a name to a broker now.
func (t *taker) hasRoute(name string) bool { return t.isReachable() && t.names.matches(name) }

// Follow applies the offers of all reachable routers, one for each router name.
func (x *Takers) Follow(offers []Offer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	isOffered := map[string]bool{}
	for _, o := range offers {
		isOffered[o.Name] = true
	}
	for _, t := range x.all {
		if !isOffered[t.Name] {
			t.reachedAt = time.Time{}
		}
	}
	for _, o := range offers {
		var names []string
		if o.Names != nil {
			names = o.Names()
		}
		t := x.find(func(t *taker) bool { return t.Name == o.Name })
		if t == nil && len(names) > 0 {
			t = x.add(o, names)
		}
		if t != nil {
			x.update(t, o, names)
		}
	}
}

func (x *Takers) find(is func(*taker) bool) *taker {
	if i := slices.IndexFunc(x.all, is); i >= 0 {
		return x.all[i]
	}
	return nil
}

// add returns a taker for a new router name, or nil at the limit. An unnamed router replaces an
// unreachable unnamed taker that had offered one of the same names.
func (x *Takers) add(o Offer, names []string) *taker {
	t := x.find(func(t *taker) bool {
		hasHad := func(name string) bool { return t.names.patterns[name] || t.former.patterns[name] }
		return o.IsUnnamed && t.IsUnnamed && !t.isReachable() && slices.ContainsFunc(names, hasHad)
	})
	if t == nil && len(x.all) < maxTakers {
		t = x.insert(Record{Hop: x.options.HopOf(o.Name)})
	}
	return t
}

// update applies an offer. If anything has changed, the whole queue is resent.
func (x *Takers) update(t *taker, o Offer, names []string) {
	isChanged := o.Names != nil && t.setNames(names, t.Run != o.Run)
	if !t.isReachable() || t.Identity != o.Identity {
		t.Identity = o.Identity
		t.reachedAt = time.Now()
		t.isReported = false
		isChanged = true
	}
	if isChanged {
		x.isUnsaved = true
		t.rewind(t.hasRoute)
	}
}

// setNames replaces the taker's names, and reports whether that is a change.
func (t *taker) setNames(names []string, isNewRun bool) (isChanged bool) {
	isOffered := map[string]bool{}
	for _, name := range names {
		isOffered[name] = true
		isChanged = t.names.set(name, true) || isChanged
		t.former.set(name, false)
	}
	for name := range t.names.patterns {
		if !isOffered[name] {
			isChanged = t.names.set(name, false)
			t.former.set(name, isNewRun)
		}
	}
	return isChanged
}

// Sweep applies the timeouts, and drops the takers that have no names and no messages.
func (x *Takers) Sweep(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = slices.DeleteFunc(x.all, func(t *taker) bool {
		if t.isReachable() && len(t.former.patterns) > 0 && now.Sub(t.reachedAt) >= x.options.RestartWait {
			t.former = x.newSet()
			x.isUnsaved = true
		}
		if x.options.GiveUpAfter > 0 {
			x.giveUp(t, now)
		}
		isGone := len(t.names.patterns)+len(t.former.patterns)+len(t.byID) == 0
		x.isUnsaved = x.isUnsaved || isGone
		return isGone
	})
	x.hasAny.Store(len(x.all) > 0)
}

func (x *Takers) giveUp(t *taker, now time.Time) {
	for _, h := range t.byID {
		isLate := h.isBrief && now.Sub(h.Since) >= x.options.GiveUpAfter
		if isLate || (!t.takes(h.Name) && !h.receipts[0].IsStored()) {
			t.end(h.ID, inDoubt())
		}
	}
}

// IsFull reports whether the node's outbox is full for a taker of a name. isStranded is true if
// that taker is also unreachable or has no route for the name.
func (x *Takers) IsFull(name string) (isFull, isStranded bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if x.node.IsHopFull(t.hop) && t.takes(name) {
			isFull = true
			isStranded = isStranded || !t.hasRoute(name)
		}
	}
	return isFull, isStranded
}
