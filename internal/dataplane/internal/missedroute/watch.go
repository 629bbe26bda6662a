package missedroute

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// shownFor is how long a warning outlasts its last message. It is also the least time between two lines of
// the log about one route.
const shownFor = time.Minute

// Reason says why a message has not waited for a route.
type Reason uint8

// These are the reasons.
const (
	Lenient Reason = iota
	Exempt         // it is of a kind that never waits, such as a pre-settled message
)

func (r Reason) advice() string {
	const optional = "set --optional if the route may miss messages"
	if r == Exempt {
		return optional + "; pre-settled messages and carried ones do not wait"
	}
	return optional + ", or remove fanOut: lenient to make them wait"
}

// Watch has the routes that messages have lately missed. The zero value is ready for use.
type Watch struct {
	mu      sync.Mutex
	skipped map[uint64]skips // by Route.ID
	awaited map[uint64]wait  // by Route.ID
}

// skips counts the messages that have skipped a route, with no pause of shownFor between them.
type skips struct {
	name   *routetable.Hop
	reason Reason
	count  uint64
	last   time.Time

	logged   uint64 // count at loggedAt
	loggedAt time.Time
}

type wait struct {
	name      *routetable.Hop
	last      time.Time
	isCurrent func(*routetable.Snapshot) bool
}

// NoteSkipped counts a message that was accepted although a route led to a name without a receiver.
func (w *Watch) NoteSkipped(route uint64, name *routetable.Hop, why Reason) {
	at := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.skipped == nil {
		w.skipped = map[uint64]skips{}
	}
	x := w.skipped[route]
	x.name = name
	x.reason = why
	x.count++
	x.last = at
	w.skipped[route] = x
}

// NoteAwaited records that a message waits or fails for a route. isCurrent reports whether the next message
// would do so too.
func (w *Watch) NoteAwaited(route uint64, name *routetable.Hop, isCurrent func(*routetable.Snapshot) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.awaited == nil {
		w.awaited = map[uint64]wait{}
	}
	w.awaited[route] = wait{name, time.Now(), isCurrent}
}

// Follow logs the new skips, and forgets the old ones. Call it about once a second.
func (w *Watch) Follow(table *routetable.Snapshot, log *slog.Logger) {
	for id, x := range w.advance(time.Now()) {
		if r := table.Row(id); r != nil {
			log.Warn("messages skipped a route without a receiver", "route", problem.OfRoute(r.Pattern, r.Address).Name,
				"name", shown(x.name), "missed", x.count-x.logged, "advice", x.reason.advice())
		}
	}
}

// advance returns the skips that are due to be logged.
func (w *Watch) advance(now time.Time) map[uint64]skips {
	w.mu.Lock()
	defer w.mu.Unlock()
	due := map[uint64]skips{}
	for id, x := range w.skipped {
		if x.count > x.logged && now.Sub(x.loggedAt) >= shownFor {
			due[id] = x
			x.logged = x.count
			x.loggedAt = now
			w.skipped[id] = x
		}
	}
	maps.DeleteFunc(w.skipped, func(_ uint64, x skips) bool { return now.Sub(x.last) > shownFor })
	maps.DeleteFunc(w.awaited, func(_ uint64, x wait) bool { return now.Sub(x.last) > shownFor })
	return due
}

// Problems returns the warnings, sorted by name. A route that is now optional or deleted has none.
func (w *Watch) Problems(table *routetable.Snapshot) (all []problem.Problem) {
	w.mu.Lock()
	skipped := maps.Clone(w.skipped)
	awaited := maps.Clone(w.awaited)
	w.mu.Unlock()

	add := func(id uint64, name *routetable.Hop, state, reason, advice string) {
		if r := table.Row(id); r != nil && !r.Optional {
			p := problem.OfRoute(r.Pattern, r.Address)
			p.Severity = problem.SeverityWarning
			p.State = state
			p.Reason = reason
			p.Advice = advice
			p.IsUnnoticed = state == problem.StateSkipped
			p.Awaits.Name = shown(name)
			all = append(all, p)
		}
	}
	for id, x := range skipped {
		add(id, x.name, problem.StateSkipped, fmt.Sprintf("it has missed %s, because %q had no receiver",
			problem.CountAccepted(x.count), shown(x.name)), x.reason.advice())
	}
	for id, x := range awaited {
		if x.isCurrent(table) {
			add(id, x.name, problem.StateDown, fmt.Sprintf("%q has no receiver, so the messages of its fan-out wait or fail", shown(x.name)),
				"bring the receiver back, delete the route, or set --optional if it may miss messages")
		}
	}
	slices.SortStableFunc(all, func(a, b problem.Problem) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// shown cuts a name, since a sender may have chosen a part of it.
func shown(name *routetable.Hop) string {
	return fmt.Sprintf("%.200s", routetable.MaskUserinfo(name.LookupName()))
}
