package mesh

import (
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A publisher with QoS sends a publish again until it is acknowledged. So the ack must wait until the
// publish is safe, and a repeat must not be delivered twice where that can be known:
//
//	QoS 0   de-duplicate, retain, add to the batch
//	QoS 1   wait for capacity, deliver at once, ack when its amqp: hops have it or it is stored
//	QoS 2   the same, but a repeated id is only acknowledged
//
// A publish has two ids. The ack carries the one that the publisher gave. Within the mesh, it has
// an id that is unique among all publishers, by which routers drop a copy that took a second path.
//
// The publisher may be a router. That is a native peer if it is a Fingerpost router, and a member if
// it is also in this cluster. A broker is any other Rembus router, such as rembus.python's.

// handlePublish accepts and acknowledges a publish. The publisher is not told of one that is dropped.
func (c *conn) handlePublish(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	s := c.session.Load()
	if !c.takeFromLink(s, f) {
		if f.QoS() != 0 { // Without an ack it would block the link's other publishes.
			c.reply(&wire.Frame{Type: wire.Ack, ID: f.ID})
		}
		return nil
	}
	if !c.mayPublish(s, f.Name) { // It gets no ack, so that the publisher does not take it for delivered.
		c.mesh.count.refused.Add(1)
		return nil
	}
	id := f.ID
	if f.HasID && !hasMeshID(s, f) {
		f.ID = id.Unique()
	}
	if f.QoS() == 0 {
		return c.acceptPublish(s, f)
	}
	return c.acceptWithQoS(s, f, id)
}

// takeFromLink removes what a router's link has added to a publish, and reports whether the publish
// is to be routed. A component's publish always is.
func (c *conn) takeFromLink(s *session, f *wire.Frame) bool {
	switch {
	case c.member != nil && !c.takeSender(&f.Name):
		c.mesh.count.refused.Add(1)
		return false
	case c.broker.isStandby.Load():
		return false // Another link to the same broker brings the publish.
	case s.isBroker():
		return s.unwrap(f) // A broker may send this router's own publish back.
	}
	return true
}

// mayPublish reports whether a topic's name is valid, and the peer may use the topic.
func (c *conn) mayPublish(s *session, topic []byte) bool {
	if wire.NameProblem(topic) != "" {
		return false
	}
	return !c.mesh.hasPrivateTopics.Load() || c.mesh.mayUse(s, string(topic))
}

// hasMeshID reports whether a publish from s keeps its id, because it comes from a router and may
// arrive by a second path too.
func hasMeshID(s *session, f *wire.Frame) bool {
	return s.isNative() || (f.QoS() != 0 && s.isRouter.Load())
}

// acceptWithQoS delivers a publish, and acknowledges it under the publisher's id, now or later.
func (c *conn) acceptWithQoS(s *session, f *wire.Frame, id wire.ID) error {
	if s.isAwaitingHop(c, id, f) { // This repeats a publish whose ack is deferred.
		c.postpone(s, id)
		return nil
	}
	if c.mesh.mayOverflow(len(f.Data)) || c.mesh.node.MayHaveToWait() {
		if !c.awaitSubscribers(f) {
			c.mesh.count.refused.Add(1)
			c.postpone(s, id)
			return nil
		}
		defer c.mesh.admitting.Unlock()
	}
	if f.QoS() == wire.FlagQoS1 || c.isNewQoS2(s, id) {
		meshID := f.ID
		receipts, err := c.acceptDurable(s, f)
		if err != nil {
			return err
		}
		f.ID = id
		deferred := c.deferAck(s, f, receipts)
		c.mesh.takeovers.endAfter(meshID, receipts, deferred)
		if deferred != nil {
			return nil // The ack follows when the receipts end: see durable.go.
		}
		s.logReceived(f)
	}
	c.reply(&wire.Frame{Type: wire.Ack, ID: id})
	return nil
}

func (c *conn) isNewQoS2(s *session, id wire.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inbox.add(id)
}

// acceptPublish de-duplicates a publish, retains it and adds it to the batch.
func (c *conn) acceptPublish(s *session, f *wire.Frame) error {
	if len(f.Data)+len(f.Name)+envelopeOverhead > c.inlet.MaxMessage() {
		return dataplane.ErrTooLarge
	}
	replayed := f.Flags & wire.FlagReplayed
	f.Flags &^= wire.FlagReplayed
	if !s.isNative() {
		replayed = 0 // only native peers use the flag
	}
	f.HasID = f.Flags != 0
	if !c.isNewToMesh(s, f.ID, f.HasID, replayed != 0) {
		return nil
	}
	if !c.batch.accepts(f.Name) {
		c.flushBatch() // this preserves the order across topics
	}
	p := c.batch.add(f, c.mesh.retainPublish(&c.source.publisher, c.source.session, f))
	p.flags |= replayed
	if !p.hasID && c.mesh.native.reached.Load() != nil {
		p.id = c.mesh.idOfStamp(p.stamp)
		p.hasID = true
	}
	return nil
}

// isNewToMesh reports whether a publish has not already arrived by another path. A replayed publish
// may be older than the window of recent ids, so the retention log is searched too.
func (c *conn) isNewToMesh(s *session, id wire.ID, hasID, replayed bool) bool {
	if !hasID || c.mesh.native.count.Load() == 0 {
		return true
	}
	isNew := c.mesh.markSeen(id)
	if !s.isNative() {
		return true // The publish enters the mesh here.
	}
	if isNew && replayed && c.mesh.retained != nil {
		return !c.mesh.retained.Contains(id)
	}
	return isNew
}

// idOfStamp assigns an id to a publish that has none. The stamp may be notRetained.
func (m *Mesh) idOfStamp(stamp int64) wire.ID {
	id := wire.NewFastID()
	if stamp != notRetained {
		id = m.retained.IDAt(stamp)
	}
	m.markSeen(id)
	return id
}

// identify returns the identity by which a cluster delivers a publish to its AMQP receivers only
// once. The mesh may bring the publish to several members, live or in a replay. stamp may be
// notRetained.
func (m *Mesh) identify(e *envelope, stamp int64) (p dataplane.Publish) {
	reached := m.native.reached.Load()
	switch {
	case reached == nil: // No other router will get it, so a client may even repeat its id.
		return p
	case e.hasID:
		copy(p.ID[:], e.id)
	case stamp != notRetained:
		id := m.retained.IDAt(stamp)
		copy(p.ID[:], id.Bytes())
	}
	if e.flags&wire.FlagReplayed != 0 {
		p.ReplayedTo = *reached
	}
	return p
}
