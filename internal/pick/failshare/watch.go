package failshare

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A route is an outlier if at least leastShare of its copies fail, and that is at least factor times
// the share of its competitors. Each side needs leastCopies. It is degraded if leastShare of leastCopies
// are faults, whatever its competitors do.
const (
	leastShare  = 0.1
	factor      = 5
	leastCopies = 50
)

// A window covers one to two periods. A period lasts at least shortestPeriod, and stretches until each
// side has had fullPeriod copies. It ends after longestPeriod, in which a canary with 1 % of three
// messages a second gets leastCopies.
const (
	fullPeriod     = 2 * leastCopies
	shortestPeriod = 3 * time.Second
	longestPeriod  = 30 * time.Minute
)

// earlierAge is the mean age of the earlier totals of Counters.Read.
const earlierAge = 7500 * time.Millisecond

// suspectFor is longer than Counters.Suspects lists a route after its last failure.
const suspectFor = 11 * time.Second

// Counts counts copies by their outcome.
type Counts struct {
	Accepted, Failed uint64

	// Faults counts the failed copies that were required, and were not merely given back for another attempt.
	Faults uint64

	// Received counts the messages that a broker has sent to the passed receivers of a link route.
	Received uint64 `json:",omitempty"`
}

// Minus returns how much each count has grown since an earlier reading, or 0 if it has not.
func (c Counts) Minus(old Counts) Counts {
	grown := func(now, before uint64) uint64 { return now - min(before, now) }
	return Counts{grown(c.Accepted, old.Accepted), grown(c.Failed, old.Failed), grown(c.Faults, old.Faults), grown(c.Received, old.Received)}
}

// FaultShare returns the part of the copies that are faults, from 0 to 1.
func (c Counts) FaultShare() float64 { return float64(c.Faults) / float64(max(c.Total(), 1)) }

func isDegraded(copies uint64, faultShare float64) bool {
	return copies >= leastCopies && faultShare >= leastShare
}

// Total returns the number of copies. A message of a passed queue has one outcome on its way in, and another
// on its way out. It must count once, so only the busier direction counts.
func (c Counts) Total() uint64 {
	outcomes := c.Accepted + c.Failed
	out := min(c.Received, outcomes)
	return max(outcomes-out, out, c.Failed)
}

// Share returns the part of the copies that has failed, from 0 to 1.
func (c Counts) Share() float64 { return float64(c.Failed) / float64(max(c.Total(), 1)) }

// Counters is where a Watch reads the routes' counters.
type Counters interface {
	// Suspects lists the routes that may have failed in the last few seconds.
	Suspects() []uint64
	// Read returns the totals of the copies that a route has caused, also behind a name: as they are,
	// and as they were those few seconds ago.
	Read(route uint64) (present, earlier Counts)
}

// Watch holds the windows of the routes that have failed lately. The zero value is ready for use.
type Watch struct {
	mu      sync.Mutex
	windows map[uint64]window // by Route.ID
}

// window holds two readings of a route and its competitors. Both sides are judged over the same time,
// so that a fault which they have had in common does not outlast itself on the slower side.
type window struct {
	address          string // a route that is replaced in place keeps its counters
	older, newer     *reading
	olderAt, newerAt time.Time
}

// advanced returns the window with a new period.
func (w window) advanced(present *reading, at time.Time) window {
	if w.older != w.newer { // Otherwise this is its second period, and it still begins where it did.
		w.older = w.newer
		w.olderAt = w.newerAt
	}
	w.newer = present
	w.newerAt = at
	return w
}

// Look is a view of a Watch at one time. Use it from one goroutine.
type Look struct {
	watch *Watch
	at    time.Time
	routes
}

