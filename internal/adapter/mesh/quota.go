package mesh

import (
	"net/url"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeUsage is how much of the table is a peer's.
type routeUsage struct {
	routes int
	weight int // of its subscriptions and methods
}

// fullQuotas is how many peers can have Options.Topics at once: it bounds what all have together.
const fullQuotas = 4

const tooManyTopics = "too many subscriptions and methods (mesh.topics)"

func routeWeight(r *routetable.Route) int {
	return linkstate.Weight(r.Pattern) + linkstate.Weight(r.Origin) - 1
}

// charge counts a row for the peer that it is of. Called under the lock.
func (n *patternIndex) charge(by int, r *routetable.Route) {
	name, err := url.PathUnescape(peerOf(r.Origin))
	if err != nil || name == "" {
		return
	}
	s := n.usage[name]
	if strings.HasSuffix(r.Origin, "/c") {
		s.weight += by * routeWeight(r)
		n.weight += by * routeWeight(r)
	}
	if s.routes += by; s.routes > 0 {
		n.usage[name] = s
		return
	}
	delete(n.usage, name)
	n.cleared = append(n.cleared, name)
}

func (n *patternIndex) usageOf(name string) routeUsage {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.usage[name]
}

// takeCleared gives the peers that have lost their last row since it was last called.
func (n *patternIndex) takeCleared() (cleared []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	cleared, n.cleared = n.cleared, nil
	return cleared
}

// mayGrow tells whether a twin may have more subscriptions and methods, of a weight.
func (m *Mesh) mayGrow(s *session, more int) bool {
	n := &m.patterns
	n.mu.Lock()
	defer n.mu.Unlock()
	return more <= 0 || n.usage[s.name].weight+more <= m.opts.Topics && n.weight+more <= fullQuotas*m.opts.Topics
}
