package mesh

import (
	"hash/maphash"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A publish with QoS that is routed to an amqp: hop is acknowledged once the node has stored it.
// Without a state directory, it is acknowledged once the hop has it. The reader does not wait for
// this, and the other subscribers get their copies at once. The publisher may resend the publish in
// the meantime. The amqp: hops of other routers count too: see handover.go.

// publishKey identifies a publish that awaits its ack. A client may use one id for several publishes.
type publishKey struct {
	id      wire.ID
	content uint64 // a hash of the topic and the payload
}

var publishSeed = maphash.MakeSeed()

func keyOfPublish(id wire.ID, f *wire.Frame) publishKey {
	return publishKey{id.Bare(), maphash.Bytes(publishSeed, f.Name)*31 + maphash.Bytes(publishSeed, f.Data)}
}

// isAwaitingHop reports whether a publish repeats an earlier publish that awaits its ack. If so,
// that ack will be sent on c.
func (s *session) isAwaitingHop(c *conn, id wire.ID, f *wire.Frame) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unacked) == 0 {
		return false
	}
	key := keyOfPublish(id, f)
	if s.unacked[key] == nil {
		return false
	}
	s.unacked[key] = c
	return true
}

// acceptDurable delivers a publish with QoS, and returns the receipts that its ack must wait for.
// The caller passes them to takeovers.endAfter.
func (c *conn) acceptDurable(s *session, f *wire.Frame) ([]*dataplane.Receipt, error) {
	if s.isNative() { // The publish's first router has made the deposits.
		c.mesh.takeovers.deciding.Lock()
		defer c.mesh.takeovers.deciding.Unlock()
		return c.deliverOnce(s, f)
	}
	receipts, err := c.deliverDurable(s, f)
	if err == nil && !c.mesh.takers.IsEmpty() {
		e := envelope{id: f.ID.Bytes(), hasID: true, flags: f.Flags, data: f.Data, subject: []byte(s.tenant)}
		receipts = append(receipts, c.mesh.deposit(string(f.Name), &e, dataplane.RetryAll, nil)...)
	}
	return receipts, err
}

// deliverDurable routes a publish with QoS at once, without batching, because the ack may be sent
// only after the subscribers' ack logs are written.
func (c *conn) deliverDurable(s *session, f *wire.Frame) ([]*dataplane.Receipt, error) {
	c.flushBatch() // A handover must not overtake the batched publishes.
	err := c.acceptPublish(s, f)
	c.flushBatch()
	receipt := c.batch.receipt
	c.batch.receipt = nil
	if receipt == nil {
		return nil, err
	}
	return []*dataplane.Receipt{receipt}, err
}

// deferAck returns a function that acknowledges a publish, to be called when its receipts are
// settled. It returns nil if the ack need not wait. A router sends one publish at a time, so its
// ack never waits for a hop, which would stall all its topics.
func (c *conn) deferAck(s *session, f *wire.Frame, receipts []*dataplane.Receipt) (ack func()) {
	if len(receipts) == 0 || (s.isRouter.Load() && !receipts[0].IsStored()) {
		return nil
	}
	id := f.ID
	qos := f.QoS()
	key := keyOfPublish(f.ID, f)
	s.mu.Lock()
	if s.unacked == nil {
		s.unacked = map[publishKey]*conn{}
	}
	s.unacked[key] = c
	if qos == wire.FlagQoS2 {
		s.inbox.release(id) // Do not log the id yet, or a resend after a restart would be dropped.
	}
	s.mu.Unlock()
	return func() {
		s.mu.Lock()
		to := s.unacked[key]
		delete(s.unacked, key)
		if qos == wire.FlagQoS2 {
			s.inbox.add(id)
			s.logRecord(0, id.Bytes())
			s.commitLog()
		}
		s.mu.Unlock()
		if to != nil {
			to.reply(&wire.Frame{Type: wire.Ack, ID: id})
		}
	}
}

// postpone handles a publish that cannot be acknowledged yet. The peer resends it, because it gets
// no ack. A native peer has already acknowledged the publish to its publisher and must not give up,
// so it also gets a response with the publish's id.
func (c *conn) postpone(s *session, id wire.ID) {
	if s.isNative() {
		c.respond(id, wire.StatusMethodUnavailable, wire.AppendText(nil, dataplane.PostponedText))
	}
}

// handlePostponed handles a response that matches no request. A native peer sends such a response
// to say that it cannot acknowledge a publish yet: see postpone.
func (s *session) handlePostponed(f *wire.Frame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isNative() && f.Status == wire.StatusMethodUnavailable {
		s.out.postpone(f.ID)
	}
}

// mustWait reports whether a publish with QoS cannot be accepted yet. See Inlet.MustWait.
func (c *conn) mustWait(address string, f *wire.Frame) bool {
	e := envelope{id: f.ID.Bytes(), hasID: true, flags: f.Flags, data: f.Data}
	return c.mesh.node.MayHaveToWait() && (c.publishInlet().MustWait(address, appendEnvelope(nil, "topic:", f.Name, &e)) ||
		(!c.session.Load().isNative() && c.mesh.isOutboxFull(string(f.Name))))
}