// Look opens a window for each route that has begun to fail, and returns the view.
func (w *Watch) Look(at time.Time, table *routetable.Snapshot, roles *pick.Roles, counters Counters) *Look {
	l := &Look{w, at, routes{table, roles, counters, map[uint64]*group{}}}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.windows == nil {
		w.windows = map[uint64]window{}
	}
	for _, id := range counters.Suspects() {
		if _, isOpen := w.windows[id]; isOpen {
			continue
		}
		if r := table.Row(id); r != nil {
			if g := l.groupOf(r); g.since(g.earlier, id).Failed > 0 {
				w.windows[id] = window{r.Address, g.earlier, g.earlier, at.Add(-earlierAge), at}
			}
		}
	}
	return l
}

// Verdict describes the recent copies of a route.
type Verdict struct {
	Route            *routetable.Route
	Own, Competitors Counts
	IsOutlier        bool
	IsDegraded       bool
}

// Judge returns the verdict on a route. It is zero if the route has not failed lately.
func (l *Look) Judge(r *routetable.Route) Verdict {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	w, isOpen := l.watch.windows[r.ID]
	if !isOpen || w.address != r.Address {
		return Verdict{}
	}
	g := l.groupOf(r)
	v := Verdict{Route: r, Own: g.since(w.older, r.ID)}
	v.Competitors, _ = g.competitorsSince(w.older, r.ID)
	v.IsOutlier = hasEnough(v.Own, v.Competitors) && isFarWorse(v.Own, v.Competitors)
	v.IsDegraded = isDegraded(v.Own.Total(), v.Own.FaultShare())
	return v
}

func hasEnough(own, competitors Counts) bool {
	return min(own.Total(), competitors.Total()) >= leastCopies
}

func isFarWorse(own, competitors Counts) bool {
	return own.Share() >= leastShare && own.Failed*competitors.Total() >= factor*competitors.Failed*own.Total()
}

// Outliers returns the verdicts on the outliers, the oldest route first.
func (l *Look) Outliers() []Verdict {
	return l.verdicts(func(v Verdict) bool { return v.IsOutlier })
}

// Degraded returns the verdicts on the degraded routes, the oldest route first.
func (l *Look) Degraded() []Verdict {
	return l.verdicts(func(v Verdict) bool { return v.IsDegraded && IsInUse(l.roles.Of(v.Route)) })
}

// IsInUse reports whether a route gets messages, or will as soon as its worker is back. The past faults of
// any other route, such as a drained one, are no problem.
func IsInUse(role pick.Role) bool {
	return role.Share > 0 || role.Kind == pick.RoleViaHub || role.DownReason == pick.DownNoReceiver
}

func (l *Look) verdicts(isWanted func(Verdict) bool) (all []Verdict) {
	l.watch.mu.Lock()
	ids := slices.Sorted(maps.Keys(l.watch.windows))
	l.watch.mu.Unlock()
	for _, id := range ids {
		if r := l.table.Row(id); r != nil {
			if v := l.Judge(r); isWanted(v) {
				all = append(all, v)
			}
		}
	}
	return all
}

// Advance begins the new periods that are due, and closes the windows that hold no failure. Call it
// every few seconds.
func (l *Look) Advance() {
	l.watch.mu.Lock()
	defer l.watch.mu.Unlock()
	for id, w := range l.watch.windows {
		age := l.at.Sub(w.newerAt)
		if age < shortestPeriod {
			continue
		}
		r := l.table.Row(id)
		if r == nil {
			delete(l.watch.windows, id)
			continue
		}
		g := l.groupOf(r)
		competitors, hasCompetitors := g.competitorsSince(w.newer, id)
		isFull := g.since(w.newer, id).Total() >= fullPeriod && (!hasCompetitors || competitors.Total() >= fullPeriod)
		switch {
		case w.address != r.Address:
			l.watch.windows[id] = window{r.Address, g.present, g.present, l.at, l.at}
		case g.since(w.older, id).Failed == 0:
			if age > suspectFor { // Otherwise the failures of an earlier address would open it again.
				delete(l.watch.windows, id)
			}
		case isFull || age >= longestPeriod:
			l.watch.windows[id] = w.advanced(g.present, l.at)
		}
	}
}
