package messenger

import (
	"maps"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// describe reports the state of a route's hop as this messenger knows it. An endpoint is up unless
// the last attempt to connect to it failed.
func (m *Messenger) describe(match *routetable.Match) pick.Hop {
	switch hop := match.Hop; {
	case hop.IsName():
		return pick.Hop{Status: pick.Name}
	case hop.Scheme == "amqp" || hop.Scheme == "amqps":
		if ep := m.known(hop); ep != nil && ep.down.Load() {
			return pick.Hop{Status: pick.Down}
		} else if ep != nil {
			return pick.Hop{Status: pick.Up, Busy: ep.unsettled}
		}
	case hop.Scheme == "link":
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.links[hop.Name] == nil {
			return pick.Hop{Status: pick.Down}
		}
	}
	return pick.Hop{Status: pick.Up}
}

// unsettled returns the number of copies that are queued for the endpoint or await an outcome.
func (ep *endpoint) unsettled() int {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	n := 0
	for _, q := range ep.queues {
		n += q.waiting.len() + q.inFlight
	}
	return n
}

// cursor returns the cursor of the group that begins with a route.
func (m *Messenger) cursor(first *routetable.Route) *pick.Cursor {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.cursors[first.ID]
	if c == nil {
		if s := m.routes.Snapshot(); len(m.cursors) > 2*s.Len() {
			maps.DeleteFunc(m.cursors, func(id uint64, _ *pick.Cursor) bool { return s.Row(id) == nil })
		}
		c = new(pick.Cursor)
		m.cursors[first.ID] = c
	}
	return c
}
