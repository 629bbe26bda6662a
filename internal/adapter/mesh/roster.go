package mesh

import (
	"container/list"
	"net/url"
	"os"
	"strings"
	"sync"
)

// roster bounds the names that something is kept for: rows, a twin, a file of acks. Where it is full a new name takes the place of the one that has been away
// longest and is owed nothing; where there is none such, it is refused. An operator has a name forgotten by clearing its rows.
type roster struct {
	m *Mesh

	mu      sync.Mutex        // guards what follows; held while a name is forgotten
	entries map[string]*entry // written under Mesh.mu as well, and so read under either
	away    list.List         // names, the one that went first in front
	warned  bool              // that it is full was logged
}

type entry struct {
	holds int           // connections that have the name
	place *list.Element // in away, where it has no holds
}

const tooManyNames = "the router keeps no more names (mesh.names)"

// newRoster lists the names that a former life has left, in the order of their rows.
func newRoster(m *Mesh) *roster {
	r := &roster{m: m, entries: map[string]*entry{}}
	add := func(escaped string) {
		if name, err := url.PathUnescape(escaped); err == nil && CheckName(name) == nil && r.entries[name] == nil {
			r.entries[name] = &entry{place: r.away.PushBack(name)}
		}
	}
	for row := range m.table.Snapshot().Routes() {
		add(peerOf(row.Origin))
	}
	files, _ := os.ReadDir(m.o.Acks) // there is none before the first is written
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
func (r *roster) hold(name string, configured bool) bool {
	if !isNamed(name) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[name]
	switch {
	case e == nil && !configured && !r.makeRoom():
		return false
	case e == nil:
		e = &entry{}
		r.m.mu.Lock()
		r.entries[name] = e
		r.m.mu.Unlock()
	case e.holds == 0:
		r.away.Remove(e.place)
	}
	e.holds++
	return true
}

// release ends a hold.
func (r *roster) release(name string) {
	if !isNamed(name) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[name]
	if e.holds--; e.holds == 0 {
		e.place = r.away.PushBack(name)
		r.forgetCleared(name)
	}
}

// makeRoom tells whether there is room for one more name. Called under the lock.
func (r *roster) makeRoom() bool {
	if len(r.entries) < r.m.o.Names {
		return true
	}
	for at := r.away.Front(); at != nil; at = at.Next() {
		if name := at.Value.(string); r.m.names.shareOf(name).weight == 0 && !r.m.known(name).isOwed() {
			r.forget(name)
			return true
		}
	}
	if !r.warned {
		r.warned = true
		r.m.o.Log.Warn("new names of components are refused: raise mesh.names, or forget one with routectl clear --origin peer:NAME/", "names", len(r.entries))
	}
	return false
}

// sweep forgets those that are away and whose last row was taken.
func (r *roster) sweep() {
	for _, name := range r.m.names.takeCleared() {
		r.mu.Lock()
		r.forgetCleared(name)
		r.mu.Unlock()
	}
}

// forgetCleared forgets a name if it is away and has no rows. Called under the lock.
func (r *roster) forgetCleared(name string) {
	if e := r.entries[name]; e != nil && e.holds == 0 && r.m.names.shareOf(name).rows == 0 {
		r.forget(name)
	}
}

// forget drops all that is kept for a name that is away, but its key. Called under the lock.
func (r *roster) forget(name string) {
	m, t := r.m, r.m.known(name)
	r.away.Remove(r.entries[name].place)
	m.mu.Lock()
	delete(r.entries, name)
	delete(m.twins, name)
	m.mu.Unlock()
	t.retire()
	m.withdraw(t)
}

// isOwed tells whether the QoS of a publish to or from the twin is not seen through yet.
func (t *twin) isOwed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.out.waiting) > 0 || len(t.in.seen) > 0
}

// retire gives back what waits for the twin, and removes its file.
func (t *twin) retire() {
	t.standIn.Store(true)
	t.giveUp()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.boxes, t.noted, t.log.lines = boxes{}, 0, nil
	t.charge()
	if t.m.o.Acks != "" {
		t.report(t.rewrite())
	}
}
