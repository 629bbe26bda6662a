package dataplane

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Credit counts messages, so it cannot slow a sender in the middle of one. A stream that arrives
// faster than its copies leave can be handled in three other ways, and each has a cost:
//
//	way                       function       cost
//	close the session window  updateWindow   the session's other links wait (AMQP 1.0 part 2, 2.5.6)
//	stop reading              isFarAhead     the connection's other links wait
//	put the rest on disk      beginOverflow  space in the spool
//
// For example, a client sends 1 GiB to a receiver that takes 10 MB/s. Alone in its session, it is
// kept 4 MiB ahead by the window, and the disk is not used. If the session has a second sending
// link, the message overflows once it is 3 MiB ahead, and the window stays open for that link.

// shouldOverflow reports whether slowing the stream's sender would soon hold up somebody else. lead
// is this stream's, sessionLead that of the session's streams up to and including this one, and
// limit the most that the session may be ahead. The caller holds the lock.
func (s *stream) shouldOverflow(lead, sessionLead, limit int) bool {
	if s.mustKeepWindowOpen() {
		isAboutToClose := sessionLead >= limit*3/4
		isBehindAnOverflow := s.link.reassembly.overflows.Load() > 0
		return isAboutToClose || isBehindAnOverflow
	}
	// The window may close. But bytes that were already under way can make the node stop reading.
	return lead > maxStreamLead && s.conn.links > 1
}

// mustKeepWindowOpen reports whether a closed session window would do more than slow this message.
func (s *stream) mustKeepWindowOpen() bool {
	c := s.conn
	switch {
	case s.session.Receivers() > 1:
		return true // Other links share the window.
	case s.awaitsWhole.Load():
		return true // Nothing is sent before the last frame, so the window would never reopen.
	case s.delivery != nil && s.delivery.isAcceptedReply():
		return true // Its caller may not receive before the sender has its outcome.
	case !c.claimsRouter():
		return false // The sender is no router, and simply waits.
	case c.member == nil && len(c.memory.sessions) > 1:
		return true // A router with several links aborts a message that occupies one for long.
	}
	// Any router aborts a message behind a window that stays closed, so act at half its patience.
	since := s.heldBackSince.Load()
	return since != 0 && c.clock()-since >= int64(c.node.options.StalledAfter/2)
}

// updateWindow sets a session's window by how far its streams are ahead, and makes them overflow
// where that is needed. The caller holds the lock.
func (c *conn) updateWindow(session *engine.Session) {
	const minFrameSize = 512 // AMQP 1.0 part 2, 2.7.1
	limit := c.node.streamWindow()
	hasStream := false
	sessionLead := 0
	frameSize := minFrameSize
	for _, s := range c.reassembly.streams {
		if s.session != session {
			continue
		}
		lead := s.lead()
		if s.overflow == nil && s.shouldOverflow(lead, sessionLead+lead, limit) {
			s.beginOverflow()
			lead = s.lead() // It now counts only what has not reached the disk.
		}
		if lead > minStreamLead {
			c.memory.mayWait.Store(true) // The reader will ask isFarAhead.
		}
		hasStream = true
		sessionLead += lead
		frameSize = max(frameSize, s.frame)
	}

	window := uint32(math.MaxUint32)
	if hasStream {
		window = framesFor(limit-sessionLead, frameSize)
	}
	at := c.clock()
	for _, s := range c.reassembly.streams {
		if s.session == session {
			s.noteWindow(window > 0, at)
		}
	}
	if isPaused(session) { // The memory budget has closed it, which is not the streams' doing.
		window = 0
	}
	session.SetWindow(window)
	wake.Signal(c.memory.wakeReader)
}

// framesFor converts free bytes to a window, which counts frames. Any free byte allows one frame.
func framesFor(free, frameSize int) uint32 {
	if free <= 0 {
		return 0
	}
	return uint32(max(free/frameSize, 1))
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

// hasBegunCopy reports whether a part of the message has gone to a receiver.
func (s *stream) hasBegunCopy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.readers, func(t *streamReader) bool { return t.begun })
}

// isHeldBack reports whether the rest of the message waits at the sender or in the overflow.
func (s *stream) isHeldBack() bool { return s.heldBackSince.Load() != 0 }

// noteWindow keeps heldBackSince up to date. When nothing of the message is held back any more, it
// also restarts the timeout for the next frame, since the sender could not be blamed for the pause.
func (s *stream) noteWindow(isOpen bool, at int64) {
	isHeldBack := s.isHeldBack()
	switch {
	case isOpen && isHeldBack:
		s.mu.Lock()
		if s.overflow == nil || s.overflow.bytes == 0 {
			s.heldBackSince.Store(0)
			s.lastPartAt = at
		}
		s.mu.Unlock()
	case !isOpen && !isHeldBack:
		s.heldBackSince.Store(at)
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
