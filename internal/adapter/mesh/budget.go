package mesh

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// charge tells the memory budget what the twin holds beside its transport. Called under the lock.
func (t *twin) charge() { t.meter.Set(t.out.bytes + t.askedBytes) }

// fits reports whether the budget lets the twin hold more bytes. What waits for the next flush is
// offered to the socket before the answer is no. Called under the lock.
func (t *twin) fits(more int) bool {
	more += t.out.bytes + t.askedBytes
	if t.link == nil {
		return t.m.o.memory.Fits(more)
	}
	tr := t.link.t
	tr.Lock()
	defer tr.Unlock()
	if t.m.o.memory.Fits(tr.Held() + more) {
		return true
	}
	tr.Flush()
	return t.m.o.memory.Fits(tr.Held() + more)
}

// mayOverflow reports whether size bytes are worth a look at the budget: below half of it, the
// queue limits of the mesh come first for all but large messages.
func (m *Mesh) mayOverflow(size int) bool { return size > memory.Light || m.o.memory.Tight() }

// awaitSubscribers holds a publish with QoS back until the budget has space for all its copies:
// once it is acknowledged, it must not be dropped for lack of memory. It returns true with
// Mesh.admitting locked, or false after the request timeout.
func (l *link) awaitSubscribers(f *Frame) bool {
	m := l.m
	name, end := "topic:"+string(f.Name), time.Now().Add(m.o.RequestTimeout)
	for {
		m.admitting.Lock()
		if m.haveSpace(name, l.twin.Load(), len(f.Data)) {
			return true
		}
		m.admitting.Unlock()
		if m.ctx.Err() != nil || time.Now().After(end) {
			return false
		}
		l.flushAll()
		time.Sleep(memory.RetryEvery)
		l.setReading()
	}
}

// haveSpace reports whether each subscriber of a name can hold a publish of size bytes.
func (m *Mesh) haveSpace(name string, from *twin, size int) bool {
	s := m.table.Snapshot()
	all := m.appendSubscribers(nil, s, s.LookupInto(nil, name, nil), 1)
	for _, t := range all {
		if t != from && from.reaches(t) && !t.hasSpace(size, len(all)) {
			return false
		}
	}
	return true
}

// hasSpace reports whether the twin can hold a publish of which the router makes so many copies, or
// would not be given it now.
func (t *twin) hasSpace(size, copies int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.link == nil || !t.reactive || t.replay != nil || t.full() || t.clogged() {
		return true
	}
	if size > memory.Light {
		size *= 2 * copies // one copy waits for the ack, and one for the socket
	}
	return t.fits(size)
}

// appendSubscribers appends the twins that groups of routes lead to, also by way of other names.
func (m *Mesh) appendSubscribers(all []*twin, s *routetable.Snapshot, groups []routetable.Group, depth int) []*twin {
	for _, g := range groups {
		for _, match := range g.Matches {
			switch hop := match.Hop; {
			case hop == nil:
			case hop.Scheme == "peer":
				if t := m.twinOf(hop.Name); t != nil {
					all = append(all, t)
				}
			case hop.IsName() && depth < routetable.MaxDepth:
				all = m.appendSubscribers(all, s, s.Inner(nil, hop, nil), depth+1)
			}
		}
	}
	return all
}

// smallAnswer is the size up to which an answer is sent whatever the budget: an error in its place
// would save nothing.
const smallAnswer = 256

// fitAnswer returns the answer, or an error in its place if the twin cannot hold it. Called under
// the lock.
func (t *twin) fitAnswer(f *Frame) *Frame {
	if len(f.Data) <= smallAnswer || !t.m.mayOverflow(len(f.Data)) || t.fits(len(f.Data)) {
		return f
	}
	t.m.count.refused.Add(1)
	return &Frame{Type: Response, ID: f.ID, Status: StatusError, Data: appendText(nil, "the router has no memory for the answer")}
}
