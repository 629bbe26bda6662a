package components

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// outgoing is an entry of a stream's send queue.
type outgoing struct {
	copy *dataplane.Copy // nil for an event that did not pass through the node
	msg  []byte          // a MatchedEvent in dialect D4
	at   time.Time       // the time from which the ttl in msg counts
}

// settle tells the node the event's outcome. The caller must not hold the stream's lock.
func (x outgoing) settle(o dataplane.Outcome) {
	if x.copy != nil {
		x.copy.Settle(o)
	}
}

// maxQueueBytes bounds a stream's send queue, beside Options.Queue and the memory budget.
const maxQueueBytes = 64 << 20

// Deliver sends or queues copies. It implements dataplane.Outlet.
func (s *stream) Deliver(batch []*dataplane.Copy) (taken int, err error) {
	now := time.Now()
	for _, c := range batch {
		data, ok := s.broker.tickets.data(c.Message())
		if !ok {
			c.Settle(dataplane.Rejected(wire.CondNotImplemented, "not an event of a component"))
			taken++
			continue
		}
		c.Keep()
		if err := s.deliver(outgoing{copy: c, msg: data, at: now}); err == errTooLarge {
			c.Settle(dataplane.Rejected(wire.CondMessageSizeExceeded, err.Error()))
		} else if err != nil {
			if err == dataplane.ErrBusy {
				s.broker.warn(s.key, "slow component: its queue is full", "component", s.key)
			}
			return taken, err
		}
		taken++
	}
	return taken, nil
}

// deliver sends a copy of x.msg at once if it need not wait, which saves waking the writer, and
// otherwise queues it. It never blocks. It may settle x, so the caller must hold no lock of the node.
func (s *stream) deliver(x outgoing) error {
	s.mu.Lock()
	if !s.canSendNow(x.msg) {
		defer s.mu.Unlock()
		return s.enqueue(x)
	}
	x.msg = slices.Clone(x.msg)
	s.addBytes(len(x.msg))
	s.startSending(x)
	s.mu.Unlock()
	s.write(x, x.msg)
	return nil
}

// canSendNow reports whether an event can go to gRPC as it is, without waiting and without
// overtaking another. The caller holds mu.
func (s *stream) canSendNow(msg []byte) bool {
	idle := s.out != nil && s.reason == nil && s.sending == nil && s.next == len(s.queue)
	return idle && s.dialect == proto.D4 && s.out.canSend(msg) && !s.isTooLarge(msg) && proto.TTLOf(msg) > 0
}

// put queues a copy of x.msg and wakes the writer. It never blocks.
func (s *stream) put(x outgoing) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.enqueue(x)
}

// enqueue is put for a caller that holds mu.
func (s *stream) enqueue(x outgoing) error {
	bytes := s.bytes + len(x.msg)
	switch {
	case s.reason != nil:
		return dataplane.ErrGone
	case s.isTooLarge(x.msg):
		return errTooLarge
	case len(s.queue)-s.next >= s.broker.options.Queue, bytes > maxQueueBytes && s.bytes > 0, !s.broker.memory.Fits(bytes):
		return dataplane.ErrBusy
	}
	s.addBytes(len(x.msg))
	x.msg = slices.Clone(x.msg)
	s.queue = append(s.queue, x)
	if len(s.queue)-s.next == 1 { // Otherwise the writer has been woken already.
		wake.Signal(s.queued)
	}
	return nil
}

// addBytes adjusts the size of the send queue. The caller holds mu.
func (s *stream) addBytes(n int) {
	s.bytes += n
	s.meter.Set(s.bytes)
}

// Busy returns the number of events that wait to be sent.
func (s *stream) Busy() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.queue) - s.next
	if s.sending != nil {
		n++
	}
	return n
}

// writeLoop sends queued events until the stream ends. It closes first after the first event.
func (s *stream) writeLoop(g *grpcStream, first chan<- struct{}) {
	s.mu.Lock()
	s.out = g
	s.mu.Unlock()
	s.sendNext()
	close(first)
	for s.mayWrite() {
		<-s.queued
		for s.sendNext() {
		}
	}
	s.broker.failPending(s) // the event that was being sent when the stream ended
	g.linger(min(s.broker.options.TTL, lingerTimeout))
}

