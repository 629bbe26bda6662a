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
	// watchedFor is how long messages count after their wait for the consumers, and how long the warning
	// outlasts the last of them.
	watchedFor = time.Minute

	advice = "make that route optional, or give the workers a name that no other route matches"
)

// Watch follows the competing consumers of a table. The zero value is ready for use.
type Watch struct {
	// A message's path reads these, without the lock.
	absent     sync.Map      // the absences during which something else would accept the jobs, by name
	absentSize atomic.Int64  // the number of entries in absent
	generation atomic.Uint64 // of the latest change that was noted; 0 while no name has or has lately had consumers

	mu          sync.Mutex
	consumers   map[string]map[string]int // the number of their routes, by name and selector
	absences    map[string]*absence
	longestWait time.Duration
}

// absence is the record of a name that has been without its consumers. Times are in Unix nanoseconds.
type absence struct {
	selectors map[string]bool // of the consumers that are away; Watch.mu guards it

	leftAt   atomic.Int64
	accepted atomic.Uint64
	lastAt   atomic.Int64 // when the latest message was accepted
}

// AllowWait makes each absence last at least as long as a message may wait.
func (w *Watch) AllowWait(wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longestWait = max(w.longestWait, wait)
}

// NoteChange takes each change of the table, in order.
func (w *Watch) NoteChange(c *routetable.Change, table *routetable.Snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.consumers == nil {
		w.consumers = map[string]map[string]int{}
		w.absences = map[string]*absence{}
	}
	for _, r := range c.Added {
		if name, ok := consumedName(r); ok {
			w.addConsumer(name, r.Selector)
		}
	}
	for _, r := range c.Removed {
		if name, ok := consumedName(r); ok {
			w.removeConsumer(name, r.Selector, table)
		}
	}
	for _, r := range c.Added {
		if isSubscription(r) {
			w.addSubscriber(r, table)
		}
	}
	if len(w.consumers) > 0 || len(w.absences) > 0 {
		w.generation.Store(c.Generation)
	} else {
		w.generation.Store(0)
	}
}

// Generation returns the table's generation up to which the absences are known. It is 0 if no change could
// begin one. It takes no lock.
func (w *Watch) Generation() uint64 { return w.generation.Load() }

// consumedName returns the name of a route that leads to competing consumers, here or at a member.
func consumedName(r *routetable.Route) (name string, ok bool) {
	if r.Pick != routetable.PickAny || r.Optional || routetable.Configured(r.Origin) || !strings.HasPrefix(r.Address, "link:") {
		return "", false
	}
	if address.IsTopic(r.Pattern) {
		return "", false // A topic keeps nothing for absent subscribers, whatever its routes.
	}
	return pattern.LiteralOf(r.Pattern)
}

func (w *Watch) addConsumer(name, selector string) {
	if w.consumers[name] == nil {
		w.consumers[name] = map[string]int{}
	}
	w.consumers[name][selector]++
	if x := w.absences[name]; x != nil {
		delete(x.selectors, selector)
		if selector == "" || len(x.selectors) == 0 {
			w.endAbsence(name)
		}
	}
}

// removeConsumer begins an absence, unless another consumer takes the same jobs.
func (w *Watch) removeConsumer(name, selector string, table *routetable.Snapshot) {
	others := w.consumers[name]
	if others[selector] > 1 {
		others[selector]--
		return
	}
	delete(others, selector)
	if len(others) == 0 {
		delete(w.consumers, name)
	}
	if others[""] > 0 {
		return
	}
	if w.absences[name] == nil {
		w.absences[name] = &absence{selectors: map[string]bool{}}
	}
	x := w.absences[name]
	x.selectors[selector] = true
	x.leftAt.Store(time.Now().UnixNano())
	if hasOtherTakers(table, name) {
		w.publish(name, x)
	}
}

