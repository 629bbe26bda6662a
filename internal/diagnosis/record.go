package diagnosis

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// Each cause has an episode, which is kept in memory only:
//
//	open --no longer found--> ended --after returnsWithin--> past
//	  ^--found again, as it was-'
//
// The log gets the end only at the last step, so a worker that keeps crashing causes two lines. What has ended
// is never told differently: a cause that returns in another state, or by an operator's act, gets a new
// episode. An episode also ends when its cause does another kind of harm: see harm.go.

const (
	recordEvery   = 5 * time.Second
	returnsWithin = time.Minute
	joinsWithin   = 3 * membersEvery // The members' states may be one period old.

	// These limits hold for each type, so that one outage neither floods the log nor displaces other problems.
	maxPast     = 50
	maxLogged   = 5 // beginnings within logInterval; one more line counts the rest
	logInterval = time.Minute

	// Senders choose the unrouted addresses, so these must not fill the memory.
	maxCurrentUnrouted = 2000 // twice as many as the node remembers
)

// These are the messages of the lines in the log.
const (
	LogBegan   = "problem began"
	LogEnded   = "problem ended"
	LogOmitted = "more problems began, and are left out of the log"
)

// episode is the life of one cause. Members exchange it, so its fields keep their names.
type episode struct {
	Origin origin
	Line   problem.ClusterProblem
	Order  int       // Line's speakingOrder, before its severity was raised to the cause's worst
	Ended  time.Time // zero while it is open
	Harm   harm

	harmedAt   time.Time // when its cause was last found to do that harm
	hasEnded   bool      // it has ended at some time, so its state stays as it is
	loggedAs   string    // the id of the cause in both log lines; empty until the first is written
	reportedAt time.Time // when the log named or counted it
}

func newEpisode(c *cause, since time.Time) *episode {
	e := &episode{Origin: c.origin, Line: c.line(), Order: speakingOrder(c.problems[0].Problem), Harm: c.harm()}
	e.Line.Since = since
	return e
}

func (e *episode) isLogged() bool { return e.loggedAs != "" }

// yieldsTo reports whether a newer description says no less than the episode's own. The last traces of a
// fault say less. A recent share or count always falls to its threshold before the end, so the highest wins.
func (e *episode) yieldsTo(other *episode) bool {
	return cmp.Or(
		compareOutageFirst(other.Harm, e.Harm), cmp.Compare(other.Order, e.Order),
		cmp.Compare(e.Line.Names, other.Line.Names), cmp.Compare(e.Line.Extent, other.Line.Extent),
	) <= 0
}

// describe takes the description of a newer view of the same cause, if it yields to that.
func (e *episode) describe(other *episode) {
	old := e.Line
	if e.yieldsTo(other) {
		e.Order = other.Order
		e.Line = other.Line
		e.Line.Since = old.Since
	} else if other.Order == e.Order && other.Line.Name == old.Name {
		e.Line.Also = other.Line.Also
	}
	e.Line.Severity = min(old.Severity, other.Line.Severity)
}

func (e *episode) log(log *slog.Logger) {
	p := admin.ShownProblem(admin.Caller{Role: access.RoleViewer}, e.Line.Problem)
	details := []any{"severity", p.Severity, "type", p.Type, "name", p.Name, "state", p.State, "since", p.Since, "reason", p.Reason, "cause", e.loggedAs}
	optional := [][2]string{
		{"error", p.Error}, {"client", p.Client}, {"details", strings.Join(p.Details, "; ")}, {"summary", p.Summary}, {"also", p.Also},
	}
	for _, x := range optional {
		if x[1] != "" {
			details = append(details, x[0], x[1])
		}
	}
	if e.Ended.IsZero() {
		log.Warn(LogBegan, details...)
	} else {
		log.Info(LogEnded, append(details, "lasted", e.Ended.Sub(e.Line.Since).Round(time.Second).String())...)
	}
}

