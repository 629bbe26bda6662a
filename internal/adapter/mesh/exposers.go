package mesh

import (
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/routetable"
)

// A named component keeps the routes of its methods when it disconnects, but it may reconnect
// without one of them. Such a route is called retained until the component exposes the method
// again. A call uses a retained route only if no other route can serve it. A router advertises when
// all its routes for a method are retained. The routes to a silent peer count as retained too,
// and so does an operator's route to a peer that does not expose the method on a connection here.

// retainedOrder is added to the order of a learned route if its router has only retained routes for
// the method.
const retainedOrder = 1000

// noteExposed records the methods that a peer has exposed on its present connection.
func (m *Mesh) noteExposed(s *session, methods ...string) {
	for _, method := range methods {
		if r, ok := m.methodRoute(s.name, method); ok && m.hasRoute(r) {
			s.exposed.Store(method, r.Pattern)
			m.patterns.review(r.Pattern)
		}
	}
}

// reviewExposed re-advertises a peer's methods after it has connected or disconnected.
func (m *Mesh) reviewExposed(s *session) {
	for _, r := range m.table.Snapshot().OfOrigin(originOf(s.name) + "c") {
		if strings.HasPrefix(r.Pattern, "rpc:") {
			m.patterns.review(r.Pattern)
		}
	}
}

func (s *session) exposes(method string) bool {
	_, ok := s.exposed.Load(method)
	return ok && s.connected.Load() && !s.isSilent()
}

// isRetained reports whether a route of a method may lead to no exposer.
func (m *Mesh) isRetained(match routetable.Match, method string) bool {
	switch {
	case isLearned(match.Route.Origin):
		return match.Route.Order >= retainedOrder
	case match.Hop == nil || (match.Hop.Scheme != "peer" && match.Hop.Scheme != "node"):
		return false
	}
	s := m.findSession(match.Hop.Name)
	return s == nil || !s.exposes(method)
}

// serves reports whether a peer exposes a method, or is a link to a router with such a peer behind it. It
// reads the table, because a lookup hides the learned routes behind a group with null.
func (s *session) serves(method string) bool {
	if s.exposes(method) {
		return true
	}
	learned, ok := s.mesh.methodRoute(s.name, method)
	if !ok || !s.isNative() || s.isSilent() {
		return false
	}
	routes, _ := s.mesh.table.Snapshot().RowsOf(learned.Pattern, math.MaxInt)
	return slices.ContainsFunc(routes, func(r *routetable.Route) bool {
		return r.Address == learned.Address && isLearned(r.Origin) && r.Order < retainedOrder
	})
}

// exposerOf returns the connected peer that a route leads to, if a caller may use it. The caller is
// nil for another protocol.
func (m *Mesh) exposerOf(match routetable.Match, caller *session) *session {
	if match.Hop == nil || match.Hop.Scheme != "peer" {
		return nil
	}
	s := m.findSession(match.Hop.Name)
	if s == nil || !s.connected.Load() || (caller != nil && (caller.isOrActsFor(s) || !caller.mayCall(s))) {
		return nil
	}
	return s
}

func (s *session) isOrActsFor(o *session) bool { return s == o || s.actsFor == o }

// shouldDecline reports whether this subscription should decline a call, because its peer does not serve the
// method, and another route of its group leads to one that does. method is empty for a request that
// names its component.
func (sub *subscription) shouldDecline(caller *session, method string) bool {
	s := sub.session
	m := sub.session.mesh
	if s.isSilent() {
		return sub.hasStandby(caller)
	}
	if method == "" || s.serves(method) {
		return false
	}
	isOwn := func(match routetable.Match) bool { return m.exposerOf(match, nil) == s || sub.isNamedBy(match) }
	isBetter := func(match routetable.Match) bool {
		other := m.exposerOf(match, caller)
		return other != nil && other.serves(method)
	}
	return slices.ContainsFunc(m.table.Snapshot().LookupInto(nil, "rpc:"+method, nil), func(g routetable.Group) bool {
		return g.Pick != routetable.PickAll && slices.ContainsFunc(g.Matches, isOwn) && slices.ContainsFunc(g.Matches, isBetter)
	})
}

// isNamedBy reports whether a route leads to this subscription by node:NAME.
func (sub *subscription) isNamedBy(match routetable.Match) bool {
	return sub.kind == toComponent && match.Hop != nil && match.Hop.Scheme == "node" && match.Hop.Name == sub.name
}

// hasStandby reports whether a group that chooses this subscription's peer could choose one that is
// not silent.
func (sub *subscription) hasStandby(caller *session) bool {
	m := sub.session.mesh
	address := "rpc:" + sub.name
	if sub.kind == toComponent {
		address = "node:" + sub.name
	}
	isOwn := func(match routetable.Match) bool {
		return m.exposerOf(match, nil) == sub.session
	}
	isStandby := func(match routetable.Match) bool {
		other := m.exposerOf(match, caller)
		if other == nil || other.isSilent() {
			return false
		}
		return sub.kind == toComponent || other.serves(sub.name)
	}
	return slices.ContainsFunc(m.table.Snapshot().LookupInto(nil, address, nil), func(g routetable.Group) bool {
		return g.Pick != routetable.PickAll && slices.ContainsFunc(g.Matches, isOwn) && slices.ContainsFunc(g.Matches, isStandby)
	})
}

// hasOnlyRetained reports whether all of this router's own routes for a method are retained.
func (m *Mesh) hasOnlyRetained(method string) (is bool) {
	for _, g := range m.table.Snapshot().LookupInto(nil, "rpc:"+method, nil) {
		for _, match := range g.Matches {
			if isLearned(match.Route.Origin) {
				continue
			}
			if !m.isRetained(match, method) {
				return false
			}
			is = true
		}
	}
	return is
}

// retainedKey returns the entry which says that a router has only retained routes for a method.
func retainedKey(method string) linkstate.Key {
	return linkstate.Key{Kind: linkstate.Retained, Name: method}
}

// review schedules an update of a pattern's advertisements.
func (n *patternIndex) review(pattern string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.routes != nil {
		n.changed[strings.Clone(pattern)] = n.local[pattern] > 0
		wake.Signal(n.wake)
	}
}
