package mesh

import (
	"slices"
	"strings"
)

// floodKey identifies a flooded command by its id and the first router that marked it. In a mesh
// with a cycle, a command arrives by more than one path.
type floodKey struct {
	id    ID
	first uint64
}

// maxRecent is the size of the mesh's de-duplication windows.
const maxRecent = 1 << 14

// markAndBroadcast passes a command on to every neighbour, marked; false where this router has handled it already: then it is not to be done again
// (mark_and_broadcast).
func (m *Mesh) markAndBroadcast(by *link, t *twin, f *Frame, c *command) bool {
	if slices.Contains(c.Marks, rmark{low: m.eid}) {
		m.count.floodedTwice.Add(1)
		return false
	}
	first := m.eid
	if len(c.Marks) > 0 {
		first = c.Marks[0].low
	}
	if len(c.Marks) > 0 && !m.seenCommands.Add(floodKey{f.ID.usual(), first}) {
		m.count.floodedTwice.Add(1)
		return false
	}
	if len(c.Marks) < maxMarks && m.isLast(t, c, string(f.Name)) {
		c.Marks = append(c.Marks, rmark{low: m.eid})
		m.adminBroadcast(by, t, f, c)
	}
	return true
}

// maxMarks bounds the way of a command: it is longer than any mesh is wide.
const maxMarks = 256

// adminBroadcast sends a command to every named neighbour that is there, but who it came from and those that it was sent to already
// (admin_broadcast, color_admin).
func (m *Mesh) adminBroadcast(by *link, from *twin, f *Frame, c *command) {
	if m.o.Server {
		return
	}
	had := slices.Sorted(slices.Values(c.Touched))
	kind, alive := c.says()
	x := thing{kind, string(f.Name)}
	for _, t := range m.neighbours(func(t *twin) bool { return t.name != from.name }) {
		t.mu.Lock()
		t.learns(x, alive)
		if _, touched := slices.BinarySearch(had, t.name); !touched {
			c.Touched = latest(append(c.Touched, t.name))
			m.count.flooded.Add(1)
			t.sendCommand(f.ID, x.name, c)
		}
		t.mu.Unlock()
		t.flush(by)
	}
}

// sendCommand sends a command that is flooded. Called under the lock.
func (t *twin) sendCommand(id ID, topic string, c *command) {
	if t.link == nil || !t.relays.Load() && t.clogged() { // a component can do without, and is not to be closed for what others say
		return
	}
	if t.link.json.Load() {
		c = c.finite()
	}
	t.sendLocked(&Frame{Type: Admin, ID: id.usual(), Name: []byte(topic), Data: appendCommand(nil, c)})
}

// maxTouched is how many bytes of names a command carries. Every neighbour is sent them, and they only spare frames: it is the marks that end a flood.
const maxTouched = maxName + 1

// latest gives the end of a list of names, as much as a command carries.
func latest(names []string) []string {
	size := 0
	for i, name := range slices.Backward(names) {
		if size += len(name) + 1; size > maxTouched {
			return names[i+1:]
		}
	}
	return names
}

// neighbours are the named twins that are there and wanted, in the order of their names. Routers of our kind are left out: they are told by news.
func (m *Mesh) neighbours(wanted func(*twin) bool) []*twin {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []*twin
	for l := range m.links {
		if t := l.twin.Load(); t.named && t.open.Load() && t.kin.Load() == 0 && wanted(t) {
			list = append(list, t)
		}
	}
	slices.SortFunc(list, func(a, b *twin) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(list) // one that is overwritten has two links for a moment
}

// appendCommand appends the map of a command that is passed on.
func appendCommand(b []byte, c *command) []byte {
	pairs := uint64(3)
	if c.LookBack != nil {
		pairs++
	}
	b = appendText(appendText(appendHead(b, majorMap, pairs), "cmd"), *c.Cmd)
	if c.LookBack != nil {
		b = appendFloat(appendText(b, "msg_from"), float64(*c.LookBack))
	}
	b = appendHead(appendText(b, "rmark"), majorArray, uint64(len(c.Marks)))
	for _, mark := range c.Marks {
		b = mark.append(b)
	}
	return appendTexts(appendText(b, "touch"), c.Touched)
}
