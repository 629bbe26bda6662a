package mesh

import (
	"errors"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// errNotPermitted ends a connection that has to prove who it is, and has not.
var errNotPermitted = errors.New("the peer has not said who it is")

// handle does what a frame says. An error ends the connection; nothing is answered then.
func (c *conn) handle(f *wire.Frame) error {
	if (f.Type == wire.Request || f.Type == wire.Admin) && c.isReplaced() { // what it has published, answered or acknowledged still counts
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

// permitted tells whether the peer may say anything but who it is: command_permitted.
func (c *conn) permitted() bool {
	return !c.m.opts.Authenticated || c.login.Attested || c.isLocal() || c.dialled != nil
}

// handlePublish acknowledges a publish and sends it to who is interested. One that is not allowed is dropped without a word.
func (c *conn) handlePublish(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	s := c.session.Load()
	if wire.NameProblem(f.Name) != "" || c.m.hasPrivateTopics.Load() && !c.m.mayUse(s, string(f.Name)) {
		c.m.count.refused.Add(1)
		return nil
	}
	id := f.ID
	if f.HasID && s.nativeID.Load() == 0 && (f.QoS() == 0 || !s.isRouter.Load()) { // what a router has acknowledged may come by two ways, and is known by its id
		f.ID = id.Unique()
	}
	if f.QoS() == 0 {
		return c.acceptPublish(s, f)
	}
	if c.m.mayOverflow(len(f.Data)) {
		if !c.awaitSubscribers(f) {
			c.m.count.refused.Add(1)
			return nil // without an ack the peer sends it again
		}
		defer c.m.admitting.Unlock()
	}
	if f.QoS() == wire.FlagQoS1 || c.isNewQoS2(s, id) {
		if err := c.acceptPublish(s, f); err != nil {
			return err
		}
		c.flushBatch() // whoever gets it has it in a file now, and so it may be acknowledged
		f.ID = id
		s.logReceived(f)
	}
	c.reply(&wire.Frame{Type: wire.Ack, ID: id})
	return nil
}

// acceptPublish sends a publish into the node.
func (c *conn) acceptPublish(s *session, f *wire.Frame) error {
	if len(f.Data)+len(f.Name)+envelopeOverhead > c.inlet.MaxMessage() {
		return forwarder.ErrTooLarge
	}
	again := f.Flags & wire.FlagReplayed
	if f.Flags &^= wire.FlagReplayed; s.nativeID.Load() == 0 {
		again = 0 // others do not know it
	}
	f.HasID = f.Flags != 0
	if !c.isNewToMesh(s, f.ID, f.HasID, again != 0) {
		return nil
	}
	if !c.batch.accepts(f.Name) {
		c.flushBatch() // a peer gets what it is sent in the order that it came, whatever the topics
	}
	p := c.batch.add(f, c.m.retainPublish(&c.source.publisher, s, f))
	if p.flags |= again; !p.hasID && c.m.native.count.Load() > 0 {
		p.id, p.hasID = c.m.idOfStamp(p.stamp), true
	}
	return nil
}

// isNewToMesh tells whether a publish is to be taken: between routers each has an id, by which it is taken once, whatever the graph. again tells that it may have
// been here long ago.
func (c *conn) isNewToMesh(s *session, id wire.ID, hasID, again bool) bool {
	if !hasID || c.m.native.count.Load() == 0 {
		return true
	}
	isNew := c.m.markSeen(id)
	if s.nativeID.Load() == 0 {
		return true
	}
	return isNew && !(again && c.m.retained != nil && c.m.retained.Contains(id))
}

// idOfStamp gives an id to a publish that has none; 0 is the stamp of what is not kept.
func (m *Mesh) idOfStamp(stamp int64) wire.ID {
	id := wire.NewFastID()
	if stamp != 0 {
		id = m.retained.IDAt(stamp)
	}
	m.markSeen(id)
	return id
}

// retainPublish has a publish that is sent on be kept for who comes later, and gives its stamp. by is as in record.
func (m *Mesh) retainPublish(by *retain.Publisher, s *session, f *wire.Frame) int64 {
	log := m.retained
	if log == nil || m.opts.Server { // nothing goes from one component of a server to another
		return 0
	}
	if s.nativeID.Load() != 0 && isRoutersOnly(f.Flags, f.ID) {
		plain := *f
		plain.Flags, plain.HasID = 0, false
		return log.Append(by, s.escapedName, &plain, f.ID)
	}
	return log.Append(by, s.escapedName, f, wire.ID{})
}

// publishNotice publishes what the router itself has to say of a twin, as if that had said it.
func (c *conn) publishNotice(s *session, topic string, data []byte) {
	c.flushBatch()
	c.noticeSource.session = s
	c.m.publishAs(c.noticeInlet, &c.noticeSource, topic, data)
}

// publishAs publishes by an inlet, as if t had said it; of nobody it is not kept here, which the lanes do, as with what comes over AMQP. by is the link that it is
// due to, if any.
func (m *Mesh) publishAs(in *forwarder.Inlet, src *source, topic string, data []byte) {
	in.Tag = 0
	if src.session != nil {
		in.Tag = m.retainPublish(&src.publisher, src.session, &wire.Frame{Type: wire.Publish, Name: []byte(topic), Data: data})
	}
	if m.retained != nil {
		m.retained.Flush()
		defer m.retained.Delivered(&src.publisher)
	}
	if in.Send(m.appendNotice(nil, topic, data, in.Tag), nil) == nil {
		in.Flush()
	}
}

// appendNotice appends the envelope of what the router itself publishes: between routers it has an id, as every publish.
func (m *Mesh) appendNotice(b []byte, topic string, data []byte, stamp int64) []byte {
	e := envelope{data: data}
	if m.native.count.Load() > 0 {
		id := m.idOfStamp(stamp)
		e.id, e.hasID = id.Bytes(), true
	}
	return appendEnvelope(b, "topic:", []byte(topic), &e)
}

func (c *conn) isNewQoS2(s *session, id wire.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.in.add(id)
}
