package mesh

import (
	"container/list"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// nameRegistry bounds the names that something is kept for: rows, a twin, a file of acks. Where it is full a new name takes the place of the one that has been away
// longest and is owed nothing; where there is none such, it is refused. An operator has a name forgotten by clearing its rows.
type nameRegistry struct {
	m *Mesh

	mu      sync.Mutex            // guards what follows; held while a name is forgotten
	entries map[string]*nameEntry // written under Mesh.mu as well, and so read under either
	offline list.List             // names, the one that went first in front
	warned  bool                  // that it is full was logged
}

type nameEntry struct {
	holds   int           // connections that have the name
	element *list.Element // in away, where it has no holds
}

const tooManyNames = "the router keeps no more names (mesh.names)"

// newNameRegistry lists the names that a former life has left, in the order of their rows.
func newNameRegistry(m *Mesh) *nameRegistry {
	r := &nameRegistry{m: m, entries: map[string]*nameEntry{}}
	add := func(escaped string) {
		if name, err := url.PathUnescape(escaped); err == nil && CheckName(name) == nil && r.entries[name] == nil {
			r.entries[name] = &nameEntry{element: r.offline.PushBack(name)}
		}
	}
	for route := range m.table.Snapshot().Routes() {
		add(peerOf(route.Origin))
	}
	files, _ := os.ReadDir(m.opts.Acks) // there is none before the first is written
	for _, f := range files {
		add(f.Name())
	}
	return r
}

// peerOf gives the name in an origin, escaped as it is there; empty where that is no peer's.
func peerOf(origin string) string {
	rest, ok := strings.CutPrefix(origin, "peer:")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// hold keeps a name until release; false where there is no room for it. For one that is configured there always is.
func (r *nameRegistry) hold(name string, configured bool) bool {
	if !wire.IsNamed(name) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[name]
	switch {
	case e == nil && !configured && !r.ensureCapacity():
		return false
	case e == nil:
		e = &nameEntry{}
		r.m.mu.Lock()
		r.entries[name] = e
		r.m.mu.Unlock()
	case e.holds == 0:
		r.offline.Remove(e.element)
	}
	e.holds++
	return true
}

// release ends a hold.
func (r *nameRegistry) release(name string) {
	if !wire.IsNamed(name) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[name]
	if e.holds--; e.holds == 0 {
		e.element = r.offline.PushBack(name)
		r.forgetCleared(name)
	}
}

// ensureCapacity tells whether there is room for one more name. Called under the lock.
func (r *nameRegistry) ensureCapacity() bool {
	if len(r.entries) < r.m.opts.Names {
		return true
	}
	for at := r.offline.Front(); at != nil; at = at.Next() {
		if name := at.Value.(string); r.m.patterns.usageOf(name).weight == 0 && !r.m.loadSession(name).hasUnacknowledged() {
			r.forget(name)
			return true
		}
	}
	if !r.warned {
		r.warned = true
		r.m.opts.Log.Warn("new names of components are refused: raise mesh.names, or forget one with routectl clear --origin peer:NAME/", "names", len(r.entries))
	}
	return false
}

// sweep forgets those that are away and whose last row was taken.
func (r *nameRegistry) sweep() {
	for _, name := range r.m.patterns.takeCleared() {
		r.mu.Lock()
		r.forgetCleared(name)
		r.mu.Unlock()
	}
}

// forgetCleared forgets a name if it is away and has no rows. Called under the lock.
func (r *nameRegistry) forgetCleared(name string) {
	if e := r.entries[name]; e != nil && e.holds == 0 && r.m.patterns.usageOf(name).routes == 0 {
		r.forget(name)
	}
}

// forget drops all that is kept for a name that is away, but its key. Called under the lock.
func (r *nameRegistry) forget(name string) {
	m, s := r.m, r.m.loadSession(name)
	r.offline.Remove(r.entries[name].element)
	m.mu.Lock()
	delete(r.entries, name)
	delete(m.sessions, name)
	m.mu.Unlock()
	s.retire()
	m.withdraw(s)
}

// hasUnacknowledged tells whether the QoS of a publish to or from the twin is not seen through yet.
func (s *session) hasUnacknowledged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.out.waiting) > 0 || len(s.in.seen) > 0
}

// retire gives back what waits for the twin, and removes its file.
func (s *session) retire() {
	s.placeholder.Store(true)
	s.releaseQueue()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deliveryState, s.loggedPosition, s.log.buffered = deliveryState{}, 0, nil
	s.updateMeter()
	if s.m.opts.Acks != "" {
		s.reportLogError(s.compactLog())
	}
}
