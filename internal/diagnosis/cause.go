package diagnosis

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// cause holds the problems that one fault explains.
type cause struct {
	origin
	problems []problem.ClusterProblem // not empty; the first speaks for all
	since    time.Time                // when the fault began; effects that are merged into it do not move this time
}

// effectLeadsBy is how much earlier than its cause an effect may be noticed.
const effectLeadsBy = 3 * recordEvery

// causesOf groups problems by their cause, and keeps their order. openSince has the beginnings that the
// problems themselves do not know, by origin.Key.
func causesOf(now time.Time, table *routetable.Snapshot, problems []problem.ClusterProblem, openSince map[string]time.Time) []*cause {
	causes := groupByOrigin(table, problems)
	for _, c := range causes {
		c.since = earlier(c.began(now), openSince[c.Key])
	}
	var roots []*cause
	for level := exact; level <= general; level++ {
		narrower := roots
		for _, c := range causes {
			if c.Breadth != level {
				continue
			}
			if root := c.soleExplanation(narrower); root != nil {
				root.problems = append(root.problems, c.problems...)
				c.problems = nil
			} else {
				roots = append(roots, c)
			}
		}
	}
	for _, c := range roots {
		worst := c.harm()
		slices.SortStableFunc(c.problems, func(a, b problem.ClusterProblem) int {
			return cmp.Compare(speakingRank(worst, a.Problem), speakingRank(worst, b.Problem))
		})
		c.dropOutranked()
		c.describe(table)
	}
	return slices.DeleteFunc(causes, func(c *cause) bool { return c.problems == nil })
}

func groupByOrigin(table *routetable.Snapshot, problems []problem.ClusterProblem) (causes []*cause) {
	byKey := map[string]*cause{}
	for _, p := range problems {
		o := originOf(table, p.Problem)
		c := byKey[o.Key]
		if c == nil {
			c = &cause{origin: o}
			byKey[o.Key] = c
			causes = append(causes, c)
		} else if o.Breadth < c.Breadth {
			c.origin = o
		}
		c.problems = append(c.problems, p)
	}
	for _, c := range causes {
		for _, p := range c.problems {
			if p.State == problem.StateFailing && p.Holder() != "" { // Its receivers may have gone with their member.
				c.origin = origin{c.Key, whole, []string{keyMember + p.Holder()}}
			}
		}
	}
	return causes
}

// soleExplanation returns the one cause that can explain c. If there are several, naming one would be a
// guess, so it returns nil. But no line names the totals, so any of their causes will do.
func (c *cause) soleExplanation(others []*cause) (sole *cause) {
	for _, other := range others {
		isUnrelated := c.Breadth == general && (other.since.Sub(c.since) > effectLeadsBy || other.problems[0].IsUnnoticed)
		if isUnrelated || !c.suspects(other.origin) {
			continue
		}
		if c.isTotals() {
			return other
		}
		if sole != nil {
			return nil
		}
		sole = other
	}
	return sole
}

// These are the values of speakingOrder. Members exchange them in episode.Order, so a number never changes.
const (
	orderUnreachableMember = 0
	orderMemberError       = 1
	orderHopError          = 2
	orderOtherError        = 3
	orderOutlier           = 4
	orderOwnRouteError     = 5
	orderRouteError        = 6
	orderRouteWarning      = 7
	orderOtherWarning      = 8
	orderDegraded          = 9
	orderOwnRest           = 10
	orderRest              = 11
	orderTotals            = 12
)

// speakingOrder is lowest for the problem that tells an operator most about its cause. It is the lowest
// number whose condition holds. A receiver's own member comes before those that send to it.
func speakingOrder(p problem.Problem) int {
	isError := p.Severity == problem.SeverityError
	isWayToMember := p.Type == problem.TypeHop && strings.HasPrefix(p.Name, routetable.OriginMember)
	return slices.Index([]bool{
		orderUnreachableMember: p.Type == problem.TypeMember && problem.MemberState(p.State).IsAbsent(),
		orderMemberError:       p.Type == problem.TypeMember && isError,
		orderHopError:          (p.Type == problem.TypeHop || p.Type == problem.TypeHub) && isError && !isWayToMember,
		orderOtherError:        p.Type != problem.TypeRoute && isError && !isWayToMember,
		orderOutlier:           p.State == problem.StateOutlier,
		orderOwnRouteError:     p.Type == problem.TypeRoute && isError && p.Holder() == "",
		orderRouteError:        p.Type == problem.TypeRoute && isError,
		orderRouteWarning:      p.Type == problem.TypeRoute && p.State != problem.StateDegraded,
		orderOtherWarning:      p.Type != problem.TypeUnrouted && p.Type != problem.TypeMessages && p.State != problem.StateDegraded && !isWayToMember,
		orderDegraded:          p.State == problem.StateDegraded && !isOfReceivers(p),
		orderOwnRest:           p.Type != problem.TypeMessages && p.Holder() == "" && !isWayToMember,
		orderRest:              p.Type != problem.TypeMessages,
		orderTotals:            true,
	}, true)
}

