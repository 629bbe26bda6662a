package mesh

import (
	"net/url"
	"strings"
	"sync"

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

// patternIndex counts the rows of each topic and method, so that who connects can be told all of them without a look at the whole table.
type patternIndex struct {
	mu          sync.Mutex            // guards what follows; a leaf
	routes      map[string]int        // by pattern: topic:T, rpc:T
	local       map[string]int        // those that no other router of our kind has told of
	changed     map[string]bool       // patterns of which own began or ended
	touched     map[string]bool       // patterns of which any row came or went
	usage       map[string]routeUsage // by the name of the peer
	weight      int                   // of all shares
	cleared     []string              // peers that have lost their last row
	wake        chan struct{}         // there are some
	early       []routetable.Change   // that came before the table was looked at
	started     bool
	ignorePeers bool // what peers have is not counted: nobody is told of it (Options.Server)
}

// isAnnounced tells whether peers are told of a row's pattern.
func isAnnounced(pattern string) bool {
	return strings.HasPrefix(pattern, "topic:") || strings.HasPrefix(pattern, "rpc:")
}

func (n *patternIndex) add(by int, routes ...*routetable.Route) {
	for _, r := range routes {
		n.charge(by, r)
		if !isAnnounced(r.Pattern) || n.ignorePeers && strings.HasPrefix(r.Address, "peer:") {
			continue
		}
		tally(n.routes, r.Pattern, by)
		n.touched[r.Pattern] = true
		if !isLearned(r.Origin) && tally(n.local, r.Pattern, by) {
			n.changed[r.Pattern] = true
		}
	}
}

// tally counts a row; true where it is the first, or was the last.
func tally(counts map[string]int, pattern string, by int) bool {
	before := counts[pattern]
	if counts[pattern] = before + by; before+by <= 0 {
		delete(counts, pattern)
	}
	return (before > 0) != (before+by > 0)
}

// changes gives the patterns of our own that began (true) or ended.
func (n *patternIndex) changes() (own map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	own, n.changed = n.changed, map[string]bool{}
	for p := range own {
		own[p] = n.local[p] > 0
	}
	return own
}

// takeTouched gives the patterns whose rows have changed since it was last called.
func (n *patternIndex) takeTouched() (touched map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	touched, n.touched = n.touched, map[string]bool{}
	return touched
}

// applyChange takes a change of the table.
func (n *patternIndex) applyChange(ch routetable.Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.started {
		n.early = append(n.early, ch)
		return
	}
	n.add(-1, ch.Removed...)
	n.add(-1, ch.Before...)
	n.add(1, ch.Added...)
	n.add(1, ch.Updated...)
	signal(n.wake)
}

// watch keeps names as the table is.
func (n *patternIndex) watch(t *routetable.Table) (stop func()) {
	stop = t.OnChange(n.applyChange)
	snap := t.Snapshot()
	n.mu.Lock()
	n.routes, n.local, n.started = map[string]int{}, map[string]int{}, true
	n.changed, n.touched, n.usage = map[string]bool{}, map[string]bool{}, map[string]routeUsage{}
	for r := range snap.Routes() {
		n.add(1, r)
	}
	early := n.early
	n.early = nil
	n.mu.Unlock()
	signal(n.wake)
	for _, ch := range early {
		if ch.Generation > snap.Generation() {
			n.applyChange(ch)
		}
	}
	return stop
}
