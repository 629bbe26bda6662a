package mesh

import (
	"net/url"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// share is how much of the table is a peer's.
type share struct {
	rows   int
	weight int // of its subscriptions and methods
}

// fullShares is how many peers can have Options.Topics at once: it bounds what all have together.
const fullShares = 4

const tooManyTopics = "too many subscriptions and methods (mesh.topics)"

// weightOf is for how many a name counts, so that a bound on their number bounds their bytes.
func weightOf(name string) int { return 1 + len(name)/64 }

func rowWeight(r *routetable.Route) int { return weightOf(r.Pattern) + weightOf(r.Origin) - 1 }

// charge counts a row for the peer that it is of. Called under the lock.
func (n *names) charge(by int, r *routetable.Route) {
	name, err := url.PathUnescape(peerOf(r.Origin))
	if err != nil || name == "" {
		return
	}
	s := n.shares[name]
	if strings.HasSuffix(r.Origin, "/c") {
		s.weight += by * rowWeight(r)
		n.weight += by * rowWeight(r)
	}
	if s.rows += by; s.rows > 0 {
		n.shares[name] = s
		return
	}
	delete(n.shares, name)
	n.cleared = append(n.cleared, name)
}

func (n *names) shareOf(name string) share {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.shares[name]
}

// takeCleared gives the peers that have lost their last row since it was last called.
func (n *names) takeCleared() (cleared []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	cleared, n.cleared = n.cleared, nil
	return cleared
}

// mayGrow tells whether a twin may have more subscriptions and methods, of a weight.
func (m *Mesh) mayGrow(t *twin, more int) bool {
	n := &m.names
	n.mu.Lock()
	defer n.mu.Unlock()
	return more <= 0 || n.shares[t.name].weight+more <= m.o.Topics && n.weight+more <= fullShares*m.o.Topics
}
