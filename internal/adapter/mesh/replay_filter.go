package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// A replay reads only the parts of the log that may hold the session's topics. Those are the patterns of
// its own routes. If any other route may lead a topic to the session, as an operator's can, the replay
// reads everything. Either way, replayRecord decides what is sent.

// maxFiltered is the number of routes beyond which reading everything is cheaper than a filter.
const maxFiltered = 256

// allTopics is the retain.Filter.Topics that selects every record.
var allTopics = [][]string{nil}

// replayFilter returns the filter for the next read of a replay. The caller does not hold s.mu.
func (s *session) replayFilter(r *replay) retain.Filter {
	f := retain.Filter{After: max(r.after, min(r.since-1, r.live)), Topics: allTopics}
	if len(r.skipped) > 0 {
		f.After = min(f.After, slices.Min(r.skipped)-1)
	}
	patterns := &s.mesh.patterns
	if s.isRouter.Load() || patterns.usageOf(s.name).routes > maxFiltered || patterns.hasForeignRoutes(s.name) {
		return f
	}
	f.Topics = nil
	for _, route := range s.mesh.table.Snapshot().OfOrigin(originOf(s.name)) {
		if strings.HasPrefix(route.Pattern, "topic:") {
			f.Topics = append(f.Topics, textsOf(route.Pattern))
		}
	}
	return f
}

// textsOf returns what the topics of a topic: pattern have in common: their name, or some levels.
func textsOf(pattern string) []string {
	topic := strings.TrimPrefix(pattern, "topic:")
	if routepattern.IsPlain(pattern) {
		return []string{topic}
	}
	levels := strings.Split(topic, "/")
	return slices.DeleteFunc(levels, func(level string) bool { return level == "" || strings.Contains(level, "*") })
}

// anyPeer stands in patternIndex.foreign for an address that depends on the topic.
const anyPeer = ""

// mayMatchTopics selects routes of a table or a change. A pattern must name the scheme to match it.
func mayMatchTopics(pattern, _ string) bool {
	return strings.HasPrefix(pattern, "topic:") || strings.HasPrefix(pattern, "glob:")
}

// countForeign counts a route that may lead a topic to a peer, unless it is a subscription of that peer.
// The caller holds n.mu.
func (n *patternIndex) countForeign(by int, r *routetable.Route) {
	scheme, template, _ := strings.Cut(r.Address, ":")
	name := strings.ReplaceAll(template, "$$", "$")
	switch {
	case !strings.EqualFold(scheme, "peer"):
	case strings.Contains(strings.ReplaceAll(template, "$$", ""), "$"):
		tally(n.foreign, anyPeer, by)
	case !strings.HasPrefix(r.Origin, originOf(name)) || !strings.HasPrefix(r.Pattern, "topic:"):
		tally(n.foreign, strings.Clone(name), by)
	}
}

func (n *patternIndex) hasForeignRoutes(name string) bool {
	n.lockCounts()
	defer n.mu.Unlock()
	return n.foreign[name]+n.foreign[anyPeer] > 0
}