// addSubscriber keeps a new subscriber from accepting the jobs that wait for their workers. A route that an operator
// adds does get them, since it says where the name has moved.
func (w *Watch) addSubscriber(r *routetable.Route, table *routetable.Snapshot) {
	names := maps.Keys(w.absences)
	if name, isLiteral := pattern.LiteralOf(r.Pattern); isLiteral {
		names = slices.Values([]string{name})
	}
	for name := range names {
		if x := w.absences[name]; x != nil && len(x.selectors) > 0 && hasSubscriber(table, name) {
			w.publish(name, x)
		}
	}
}

// publish shows an absence to the messages.
func (w *Watch) publish(name string, x *absence) {
	if _, wasAbsent := w.absent.Swap(name, x); !wasAbsent {
		w.absentSize.Add(1)
	}
}

func (w *Watch) withdraw(name string) {
	if _, wasAbsent := w.absent.LoadAndDelete(name); wasAbsent {
		w.absentSize.Add(-1)
	}
}

func (w *Watch) endAbsence(name string) {
	clear(w.absences[name].selectors)
	w.withdraw(name)
}

// Follow ends the absences and the warnings whose time is over, and withdraws an absence if nothing else would accept
// its jobs any more. Call it about once a second.
func (w *Watch) Follow(table *routetable.Snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, x := range w.absences {
		if len(x.selectors) > 0 && since(&x.leftAt) <= w.longestWait+watchedFor {
			if _, isPublished := w.absent.Load(name); isPublished && !hasOtherTakers(table, name) {
				w.withdraw(name)
			}
			continue
		}
		w.endAbsence(name)
		if since(&x.lastAt) > watchedFor {
			delete(w.absences, name)
		}
	}
}

func since(at *atomic.Int64) time.Duration { return time.Since(time.Unix(0, at.Load())) }

// HasAbsences reports whether any name's consumers have lately left. It takes no lock.
func (w *Watch) HasAbsences() bool { return w.absentSize.Load() > 0 }

// WaitLeft returns how much of wait is left at the time at, since the last consumer of a name has
// left, or the last with some selector. It takes no lock.
func (w *Watch) WaitLeft(name string, wait time.Duration, at time.Time) time.Duration {
	x, ok := w.absent.Load(name)
	if !ok {
		return 0
	}
	return max(0, time.Unix(0, x.(*absence).leftAt.Load()).Add(wait).Sub(at))
}

// NoteAccepted counts an accepted message for a name, if its consumers have missed it. It takes no lock.
func (w *Watch) NoteAccepted(name string, hasConsumer func(name string) bool) {
	if x, ok := w.absent.Load(name); ok && !hasConsumer(name) {
		x.(*absence).lastAt.Store(time.Now().UnixNano())
		x.(*absence).accepted.Add(1)
	}
}

// Problems returns a warning for each name whose consumers have missed messages, or would miss them
// during a restart. They are sorted by name.
func (w *Watch) Problems(table *routetable.Snapshot) (all []problem.Problem) {
	missed := w.countMissed()
	for _, name := range slices.Sorted(maps.Keys(missed)) {
		routes := copyingRoutes(table, name)
		if len(routes) == 0 {
			if missed[name] > 0 && hasSubscriber(table, name) {
				all = append(all, describeSubscriber(name, missed[name]))
			}
			continue
		}
		p := problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeAddress, Name: routetable.MaskUserinfo(name), State: problem.StateCopied,
			Reason: fmt.Sprintf("if its competing consumers are away for longer than routeWait, the route %s takes their jobs", nameOf(routes[0])),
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

// describeSubscriber returns the warning of a name whose subscribers have outlasted the wait for its workers.
func describeSubscriber(name string, missed uint64) problem.Problem {
	return problem.Problem{
		Severity: problem.SeverityWarning, Type: problem.TypeAddress, Name: routetable.MaskUserinfo(name), State: problem.StateSkipped,
		Reason: fmt.Sprintf("its last competing consumer left; no worker got %s, which a subscriber took", problem.CountAccepted(missed)),
		Advice: "start a worker; to watch jobs without taking them, use a tap",
	}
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
