package downroute

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// restartTime is how long a route may miss messages without a warning.
	restartTime = 10 * time.Second
	// shownFor is how long a warning outlasts the last message that its route has missed.
	shownFor = time.Minute
)

// Counts are the running totals of a route.
type Counts struct {
	Matched, Accepted, Failed uint64

	// TimedOut is the part of Failed whose time ran out. A drain fails no other copy: if a paused worker
	// stops, its jobs only return to their source.
	TimedOut uint64

	// These are the parts of Matched and Accepted from the last few seconds.
	MatchedLately, AcceptedLately uint64
}

// Watch follows the routes that miss messages. The zero value is ready for use.
type Watch struct {
	// Only Follow uses these.
	counts  map[uint64]Counts // by Route.ID, as of the previous call
	outages map[uint64]span

	mu       sync.Mutex
	problems []problem.Problem
}

// span is the time in which a route that is still down has missed messages.
type span struct {
	first, last time.Time
	messages    int64 // at least so many messages came for the route in that time
	isDrained   bool
}

// Follow takes the totals of the routes that have recently had messages, and keeps the map. Call it
// about once a second, from one goroutine.
func (w *Watch) Follow(now time.Time, table *routetable.Snapshot, roles *pick.Roles, counts map[uint64]Counts) {
	for id := range w.outages {
		if _, isActive := counts[id]; !isActive {
			counts[id] = w.counts[id]
		}
	}
	j := judge{table: table, roles: roles, patterns: map[string]*siblings{}}
	outages := map[uint64]span{}
	var problems []problem.Problem
	for id, present := range counts {
		before, wasActive := w.counts[id]
		if !wasActive && present.MatchedLately > 1 { // Messages that have waited for a route are counted together, as they fail.
			before = present
			before.Matched -= present.MatchedLately
			before.Accepted -= present.AcceptedLately
			wasActive = true
		}
		before.MatchedLately = present.MatchedLately
		before.AcceptedLately = present.AcceptedLately
		missed, wasDown := w.outages[id]
		if !wasDown && (present == before || present.Accepted > before.Accepted) {
			continue // It is idle or delivers. Finding its role would cost far more.
		}
		r := table.Row(id)
		v, isDown := j.verdictOn(r)
		if !isDown {
			continue
		}
		if missed.isDrained != v.isDrained() { // A drain has begun or ended, so the count starts again.
			missed = span{isDrained: v.isDrained()}
			wasDown = false
		}
		hasMissed, messages := v.countMissed(before, present, wasActive)
		if hasMissed {
			missed.last = now
		}
		if now.Sub(missed.last) > shownFor {
			continue
		}
		if !wasDown {
			missed.first = now
		}
		missed.messages += messages
		outages[id] = missed
		if now.Sub(missed.first) >= restartTime || v.isDrained() {
			problems = append(problems, v.problem(r, missed))
		}
	}
	slices.SortFunc(problems, func(a, b problem.Problem) int { return cmp.Compare(a.Name, b.Name) })
	w.counts = counts
	w.outages = outages

	w.mu.Lock()
	defer w.mu.Unlock()
	w.problems = problems
}

// Problems returns a problem for each such route, sorted by name. The caller must not change them.
func (w *Watch) Problems() []problem.Problem {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.problems
}

func (v verdict) problem(r *routetable.Route, missed span) problem.Problem {
	p := problem.OfRoute(r.Pattern, r.Address)
	p.Severity = problem.SeverityWarning
	if v.isDrained() { // The drain itself is only a warning, and no other problem shows the cost.
		p.Severity = problem.SeverityError
	}
	p.State = problem.StateDown
	p.Since = missed.first
	messages := "messages"
	if missed.messages > 1 {
		messages = fmt.Sprintf("at least %d messages", missed.messages)
	}
	p.Reason = fmt.Sprintf("%s; %s %s", pick.DownText(v.reason), messages, v.consequence)
	p.Advice = v.advice
	return p
}