// record holds the episodes of one router.
type record struct {
	started time.Time

	mu        sync.Mutex          // a leaf
	current   map[string]*episode // the open and the ended ones, by origin.Key
	past      []episode
	replaced  []episode // the logged ones among past that another has followed, until their end is logged
	forgotten time.Time // the latest end among the episodes that maxPast has pushed out
	noted     time.Time // the latest call of note
	resumed   time.Time // the latest one that came late, because the process had stood still
}

func newRecord(started time.Time) *record {
	return &record{started: started, noted: started, current: map[string]*episode{}}
}

// note takes the present causes, and sets the time since which each has lasted. It returns them without
// the totals that only recall an ended cause.
func (r *record) note(now time.Time, causes []*cause) []*cause {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.noted) > 2*recordEvery {
		r.resumed = now
	}
	r.noted = now
	absent := maps.Clone(r.current)
	for _, c := range causes {
		delete(absent, c.Key)
	}
	causes = slices.DeleteFunc(causes, func(c *cause) bool {
		isTrace := c.isTotals() && slices.ContainsFunc(slices.Collect(maps.Values(absent)), c.isTraceOf)
		if e := r.current[c.Key]; isTrace && e != nil {
			absent[c.Key] = e
		}
		return isTrace
	})
	for key, e := range absent {
		if e.Ended.IsZero() && r.isTentative(now, e) {
			delete(r.current, key)
		} else if e.Ended.IsZero() {
			e.Ended = now
			e.hasEnded = true
		}
	}
	for _, c := range causes {
		e := r.current[c.Key]
		if e == nil {
			e = r.begin(c, absent)
		} else if at, isOver := e.givesWayAt(now, c); isOver {
			e = r.replace(e, c, at)
		}
		e.describe(newEpisode(c, now))
		if c.harm() <= e.Harm || e.harmedAt.IsZero() {
			e.Harm = c.harm()
			e.harmedAt = now
		}
		e.Ended = time.Time{}
		c.setSince(e.Line.Since)
	}
	return causes
}

// replace ends an episode, and returns the one that follows it.
func (r *record) replace(old *episode, c *cause, at time.Time) *episode {
	old.Ended = cmp.Or(old.Ended, at)
	r.past = append(r.past, *old)
	if old.isLogged() {
		r.replaced = append(r.replaced, *old)
	}
	r.current[c.Key] = newEpisode(c, at)
	return r.current[c.Key]
}

// isTraceOf reports whether an ended episode explains a cause that has only the totals.
func (c *cause) isTraceOf(e *episode) bool {
	return c.suspects(e.Origin) && e.Line.Since.Sub(c.since) <= effectLeadsBy && !e.Line.IsUnnoticed
}

// isTotals reports whether a cause has only totals that mean nothing once their fault has ended. Dead letters
// still wait for an operator then.
func (c *cause) isTotals() bool {
	first := c.problems[0].Problem
	return c.Breadth == general && first.Type == problem.TypeMessages && !isOfLetters(first)
}

// isTentative reports whether an episode may only show that routers are connecting to each other, after a
// start or a pause. It is forgotten if it ends now.
func (r *record) isTentative(now time.Time, e *episode) bool {
	switch {
	case e.isLogged():
		return false
	case e.Line.Type == problem.TypeMember && !problem.MemberState(e.Line.State).IsAbsent():
		return now.Sub(e.Line.Since) < joinsWithin
	case strings.HasPrefix(e.Origin.Key, keyMember) && now.Sub(r.resumed) < joinsWithin:
		return true
	}
	return now.Sub(r.started) < recordEvery
}

// openSince returns the beginning of each open episode.
func (r *record) openSince() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	since := map[string]time.Time{}
	for key, e := range r.current {
		if e.Ended.IsZero() {
			since[key] = e.Line.Since
		}
	}
	return since
}

