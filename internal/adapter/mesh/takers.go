package mesh

import (
	"cmp"
	"net/url"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/handover"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// A router advertises the topics that it may forward to a broker, which makes it a taker of those
// topics: see package handover. Its learned routes are removed when it becomes unreachable, but the
// taker is remembered.

const (
	takerScheme = "mesh-router"

	// unnamedMark is the prefix of a router identity that changes when the router restarts.
	unnamedMark = "~"
)

func (m *Mesh) newTakers() *handover.Takers {
	return handover.New(m.node, handover.Options{
		Class: "rembus-router", Noun: "publishes", PatternScheme: "topic",
		HopOf:       func(name string) string { return takerScheme + ":" + name },
		ShownHop:    func(r handover.Record) string { return hopOf(r.Via) },
		RestartWait: m.restartWait(), Retry: m.opts.AckTimeout,
		File: m.opts.TakersFile, Encode: encodeTakers, Log: m.opts.Log,
	})
}

// Awaited implements admin.Awaiter.
func (m *Mesh) Awaited() []admin.AwaitedRouter { return m.takers.Awaited() }

// Forget implements admin.Awaiter.
func (m *Mesh) Forget(name string) (discarded int, err error) { return m.takers.Forget(name) }

// takerEntry returns what this router advertises as its Taker entry: its identity, a space, and its name for operators.
func (m *Mesh) takerEntry() string {
	if m.opts.LastingName == "" {
		return unnamedMark + m.node.ID() + " " + m.opts.Name
	}
	return url.PathEscape(m.opts.LastingName) + " " + m.opts.Name
}

// restartWait is how long a restarted router is given to get its links and routes back.
func (m *Mesh) restartWait() time.Duration { return 3 * m.opts.RequestTimeout }

func takerIdentity(name, label, via string) handover.Identity {
	return handover.Identity{Name: name, IsUnnamed: strings.HasPrefix(name, unnamedMark), Label: label, Via: via}
}

// updateTakers updates the takers after fresh advertisements or a change of the graph. It runs
// before their routes are written. The caller holds np.mu.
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
	var offers []handover.Offer
	wasOffered := np.offered
	np.offered = map[uint64]bool{}
	for _, id := range np.nearestTakers() {
		o := handover.Offer{Identity: id}
		if changed[id.Run] || !wasOffered[id.Run] {
			o.Names = func() []string { return np.durableTopics(id.Run) }
		}
		np.offered[id.Run] = true
		offers = append(offers, o)
	}
	np.mesh.takers.Follow(offers)
	wake.Signal(np.mesh.handoversDue)
}

// nearestTakers returns the reachable takers, keyed by name. A cluster is represented by its
// nearest member, and this router's own cluster is left out. The caller holds np.mu.
func (np *nativePeers) nearestTakers() map[string]handover.Identity {
	own, _, _ := strings.Cut(np.mesh.takerEntry(), " ")
	nearest := map[string]handover.Identity{}
	paths := np.database.Paths()
	for router, path := range paths {
		name, label, _ := strings.Cut(np.database.TakerName(router), " ")
		if name == "" || name == own || np.adjacent[path.Via] == nil {
			continue
		}
		old, isKnown := nearest[name]
		if !isKnown || cmp.Or(path.Hops-paths[old.Run].Hops, cmp.Compare(router, old.Run)) < 0 {
			id := takerIdentity(name, label, np.adjacent[path.Via][0].name)
			id.Router = linkstate.FormatID(router)
			id.Run = router
			nearest[name] = id
		}
	}
	return nearest
}

func (np *nativePeers) durableTopics(router uint64) (patterns []string) {
	for key, v := range np.database.Entries(router) {
		if key.Kind == linkstate.Durable && v.Alive {
			patterns = append(patterns, key.Name)
		}
	}
	return patterns
}
