package mesh

import (
	"iter"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/base/wake"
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
	s.routes += by
	if s.routes > 0 {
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
	cleared = n.cleared
	n.cleared = nil
	return cleared
}

// mayGrow reports whether a session may add subscriptions and methods of the given weight.
func (m *Mesh) mayGrow(s *session, more int) bool {
	n := &m.patterns
	n.mu.Lock()
	defer n.mu.Unlock()
	return more <= 0 || (n.usage[s.name].weight+more <= m.opts.Topics && n.weight+more <= fullQuotas*m.opts.Topics)
}

// patternIndex counts the routes of each topic and method, so that announcements need no table
// scan. The counts by pattern begin when the first peer needs them, so a router without peers does
// not pay for a large table of topics.
type patternIndex struct {
	table *routetable.Table

	mu     sync.Mutex     // guards the fields below; it is a leaf
	routes map[string]int // counts routes by pattern: topic:T or rpc:T; nil until lockCounts
	local  map[string]int // counts the routes that are not learned from native peers
	// patterns whose local count became positive (true) or zero (false)
	changed       map[string]bool
	durable       map[string]int        // counts the routes that may lead a topic to a broker
	newDurable    map[string]bool       // like changed, but for durable
	subscribed    map[string]int        // counts the local routes that lead a topic to a peer
	newSubscribed map[string]bool       // like changed, but for subscribed
	foreign       map[string]int        // counts, by peer name, the routes of others that lead topics to the peer
	touched       map[string]bool       // lists patterns that have gained or lost any route
	usage         map[string]routeUsage // keyed by peer name
	weight        int                   // the sum over usage
	cleared       []string              // lists peers that have lost their last route
	wake          chan struct{}         // signals a change
	charged       uint64                // the table generation from which usage was first computed
	counted       uint64                // the table generation from which routes was first computed
	ignorePeers   bool                  // leaves out the routes to peers, for Options.Server
}

// isAnnounced reports whether peers are told about a pattern.
func isAnnounced(pattern string) bool {
	return strings.HasPrefix(pattern, "topic:") || strings.HasPrefix(pattern, "rpc:")
}

// hasPeerOrigin and hasAnnouncedPattern select routes of a table or a change.
func hasPeerOrigin(_, origin string) bool { return strings.HasPrefix(origin, "peer:") }

func hasAnnouncedPattern(pattern, _ string) bool { return isAnnounced(pattern) }

// routesWhere yields the routes for which takes returns true. It does not decode the other routes.
func routesWhere(s *routetable.Snapshot, takes func(pattern, origin string) bool) iter.Seq[*routetable.Route] {
	_, from := s.Where(takes)
	return from(0)
}

// count adds by to the counts of a route's pattern, which is announced. The caller holds n.mu.
func (n *patternIndex) count(by int, r *routetable.Route) {
	if n.ignorePeers && strings.HasPrefix(r.Address, "peer:") {
		return
	}
	pattern := strings.Clone(r.Pattern) // The text of a packed route would keep its whole chunk alive.
	tally(n.routes, pattern, by)
	n.touched[pattern] = true
	if !isLearned(r.Origin) {
		isNews := tally(n.local, pattern, by)
		// Any route of a method affects hasOnlyRetained.
		if isNews || strings.HasPrefix(pattern, "rpc:") {
			n.changed[pattern] = n.local[pattern] > 0
		}
	}
	if isSubscription(r) && tally(n.subscribed, pattern, by) {
		n.newSubscribed[pattern] = by > 0
	}
	if mayLeadToBroker(r) && tally(n.durable, pattern, by) {
		n.newDurable[pattern] = by > 0
	}
}

func isSubscription(r *routetable.Route) bool {
	return strings.HasPrefix(r.Pattern, "topic:") && strings.HasPrefix(r.Address, "peer:") && !isLearned(r.Origin)
}

// mayLeadToBroker reports whether a route leads a topic to an amqp: hop, or to an address that may
// resolve to such a hop. It ignores other routes, so that an edit needs no search.
func mayLeadToBroker(r *routetable.Route) bool {
	scheme, _, _ := strings.Cut(r.Address, ":")
	return !r.Optional && strings.HasPrefix(r.Pattern, "topic:") &&
		slices.Contains([]string{"amqp", "amqps", "route", "topic", "event"}, strings.ToLower(scheme))
}

// startCounts makes sure that the routes are counted by pattern.
func (n *patternIndex) startCounts() {
	n.lockCounts()
	n.mu.Unlock()
}

// lockCounts locks n.mu. The first call counts the routes of the table.
func (n *patternIndex) lockCounts() {
	n.mu.Lock()
	if n.routes != nil {
		return
	}
	s := n.table.Snapshot()
	size, from := s.Where(hasAnnouncedPattern)
	n.routes = make(map[string]int, size)
	n.local = make(map[string]int, size)
	n.changed = make(map[string]bool, size)
	n.durable = map[string]int{}
	n.newDurable = map[string]bool{}
	n.subscribed = map[string]int{}
	n.newSubscribed = map[string]bool{}
	n.touched = map[string]bool{}
	n.foreign = map[string]int{}
	n.counted = s.Generation()
	for r := range routesWhere(s, mayMatchTopics) {
		n.countForeign(1, r)
	}
	for r := range from(0) {
		n.count(1, r)
		clear(n.touched) // No peer has been told anything yet.
	}
}

// tally changes a count and reports whether it has left or reached 0.
func tally(counts map[string]int, pattern string, by int) bool {
	before := counts[pattern]
	counts[pattern] = before + by
	if before+by <= 0 {
		delete(counts, pattern)
	}
	return (before > 0) != (before+by > 0)
}

// changes returns, for each pattern changed since the previous call, whether it has a local route, whether
// it may lead to a broker, and whether it leads to a peer.
func (n *patternIndex) changes() (own, durable, subscribed map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	own = n.changed
	n.changed = map[string]bool{}
	durable = n.newDurable
	n.newDurable = map[string]bool{}
	subscribed = n.newSubscribed
	n.newSubscribed = map[string]bool{}
	return own, durable, subscribed
}

// takeTouched returns the patterns whose routes have changed since the previous call.
func (n *patternIndex) takeTouched() (touched map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	touched = n.touched
	n.touched = map[string]bool{}
	return touched
}

func (n *patternIndex) applyChange(ch routetable.Change) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := ch.Lists()
	for _, part := range [...]struct {
		by     int
		routes routetable.RouteList
	}{{-1, l.Removed}, {-1, l.Before}, {1, l.Added}, {1, l.Updated}} {
		if ch.Generation > n.charged {
			for r := range part.routes.Where(hasPeerOrigin) {
				n.charge(part.by, r)
			}
		}
		if n.routes != nil && ch.Generation > n.counted {
			for r := range part.routes.Where(hasAnnouncedPattern) {
				n.count(part.by, r)
			}
			for r := range part.routes.Where(mayMatchTopics) {
				n.countForeign(part.by, r)
			}
		}
	}
	wake.Signal(n.wake)
}

// watch charges the peers for the routes of the table, and then follows its changes.
func (n *patternIndex) watch(t *routetable.Table) (stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	stop = t.OnPackedChange(n.applyChange)
	s := t.Snapshot()
	n.table = t
	n.usage = map[string]routeUsage{}
	n.charged = s.Generation()
	for r := range routesWhere(s, hasPeerOrigin) {
		n.charge(1, r)
	}
	wake.Signal(n.wake)
	return stop
}
