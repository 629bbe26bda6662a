package absentworkers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// watchedFor is how long messages count after the last consumer has left, and how long the warning
	// outlasts the last of them.
	watchedFor = time.Minute
	// maxAbsences bounds the names that each accepted message is compared with.
	maxAbsences = 100

	advice = "give that route --optional, or give the workers a name and a route of their own"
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
	return routetable.LiteralOf(r.Pattern)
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

// Problems returns a warning for each name whose consumers have missed messages, sorted by name.
func (w *Watch) Problems(table *routetable.Snapshot) (all []admin.Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(w.absences)) {
		accepted := w.absences[name].accepted.Load()
		routes := copyingRoutes(table, name)
		if accepted == 0 || len(routes) == 0 {
			continue
		}
		all = append(all, admin.Problem{
			Severity: admin.SeverityWarning, Type: admin.TypeAddress, Name: routetable.MaskUserinfo(name), State: admin.StateSkipped,
			Reason: fmt.Sprintf("its last competing consumer left; no worker got %s, which the route %s took",
				admin.CountAccepted(accepted), admin.RouteProblem(routes[0].Pattern, routes[0].Address).Name),
			Advice: "if the name has not moved, " + advice,
		})
	}
	return all
}

// EditWarnings returns a warning for each edited route that copies the messages of competing consumers.
func (w *Watch) EditWarnings(edited []*routetable.Route, after *routetable.Snapshot) (all []routetable.Warning) {
	type routeKey struct{ pattern, address string }
	names := map[routeKey][]string{}
	for _, name := range w.namesUnder(edited) {
		for _, r := range copyingRoutes(after, name) {
			key := routeKey{r.Pattern, r.Address}
			names[key] = append(names[key], fmt.Sprintf("%q", routetable.MaskUserinfo(name)))
		}
	}
	for _, r := range edited {
		if copied := names[routeKey{r.Pattern, r.Address}]; len(copied) > 0 {
			all = append(all, routetable.Warning{Pattern: r.Pattern, Address: r.Address, What: fmt.Sprintf(
				"competing consumers read %s, and will miss the messages that the route accepts while they restart: %s",
				admin.ListSome(copied), advice)})
		}
	}
	return all
}

// namesUnder returns the names with competing consumers that some routes may match.
func (w *Watch) namesUnder(routes []*routetable.Route) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range routes {
		name, isLiteral := routetable.LiteralOf(r.Pattern)
		if !isLiteral {
			return slices.Collect(maps.Keys(w.consumers))
		}
		if w.consumers[name] > 0 {
			names = append(names, name)
		}
	}
	return names
}
