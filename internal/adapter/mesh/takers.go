package mesh

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/routetable"
)

// A taker is another router, or a cluster, whose routes may lead some topics to a broker. Its learned routes end with the
// path to it. The taker is remembered, also across a restart (takersfile.go), since acknowledged publishes of those
// topics have to wait for it.

// takers lists the takers of a router.
type takers struct {
	m    *Mesh
	any  atomic.Bool   // all is not empty
	wake chan struct{} // wakes Mesh.runHandovers

	mu        sync.Mutex // guards the fields below, and the takers; only the outbox's lock is taken under it
	all       []*taker
	offered   map[uint64]bool // lists the routers of the latest call of follow
	deposits  uint64          // counts them
	isUnsaved bool

	file takersFile
}

type taker struct {
	hop   string // names it in the outbox, and never changes
	name  string // identifies it
	label string // is what an operator calls it
	via   string // names the session of the latest path to it

	router     uint64    // is the id that it has, or had last
	reachedAt  time.Time // is zero while it is unreachable
	isReported bool      // a warning has said that publishes wait for it

	// A router without a state directory may get its routes only some time after its start. So the topics of
	// its earlier runs count for a while, although nothing is sent for them.
	topics, former topicSet

	handovers
}

const (
	takerScheme = "mesh-router"
	maxTakers   = maxOutages

	// unnamedMark begins the identity of a router that has another name after its restart.
	unnamedMark = "~"
)

// takerEntry returns what this router advertises as its Taker entry: its identity, a space, and its name for operators.
func (m *Mesh) takerEntry() string {
	if m.opts.LastingName == "" {
		return unnamedMark + m.node.ID() + " " + m.opts.Name
	}
	return url.PathEscape(m.opts.LastingName) + " " + m.opts.Name
}

// restartWait is the time that a router has after its start to get its links and routes back.
func (m *Mesh) restartWait() time.Duration { return 3 * m.opts.RequestTimeout }

func (t *taker) isReachable() bool { return !t.reachedAt.IsZero() }

func (t *taker) takes(topic string) bool { return t.topics.matches(topic) || t.former.matches(topic) }

// lacksRoute reports whether the taker is unreachable, or does not lead a topic to a broker now.
func (t *taker) lacksRoute(topic string) bool { return !t.isReachable() || !t.topics.matches(topic) }

// isRoutedBy reports whether a table leads a topic to the taker, and the taker leads it on to a broker. The takers change
// before their routes do, and a message may be routed by an older table.
func (t *taker) isRoutedBy(table *routetable.Snapshot, topic string) bool {
	return table != nil && t.isReachable() && t.topics.anyMatch(topic, func(pattern string) bool {
		return table.Find("topic:"+pattern, hopOf(t.via), learnedOrigin(nextHop{name: t.via}, t.router)) != nil
	})
}

// offer is what a reachable router advertises as a taker.
type offer struct {
	router           uint64
	name, label, via string
	hops             int
}

// updateTakers follows fresh advertisements, and a change of the graph. It runs before their routes are written. The
// caller holds np.mu.
func (np *nativePeers) updateTakers(fresh []linkstate.Advertisement, graph bool) {
	changed := map[uint64]bool{}
	for _, ad := range fresh {
		if ad.Kind >= linkstate.Floor && ad.Kind <= linkstate.Durable {
			changed[ad.Origin] = true
		}
	}
	if !graph && len(changed) == 0 {
		return
	}
	own, _, _ := strings.Cut(np.m.takerEntry(), " ")
	nearest := map[string]offer{} // Any member of a cluster will do, and this router does for its own.
	for router, path := range np.db.Paths() {
		name, label, _ := strings.Cut(np.db.TakerName(router), " ")
		old, isKnown := nearest[name]
		if sessions := np.adjacent[path.Via]; name != "" && name != own && sessions != nil && (!isKnown || cmp.Or(path.Hops-old.hops, cmp.Compare(router, old.router)) < 0) {
			nearest[name] = offer{router, name, label, sessions[0].name, path.Hops}
		}
	}
	np.m.takers.follow(nearest, changed, func(router uint64) map[string]bool {
		patterns := map[string]bool{}
		for key, v := range np.db.Entries(router) {
			if key.Kind == linkstate.Durable && v.Alive {
				patterns[key.Name] = true
			}
		}
		return patterns
	})
}

