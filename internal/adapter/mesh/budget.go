package mesh

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// updateMeter charges the session's queues to the memory budget. The caller holds s.mu.
func (s *session) updateMeter() { s.meter.Set(s.out.bytes + s.pendingBytes) }

// fits reports whether the memory budget lets the session hold more bytes. Before it reports false,
// it flushes the pending output and checks again. The caller holds s.mu.
func (s *session) fits(more int) bool {
	more += s.out.bytes + s.pendingBytes
	if s.conn == nil {
		return s.mesh.opts.memory.Fits(more)
	}
	tr := s.conn.transport
	tr.Lock()
	defer tr.Unlock()
	if s.mesh.opts.memory.Fits(tr.Held() + more) {
		return true
	}
	tr.Flush()
	return s.mesh.opts.memory.Fits(tr.Held() + more)
}

// mayOverflow reports whether a message of size bytes must be checked against the memory budget.
// While less than half of the budget is used, small messages reach the mesh's queue limits first.
func (m *Mesh) mayOverflow(size int) bool { return size > memory.Light || m.opts.memory.Tight() }

// awaitSubscribers holds a publish with QoS back until the budget and the node's outbox have space
// for all its copies: once it is acknowledged, it must not be dropped for lack of memory. It returns
// true with Mesh.admitting locked, or false after the request timeout.
//
// A native peer does not wait here for the outbox, because waiting would block its requests on the
// same connection.
func (c *conn) awaitSubscribers(f *wire.Frame) bool {
	m := c.mesh
	name := "topic:" + string(f.Name)
	end := time.Now().Add(m.opts.RequestTimeout)
	for {
		m.admitting.Lock()
		s := c.session.Load()
		mustWait := c.mustWait(name, f)
		if !mustWait && m.haveSpace(name, s, f) {
			return true
		}
		m.admitting.Unlock()
		if (mustWait && s.isNative()) || m.ctx.Err() != nil || time.Now().After(end) {
			return false
		}
		c.flushAll()
		time.Sleep(memory.RetryEvery)
		c.setReading()
	}
}

// haveSpace reports whether each session that may get a publish can hold it.
func (m *Mesh) haveSpace(name string, from *session, f *wire.Frame) bool {
	snap := m.table.Snapshot()
	size := len(f.Data)
	property := propertiesOf(snap, name, f)
	var all []*session
	for _, end := range snap.Resolve(nil, snap.LookupInto(nil, name, property), nil, property) {
		if end.End == routetable.EndHop && end.Hop.Scheme == "peer" {
			if s := m.findSession(end.Hop.Name); s != nil {
				all = append(all, s)
			}
		}
	}
	for _, s := range all {
		if s != from && from.mayRelayTo(s) && !s.hasSpace(size, len(all)) {
			return false
		}
	}
	return true
}

// hasSpace reports whether the session can hold a publish of size bytes that goes to copies
// sessions. It also returns true if the session would not be sent the publish now.
func (s *session) hasSpace(size, copies int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn == nil || !s.reactive || s.replay != nil || s.isQueueFull() || s.isBacklogged() {
		return true
	}
	if size > memory.Light {
		size *= 2 * copies // one copy waits for the ack, and one for the socket
	}
	return s.fits(size)
}

// smallAnswer is the size up to which a response is sent regardless of the budget. An error
// response would be no smaller.
const smallAnswer = 256

// limitResponse returns f, or an error response if the session cannot hold f. s.mu must be held.
func (s *session) limitResponse(f *wire.Frame) *wire.Frame {
	if len(f.Data) <= smallAnswer || !s.mesh.mayOverflow(len(f.Data)) || s.fits(len(f.Data)) {
		return f
	}
	s.mesh.count.refused.Add(1)
	return errorResponse(f.ID, wire.StatusError, "the router is out of memory for the response")
}
