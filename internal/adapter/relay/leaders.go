package relay

import (
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/routetable"
)

// After each change of a topic's routes, a lookup reads all of them again. With many standbys that would
// be paid whenever one comes or goes. But a server's own route is added behind the others, so the first
// server of a topic stays the first until it leaves, or until somebody makes another kind of edit.

// manyServers is the number of routes from which a topic's first server is remembered.
const manyServers = 16

// leaders remembers the first servers of the topics that have many.
type leaders struct {
	mu      sync.Mutex // guards the fields below; a leaf lock
	byTopic map[string]leader
	seen    uint64 // the generation of the last change
	edited  uint64 // the generation of the last change that was more than servers coming and going
}

// leader is a server whose own route was the first usable one of a topic at a generation of the table.
type leader struct {
	conn       *Conn
	routeID    uint64
	generation uint64
}

// isServersOwn reports whether a route is as a serve op adds it.
func isServersOwn(r *routetable.Route) bool {
	isPlain := r.Pick == routetable.PickFirst && r.Order == 0 && !r.Fallback && !r.Optional
	return isPlain && strings.HasPrefix(r.Origin, "relay:")
}

// note follows a change of the table.
func (x *leaders) note(ch routetable.Change) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.seen = ch.Generation
	lists := ch.Lists()
	for r := range lists.Where(func(pattern, _ string) bool { return fitsRelay(pattern) }) {
		if !isServersOwn(r) || lists.Updated.Len() > 0 {
			x.edited = ch.Generation
			return
		}
	}
}

// find returns the only active server of a topic in the table s, or nil if that takes a lookup.
func (x *leaders) find(s *routetable.Snapshot, address string) *Conn {
	x.mu.Lock()
	defer x.mu.Unlock()
	l, ok := x.byTopic[address]
	switch {
	case !ok || s.Generation() < l.generation || s.Generation() > x.seen:
		return nil
	case x.edited > l.generation || s.Row(l.routeID) == nil || l.conn.gone.Load() || l.conn.isAvoided.Load():
		delete(x.byTopic, address)
		return nil
	}
	return l.conn
}

// learnLeader takes note of a topic's lookup in s, and of the active servers that it has led to.
func (b *Broker) learnLeader(s *routetable.Snapshot, address string, groups []routetable.Group, active []*Conn) {
	if len(groups) != 1 || len(groups[0].Matches) < manyServers || len(active) != 1 || active[0] == nil {
		return
	}
	for _, m := range groups[0].Matches {
		switch {
		case !isServersOwn(m.Route) || m.Hop == nil:
			return
		case m.Route.Origin == active[0].origin:
			b.leaders.set(address, leader{active[0], m.Route.ID, s.Generation()})
			return
		case b.named(m.Hop.Name) != nil: // Only a connection that has ended cannot take over again.
			return
		}
	}
}

// set remembers a leader, from the earliest generation that is known.
func (x *leaders) set(address string, l leader) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byTopic == nil {
		x.byTopic = map[string]leader{}
	}
	if old := x.byTopic[address]; old.routeID != l.routeID || l.generation < old.generation {
		x.byTopic[address] = l
	}
}
