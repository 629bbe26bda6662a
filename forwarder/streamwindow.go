package forwarder

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// updateWindow sets a session's window by how far its streams are ahead. The caller holds the lock.
func (c *conn) updateWindow(session *engine.Session) {
	held := 0
	frame := 512
	streams := 0
	capacity := c.node.streamWindow()
	for _, s := range c.reassembly.streams {
		if s.session == session {
			streams++
			h := s.lead()
			if s.overflow == nil && s.holdsUpOthers(h, held+h, capacity) {
				s.beginOverflow()
				h = s.lead()
			}
			held += h
			frame = max(frame, s.frame)
			if h > minStreamLead {
				c.memory.mayWait.Store(true)
			}
		}
	}
	window := uint32(math.MaxUint32)
	if streams > 0 {
		window = uint32(max(capacity-held, 0) / frame)
		if window == 0 && held < capacity {
			window = 1
		}
	}
	at := c.clock()
	for _, s := range c.reassembly.streams {
		if s.session == session {
			s.noteWindow(window > 0, at)
		}
	}
	if isPaused(session) {
		window = 0
	}
	session.SetWindow(window)
	signal(c.memory.wakeReader)
}

// streamWindow returns how far the streams of one session may be ahead of their copies.
func (n *Node) streamWindow() int {
	if n.budget.Tight() {
		return max(min(streamWindow, int(n.fairShare())), chunkSize)
	}
	return streamWindow
}

// lead returns how many bytes the sender is ahead of the copies, or of the spool.
func (s *stream) lead() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overflow != nil {
		return s.overflow.inMemory
	}
	return s.end - s.pace
}

// noteWindow records whether the sender's window is open.
func (s *stream) noteWindow(may bool, at int64) {
	full := s.fullAt.Load()
	switch {
	case may && full != 0:
		s.mu.Lock()
		if s.overflow == nil || s.overflow.bytes == 0 {
			s.fullAt.Store(0)
			s.lastPartAt = at
		}
		s.mu.Unlock()
	case !may && full == 0:
		s.fullAt.Store(at)
	}
}

// reopenWindow updates the sender's window. The caller holds no lock.
func (s *stream) reopenWindow() {
	s.conn.lock()
	s.conn.updateWindow(s.session)
	s.conn.release()
}

// isFarAhead reports whether reading has to pause for a stream's copies. The caller holds the lock.
func (c *conn) isFarAhead() bool {
	most := maxStreamLead
	if pressureOf(c.node.budget) == exhausted {
		most = minStreamLead
	}
	return slices.ContainsFunc(c.reassembly.streams, func(s *stream) bool { return s.lead() > most })
}
