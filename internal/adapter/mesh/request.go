package mesh

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"time"

	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// pendingRequest is a request that waits for its response.
type pendingRequest struct {
	from       *session // the caller, or nil if onResponse is set
	id         wire.ID  // the caller's id
	topic      string
	data       []byte     // the call's arguments
	target     []byte     // the target of a direct request that was sent to a member
	declined   []*session // the members that could not run the request
	deadline   time.Time
	onResponse func(f *wire.Frame) // receives the response or the timeout
}

func (q *pendingRequest) size() int { return len(q.topic) + len(q.data) }

// handleRequest forwards a request to a component that exposes the method, or to the component that
// the request names.
func (c *conn) handleRequest(f *wire.Frame) error {
	if !c.permitted() {
		return errNotPermitted
	}
	c.flushBatch()                        // earlier publishes go first
	if f.Target != nil && c.json.Load() { // in JSON the slash may belong to the method's name
		if whole := string(f.Target) + "/" + string(f.Name); c.mesh.hasMethod(whole, f) {
			f.Target = nil
			f.Name = []byte(whole)
		}
	}
	if c.member != nil && !c.takeSender(&f.Name) {
		c.refuse(f.ID, wire.StatusError, "unauthorized")
		return nil
	}
	s := c.source.session
	topic := string(f.Name)
	if f.ID.Bare() != heartbeatID.Bare() {
		c.mesh.count.requests.Add(1)
	}
	if reason := c.mesh.checkTopic(s, topic); reason != "" {
		c.refuse(f.ID, wire.StatusError, reason)
		return nil
	}
	if f.Target != nil {
		return c.handleDirectRequest(f, s, topic)
	}
	if answer, ok := c.mesh.builtin(topic); ok {
		c.respond(f.ID, wire.StatusOK, answer)
		return nil
	}
	if status, reason := c.mesh.checkMethod(s, topic, f); status != wire.StatusOK {
		c.refuseUnrouted("rpc:"+topic, f.ID, status, reason)
		return nil
	}
	return c.forwardRequest("rpc:", f.Name, f)
}

func (c *conn) handleDirectRequest(f *wire.Frame, s *session, topic string) error {
	target := string(f.Target)
	switch status := c.mesh.checkTarget(s, target, topic, f); status {
	case wire.StatusOK:
		return c.forwardRequest("node:", f.Target, f)
	case wire.StatusNoMethod:
		c.refuseUnrouted("rpc:"+topic, f.ID, status, topic+": method unknown")
	case wire.StatusLoopback:
		// The target is the caller itself, so only a built-in method can answer.
		if answer, ok := c.mesh.builtin(topic); ok {
			c.respond(f.ID, wire.StatusOK, answer)
			return nil
		}
		c.refuse(f.ID, wire.StatusNoMethod, topic+": method unknown")
	default:
		c.refuseUnrouted("node:"+target, f.ID, status, target)
	}
	return nil
}

