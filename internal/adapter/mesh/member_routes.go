package mesh

import (
	"maps"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A member advertises the names of its connected components, so that other members route direct
// requests to it. It also sends them the subscriptions of each named component, which they store as
// if the component were offline. Every member therefore retains what other protocols send to those
// topics, wherever the component connects next.

// subscriptionsCommand carries the subscriptions of a component to another member.
const subscriptionsCommand = "fingerpost-subscriptions"

// noteComponent schedules an update to the other members about a component's connection and
// subscriptions.
func (np *nativePeers) noteComponent(s *session) {
	if !np.mesh.opts.InCluster || s.isRouter.Load() {
		return
	}
	np.mu.Lock()
	defer np.mu.Unlock()
	np.changedComponents[s.name] = true
	wake.Signal(np.wake)
}

func (c *conn) noteSubscriptions() {
	if s := c.session.Load(); s.named {
		c.mesh.native.noteComponent(s)
	}
}

// tellComponents sends the updates that noteComponent has scheduled. The caller holds np.mu.
func (np *nativePeers) tellComponents() {
	var list []linkstate.Advertisement
	for name := range np.changedComponents {
		if s := np.mesh.findSession(name); s != nil && s.connected.Load() {
			np.components[name] = true
			np.tellSubscriptions(s)
		} else {
			delete(np.components, name)
		}
		list = np.advertise(list, linkstate.Key{Kind: linkstate.Component, Name: name}, np.components[name])
		if pool, _, ok := strings.Cut(name, "@"); ok && pool != "" {
			isInPool := func(name string) bool { return strings.HasPrefix(name, pool+"@") }
			isAlive := slices.ContainsFunc(slices.Collect(maps.Keys(np.components)), isInPool)
			list = np.advertise(list, linkstate.Key{Kind: linkstate.Pool, Name: pool}, isAlive)
		}
	}
	clear(np.changedComponents)
	np.broadcast(nil, list)
}

// tellSubscriptions sends a component's topics to the other members. Without retention it sends an
// empty list, which removes the component's old routes there. The caller holds np.mu.
func (np *nativePeers) tellSubscriptions(s *session) {
	if !s.named {
		return
	}
	var topics []string
	if np.mesh.retained != nil {
		_, topics = np.mesh.topicsOf(s)
	}
	data, _ := cbor.Marshal(map[string]any{"cmd": subscriptionsCommand, "cid": s.name, "subscribers": truncateList(topics)})
	for router := range np.adjacent {
		if to := np.memberSession(router); to != nil {
			to.send(nil, newAdminFrame(configTopic, data))
		}
	}
}

// handleSubscriptions replaces the routes of a component that is connected to another member.
func (c *conn) handleSubscriptions(_ *wire.Frame, cmd *command) (wire.Status, []byte) {
	m := c.mesh
	if c.member == nil || CheckName(cmd.CID) != nil {
		return wire.StatusUnknownCommand, nil
	}
	if !m.names.hold(cmd.CID, false) {
		return commandResult(false, tooManyNames)
	}
	defer m.names.release(cmd.CID)
	s := m.loadSession(cmd.CID)
	s.replacing.Lock()
	defer s.replacing.Unlock()
	if s.connected.Load() {
		return wire.StatusOK, nil
	}
	refusal := m.replaceRoutes(s, nil, cmd.Subscribers)
	return commandResult(refusal == "", refusal)
}

// memberRoute returns the route for a link-state entry of a linked member. All members have the
// same configured routes and know each other's AMQP receivers, so a topic gets a route only if a
// Rembus peer subscribes to it.
func (m *Mesh) memberRoute(link string, key linkstate.Key) (r routetable.Route, ok bool) {
	switch key.Kind {
	case linkstate.Subscribed:
		return topicRoute(link, key.Name, 0), true
	case linkstate.Method:
		return m.methodRoute(link, key.Name)
	case linkstate.Component, linkstate.Pool:
		return m.nameRoute(link, key.Name, key.Kind == linkstate.Pool)
	}
	return r, false
}
