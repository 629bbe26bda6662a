package mesh

import (
	"iter"
	"maps"
	"net/url"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeUsage is one peer's use of the table.
type routeUsage struct {
	routes int
	weight int // counts only subscriptions and methods
}

// fullQuotas limits all peers together to this multiple of Options.Topics.
const fullQuotas = 4

const tooManyTopics = "too many subscriptions and methods (mesh.topics)"

func routeWeight(r *routetable.Route) int {
	return linkstate.Weight(r.Pattern) + linkstate.Weight(r.Origin) - 1
}

// charge adds by to the usage of the peer that owns a route. The caller holds n.mu.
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

// takeCleared returns the peers that have lost their last route since the previous call.
func (n *patternIndex) takeCleared() (cleared []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	cleared, n.cleared = n.cleared, nil
	return cleared
}

// mayGrow reports whether a session may add subscriptions and methods of the given weight.
func (m *Mesh) mayGrow(s *session, more int) bool {
	n := &m.patterns
	n.mu.Lock()
	defer n.mu.Unlock()
	return more <= 0 || n.usage[s.name].weight+more <= m.opts.Topics && n.weight+more <= fullQuotas*m.opts.Topics
}

// patternIndex counts the routes of each topic and method, so that announcements need no table
// scan.
type patternIndex struct {
	mu          sync.Mutex            // guards the fields below; it is a leaf
	routes      map[string]int        // counts routes by pattern: topic:T or rpc:T
	local       map[string]int        // counts those that are not learned from native peers
	changed     map[string]bool       // holds patterns whose local count has left 0 (true) or reached it
	touched     map[string]bool       // lists patterns that have gained or lost any route
	usage       map[string]routeUsage // is keyed by peer name
	weight      int                   // is the sum over usage
	cleared     []string              // lists peers that have lost their last route
	wake        chan struct{}         // signals a change
	early       []routetable.Change   // holds changes that arrive before the first scan
	started     bool
	ignorePeers bool // leaves out the routes to peers, for Options.Server
}

// isAnnounced reports whether peers are told about a pattern.
func isAnnounced(pattern string) bool {
	return strings.HasPrefix(pattern, "topic:") || strings.HasPrefix(pattern, "rpc:")
}

func (n *patternIndex) add(by int, routes iter.Seq[*routetable.Route]) {
	for r := range routes {
		n.charge(by, r)
		if !isAnnounced(r.Pattern) || n.ignorePeers && strings.HasPrefix(r.Address, "peer:") {
			continue
		}
		tally(n.routes, r.Pattern, by)
		n.touched[r.Pattern] = true
		if !isLearned(r.Origin) && tally(n.local, r.Pattern, by) {
			n.changed[r.Pattern] = by > 0
		}
	}
}

// reserve makes space for the routes of a large load. A map that grows step by step hashes each
// pattern several times.
func (n *patternIndex) reserve(added routetable.RouteList) {
	const many = 1000
	if added.Len() < max(many, len(n.routes)) {
		return
	}
	more := 0
	for r := range added.All() {
		if isAnnounced(r.Pattern) {
			more++
		}
	}
	n.routes, n.local, n.changed, n.touched = grown(n.routes, more), grown(n.local, more), grown(n.changed, more), grown(n.touched, more)
}

// grown returns a copy of m with space for more entries.
func grown[V any](m map[string]V, more int) map[string]V {
	larger := make(map[string]V, len(m)+more)
	maps.Copy(larger, m)
	return larger
}

// tally changes a count and reports whether it has left or reached 0.
func tally(counts map[string]int, pattern string, by int) bool {
	before := counts[pattern]
	if counts[pattern] = before + by; before+by <= 0 {
		delete(counts, pattern)
	}
	return (before > 0) != (before+by > 0)
}

// changes returns, for each pattern changed since the previous call, whether it has a local route.
func (n *patternIndex) changes() (own map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	own, n.changed = n.changed, map[string]bool{}
	return own
}

// takeTouched returns the patterns whose routes have changed since the previous call.
func (n *patternIndex) takeTouched() (touched map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	touched, n.touched = n.touched, map[string]bool{}
	return touched
}

func (n *patternIndex) applyChange(ch routetable.Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.started {
		n.early = append(n.early, ch)
		return
	}
	l := ch.Lists()
	n.reserve(l.Added)
	n.add(-1, l.Removed.All())
	n.add(-1, l.Before.All())
	n.add(1, l.Added.All())
	n.add(1, l.Updated.All())
	signal(n.wake)
}

// watch scans the table and then follows its changes.
func (n *patternIndex) watch(t *routetable.Table) (stop func()) {
	stop = t.OnPackedChange(n.applyChange)
	snap := t.Snapshot()
	n.mu.Lock()
	n.routes, n.local, n.started = map[string]int{}, map[string]int{}, true
	n.changed, n.touched, n.usage = map[string]bool{}, map[string]bool{}, map[string]routeUsage{}
	n.add(1, snap.Routes())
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