// forwardRequest sends a request into the node, and refuses it if no peer accepts it.
func (c *conn) forwardRequest(scheme string, name []byte, f *wire.Frame) error {
	e := &envelope{id: f.ID.Bytes(), hasID: true, flags: byte(f.ID.Form), data: f.Data}
	if f.Target != nil {
		e.subject = f.Name
	}
	if c.mesh.leadsToOtherProtocol(scheme+string(name), f) {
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

// forwardToOtherProtocol sends a request with a reply address, and refuses it unless it is
// accepted.
func (c *conn) forwardToOtherProtocol(scheme string, name []byte, f *wire.Frame, e *envelope) error {
	q := &pendingRequest{from: c.session.Load(), id: f.ID, topic: string(f.Name), data: append([]byte(nil), f.Data...)}
	id, ok := c.mesh.awaitReply(q)
	if !ok {
		c.refuse(f.ID, wire.StatusMethodUnavailable, q.topic+": too many pending requests")
		return nil
	}
	e.replyTo = c.mesh.replyPrefix() + hex.EncodeToString(id.Bytes())
	e.correlation = id.Bytes()
	c.source.taken = false
	m := c.mesh
	asker := q.from
	err := c.inlet.Send(appendEnvelope(nil, scheme, name, e), func(o dataplane.Outcome) {
		if o.Kind != amqpwire.Accepted && m.responder.session.takePending(id) != nil {
			if o.Kind == amqpwire.Released { // The node tallies what it rejects.
				m.noteDeclined(q)
			}
			asker.send(nil, errorResponse(q.id, wire.StatusMethodUnavailable, q.topic+": method unavailable"))
		}
	})
	c.inlet.Flush()
	if c.source.taken { // a Rembus peer accepted it after all
		m.responder.session.takePending(id)
	}
	return err
}

// handleResponse returns a response to its caller. It drops responses to flooded commands.
func (c *conn) handleResponse(f *wire.Frame) {
	s := c.session.Load()
	if c.dialled != nil && c.dialled.handleResponse(c, f) {
		return
	}
	q := s.takePending(f.ID)
	if q == nil && f.ID.Bare() == c.broker.greeting {
		c.beginBrokerLink()
	}
	if q == nil {
		s.handlePostponed(f)
		return
	}
	if c.member != nil && isDeclined(f.Status) && c.askAnother(f.ID, q) {
		return
	}
	if isDeclined(f.Status) {
		c.mesh.noteDeclined(q)
	}
	if q.onResponse != nil {
		q.onResponse(f)
		if q.notifiesSubscribers(f) {
			c.mesh.notifySubscribers(q)
		}
		return
	}
	answer := *f
	answer.ID = q.id
	q.from.send(c, &answer)
	if q.notifiesSubscribers(f) {
		c.publishNotice(q.from, q.topic, q.data) // every subscriber but the caller gets the arguments
	}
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

// checkMethod returns StatusOK if some destination can run a method, and otherwise a status and a
// reason.
func (m *Mesh) checkMethod(s *session, topic string, f *wire.Frame) (wire.Status, string) {
	var scratch [4]routetable.Group
	groups := m.lookup(scratch[:0], "rpc:"+topic, f)
	if len(groups) == 0 || (m.opts.Server && !m.leadsToOtherProtocol("rpc:"+topic, f)) {
		return wire.StatusNoMethod, topic + ": method unknown"
	}
	own := false
	for hop := range hopsOf(groups) {
		if hop.Scheme != "peer" {
			return wire.StatusOK, ""
		}
		switch other := m.findSession(hop.Name); {
		case other != nil && s.isOrActsFor(other):
			// A link to a router acts for the caller, but is not the caller itself.
			own = own || !other.isRouter.Load()
		case other != nil && other.connected.Load() && s.mayCall(other):
			return wire.StatusOK, ""
		}
	}
	if own {
		return wire.StatusLoopback, topic + ": method loopback"
	}
	return wire.StatusMethodUnavailable, topic + ": method unavailable"
}

// checkTarget returns StatusOK if a request can reach the component that it names.
func (m *Mesh) checkTarget(s *session, target, topic string, f *wire.Frame) wire.Status {
	if wire.NameProblem(target) != "" || (m.opts.Server && !m.leadsToOtherProtocol("node:"+target, f)) {
		return wire.StatusNoTarget
	}
	var scratch [2]routetable.Group
	groups := m.lookup(scratch[:0], "node:"+target, f)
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
	if status == wire.StatusOK && !m.hasMethod(topic, f) {
		return wire.StatusNoMethod
	}
	return status
}

func (m *Mesh) hasMethod(topic string, f *wire.Frame) bool {
	if _, ok := m.builtin(topic); ok {
		return true
	}
	var scratch [2]routetable.Group
	return len(m.lookup(scratch[:0], "rpc:"+topic, f)) > 0
}

// isLink reports whether the session's calls come from another router.
func (s *session) isLink() bool { return s != nil && (s.isRouter.Load() || s.isOfMember()) }

// onwardID returns the id under which a call goes to a router. A call gets a unique id at
// its first link, and keeps it.
func (src *source) onwardID(e *envelope, name string) wire.ID {
	if !src.session.isLink() || src.conn == nil {
		return wire.NewFastID()
	}
	return src.conn.broker.markCall(e.idUnder(name), string(e.name()))
}

// isCircling reports whether a call has taken this link before. The caller holds s.mu.
func (s *session) isCircling(id wire.ID, q *pendingRequest) bool {
	if !s.isRouter.Load() || !q.from.isLink() {
		return false
	}
	if s.conn.broker.hasSent(id, q.topic) {
		return true
	}
	// Other brokers pass on their clients' ids, which need not be unique.
	earlier := s.pending[s.adaptID(id)]
	return earlier != nil && earlier.topic == q.topic && bytes.Equal(earlier.data, q.data)
}

// sendRequest sends a request and records it as pending. The request gets a new id if its own id is
// in use. sendRequest returns false if the peer is offline or overloaded, or if the request is circling.
// The caller's request is then refused, and the peer is not disconnected.
func (s *session) sendRequest(by *conn, f *wire.Frame, q *pendingRequest) (ok bool) {
	s.mu.Lock()
	lacksMemory := s.mesh.mayOverflow(q.size()) && !s.fits(2*q.size())
	if s.conn == nil || s.isPendingFull() || s.isBacklogged() || lacksMemory || s.isCircling(f.ID.Bare(), q) {
		s.mu.Unlock()
		return false
	}
	id := s.adaptID(f.ID.Bare())
	if _, taken := s.pending[id]; taken || id.IsZero() { // rembus.python treats 0 as no id
		id = wire.NewID()
	}
	s.needsClock = s.needsClock || len(s.pending) == 0
	s.addPending(id, q)
	s.conn.watch()
	sent := *f
	sent.ID = id
	if !s.isRouter.Load() { // rembus.python would forward a target that is not exactly its own name
		sent.Target = nil
	}
	if s.isMember.Load() {
		sent.Name = []byte(s.mesh.withSender(q.topic, q.from.senderName()))
		q.target = bytes.Clone(f.Target)
	}
	s.sendLocked(&sent)
	s.mu.Unlock()
	s.flush(by)
	return true
}

// addPending records a request that waits for its response. The callers of addPending and
// removePending hold s.mu.
func (s *session) addPending(id wire.ID, q *pendingRequest) {
	if s.pending == nil {
		s.pending = map[wire.ID]*pendingRequest{}
	}
	q.deadline = time.Now().Add(s.mesh.opts.RequestTimeout)
	s.pending[id] = q
	s.pendingBytes += q.size()
	s.updateMeter()
	s.pendingCount.Add(1)
}

func (s *session) removePending(id wire.ID) {
	s.pendingBytes -= s.pending[id].size()
	s.updateMeter()
	delete(s.pending, id)
	s.pendingCount.Add(-1)
}

// takePending removes and returns the request with the given id, or nil.
func (s *session) takePending(id wire.ID) *pendingRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.pending[id.Bare()]
	if q != nil {
		s.removePending(id.Bare())
	}
	return q
}

// isPendingFull reports whether the session can accept no more requests. The caller holds s.mu.
func (s *session) isPendingFull() bool {
	return len(s.pending) >= maxPending || s.pendingBytes >= 4*s.mesh.opts.HardQueue
}

func errorResponse(id wire.ID, status wire.Status, reason string) *wire.Frame {
	return &wire.Frame{Type: wire.Response, ID: id, Status: status, Data: wire.AppendText(nil, reason)}
}
