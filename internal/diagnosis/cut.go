package diagnosis

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// A list has at most maxOfType problems of each type. Members send each other more, so that the names
// behind a cause can be counted over the cluster.
const (
	maxOfType           = 20
	maxOfTypeForMembers = 100
)

// worstOf returns at most so many problems of each type, sorted by harm. Each cause gets a place before
// any gets a second one. omitted counts by type the causes that were left out before. The result is not nil.
func worstOf(causes []*cause, most int, omitted map[string]uint64) []problem.ClusterProblem {
	causes = slices.Clone(causes)
	slices.SortStableFunc(causes, func(a, b *cause) int { return compareHarm(a.problems[0], b.problems[0]) })
	all := []problem.ClusterProblem{}
	var repeats []problem.ClusterProblem
	ofType := map[string]int{}
	lastOfType := map[string]int{} // an index of all
	for _, c := range causes {
		first := c.problems[0]
		if ofType[first.Type] == most {
			all[lastOfType[first.Type]].Omitted++
			continue
		}
		ofType[first.Type]++
		lastOfType[first.Type] = len(all)
		all = append(all, first)
		repeats = append(repeats, c.problems[1:]...)
	}
	for kind, i := range lastOfType {
		all[i].Omitted += omitted[kind]
	}
	slices.SortStableFunc(repeats, compareHarm)
	for _, p := range repeats {
		if ofType[p.Type] < most {
			ofType[p.Type]++
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, compareHarm)
	return all
}

// listOf is worstOf for the causes of one router.
func listOf(causes []*cause, most int) []problem.Problem {
	all := []problem.Problem{}
	for _, p := range worstOf(causes, most, nil) {
		all = append(all, p.Problem)
	}
	return all
}

func compareHarm(a, b problem.ClusterProblem) int {
	return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(rankOf(a.Problem), rankOf(b.Problem)))
}

// rankOf orders the problems of one severity by harm. A route that is down or fails loses messages
// that others take for delivered. The sender to an unrouted address is told, and such addresses may be many.
// The totals come last too, so that they never stand before their cause.
func rankOf(p problem.Problem) int {
	switch {
	case p.Type == problem.TypeRoute && p.Severity == problem.SeverityWarning:
		return 0
	case p.Type == problem.TypeUnrouted, p.Type == problem.TypeMessages:
		return 2
	}
	return 1
}
