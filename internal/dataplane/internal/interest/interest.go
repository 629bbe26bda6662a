package interest

import (
	"strings"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/routetable"
)

// Interest is what a receiver asks for.
type Interest struct {
	Pattern  string          `json:"pattern"`
	Selector string          `json:"selector,omitempty"`
	Pick     routetable.Pick `json:"pick,omitempty"`
	Optional bool            `json:"optional,omitempty"`
}

// Of returns the interest of a receiver's route. ok is false for any other route.
func Of(r *routetable.Route) (_ Interest, ok bool) {
	return Interest{r.Pattern, r.Selector, r.Pick, r.Optional}, r.Origin == r.Address && strings.HasPrefix(r.Origin, "link:")
}

// GetsCopies reports whether the receivers neither compete nor are taps.
func (in Interest) GetsCopies() bool { return in.Pick == routetable.PickAll && !in.Optional }

// Group is the receivers that have one interest. They are one route at the other members.
type Group[R any] struct {
	Interest
	ID        uint64        // never used again in its set
	Version   atomic.Uint64 // increases when a receiver comes or goes; it may be read without the lock
	Receivers map[uint64]R  // keyed by route id

	retracted bool // the other members are to have no route to it
	hasCredit bool // the state last announced; only for competing consumers

	// windows holds the window of each consumer that has given credit, keyed by route id. It is nil
	// unless the receivers compete.
	windows map[uint64]int64
	// window is the sum of windows.
	window int64
}

// Size says how much work a group of competing consumers can take.
type Size struct {
	// Consumers is the number of the group's consumers that have ever given credit.
	Consumers int `json:"consumers"`
	// Window is how many copies those consumers can hold at once, together.
	Window int64 `json:"window"`
}

// Set has the groups of one router.
type Set[R any] struct {
	Groups map[uint64]*Group[R] // keyed by id; the caller only reads it

	byInterest map[Interest]*Group[R]
	competing  map[*Group[R]]bool
	feeds      map[*Feed[R]]bool
	gaps       map[string]*owedGaps // by the name of the member
	ended      map[uint64]Interest  // of the latest groups that have ended, keyed by id
	lastID     uint64
	leaving    bool

	temporaries map[string]string // see SetTemporaries
	claims      Claims            // nil before the first SetClaims

	aliases      changes // see SetAlias
	aliasChanges uint64
}

// NewSet returns an empty set.
func NewSet[R any]() *Set[R] {
	return &Set[R]{
		Groups:     map[uint64]*Group[R]{},
		byInterest: map[Interest]*Group[R]{},
		competing:  map[*Group[R]]bool{},
		feeds:      map[*Feed[R]]bool{},
		gaps:       map[string]*owedGaps{},
		ended:      map[uint64]Interest{},
	}
}

// NextID returns the id that the next new group will get. It is never 0.
func (s *Set[R]) NextID() uint64 { return s.lastID + 1 }

// SkipID uses up an id. A member that awaits the next one thereby awaits all changes so far.
func (s *Set[R]) SkipID() { s.lastID++ }

// Add adds the receiver of a route.
func (s *Set[R]) Add(in Interest, route uint64, r R) {
	g := s.byInterest[in]
	if g == nil {
		s.lastID++
		// The strings may be views of a table record, and would keep it in memory.
		in.Pattern = strings.Clone(in.Pattern)
		in.Selector = strings.Clone(in.Selector)
		g = &Group[R]{Interest: in, ID: s.lastID, Receivers: map[uint64]R{}, retracted: s.leaving}
		s.byInterest[in] = g
		s.Groups[g.ID] = g
		if in.Pick != routetable.PickAll {
			// Credit usually follows the attach at once.
			s.competing[g] = true
			g.hasCredit = true
			g.windows = map[uint64]int64{}
		}
		s.announce(g, true)
	}
	g.Receivers[route] = r
	g.Version.Add(1)
}

// SetWindow records how many copies a competing consumer can hold at once, and announces a change.
// It ignores a route that the set does not have.
func (s *Set[R]) SetWindow(in Interest, route uint64, copies int) {
	g := s.byInterest[in]
	if g == nil || g.windows == nil {
		return
	}
	if _, ok := g.Receivers[route]; !ok || g.windows[route] == int64(copies) {
		return
	}
	g.window += int64(copies) - g.windows[route]
	if copies > 0 {
		g.windows[route] = int64(copies)
		g.hasCredit = true // Only new credit widens a window.
	} else {
		delete(g.windows, route)
	}
	if !g.retracted {
		s.announce(g, false)
	}
}

// Remove removes the receiver of a route. A group ends with its last receiver.
func (s *Set[R]) Remove(in Interest, route uint64) {
	g := s.byInterest[in]
	if g == nil {
		return
	}
	s.SetWindow(in, route, 0)
	delete(g.Receivers, route)
	g.Version.Add(1)
	if len(g.Receivers) == 0 {
		delete(s.byInterest, in)
		delete(s.Groups, g.ID)
		delete(s.competing, g)
		g.retracted = true
		s.announce(g, false)
		if len(s.ended) == maxEnded {
			clear(s.ended)
		}
		s.ended[g.ID] = g.Interest
	}
}

// maxEnded bounds Set.ended. An entry matters only until the other members have heard of the end.
const maxEnded = 4096

// Successor returns the group of the receivers that have come in place of an ended group's, or nil.
func (s *Set[R]) Successor(id uint64) *Group[R] {
	if in, ok := s.ended[id]; ok {
		return s.byInterest[in]
	}
	return nil
}

// Leave is called when the router stops. It retracts the groups of competing consumers and taps,
// and no new group is announced afterwards. Receivers of copies stay announced, so that other
// members accept no message without sending it to them.
func (s *Set[R]) Leave() {
	s.leaving = true
	for _, g := range s.Groups {
		if !g.GetsCopies() {
			g.retracted = true
			s.announce(g, false)
		}
	}
}

// UpdateCredit announces the groups of competing consumers that have gained or lost their credit.
func (s *Set[R]) UpdateCredit(hasCredit func(R) bool) {
	for g := range s.competing {
		has := false
		for _, r := range g.Receivers {
			has = hasCredit(r)
			if has {
				break
			}
		}
		if has != g.hasCredit && !g.retracted {
			g.hasCredit = has
			s.announce(g, false)
		}
	}
}
