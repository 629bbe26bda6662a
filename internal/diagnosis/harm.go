package diagnosis

import (
	"cmp"
	"slices"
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

// compareOutageFirst orders the harms of one cause at two times. An outage says more than what came before
// or after it.
func compareOutageFirst(a, b harm) int { return cmp.Compare(min(a, harmsMost), min(b, harmsMost)) }

// speakingRank is lowest for the problem that speaks for a cause; worst is the greatest harm that the cause does.
// During an outage, a share of failed copies comes last, since it may be older.
func speakingRank(worst harm, p problem.Problem) int {
	if worst == harmsAll && isMild(p) {
		return orderTotals + speakingOrder(p)
	}
	return speakingOrder(p)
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

// isDeliberate reports whether a problem is what an operator has done.
func isDeliberate(p problem.Problem) bool {
	return slices.Contains([]string{
		string(problem.HopDraining), string(problem.HopDrained), string(problem.MemberStopping), string(problem.MemberShutDown),
	}, p.State)
}

// hasStateOf reports whether people read the same state in both episodes.
func (e *episode) hasStateOf(other *episode) bool {
	return problem.StateWord(e.Line.Type, e.Line.State) == problem.StateWord(other.Line.Type, other.Line.State)
}

// isResumedBy reports whether a cause that returns soon after the episode's end is the same problem.
func (e *episode) isResumedBy(later *episode) bool {
	return e.hasStateOf(later) && e.Harm == later.Harm && !isDeliberate(later.Line.Problem)
}

// isOtherAbsence reports whether a member has crashed in one episode, and was shut down in the other. It has
// then run in between, even if no check has seen that.
func (e *episode) isOtherAbsence(other *episode) bool {
	return e.Order == orderUnreachableMember && other.Order == orderUnreachableMember && !e.hasStateOf(other)
}

// givesWayAt returns since when the episode's cause has had a problem that needs a new episode, if it has.
func (e *episode) givesWayAt(now time.Time, c *cause) (at time.Time, isOver bool) {
	present := newEpisode(c, now)
	if !e.Ended.IsZero() {
		if at = c.began(now); at.Before(e.Ended) {
			at = now
		}
		return at, !e.isResumedBy(present)
	}
	if at, hasChanged := e.harmChangedAt(now, c); hasChanged {
		return at, true
	}
	isNewAct := isDeliberate(present.Line.Problem) && !isDeliberate(e.Line.Problem) && now.Sub(e.Line.Since) > effectLeadsBy
	changesState := e.yieldsTo(present) && !e.hasStateOf(present)
	return now, changesState && (e.hasEnded || isNewAct || e.isOtherAbsence(present))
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
	case e.isOtherAbsence(&later):
		return false
	case !e.Ended.IsZero() && !later.Line.Since.Before(e.Ended):
		return e.covers(later.Line.Since) && e.isResumedBy(&later)
	case later.Harm < e.Harm:
		return later.Line.Since.Sub(e.Line.Since) <= leadOf(later.Harm)
	}
	return true
}
