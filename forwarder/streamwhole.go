package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
)

// A hop or a listener with WholeOnly gets no part of a large message before all of it has arrived.
// Such a message is not dispatched when it is first looked up. It overflows into the spool, and is
// looked up again after its last frame. Until then it holds up no send queue.

// wantsWhole reports whether any hop of the plan takes only whole messages.
func (p *plan) wantsWhole() bool {
	return p.hasQueue(func(t *planTarget) bool { return t.queue.wantsWhole() })
}

// wantsWhole reports whether the hop accepts only whole messages. It needs no lock, since the
// connection of a receiver never changes.
func (q *sendQueue) wantsWhole() bool {
	if q.peer != nil {
		return q.peer.settings().WholeOnly
	}
	return q.conn.client.wholeOnly
}

// deferUntilWhole puts off dispatching until the last frame. The caller holds the lock of c.
func (s *stream) deferUntilWhole() {
	s.resetSilence() // The stream may have waited for a route with its window closed.
	s.warned.Store(false)
	s.deferred.Store(true)
	s.conn.updateWindow(s.session)
}

// size returns the bytes that have arrived.
func (s *stream) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflow != nil {
		return s.end + s.overflow.bytes
	}
	return s.end
}

// refuseUnspooled ends a deferred message that does not fit in the spool, since it could never
// arrive whole. It is released if other messages may be what fills the spool. The caller holds the
// lock of c.
func (s *stream) refuseUnspooled() {
	if !s.deferred.Load() || s.fullAt.Load() == 0 {
		return
	}
	n := s.conn.node
	d := s.delivery
	n.log.Warn("a large message for a hop with streaming: false does not fit into the spool: check limits.spool and TMPDIR",
		"bytes", s.size())
	switch {
	case int64(s.size()) >= n.spool.Limit/spool.FileSize*spool.FileSize:
		d.reject(cause.Refused, wire.CondMessageSizeExceeded,
			"a hop of this address takes only whole messages, and this one is larger than the spool")
	default:
		d.fail(cause.NoMemory, nil)
	}
}
