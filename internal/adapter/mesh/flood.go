package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// floodKey identifies a flooded command by its id and the first router that marked it. In a mesh
// with a cycle, a command arrives by more than one path.
type floodKey struct {
	id    wire.ID
	first uint64
}

// maxRecent is the size of the mesh's de-duplication windows.
const maxRecent = 1 << 14

// markAndBroadcast adds this router's mark to a command and floods it. It returns false if the
// router has already handled the command.
func (m *Mesh) markAndBroadcast(by *conn, s *session, f *wire.Frame, cmd *command) bool {
	if slices.Contains(cmd.Marks, routerMark{low: m.floodMark}) {
		m.count.floodedTwice.Add(1)
		return false
	}
	first := m.floodMark
	if len(cmd.Marks) > 0 {
		first = cmd.Marks[0].low
	}
	if len(cmd.Marks) > 0 && !m.seenCommands.Add(floodKey{f.ID.Short(), first}) {
		m.count.floodedTwice.Add(1)
		return false
	}
	if len(cmd.Marks) < maxMarks && m.shouldFlood(s, cmd, string(f.Name)) {
		cmd.Marks = append(cmd.Marks, routerMark{low: m.floodMark})
		m.adminBroadcast(by, s, f, cmd)
	}
	return true
}

// maxMarks bounds the path of a command. It exceeds the diameter of any real mesh.
const maxMarks = 256

// adminBroadcast sends a command to each named peer except its sender and the peers that already
// have it. Only a router has a use for the names of others, and only for those of routers. So a
// component is sent its own name alone, and a frame does not grow with the number of components.
func (m *Mesh) adminBroadcast(by *conn, from *session, f *wire.Frame, cmd *command) {
	if m.opts.Server {
		return
	}
	had := slices.Sorted(slices.Values(cmd.Touched))
	kind, alive := cmd.target()
	key := linkstate.Key{Kind: kind, Name: string(f.Name)}
	for _, s := range m.floodTargets(func(s *session) bool { return s.name != from.name }) {
		s.mu.Lock()
		s.markAnnounced(key, alive)
		if _, touched := slices.BinarySearch(had, s.name); !touched {
			sent := *cmd
			sent.Touched = []string{s.name}
			if s.isRouter.Load() {
				cmd.Touched = trimTouched(append(cmd.Touched, s.name))
				sent.Touched = cmd.Touched
			}
			m.count.flooded.Add(1)
			s.sendCommand(f.ID, key.Name, &sent)
		}
		s.mu.Unlock()
		s.flush(by)
	}
}

// sendCommand sends a flooded command. The caller holds s.mu.
func (s *session) sendCommand(id wire.ID, topic string, cmd *command) {
	if s.conn == nil || (!s.isRouter.Load() && s.isBacklogged()) { // a slow component can do without it
		return
	}
	if s.conn.json.Load() {
		cmd = cmd.finite()
	}
	s.sendLocked(&wire.Frame{Type: wire.Admin, ID: id.Short(), Name: []byte(topic), Data: appendCommand(nil, cmd)})
}

// maxTouched bounds the bytes of command.Touched. The list may be cut because it only avoids
// redundant frames. It is command.Marks that ends a flood.
const maxTouched = wire.MaxName + 1

// trimTouched returns the newest names that fit in maxTouched.
func trimTouched(names []string) []string {
	size := 0
	for i, name := range slices.Backward(names) {
		size += len(name) + 1
		if size > maxTouched {
			return names[i+1:]
		}
	}
	return names
}

// floodTargets returns the sessions that are named, connected and not native peers, and for which
// wanted returns true. They are sorted by name.
func (m *Mesh) floodTargets(wanted func(*session) bool) []*session {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []*session
	for c := range m.conns {
		if s := c.session.Load(); s.named && s.connected.Load() && !s.isNative() && wanted(s) {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *session) int { return strings.Compare(a.name, b.name) })
	return slices.Compact(list) // a session has two connections while one replaces the other
}

// appendCommand encodes a flooded command, or reactive with the status true.
func appendCommand(b []byte, cmd *command) []byte {
	isReactive := *cmd.Cmd == "reactive"
	pairs := uint64(3)
	if cmd.LookBack != nil {
		pairs++
	}
	if isReactive {
		pairs++
	}
	b = wire.AppendText(wire.AppendText(wire.AppendHead(b, wire.MajorMap, pairs), "cmd"), *cmd.Cmd)
	if cmd.LookBack != nil {
		b = wire.AppendFloat(wire.AppendText(b, "msg_from"), float64(*cmd.LookBack))
	}
	if isReactive {
		b = append(wire.AppendText(b, "status"), wire.True)
	}
	b = wire.AppendHead(wire.AppendText(b, "rmark"), wire.MajorArray, uint64(len(cmd.Marks)))
	for _, mark := range cmd.Marks {
		b = mark.append(b)
	}
	return wire.AppendTexts(wire.AppendText(b, "touch"), cmd.Touched)
}
