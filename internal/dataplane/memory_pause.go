package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// Credit counts messages, and cannot safely be revoked. When the budget runs short, a sender that
// takes more than its credit was meant for is therefore paused by closing its session's window. Outcomes
// and the connection's other sessions are not affected. The budget never narrows a window but closes it,
// because some clients (rhea) send no part of a message unless the window fits all of it.
//
// For example, a link got credit for 1000 small messages, and now sends messages of 500 KB. The budget
// becomes tight, and the fair share is 4 MiB. With more than 8 MiB in flight and credit left, the link
// is overdrawn, and its session is paused. Outcomes bring it back under that mark, and the next flush
// or tick opens the window again.

// inboundSession is a session that has inbound links. The connection's lock guards it.
type inboundSession struct {
	engine *engine.Session
	links  int

	held         int64 // bytes of its messages that have no outcome yet
	partialBytes int64 // bytes of its partial messages, except requests to the management endpoint

	lastPartial *inboundLink // the link whose partial message grew last
	overdrawn   *inboundLink // a link that has credit for far more than its share, or nil
	pausedAt    int64        // when its window was closed, or 0
	finishBy    int64        // when its turn to finish a partial message ends, or 0: see memory_partial.go

	progress pauseProgress
}

// isPaused reports whether the budget has closed the session's window.
func (f *inboundSession) isPaused() bool { return f.pausedAt != 0 }

// joinSession adds the link to its session. The caller holds the lock.
func (l *inboundLink) joinSession() {
	s := l.link.Session()
	f, _ := s.Context.(*inboundSession)
	if f == nil {
		f = &inboundSession{engine: s}
		s.Context = f
	}
	f.links++
	if f.links == 1 {
		l.conn.memory.sessions = append(l.conn.memory.sessions, f)
	}
	l.session = f
}

// leaveSession undoes joinSession. The link's remaining messages still count against the session.
func (l *inboundLink) leaveSession() {
	c := l.conn
	f := l.session
	f.links--
	if f.links == 0 {
		c.memory.sessions = slices.DeleteFunc(c.memory.sessions, func(x *inboundSession) bool { return x == f })
		c.setPaused(f, false)
	}
}

// countHeld returns how many of the link's messages count against its sender's memory.
func (l *inboundLink) countHeld() int { return l.credit.inFlight - l.credit.replies }

// isOverdrawn reports whether the link holds much more than its share, and may send more on credit that was
// meant for far smaller messages. Other credit is within the budget: see memoryShare.
func (l *inboundLink) isOverdrawn() bool {
	maySend := l.link != nil && l.rules().isTraffic && l.link.Credit() > 0 && !l.isStuck()
	hasOutgrown := l.credit.meanSize > 2*l.credit.grantedFor
	held := l.countHeld()
	return maySend && hasOutgrown && held > 2 && int64(held)*int64(l.credit.meanSize) > 2*l.conn.node.fairShare()
}

// noteComplete notes that a whole message has arrived, or the first part of a stream, before it is
// charged. The caller holds the lock, and the connection is throttled.
func (l *inboundLink) noteComplete() {
	f := l.session
	f.finishBy = 0
	if f.held == 0 { // The outcome of its only message may arrive on this very connection.
		l.conn.memory.excuseOverrun()
	}
	if l.isOverdrawn() {
		f.overdrawn = l
	}
}

// throttle opens and closes the windows of the connection's sessions before a flush. The caller holds
// the lock.
func (c *conn) throttle() {
	level := pressureOf(c.node.budget)
	if level == relaxed && !c.memory.throttled {
		return
	}
	c.memory.throttled = level != relaxed
	if c.memory.throttled && !c.node.wasShort.Load() {
		c.node.wasShort.Store(true)
	}
	for _, f := range c.memory.sessions {
		c.endPauseIfFutile(f)
		f.update(level)
		c.setPaused(f, c.mustPause(f, level))
	}
	if c.memory.endOverrunIfOver(level) {
		wake.Signal(c.memory.wakeReader)
	}
}

// update clears overdrawn and ends the turn, if they no longer apply at this level of pressure.
func (f *inboundSession) update(level pressure) {
	if f.overdrawn != nil && (level == relaxed || !f.overdrawn.isOverdrawn()) {
		f.overdrawn = nil
	}
	if level == relaxed {
		f.progress = pauseProgress{}
	}
	if level < full {
		f.finishBy = 0
	}
}

// mustPause reports whether the session's window must close. The caller has called f.update.
func (c *conn) mustPause(f *inboundSession, level pressure) bool {
	switch {
	case level < exhausted && c.reassembly.hasStream(f):
		return false // The session's other messages may be queued behind the stream, which has its own window.
	case c.node.budget.Used() < c.node.budget.Limit() && c.reassembly.hasStreamUnderWay(f):
		return false // They are queued behind it, so only its end will free memory.
	case f.overdrawn != nil:
		return true // Its credit would let it take far more.
	case level >= full && c.holdsTooMuch(f):
		return true // Outcomes will free what it holds.
	case f.partialBytes <= 0 || f.hasTurn():
		return false // It has no partial message, or the memory to finish it.
	case level == full:
		return f.lastPartial.wouldQueue() // Finishing such a message would free nothing soon.
	}
	return level == exhausted
}

// holdsTooMuch reports whether a session holds more than the fair share. It ignores large messages
// that are still arriving and the messages of stuck links, since a pause would free neither.
func (c *conn) holdsTooMuch(f *inboundSession) bool {
	held := f.held - f.progress.stuckBytes
	for _, s := range c.reassembly.streams {
		if s.session == f.engine && s.delivery != nil {
			held -= int64(s.delivery.charged)
		}
	}
	return held > c.node.fairShare()
}

// setPaused closes or opens a session's window. The caller holds the lock.
func (c *conn) setPaused(f *inboundSession, paused bool) {
	if paused == f.isPaused() {
		return
	}
	f.pausedAt = 0
	if paused {
		f.pausedAt = now()
	}
	c.updateWindow(f.engine)
}

// isPaused is inboundSession.isPaused for any session of the engine.
func isPaused(s *engine.Session) bool {
	f, _ := s.Context.(*inboundSession)
	return f != nil && f.isPaused()
}