// mayWrite reports whether the stream is open, or has ended while an event is still being sent.
func (s *stream) mayWrite() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason == nil || s.sending != nil
}

// sendNext sends the first event of the queue, or drops it if it has expired. It returns false if
// there is none, or if deliver is sending.
func (s *stream) sendNext() bool {
	x, encoded, ok := s.dequeue()
	switch {
	case encoded != nil:
		s.write(x, encoded)
	case ok:
		x.settle(dataplane.Expired())
	}
	return ok
}

// dequeue takes the first event from the queue, and encodes it in the stream's dialect with what
// is left of its ttl. encoded is nil if the event has expired.
func (s *stream) dequeue() (x outgoing, encoded []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == len(s.queue) || s.reason != nil || s.sending != nil {
		return x, nil, false
	}
	x = s.queue[s.next]
	s.queue[s.next] = outgoing{}
	s.next++
	if 2*s.next >= len(s.queue) {
		s.queue = slices.Delete(s.queue, 0, s.next)
		s.next = 0
	}
	waited := time.Since(x.at)
	if !proto.Age(x.msg, int64(waited)) {
		s.finish(x, wire.Rejected)
		return x, nil, true
	}
	x.at = x.at.Add(waited)
	s.startSending(x)
	return x, s.inDialect(x.msg), true
}

// startSending gives the caller the use of out until it calls write. The caller holds mu.
func (s *stream) startSending(x outgoing) {
	s.sending = x.msg
	if x.copy != nil && s.tried.IsZero() {
		s.tried = x.at
	}
}

// write hands the event that is being sent to gRPC, and settles it.
func (s *stream) write(x outgoing, encoded []byte) {
	outcome := wire.Accepted
	if err := s.out.send(encoded); err != nil {
		s.end(err) // first, so that the node does not pick this stream again
		outcome = wire.Released
	}
	s.mu.Lock()
	s.finish(x, outcome)
	s.sending = nil
	s.answeredEarly = false
	if s.next < len(s.queue) || s.reason != nil { // The writer may have found s.out busy.
		wake.Signal(s.queued)
	}
	s.mu.Unlock()
	x.settle(dataplane.Outcome{Kind: outcome})
}

// finish accounts for an event that has left the queue. A request that was sent becomes pending. A
// released request that did not pass through the node becomes pending too, because the node will
// not notify its sender. The caller holds mu.
func (s *stream) finish(x outgoing, outcome wire.StateKind) {
	s.addBytes(-len(x.msg))
	if outcome == wire.Accepted {
		s.sent++
	}
	if (outcome == wire.Accepted && !s.answeredEarly) || (outcome == wire.Released && x.copy == nil) {
		s.pending.add(x.msg, x.at)
	}
}

// releaseQueue returns the queued events of a stream that has ended to the node.
func (s *stream) releaseQueue() {
	s.dropQueued(dataplane.Outcome{Kind: wire.Released}, func(outgoing) bool { return true })
}

// expire drops the queued events whose ttl is over at now.
func (s *stream) expire(now time.Time) {
	s.dropQueued(dataplane.Expired(), func(x outgoing) bool { return proto.TTLOf(x.msg) <= int64(now.Sub(x.at)) })
}

// dropQueued removes the queued events that match, and settles them with the outcome.
func (s *stream) dropQueued(outcome dataplane.Outcome, match func(outgoing) bool) {
	var dropped []outgoing
	s.mu.Lock()
	left := slices.DeleteFunc(s.queue[s.next:], func(x outgoing) bool {
		if !match(x) {
			return false
		}
		s.finish(x, outcome.Kind)
		x.msg = nil // It is no longer counted, and settling may copy the event into another queue.
		dropped = append(dropped, x)
		return true
	})
	s.queue = s.queue[:s.next+len(left)]
	s.mu.Unlock()
	for _, x := range dropped {
		x.settle(outcome)
	}
}
