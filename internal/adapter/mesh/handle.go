package mesh

import (
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/retain"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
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

// mayUse tells whether a twin may use a topic: it is public, or the twin is among those that are allowed. Every router asks its own table.
func (m *Mesh) mayUse(s *session, topic string) bool {
	return !m.hasPrivateTopics.Load() || m.allowed(s.name, topic)
}

// checkTopic returns the reason why a session may not use a topic, or "" if it may.
func (m *Mesh) checkTopic(s *session, topic string) string {
	if bad := wire.NameProblem(topic); bad != "" {
		return "bad topic: " + bad
	}
	if !m.mayUse(s, topic) {
		return "unauthorized"
	}
	return ""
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

// logReceived keeps the id of a publish that is sent on.
func (s *session) logReceived(f *wire.Frame) {
	if f.QoS() != wire.FlagQoS2 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logRecord(0, f.ID.Bytes())
	s.commitLog()
}

// handleAck2 takes an ack2.
func (s *session) handleAck2(id wire.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.in.release(id) {
		s.logRecord(recordReleased, id.Bytes())
		s.commitLog()
	}
}

func (c *conn) isNewQoS2(s *session, id wire.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.in.add(id)
}

// handleRequest has one who exposes the method run it, or a component that is named.
func (c *conn) handleRequest(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	c.flushBatch()                        // what was published before comes before
	if f.Target != nil && c.json.Load() { // there a slash parts target and method, unless it is of the method's name
		if whole := string(f.Target) + "/" + string(f.Name); c.m.hasMethod(whole) {
			f.Target, f.Name = nil, []byte(whole)
		}
	}
	s, topic := c.session.Load(), string(f.Name)
	c.m.count.requests.Add(1)
	if reason := c.m.checkTopic(s, topic); reason != "" {
		c.refuse(f.ID, wire.StatusError, reason)
		return nil
	}
	if f.Target != nil {
		return c.handleDirectRequest(f, s, topic)
	}
	if answer, ok := c.m.builtin(topic); ok {
		c.respond(f.ID, wire.StatusOK, answer)
		return nil
	}
	if status, reason := c.m.checkMethod(s, topic); status != wire.StatusOK {
		c.refuse(f.ID, status, reason)
		return nil
	}
	return c.forwardRequest("rpc:", f.Name, f)
}

// forwardRequest sends a request into the node. Where nobody takes it, the asker is told.
func (c *conn) forwardRequest(scheme string, name []byte, f *wire.Frame) error {
	e := &envelope{id: f.ID.Bytes(), hasID: true, flags: byte(f.ID.Form), data: f.Data}
	if f.Target != nil {
		e.subject = f.Name
	}
	if c.m.leadsToOtherProtocol(scheme + string(name)) {
		return c.forwardToOtherProtocol(scheme, name, f, e)
	}
	b := appendEnvelope(nil, scheme, name, e)
	c.source.taken = false
	err := c.inlet.Send(b, nil)
	c.inlet.Flush()
	if err == nil && !c.source.taken {
		c.refuse(f.ID, wire.StatusMethodUnavailable, string(f.Name)+": method unavailable")
	}
	return err
}

// forwardToOtherProtocol is request where the rows lead to others than peers: they are given an address for the answer. Where nobody takes the message, the asker is
// told when that is known.
func (c *conn) forwardToOtherProtocol(scheme string, name []byte, f *wire.Frame, e *envelope) error {
	q := &pendingRequest{from: c.session.Load(), id: f.ID, topic: string(f.Name), data: append([]byte(nil), f.Data...)}
	id, ok := c.m.awaitReply(q)
	if !ok {
		c.refuse(f.ID, wire.StatusMethodUnavailable, q.topic+": too many requests wait")
		return nil
	}
	e.replyTo, e.correlation = c.m.replyPrefix()+hex.EncodeToString(id.Bytes()), id.Bytes()
	c.source.taken = false
	m, asker := c.m, q.from
	err := c.inlet.Send(appendEnvelope(nil, scheme, name, e), func(o forwarder.Outcome) {
		if o.Kind != amqpwire.Accepted && m.responder.session.takePending(id) != nil {
			asker.send(nil, &wire.Frame{Type: wire.Response, ID: q.id, Status: wire.StatusMethodUnavailable, Data: wire.AppendText(nil, q.topic+": method unavailable")})
		}
	})
	c.inlet.Flush()
	if c.source.taken { // a peer had it after all
		m.responder.session.takePending(id)
	}
	return err
}

// handleDirectRequest sends a request to the component that it names.
func (c *conn) handleDirectRequest(f *wire.Frame, s *session, topic string) error {
	target := string(f.Target)
	switch status := c.m.checkTarget(s, target, topic); status {
	case wire.StatusOK:
		return c.forwardRequest("node:", f.Target, f)
	case wire.StatusNoMethod:
		c.refuse(f.ID, status, topic+": method unknown")
	case wire.StatusLoopback:
		// Its own method: the router has none but the built-ins.
		if answer, ok := c.m.builtin(topic); ok {
			c.respond(f.ID, wire.StatusOK, answer)
			return nil
		}
		c.refuse(f.ID, wire.StatusNoMethod, topic+": method unknown")
	default:
		c.refuse(f.ID, status, target)
	}
	return nil
}

// builtin answers the methods that every router has.
func (m *Mesh) builtin(topic string) (answer []byte, ok bool) {
	switch topic {
	case "rid":
		return wire.AppendText(nil, m.opts.Name), true
	case "version":
		return wire.AppendText(nil, "fingerpost_"+m.opts.Version), true
	case "uptime":
		return wire.AppendText(nil, fmt.Sprintf("up for %d seconds", int(time.Since(m.started).Seconds()))), true
	}
	return nil, false
}

// checkMethod tells whether somebody can take a request for a method, else the status that its asker gets and words (find_implementor).
func (m *Mesh) checkMethod(s *session, topic string) (wire.Status, string) {
	var scratch [4]routetable.Group
	groups := m.table.Snapshot().LookupInto(scratch[:0], "rpc:"+topic, nil)
	if len(groups) == 0 || m.opts.Server && !m.leadsToOtherProtocol("rpc:"+topic) {
		return wire.StatusNoMethod, topic + ": method unknown"
	}
	own := false
	for hop := range hopsOf(groups) {
		if hop.Scheme != "peer" {
			return wire.StatusOK, ""
		}
		switch other := m.findSession(hop.Name); {
		case other == s:
			own = true
		case other != nil && other.connected.Load() && s.mayRelayTo(other):
			return wire.StatusOK, ""
		}
	}
	if own {
		return wire.StatusLoopback, topic + ": method loopback"
	}
	return wire.StatusMethodUnavailable, topic + ": method unavailable"
}

// mayRelayTo tells whether what a twin says may go to another. A server relays nothing (relay_rule).
func (s *session) mayRelayTo(o *session) bool { return !s.m.opts.Server && s.tenant == o.tenant }

// checkTarget tells whether a request that names a component can go there (manage_target).
func (m *Mesh) checkTarget(s *session, target, topic string) wire.Status {
	if wire.NameProblem(target) != "" || m.opts.Server && !m.leadsToOtherProtocol("node:"+target) {
		return wire.StatusNoTarget
	}
	var scratch [2]routetable.Group
	groups := m.table.Snapshot().LookupInto(scratch[:0], "node:"+target, nil)
	status := wire.StatusNoTarget
	for hop := range hopsOf(groups) {
		other := m.findSession(hop.Name)
		switch {
		case hop.Scheme == "peer" && (other == nil || !other.connected.Load()):
			if status == wire.StatusNoTarget {
				status = wire.StatusTargetDown
			}
		case other == s && hop.Scheme == "peer":
			return wire.StatusLoopback
		default:
			status = wire.StatusOK
		}
	}
	if status == wire.StatusOK && !m.hasMethod(topic) {
		return wire.StatusNoMethod
	}
	return status
}

// hasMethod tells whether anybody has the method.
func (m *Mesh) hasMethod(topic string) bool {
	if _, ok := m.builtin(topic); ok {
		return true
	}
	var scratch [2]routetable.Group
	return len(m.table.Snapshot().LookupInto(scratch[:0], "rpc:"+topic, nil)) > 0
}

// handleResponse takes an answer to who has asked. Those to commands that were passed on have nobody who has.
func (c *conn) handleResponse(f *wire.Frame) {
	s := c.session.Load()
	if c.dialled != nil && c.dialled.handleResponse(c, f) {
		return
	}
	q := s.takePending(f.ID)
	if q == nil {
		return
	}
	if q.onResponse != nil {
		q.onResponse(f)
		if q.notifiesSubscribers(f) {
			c.m.notifySubscribers(q)
		}
		return
	}
	answer := *f
	answer.ID = q.id
	q.from.send(c, &answer)
	if q.notifiesSubscribers(f) {
		c.publishNotice(q.from, q.topic, q.data) // the subscribers of the topic get the arguments, but who has asked
	}
}
