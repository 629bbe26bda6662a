package mesh

import (
	"errors"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

var errNotPermitted = errors.New("the peer has not identified itself")

// handle dispatches one frame. An error ends the connection without a response.
func (c *conn) handle(f *wire.Frame) error {
	// Publishes, responses and acks are still handled on a replaced connection.
	if (f.Type == wire.Request || f.Type == wire.Admin) && c.isReplaced() {
		return nil
	}
	switch f.Type {
	case wire.Publish:
		return c.handlePublish(f)
	case wire.Request:
		return c.handleRequest(f)
	case wire.Admin:
		return c.handleAdmin(f)
	case wire.Response:
		c.handleResponse(f)
	case wire.Ack:
		c.session.Load().handleAck(c, f.ID)
	case wire.Ack2:
		c.session.Load().handleAck2(f.ID)
	case wire.Identity:
		c.handleIdentity(f)
	case wire.Attestation:
		c.handleAttestation(f)
	case wire.Register:
		c.handleRegister(f)
	case wire.Unregister:
		c.handleUnregister(f)
	}
	return nil
}

// permitted reports whether the peer may do more than log in.
func (c *conn) permitted() bool {
	return !c.mesh.opts.Authenticated || c.login.Attested || c.isLocal() || c.isTrustedLink()
}

func (c *conn) isTrustedLink() bool { return c.dialled != nil || c.member != nil }

// handlePublish accepts and acknowledges a publish. It silently drops a publish that is not
// allowed.
func (c *conn) handlePublish(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	s := c.session.Load()
	isRefused := c.member != nil && !c.takeSender(&f.Name)
	if isRefused {
		c.mesh.count.refused.Add(1)
	}
	if isRefused || c.broker.isStandby.Load() || (s.isBroker() && !s.unwrap(f)) {
		if f.QoS() != 0 { // Without an ack it would block the link's other publishes.
			c.reply(&wire.Frame{Type: wire.Ack, ID: f.ID})
		}
		return nil
	}
	if wire.NameProblem(f.Name) != "" || (c.mesh.hasPrivateTopics.Load() && !c.mesh.mayUse(s, string(f.Name))) {
		c.mesh.count.refused.Add(1)
		return nil
	}
	id := f.ID
	// The id of a router's publish with QoS is kept, so that copies which arrive by two paths are
	// recognised as duplicates.
	if f.HasID && s.nativeID.Load() == 0 && (f.QoS() == 0 || !s.isRouter.Load()) {
		f.ID = id.Unique()
	}
	if f.QoS() == 0 {
		return c.acceptPublish(s, f)
	}
	if s.isAwaitingHop(c, id, f) {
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
		ack := c.deferAck(s, f, receipts)
		c.mesh.takeovers.endAfter(meshID, receipts, ack)
		if ack != nil {
			return nil
		}
		s.logReceived(f)
	}
	c.reply(&wire.Frame{Type: wire.Ack, ID: id})
	return nil
}

// acceptPublish de-duplicates a publish, retains it and adds it to the batch.
func (c *conn) acceptPublish(s *session, f *wire.Frame) error {
	if len(f.Data)+len(f.Name)+envelopeOverhead > c.inlet.MaxMessage() {
		return forwarder.ErrTooLarge
	}
	replayed := f.Flags & wire.FlagReplayed
	f.Flags &^= wire.FlagReplayed
	if s.nativeID.Load() == 0 {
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
	if s.nativeID.Load() == 0 {
		return true
	}
	return isNew && !(replayed && c.mesh.retained != nil && c.mesh.retained.Contains(id))
}

// idOfStamp assigns an id to a publish that has none. The stamp is 0 if it is not retained.
func (m *Mesh) idOfStamp(stamp int64) wire.ID {
	id := wire.NewFastID()
	if stamp != 0 {
		id = m.retained.IDAt(stamp)
	}
	m.markSeen(id)
	return id
}

// retainPublish appends a publish to the retention log and returns its stamp, or 0.
func (m *Mesh) retainPublish(by *retain.Publisher, s *session, f *wire.Frame) int64 {
	log := m.retained
	if log == nil || m.opts.Server { // a server relays nothing between its components
		return 0
	}
	if s.nativeID.Load() != 0 && isRoutersOnly(f.Flags, f.ID) {
		plain := *f
		plain.Flags = 0
		plain.HasID = false
		return log.Append(by, s.escapedName, &plain, f.ID)
	}
	return log.Append(by, s.escapedName, f, wire.ID{})
}

// publishNotice publishes a message of the router on behalf of a session.
func (c *conn) publishNotice(s *session, topic string, data []byte) {
	c.flushBatch()
	c.noticeSource.session = s
	c.mesh.publishAs(c.noticeInlet, &c.noticeSource, topic, data)
}

// publishAs publishes on behalf of src.session. If that is nil, the subscriptions retain the
// publish, as they do for AMQP messages.
func (m *Mesh) publishAs(in *forwarder.Inlet, src *source, topic string, data []byte) {
	in.Tag = 0
	if src.session != nil {
		in.Tag = m.retainPublish(&src.publisher, src.session, &wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: data})
	}
	if m.retained != nil {
		m.retained.Flush()
		defer m.retained.Delivered(&src.publisher)
	}
	e := m.noticeEnvelope(data, in.Tag)
	in.Publish = m.identify(&e, in.Tag)
	if src.session != nil {
		e.to = []byte("topic:" + topic)
		m.sendToMembers(src, topic, func(yield func(*envelope, int64) bool) { yield(&e, in.Tag) })
	}
	if in.Send(appendEnvelope(nil, "topic:", []byte(topic), &e), nil) == nil {
		in.Flush()
	}
}

// noticeEnvelope returns the envelope of a notice, with an id if there are native peers.
func (m *Mesh) noticeEnvelope(data []byte, stamp int64) envelope {
	e := envelope{data: data}
	if m.native.count.Load() > 0 {
		id := m.idOfStamp(stamp)
		e.id = id.Bytes()
		e.hasID = true
	}
	return e
}

// identify returns the identity by which a cluster delivers a publish to its AMQP receivers only
// once. The mesh may bring the publish to several members, live or in a replay. stamp is 0 if the
// publish is not retained.
func (m *Mesh) identify(e *envelope, stamp int64) (p forwarder.Publish) {
	reached := m.native.reached.Load()
	switch {
	case reached == nil: // No other router will get it, so a client may even repeat its id.
		return p
	case e.hasID:
		copy(p.ID[:], e.id)
	case stamp != 0:
		id := m.retained.IDAt(stamp)
		copy(p.ID[:], id.Bytes())
	}
	if e.flags&wire.FlagReplayed != 0 {
		p.ReplayedTo = *reached
	}
	return p
}

func (c *conn) isNewQoS2(s *session, id wire.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inbox.add(id)
}
