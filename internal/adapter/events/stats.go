package events

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// counters holds the counts that are updated without Router.mu.
type counters struct {
	slow        atomic.Uint64 // times that a connection reached its soft limit
	disconnects atomic.Uint64 // times that a connection reached its hard limit
	connects    atomic.Uint64 // components and routers that have connected
	gaps        atomic.Uint64 // times that a linked router returned too late for a replay
}

// Stats holds the router's gauges and counters.
type Stats struct {
	Components int // connected components
	Links      int // linked routers
	Slow       int // connections that are over the soft limit now
	Waiting    int // events in all send queues
	Kept       int // events in the ring and in mailboxes
	KeptBytes  int // the memory of those events

	Events      uint64 // events published
	Unrouted    uint64 // events that had no subscriber
	Copies      uint64 // copies queued for components and routers
	Slowed      uint64 // times that a connection reached the soft limit
	Disconnects uint64 // times that a connection reached the hard limit
	Connects    uint64
	Evicted     uint64 // events that expired from the ring
	Dropped     uint64 // events dropped from the ring for lack of memory
	Gaps        uint64 // times that a linked router returned after events for it had left the ring
}

// Stats returns the current gauges and counters.
func (r *Router) Stats() Stats {
	n := &r.counters
	s := Stats{Slowed: n.slow.Load(), Disconnects: n.disconnects.Load(), Connects: n.connects.Load(), Gaps: n.gaps.Load()}
	r.mu.Lock()
	s.Events = r.taken
	s.Unrouted = r.nowhere
	s.Copies = r.copies
	s.Kept = r.ring.count
	s.KeptBytes = r.ring.bytes
	s.Evicted = r.ring.evicted
	s.Dropped = r.ring.dropped
	s.Kept += r.mail.ring.count
	s.KeptBytes += r.mail.ring.bytes
	all := r.list()
	r.mu.Unlock()
	for _, c := range all {
		if c.link == nil {
			s.Components++
		} else {
			s.Links++
		}
		c.mu.Lock()
		s.Waiting += c.out.depth
		if c.slow {
			s.Slow++
		}
		c.mu.Unlock()
	}
	return s
}

// Counters returns the counters by name, as the router entity shows them.
func (r *Router) Counters() map[string]uint64 {
	s := r.Stats()
	return map[string]uint64{
		"components": uint64(s.Components), "eventLinks": uint64(s.Links), "events": s.Events, "eventsUnrouted": s.Unrouted, "eventCopies": s.Copies,
		"componentsSlowed": s.Slowed, "componentsDisconnected": s.Disconnects, "eventsKept": uint64(s.Kept), "eventBytesKept": uint64(s.KeptBytes),
		"eventsEvicted": s.Evicted, "eventsForgotten": s.Dropped, "eventGaps": s.Gaps,
	}
}

// Connection is the connection of a component, or of another router.
type Connection struct {
	Name      string // the origin of its routes: event:KEY, or event:@KEY for a router
	Component string // the component's name, or the router's id
	Router    bool
	Remote    string
	User      string // the account of its token
	Since     time.Time
	Rows      int    // subscriptions, or types that are demanded
	Received  uint64 // events that it sent
	Sent      uint64 // events written to its socket, excluding replays
}

// Connections returns the connected components and routers, sorted by name.
func (r *Router) Connections() []Connection {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]Connection, 0, len(r.conns))
	for _, key := range slices.Sorted(maps.Keys(r.conns)) {
		c := r.conns[key]
		x := Connection{
			Name: c.origin, Component: c.name, Router: c.link != nil, Remote: c.remote, User: c.account.Name,
			Since: c.since, Rows: c.subscriptions, Received: c.received.Load(),
		}
		c.mu.Lock()
		x.Sent = c.out.sent
		c.mu.Unlock()
		if c.link != nil {
			x.Rows = len(c.link.demands.wanted[0]) + len(c.link.demands.wanted[1])
		}
		all = append(all, x)
	}
	return all
}

// CloseConnection closes the connection with the given Connection.Name, and reports whether it
// found such a connection. The peer may reconnect.
func (r *Router) CloseConnection(name string) bool {
	key, ok := strings.CutPrefix(name, "event:")
	if !ok {
		return false
	}
	r.mu.Lock()
	c := r.conns[key]
	r.mu.Unlock()
	if c == nil {
		return false
	}
	c.ws.Abort(errOperator)
	return true
}

// Stall returns how long a send may take before it is reported as stalled.
func (r *Router) Stall() time.Duration { return r.options.Stall }

// Window returns the number and the memory of the events that are retained for replay.
func (r *Router) Window() (events, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ring.count, r.ring.bytes
}