// follow takes the offers of all reachable routers, by name. changed lists those whose patterns may have changed.
func (x *takers) follow(offers map[string]offer, changed map[uint64]bool, patternsOf func(router uint64) map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range x.all {
		if _, ok := offers[t.name]; !ok {
			t.reachedAt = time.Time{}
		}
	}
	wasOffered := x.offered
	x.offered = map[uint64]bool{}
	for _, o := range offers {
		x.offered[o.router] = true
		t := x.find(func(t *taker) bool { return t.name == o.name })
		if changed[o.router] || !wasOffered[o.router] {
			patterns := patternsOf(o.router)
			if t == nil && len(patterns) > 0 {
				t = x.add(o.name, patterns, offers)
			}
			if t != nil {
				x.setPatterns(t, o.router, patterns)
			}
		}
		if t != nil && (!t.isReachable() || t.via != o.via) {
			t.reachedAt, t.label, t.via, t.isReported, x.isUnsaved = time.Now(), o.label, o.via, false, true
			t.rewind()
		}
	}
	signal(x.wake)
}

func (x *takers) find(is func(*taker) bool) *taker {
	if i := slices.IndexFunc(x.all, is); i >= 0 {
		return x.all[i]
	}
	return nil
}

// add returns the taker for a new name, or nil at the limit. A router without a lasting name takes the place of an
// unreachable one without such a name that has had one of its patterns.
func (x *takers) add(name string, patterns map[string]bool, reachable map[string]offer) *taker {
	for _, t := range x.all {
		if _, ok := reachable[t.name]; !ok && strings.HasPrefix(name, unnamedMark) && strings.HasPrefix(t.name, unnamedMark) &&
			slices.ContainsFunc(t.allPatterns(), func(p string) bool { return patterns[p] }) {
			t.name = name
			return t
		}
	}
	if len(x.all) >= maxTakers {
		return nil
	}
	return x.insert(&taker{hop: takerScheme + ":" + name, name: name})
}

func (x *takers) insert(t *taker) *taker {
	x.all = append(x.all, t)
	x.any.Store(true)
	return t
}

// setPatterns takes the patterns that a run of a taker advertises.
func (x *takers) setPatterns(t *taker, router uint64, patterns map[string]bool) {
	isNewRun, isChanged := t.router != router, false
	for pattern := range t.topics.patterns {
		if !patterns[pattern] {
			isChanged = t.topics.set(pattern, false)
			t.former.set(pattern, isNewRun)
		}
	}
	for pattern := range patterns {
		isChanged = t.topics.set(pattern, true) || isChanged
		t.former.set(pattern, false)
	}
	if t.router = router; isNewRun {
		t.reachedAt = time.Time{} // The caller starts its time anew.
	} else if isChanged {
		t.rewind()
	}
	x.isUnsaved = x.isUnsaved || isChanged
}

// sweep reports the takers that publishes wait for, ends the wait for the topics of earlier runs, and drops the takers
// that take nothing. The caller holds x.mu.
func (x *takers) sweep(now time.Time) {
	x.all = slices.DeleteFunc(x.all, func(t *taker) bool {
		if t.isReachable() && len(t.former.patterns) > 0 && now.Sub(t.reachedAt) >= x.m.restartWait() {
			t.former, x.isUnsaved = topicSet{}, true
		}
		if !t.isReported && (t.hasStranded || !t.isReachable() && len(t.byID) > 0) {
			t.isReported = true
			x.m.opts.Log.Warn("publishes wait for a router that is unreachable, or has lost its route to an AMQP hop",
				"router", t.label, "via", t.via, "do", "if that is for good, discard them with routectl peers forget NAME")
		}
		isGone := len(t.topics.patterns)+len(t.former.patterns)+len(t.byID) == 0
		x.isUnsaved = x.isUnsaved || isGone
		return isGone
	})
	x.any.Store(len(x.all) > 0)
}

// isFull reports whether the outbox is full for a taker of a topic.
func (x *takers) isFull(topic string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.find(func(t *taker) bool { return x.m.node.IsHopFull(t.hop) && t.takes(topic) }) != nil
}