// begin returns the episode of a new cause. The effects of a fault can show a little before the fault itself,
// and outlast it. They get no entry of their own in the record.
func (r *record) begin(c *cause, absent map[string]*episode) *episode {
	e := newEpisode(c, c.since)
	if e.Line.Type == problem.TypeUnrouted && e.Line.Summary == "" && len(r.current) >= maxCurrentUnrouted {
		return e
	}
	for _, old := range absent {
		if c.suspects(old.Origin) {
			e.Line.Since = old.Line.Since
			return e
		}
	}
	for key, old := range absent {
		if old.Origin.suspects(c.origin) && e.Line.Since.Sub(old.Line.Since) <= effectLeadsBy && old.lastsUntil(e.Line.Since) {
			e.Line.Since = earlier(e.Line.Since, old.Line.Since)
			e.loggedAs = cmp.Or(e.loggedAs, old.loggedAs)
			delete(r.current, key)
			delete(absent, key)
		}
	}
	r.current[c.Key] = e
	return e
}

// advance closes the episodes that have not returned, and logs the beginnings and ends.
func (r *record) advance(now time.Time, log *slog.Logger) {
	news, omitted := r.takeNews(now)
	for _, e := range news {
		e.log(log)
	}
	for _, kind := range slices.Sorted(maps.Keys(omitted)) {
		log.Warn(LogOmitted, "type", kind, "count", omitted[kind])
	}
}

// takeNews returns the beginnings and ends that the log lacks, and counts by type the beginnings that exceed
// maxLogged. After such a count, the next beginnings of that type wait for logInterval.
func (r *record) takeNews(now time.Time) (news []episode, omitted map[string]int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	news = r.replaced
	r.replaced = nil
	omitted = map[string]int{}
	reported := map[string]int{}
	for _, e := range r.current {
		if now.Sub(e.reportedAt) < logInterval {
			reported[e.Line.Type]++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(r.current)) {
		e := r.current[key]
		switch kind := e.Line.Type; {
		case e.isLogged(), !e.reportedAt.IsZero(), r.isTentative(now, e):
		case reported[kind] < maxLogged:
			reported[kind]++
			e.reportedAt = now
			e.loggedAs = e.Line.Cause
			news = append(news, episode{Line: e.Line, loggedAs: e.loggedAs})
		case reported[kind] == maxLogged:
			omitted[kind]++
			e.reportedAt = now
		}
		if !e.Ended.IsZero() && now.Sub(e.Ended) > returnsWithin {
			delete(r.current, key)
			r.past = append(r.past, *e)
			if e.isLogged() {
				news = append(news, *e)
			}
		}
	}
	r.past, r.forgotten = latestOf(r.past, r.forgotten)
	return news, omitted
}

// latestOf returns the episodes that have ended last, as many as a record keeps, and the new value of
// record.forgotten. It reorders all.
func latestOf(all []episode, forgotten time.Time) ([]episode, time.Time) {
	slices.SortStableFunc(all, func(a, b episode) int { return b.Ended.Compare(a.Ended) })
	ofType := map[string]int{}
	all = slices.DeleteFunc(all, func(e episode) bool {
		ofType[e.Line.Type]++
		if ofType[e.Line.Type] == maxPast+1 && e.Ended.After(forgotten) {
			forgotten = e.Ended
		}
		return ofType[e.Line.Type] > maxPast
	})
	return all, forgotten
}

// read returns a copy of the record.
func (r *record) read() memberRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := memberRecord{Started: r.started}
	ended := slices.Clone(r.past)
	var open []episode
	for _, key := range slices.Sorted(maps.Keys(r.current)) {
		if e := r.current[key]; e.Ended.IsZero() {
			open = append(open, *e)
		} else {
			ended = append(ended, *e)
		}
	}
	ended, x.Forgotten = latestOf(ended, r.forgotten)
	open, _ = latestOf(open, time.Time{})
	x.Episodes = append(ended, open...)
	return x
}
