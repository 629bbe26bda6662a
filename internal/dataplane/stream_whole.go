package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Streaming lets a slow sender occupy a receiver's link for as long as its message takes. A hop or a
// listener with WholeOnly therefore gets no part of a large message before all of it has arrived.
//
// For example, a 100 MiB message is looked up after its first 16 MiB, and its plan has such a hop. No
// copy is made, for any hop, so the message holds up no send queue. It overflows into the spool, and
// is looked up again after its last frame. If the spool refuses bytes before that, the sender's window
// closes, and the clock's next check calls refuseUnspooled.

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

// deferUntilWhole puts off dispatching until the last frame. The caller holds the lock.
func (s *stream) deferUntilWhole() {
	s.resetSilence() // The stream may have waited for a route with its window closed.
	s.spoolRefused.Store(false)
	s.awaitsWhole.Store(true)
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

// refuseUnspooled ends an awaited message that does not fit in the spool, since it could never
// arrive whole. It is released if other messages may be what fills the spool. The caller holds the
// lock.
func (s *stream) refuseUnspooled() {
	if !s.awaitsWhole.Load() || !s.isHeldBack() {
		return
	}
	n := s.conn.node
	d := s.delivery
	n.log.Warn("a large message for a hop with streaming: false does not fit into the spool: check limits.spool and TMPDIR",
		"bytes", s.size())
	usable := n.spool.Limit / spool.FileSize * spool.FileSize // The spool is made of whole files.
	if int64(s.size()) < usable {
		d.fail(cause.NoMemory, nil)
		return
	}
	d.reject(cause.Refused, wire.CondMessageSizeExceeded,
		"a hop of this address takes only whole messages, and this one is larger than the spool")
}
