package mesh

import (
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// A Rembus.jl or rembus.python router must know of a topic or method for as long as any other peer
// subscribes to it or exposes it. Such a router gets a full list when it connects, and flooded
// commands afterwards. announce sends the changes that no flooded command covers, such as an
// operator's routes.

// initialAnnouncement returns the methods and topics that a peer is told when it connects.
func (m *Mesh) initialAnnouncement(s *session) (exposed, subscribed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	exposed, subscribed = m.topicsFor(s)
	exposed = truncateList(exposed)
	subscribed = truncateList(subscribed)
	if !s.isRouter.Load() {
		return exposed, subscribed
	}
	s.announced = map[linkstate.Key]bool{}
	for _, name := range exposed {
		s.announced[linkstate.Key{Kind: linkstate.Method, Name: name}] = true
	}
	for _, name := range subscribed {
		s.announced[linkstate.Key{Kind: linkstate.Topic, Name: name}] = true
	}
	return exposed, subscribed
}

// truncateList shortens a list so that two such lists fit in one message. Otherwise the peer could
// not connect.
func truncateList(names []string) []string {
	size := 0
	for i, name := range names {
		size += len(name) + 3
		if size > wire.MaxMessage/3 || i == maxListed {
			return names[:i]
		}
	}
	return names
}

// markAnnounced records that the peer router is told that key exists (alive) or is gone. It reports
// whether that is news to the peer. The caller holds s.mu.
func (s *session) markAnnounced(key linkstate.Key, alive bool) bool {
	if s.announced == nil || s.announced[key] == alive {
		return false
	}
	s.announced[key] = true
	if !alive {
		delete(s.announced, key)
	}
	return true
}

// announce updates the routers that are not native peers about the given patterns.
func (m *Mesh) announce(patterns map[string]bool) {
	if len(patterns) == 0 {
		return
	}
	for _, s := range m.floodTargets(func(s *session) bool { return s.isRouter.Load() }) {
		s.mu.Lock()
		for pattern := range patterns {
			key, ok := keyOfPattern(pattern)
			if alive := m.othersHavePattern(s, pattern); ok && s.markAnnounced(key, alive) {
				s.sendAnnouncement(key, alive)
			}
		}
		s.mu.Unlock()
		s.flush(nil)
	}
}

// sendAnnouncement sends a command of this router. The caller holds s.mu.
func (s *session) sendAnnouncement(key linkstate.Key, alive bool) {
	cmd := commandOf(key.Kind, alive)
	cmd.Marks = []routerMark{{low: s.mesh.floodMark}}
	cmd.Touched = []string{s.name}
	s.sendCommand(wire.NewID(), key.Name, cmd)
}

// othersHavePattern reports whether a pattern has a route other than the session's own.
func (m *Mesh) othersHavePattern(s *session, pattern string) bool {
	own := 0
	if !m.opts.Server && m.table.Snapshot().Find(pattern, hopOf(s.name), originOf(s.name)+"c") != nil {
		own = 1
	}
	m.patterns.lockCounts()
	defer m.patterns.mu.Unlock()
	return m.patterns.routes[pattern] > own
}

// commandOf returns the command that adds or removes a topic or method.
func commandOf(kind linkstate.Kind, alive bool) *command {
	name := "subscribe"
	if kind == linkstate.Method {
		name = "expose"
	}
	if !alive {
		name = "un" + name
	}
	cmd := &command{Cmd: &name}
	if name == "subscribe" {
		cmd.LookBack = new(numeric)
	}
	return cmd
}

// target is the inverse of commandOf.
func (cmd *command) target() (kind linkstate.Kind, alive bool) {
	if *cmd.Cmd == "expose" || *cmd.Cmd == "unexpose" {
		return linkstate.Method, *cmd.Cmd == "expose"
	}
	return linkstate.Topic, *cmd.Cmd == "subscribe"
}
