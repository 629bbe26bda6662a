package absentworkers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// watchedFor is how long messages count after the last consumer has left, and how long the warning
	// outlasts the last of them.
	watchedFor = time.Minute
	// maxAbsences bounds the names that each accepted message is compared with.
	maxAbsences = 100

	advice = "make that route optional, or give the workers a name that no other route matches"
)

// Watch follows the competing consumers of a table. The zero value is ready for use.
type Watch struct {
	// watched lists the names whose last consumer has lately left. It is nil if there are none.
	watched atomic.Pointer[[]*absence]

	mu        sync.Mutex
	consumers map[string]int // the number of their routes, by name
	absences  map[string]*absence
}

// absence is the record of a name that has been without its consumers.
type absence struct {
	name   string
	leftAt time.Time // Watch.mu guards it

	accepted atomic.Uint64
	lastAt   atomic.Int64 // when the latest message was accepted, in Unix nanoseconds
}

// NoteChange takes each change of the table, in order.
func (w *Watch) NoteChange(c *routetable.Change, table *routetable.Snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.consumers == nil {
		w.consumers = map[string]int{}
		w.absences = map[string]*absence{}
	}
	for _, r := range c.Added {
		if name, ok := consumedName(r); ok {
			w.consumers[name]++
		}
	}
	for _, r := range c.Removed {
		if name, ok := consumedName(r); ok {
			w.removeConsumer(name, table)
		}
	}
	w.publish()
}

// consumedName returns the name of a route that leads to competing consumers, here or at a member.
func consumedName(r *routetable.Route) (name string, ok bool) {
	if r.Pick != routetable.PickAny || r.Optional || routetable.Configured(r.Origin) || !strings.HasPrefix(r.Address, "link:") {
		return "", false
	}
	if scheme, _ := address.ReservedScheme(r.Pattern); address.AllowsNoSubscriber(scheme) {
		return "", false // A topic keeps nothing for absent subscribers, whatever its routes.
	}
	return pattern.LiteralOf(r.Pattern)
}

func (w *Watch) removeConsumer(name string, table *routetable.Snapshot) {
	w.consumers[name]--
	if w.consumers[name] > 0 {
		return
	}
	delete(w.consumers, name)
	if w.absences[name] == nil && len(w.absences) < maxAbsences && len(copyingRoutes(table, name)) > 0 {
		w.absences[name] = &absence{name: name}
	}
	if x := w.absences[name]; x != nil {
		x.leftAt = time.Now()
	}
}

// Follow ends the watches and the warnings whose time is over. Call it about once a second.
func (w *Watch) Follow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.publish()
}

func (w *Watch) publish() {
	var watched []*absence
	for name, x := range w.absences {
		if w.consumers[name] == 0 && time.Since(x.leftAt) <= watchedFor {
			watched = append(watched, x)
		} else if time.Since(time.Unix(0, x.lastAt.Load())) > watchedFor {
			delete(w.absences, name)
		}
	}
	if len(watched) == 0 {
		w.watched.Store(nil)
	} else {
		w.watched.Store(new(watched))
	}
}

// HasAbsences reports whether NoteAccepted has anything to do. It takes no lock.
func (w *Watch) HasAbsences() bool { return w.watched.Load() != nil }

// NoteAccepted counts an accepted message for each watched name that it was for. It takes no lock.
func (w *Watch) NoteAccepted(wasFor func(name string) bool) {
	watched := w.watched.Load()
	if watched == nil {
		return
	}
	for _, x := range *watched {
		if wasFor(x.name) {
			x.lastAt.Store(time.Now().UnixNano())
			x.accepted.Add(1)
		}
	}
}

// Problems returns a warning for each name whose consumers have missed messages, or would miss them
// during a restart. They are sorted by name.
func (w *Watch) Problems(table *routetable.Snapshot) (all []problem.Problem) {
	missed := w.countMissed()
	for _, name := range slices.Sorted(maps.Keys(missed)) {
		routes := copyingRoutes(table, name)
		if len(routes) == 0 {
			continue
		}
		p := problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeAddress, Name: routetable.MaskUserinfo(name), State: problem.StateCopied,
			Reason: fmt.Sprintf("while its competing consumers restart, the route %s takes their jobs", nameOf(routes[0])),
			Advice: safeForms(name, routes),
		}
		if missed[name] > 0 {
			p.State = problem.StateSkipped
			p.Reason = fmt.Sprintf("its last competing consumer left; no worker got %s, which the route %s took",
				problem.CountAccepted(missed[name]), nameOf(routes[0]))
			p.Advice = "if the name has not moved, " + p.Advice
		}
		all = append(all, p)
	}
	return all
}

// countMissed returns the number of missed messages for each name that has consumers, or has missed some.
func (w *Watch) countMissed() map[string]uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	missed := map[string]uint64{}
	for name := range w.consumers {
		missed[name] = 0
	}
	for name, x := range w.absences {
		if accepted := x.accepted.Load(); accepted > 0 {
			missed[name] = accepted
		}
	}
	return missed
}
