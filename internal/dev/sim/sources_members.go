package sim

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Of the members that have a source, one runs it. Here a source's name gives its URL.

// areMembers reports whether two different nodes are members of one cluster.
func (w *world) areMembers(first, second string) bool {
	return first != second && w.history.areMembers(first, second)
}

// isRival reports whether two links are those of one source at two members.
func (w *world) isRival(p, other *pull) bool {
	return other.source.Name == p.source.Name && w.areMembers(p.node, other.node)
}

// checkRunsOnce checks that no other member has a link of p's source after the faults.
func (w *world) checkRunsOnce(p *pull) {
	for _, other := range w.pulls {
		if other.to == never && w.isRival(p, other) {
			w.violate(queuesAreSafe, "twice", nil, "the source %s runs at %s and at %s", p.source.Name, p.node, other.node)
		}
	}
}

// runsElsewhere reports whether n and another member that has a source agree that this other one runs it.
func (w *world) runsElsewhere(n *node, source string) bool {
	return slices.ContainsFunc(w.nodes, func(other *node) bool {
		return w.areMembers(n.name, other.name) && other.placesAt(source, other) && n.placesAt(source, other)
	})
}

// placesAt reports whether the node has a source, and says that a member runs it.
func (n *node) placesAt(source string, runner *node) bool {
	return slices.ContainsFunc(n.router.Sources(), func(s dataplane.SourceState) bool {
		return s.Name == source && slices.Equal(s.RunsAt, []string{runner.name})
	})
}

// mayYield reports whether another member may have run p's source in a period, as after a partition. One of the two
// then gives it up. A source that detaches when it is idle runs without a link.
func (w *world) mayYield(p *pull, during span) bool {
	hasRival := slices.ContainsFunc(w.pulls, func(other *pull) bool { return w.isRival(p, other) && other.overlaps(during) })
	return hasRival || slices.ContainsFunc(w.nodes, func(other *node) bool {
		return w.areMembers(p.node, other.name) && other.known[p.broker+"/"+p.queue].DetachWhenIdle
	})
}
