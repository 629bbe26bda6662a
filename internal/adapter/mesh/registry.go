package mesh

import (
	"container/list"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// nameRegistry limits the names that have routes, a session or an ack log. When it is full, a new
// name evicts the longest-offline name that has no subscriptions, methods or unacknowledged
// publishes, or is refused. An operator frees a name by clearing its routes.
type nameRegistry struct {
	mesh *Mesh

	mu      sync.Mutex            // guards the fields below, and is held during an eviction
	entries map[string]*nameEntry // written under Mesh.mu too, and read under either
	offline list.List             // lists names, longest offline first
	warned  bool                  // the log has said that the registry is full
}

type nameEntry struct {
	holds   int           // counts the connections that use the name
	element *list.Element // the place in nameRegistry.offline while holds is 0
}

const tooManyNames = "too many component names (mesh.names)"

// newNameRegistry registers the names of a previous run, in the order of their routes.
func newNameRegistry(m *Mesh) *nameRegistry {
	r := &nameRegistry{mesh: m, entries: map[string]*nameEntry{}}
	add := func(escaped string) {
		if name, err := url.PathUnescape(escaped); err == nil && CheckName(name) == nil && r.entries[name] == nil {
			r.entries[name] = &nameEntry{element: r.offline.PushBack(name)}
		}
	}
	for route := range routesWhere(m.table.Snapshot(), hasPeerOrigin) {
		add(peerOf(route.Origin))
	}
	files, _ := os.ReadDir(m.opts.Acks) // the directory is created with the first log
	for _, f := range files {
		add(f.Name())
	}
	return r
}

// peerOf returns the escaped peer name in an origin, or "".
func peerOf(origin string) string {
	rest, ok := strings.CutPrefix(origin, "peer:")
	if !ok {
		return ""
	}
	name, _, _ := strings.Cut(rest, "/")
	return name
}

// hold pins a name until release. It fails if the registry is full, unless the name is configured.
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
		r.mesh.mu.Lock()
		r.entries[name] = e
		r.mesh.mu.Unlock()
	case e.holds == 0:
		r.offline.Remove(e.element)
	}
	e.holds++
	return true
}

func (r *nameRegistry) release(name string) {
	if !wire.IsNamed(name) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[name]
	e.holds--
	if e.holds == 0 {
		e.element = r.offline.PushBack(name)
		r.forgetCleared(name)
	}
}

// ensureCapacity makes space for one name, or returns false. The caller holds r.mu.
func (r *nameRegistry) ensureCapacity() bool {
	if len(r.entries) < r.mesh.opts.Names {
		return true
	}
	for at := r.offline.Front(); at != nil; at = at.Next() {
		if name := at.Value.(string); r.mesh.patterns.usageOf(name).weight == 0 && !r.mesh.loadSession(name).hasUnacknowledged() {
			r.forget(name)
			return true
		}
	}
	if !r.warned {
		r.warned = true
		r.mesh.opts.Log.Warn("new names of components are refused: raise mesh.names, or forget one with routectl clear --origin peer:NAME/",
			"names", len(r.entries))
	}
	return false
}

// sweep forgets the offline names that have lost their last route.
func (r *nameRegistry) sweep() {
	for _, name := range r.mesh.patterns.takeCleared() {
		// An operator may have cleared the routes of a link that is still up.
		if s := r.mesh.findSession(name); s != nil && s.isNative() && r.mesh.patterns.usageOf(name).routes == 0 {
			r.mesh.native.regrant()
		}
		r.mu.Lock()
		r.forgetCleared(name)
		r.mu.Unlock()
	}
}

// forgetCleared forgets a name if it is offline and has no routes. The caller holds r.mu.
func (r *nameRegistry) forgetCleared(name string) {
	if e := r.entries[name]; e != nil && e.holds == 0 && r.mesh.patterns.usageOf(name).routes == 0 {
		r.forget(name)
	}
}

// forget drops all state of an offline name except its key. The caller holds r.mu.
func (r *nameRegistry) forget(name string) {
	m := r.mesh
	s := r.mesh.loadSession(name)
	r.offline.Remove(r.entries[name].element)
	m.mu.Lock()
	delete(r.entries, name)
	delete(m.sessions, name)
	m.mu.Unlock()
	s.retire()
	m.withdraw(s)
}

func (s *session) hasUnacknowledged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.out.waiting) > 0 || len(s.inbox.seen) > 0
}

// retire releases the session's queue and removes its ack log.
func (s *session) retire() {
	s.placeholder.Store(true)
	s.releaseQueue()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deliveryState = deliveryState{}
	s.loggedPosition = 0
	s.dropResumePoint()
	s.log.buffered = nil
	s.updateMeter()
	if s.mesh.opts.Acks != "" {
		s.reportLogError(s.compactLog())
	}
}