// isOfReceivers reports whether a problem names receivers, or one of their routes.
func isOfReceivers(p problem.Problem) bool {
	return p.Type == problem.TypeReceiver || strings.HasPrefix(p.Address, "link:")
}

// dropOutranked removes the warnings of degraded routes that the first problem repeats.
func (c *cause) dropOutranked() {
	first := c.problems[0]
	isWorse := first.Severity == problem.SeverityError || first.State == problem.StateOutlier
	needsReceivers := captures.MatchString(first.Address) // Its address does not say which ones fail.
	rest := slices.DeleteFunc(c.problems[1:], func(p problem.ClusterProblem) bool {
		switch {
		case p.State != problem.StateDegraded:
			return false
		case isOfReceivers(p.Problem):
			return !needsReceivers || p.Type != problem.TypeReceiver
		}
		return isWorse && p.Address != first.Address // Another name's route to the same place has other copies.
	})
	c.problems = c.problems[:1+len(rest)]
}

// describe gives the problems the id of their cause, and lets the first one tell of the others.
func (c *cause) describe(table *routetable.Snapshot) {
	id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(c.Key))) // The key may have a name that not every caller may see.
	names := map[string]bool{}
	counted := 0 // the highest count of names at any member, whose list may be cut
	for i := range c.problems {
		p := &c.problems[i]
		p.Cause = id
		p.Summary = ""
		p.Also = ""
		counted = max(counted, p.Names)
		if p.Type == problem.TypeSource {
			c.problems[0].Advice = cmp.Or(c.problems[0].Advice, p.Advice)
		}
		if name := affectedName(p.Problem); name != "" && keyName+name != c.Key {
			names[name] = true
		}
	}
	first := &c.problems[0]
	first.Names = max(counted, len(names))
	name, isOfName := strings.CutPrefix(c.Key, keyName)
	switch {
	case first.Names < 2:
	case isOfName && c.Breadth == exact && len(endsOf(table, name)) == 0:
		first.Summary = fmt.Sprintf("%s has no receiver; %d names affected", name, first.Names)
	case isOfName:
		first.Summary = fmt.Sprintf("%s affects %d names", name, first.Names)
	}
	first.Also = c.listOthers()
}

// listOthers names the problems that the first one does not cover. It leaves out the totals, which every
// fault raises, but counts the dead letters.
func (c *cause) listOthers() string {
	var others []string
	hopError := ""
	for _, p := range c.problems[1:] {
		if p.Type == problem.TypeHop && !strings.HasPrefix(p.Name, routetable.OriginMember) {
			hopError = "; at that hop, " + p.Statement() // It may be the only one to quote the broker.
		}
		isInSummary := c.problems[0].Summary != "" && affectedName(p.Problem) != ""
		if isOfLetters(p.Problem) {
			others = slices.Insert(others, 0, p.Reason) // The list is cut at its end.
		} else if !isInSummary && p.Type != problem.TypeMessages {
			others = append(others, fmt.Sprintf("%s %s (%s)", p.Type, p.Name, problem.StateWord(p.Type, p.State)))
		}
	}
	return listConsequences(others) + hopError
}

// affectedName returns the name or the pattern whose messages have a problem on their way, or "".
func affectedName(p problem.Problem) string {
	switch {
	case p.Type == problem.TypeUnrouted:
		return p.Name
	case p.Type == problem.TypeRoute && !isOfReceivers(p) && !captures.MatchString(p.Address):
		return nameOf(p.Pattern)
	}
	return ""
}

// line returns the problem that speaks for the cause, with the worst severity of all.
func (c *cause) line() problem.ClusterProblem {
	line := c.problems[0]
	for _, p := range c.problems {
		line.Severity = min(line.Severity, p.Severity)
	}
	return line
}

// began returns the earliest time of which the cause's worst problems know, or else now.
func (c *cause) began(now time.Time) time.Time {
	began := now
	worst := c.harm()
	for _, p := range c.problems {
		if harmOf(p.Problem) == worst {
			began = earlier(began, cmp.Or(p.Since, now.Add(-p.Silent)))
		}
	}
	return began
}

func (c *cause) setSince(since time.Time) {
	for i := range c.problems {
		c.problems[i].Since = since
	}
}

// earlier returns the earlier of two times. It ignores a zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
