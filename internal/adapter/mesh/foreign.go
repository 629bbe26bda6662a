package mesh

// A router of another kind knows of the mesh only what it is told: all when the link begins, then by commands. It is to know of a topic or method as long as
// anybody but itself has that. Commands that are flooded say most of it; announce says the rest, whatever has changed the rows.

// tellAll gives the methods and topics that a twin is told of when its link begins.
func (m *Mesh) tellAll(t *twin) (exposed, subscribed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	exposed, subscribed = m.topicsFor(t)
	exposed, subscribed = listable(exposed), listable(subscribed)
	if !t.relays.Load() {
		return exposed, subscribed
	}
	t.told = map[thing]bool{}
	for _, name := range exposed {
		t.told[thing{thingMethod, name}] = true
	}
	for _, name := range subscribed {
		t.told[thing{thingTopic, name}] = true
	}
	return exposed, subscribed
}

// listable cuts a list so that two fit in a message: who is sent a longer one cannot connect.
func listable(names []string) []string {
	size := 0
	for i, name := range names {
		if size += len(name) + 3; size > maxMessage/3 || i == maxListed {
			return names[:i]
		}
	}
	return names
}

// learns notes that a router is told that a thing is here, or no more; false where it knows, or is not told such things. Called under the lock.
func (t *twin) learns(x thing, alive bool) bool {
	if t.told == nil || t.told[x] == alive {
		return false
	}
	if t.told[x] = true; !alive {
		delete(t.told, x)
	}
	return true
}

// announce tells routers of other kinds what they do not know of patterns whose rows have changed.
func (m *Mesh) announce(patterns map[string]bool) {
	if len(patterns) == 0 {
		return
	}
	for _, t := range m.neighbours(func(t *twin) bool { return t.relays.Load() }) {
		t.mu.Lock()
		for pattern := range patterns {
			x, ok := thingOf(pattern)
			if alive := m.othersHave(t, pattern); ok && t.learns(x, alive) {
				c := commandOf(x.kind, alive)
				c.Marks, c.Touched = []rmark{{low: m.eid}}, []string{t.name}
				t.sendCommand(newID(), x.name, c)
			}
		}
		t.mu.Unlock()
		t.flush(nil)
	}
}

// othersHave tells whether a pattern has a row but that which a twin has said.
func (m *Mesh) othersHave(t *twin, pattern string) bool {
	own := 0
	if !m.o.Server && m.table.Snapshot().Find(pattern, hopOf(t.name), originOf(t.name)+"c") != nil {
		own = 1
	}
	m.names.mu.Lock()
	defer m.names.mu.Unlock()
	return m.names.rows[pattern] > own
}

// commandOf is the command that says that a topic or method has come or gone.
func commandOf(kind thingKind, alive bool) *command {
	name := "subscribe"
	if kind == thingMethod {
		name = "expose"
	}
	if !alive {
		name = "un" + name
	}
	c := &command{Cmd: &name}
	if name == "subscribe" {
		c.LookBack = new(numeric)
	}
	return c
}

// says is the reverse of commandOf.
func (c *command) says() (kind thingKind, alive bool) {
	if *c.Cmd == "expose" || *c.Cmd == "unexpose" {
		return thingMethod, *c.Cmd == "expose"
	}
	return thingTopic, *c.Cmd == "subscribe"
}
