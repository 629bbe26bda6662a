package diagnosis

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// A worker may reject a third of its jobs for an hour, and then stop. Both problems have the same origin,
// but the outage has not lasted for an hour. So an episode holds one kind of harm. One fault also passes
// through the milder kinds as it begins, and as its last failures age, and these steps are no new episodes.

// harm says how many of a cause's messages fail. The worst is lowest. Members exchange it.
type harm int

const (
	harmsAll  harm = iota // The destination takes nothing.
	harmsMost             // It takes messages, and fails most of them.
	harmsSome             // It fails or delays some.
)

// harmOf returns what a problem shows of its cause. The totals and a drain show little.
func harmOf(p problem.Problem) harm {
	switch {
	case isMild(p), p.Type == problem.TypeMessages, p.State == stateOverloaded, p.State == problem.StateSetAside:
		return harmsSome
	case p.State == string(problem.HopDraining), p.State == string(problem.HopDrained):
		return harmsSome
	case p.State == problem.StateFailing, p.State == string(problem.SourcePaused): // A rejection has paused it.
		return harmsMost
	}
	return harmsAll
}

// isMild reports whether a problem only gives a share of failed copies.
func isMild(p problem.Problem) bool {
	return p.State == problem.StateDegraded || p.State == problem.StateOutlier
}

// compareMildLast orders two problems of one cause; worst is the greatest harm that the cause does.
// During an outage, a share of failed copies comes last, since it may be older.
func compareMildLast(worst harm, a, b problem.Problem) int {
	switch {
	case worst != harmsAll || isMild(a) == isMild(b):
		return 0
	case isMild(a):
		return 1
	}
	return -1
}

func (c *cause) harm() harm {
	worst := harmsSome
	for _, p := range c.problems {
		worst = min(worst, harmOf(p.Problem))
	}
	return worst
}

// leadOf returns how long a fault may show as a milder one at first. A share of failures rises slowly.
func leadOf(h harm) time.Duration {
	if h == harmsAll {
		return effectLeadsBy
	}
	return returnsWithin
}

// harmChangedAt returns since when the episode's cause has done another kind of harm, if it has.
func (e *episode) harmChangedAt(now time.Time, c *cause) (at time.Time, hasChanged bool) {
	switch present := c.harm(); {
	case present < e.Harm:
		at = c.began(now)
		return at, at.Sub(e.Line.Since) > leadOf(present)
	case present > e.Harm:
		return e.harmedAt, now.Sub(e.harmedAt) > returnsWithin
	}
	return at, false
}

// includes reports whether an episode of the same origin, which has begun no earlier, is another member's
// view of this one.
func (e *episode) includes(later episode) bool {
	switch {
	case later.Harm < e.Harm:
		return later.Line.Since.Sub(e.Line.Since) <= leadOf(later.Harm)
	case later.Harm > e.Harm:
		return e.Ended.IsZero() || later.Line.Since.Before(e.Ended)
	}
	return e.covers(later.Line.Since)
}
