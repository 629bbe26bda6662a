package mesh

import (
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// A router of another kind knows of the mesh only what it is told: all when the link begins, then by commands. It is to know of a topic or method as long as
// anybody but itself has that. Commands that are flooded say most of it; announce says the rest, whatever has changed the rows.

// initialAnnouncement gives the methods and topics that a twin is told of when its link begins.
func (m *Mesh) initialAnnouncement(s *session) (exposed, subscribed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	exposed, subscribed = m.topicsFor(s)
	exposed, subscribed = truncateList(exposed), truncateList(subscribed)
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

// truncateList cuts a list so that two fit in a message: who is sent a longer one cannot connect.
func truncateList(names []string) []string {
	size := 0
	for i, name := range names {
		if size += len(name) + 3; size > wire.MaxMessage/3 || i == maxListed {
			return names[:i]
		}
	}
	return names
}

// markAnnounced notes that a router is told that a thing is here, or no more; false where it knows, or is not told such things. Called under the lock.
func (s *session) markAnnounced(key linkstate.Key, alive bool) bool {
	if s.announced == nil || s.announced[key] == alive {
		return false
	}
	if s.announced[key] = true; !alive {
		delete(s.announced, key)
	}
	return true
}

// announce tells routers of other kinds what they do not know of patterns whose rows have changed.
func (m *Mesh) announce(patterns map[string]bool) {
	if len(patterns) == 0 {
		return
	}
	for _, s := range m.floodTargets(func(s *session) bool { return s.isRouter.Load() }) {
		s.mu.Lock()
		for pattern := range patterns {
			key, ok := keyOfPattern(pattern)
			if alive := m.othersHavePattern(s, pattern); ok && s.markAnnounced(key, alive) {
				cmd := commandOf(key.Kind, alive)
				cmd.Marks, cmd.Touched = []routerMark{{low: m.floodMark}}, []string{s.name}
				s.sendCommand(wire.NewID(), key.Name, cmd)
			}
		}
		s.mu.Unlock()
		s.flush(nil)
	}
}

// othersHavePattern tells whether a pattern has a row but that which a twin has said.
func (m *Mesh) othersHavePattern(s *session, pattern string) bool {
	own := 0
	if !m.opts.Server && m.table.Snapshot().Find(pattern, hopOf(s.name), originOf(s.name)+"c") != nil {
		own = 1
	}
	m.patterns.mu.Lock()
	defer m.patterns.mu.Unlock()
	return m.patterns.routes[pattern] > own
}

// commandOf is the command that says that a topic or method has come or gone.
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

// target is the reverse of commandOf.
func (cmd *command) target() (kind linkstate.Kind, alive bool) {
	if *cmd.Cmd == "expose" || *cmd.Cmd == "unexpose" {
		return linkstate.Method, *cmd.Cmd == "expose"
	}
	return linkstate.Topic, *cmd.Cmd == "subscribe"
}
