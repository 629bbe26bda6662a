package mesh

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// pendingRequest is a request that waits for its answer.
type pendingRequest struct {
	from       *session // who asked; nil: answer is
	id         wire.ID  // as it was asked
	topic      string
	data       []byte // the arguments
	deadline   time.Time
	onResponse func(f *wire.Frame) // takes the answer, or that there is none in time; nil: it goes to from
}

func (q *pendingRequest) size() int { return len(q.topic) + len(q.data) }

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

// sendRequest sends a request, and keeps who is to have the answer. An id that is out already is another's: then it goes by one of ours. ok is false where the
// twin is away, or has too much to answer: then it is who asks that is refused, and not the twin that is closed.
func (s *session) sendRequest(by *conn, f *wire.Frame, q *pendingRequest) (ok bool) {
	s.mu.Lock()
	if s.conn == nil || s.isPendingFull() || s.isBacklogged() || s.m.mayOverflow(q.size()) && !s.fits(2*q.size()) {
		s.mu.Unlock()
		return false
	}
	id := s.adaptID(f.ID.Bare())
	if _, taken := s.pending[id]; taken || id.IsZero() { // rembus.python takes 0 for none
		id = wire.NewID()
	}
	s.needsClock = s.needsClock || len(s.pending) == 0
	s.addPending(id, q)
	sent := *f
	sent.ID = id
	if !s.isRouter.Load() { // it has arrived. rembus.python looks further for a target that is not the very name of its node
		sent.Target = nil
	}
	s.sendLocked(&sent)
	s.mu.Unlock()
	s.flush(by)
	return true
}

// addPending notes a question under the id of its answer. Called under the lock.
func (s *session) addPending(id wire.ID, q *pendingRequest) {
	if s.pending == nil {
		s.pending = map[wire.ID]*pendingRequest{}
	}
	q.deadline = time.Now().Add(s.m.opts.RequestTimeout)
	s.pending[id] = q
	s.pendingBytes += q.size()
	s.updateMeter()
	s.pendingCount.Add(1)
}

// removePending forgets a question. Called under the lock.
func (s *session) removePending(id wire.ID) {
	s.pendingBytes -= s.pending[id].size()
	s.updateMeter()
	delete(s.pending, id)
	s.pendingCount.Add(-1)
}

// takePending takes the question that an answer is for, nil where nobody has asked.
func (s *session) takePending(id wire.ID) *pendingRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.pending[id.Bare()]
	if q != nil {
		s.removePending(id.Bare())
	}
	return q
}

// isPendingFull tells whether no more questions can wait for the twin's answers. Called under the lock.
func (s *session) isPendingFull() bool {
	return len(s.pending) >= maxPending || s.pendingBytes >= 4*s.m.opts.HardQueue
}
