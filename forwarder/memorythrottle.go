package forwarder

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Credit counts messages, and cannot safely be revoked. When the budget runs short, a sender that
// holds too much is therefore paused by closing its session's window. Outcomes and the connection's
// other sessions are not affected. Windows are either open or closed, because some clients (rhea)
// send no part of a message unless the window fits all of it.
//
// Partial messages hold memory that only their completion frees. Once the budget is full they are
// paused too, and the node's clock lets as many of them finish as the rest of the budget allows.

// connMemory is a connection's part of the memory budget. The connection's lock guards it.
type connMemory struct {
	uncounted int64             // bytes that were charged and are not yet added to the budget
	inFlight  int64             // bytes of the messages that have no outcome yet; 0 for an inlet
	sessions  []*inboundSession // the sessions that have inbound links
	throttled bool              // the budget was tight at the last flush

	// overrunning is a session that sends although its window is closed, or nil. unreadAt is when
	// the node stopped reading the connection for that reason, or 0.
	overrunning *inboundSession
	unreadAt    int64

	// mayWait tells the reader to call AwaitRoom, and wakeReader wakes it there.
	mayWait    atomic.Bool
	wakeReader chan struct{}
}

// inboundSession is a session that has inbound links. The connection's lock guards it.
type inboundSession struct {
	engine *engine.Session
	links  int

	held         int64 // bytes of its messages that have no outcome yet
	partialBytes int64 // bytes of its partial messages, except requests to the management endpoint

	lastPartial *inboundLink // the link whose partial message grew last
	overdrawn   *inboundLink // a link that has credit for far more than its share, or nil
	pausedAt    int64        // when its window was closed, or 0
	finishBy    int64        // the deadline for finishing a partial message, or 0
}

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

// isOverdrawn reports whether the link holds much more than its share and may still send more.
func (l *inboundLink) isOverdrawn() bool {
	maySend := l.link != nil && l.rules().isTraffic && l.link.Credit() > 0
	heldBytes := int64(l.credit.inFlight) * int64(l.credit.meanSize)
	return maySend && l.credit.inFlight > 2 && heldBytes > 2*l.conn.node.fairShare()
}

// noteComplete notes that a whole message has arrived, or the first part of a stream, before it is
// charged. The caller holds the lock, and the connection is throttled.
func (l *inboundLink) noteComplete() {
	f := l.session
	f.finishBy = 0
	if f.held == 0 { // The outcome of its only message may arrive on this very connection.
		l.conn.memory.overrunning = nil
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
		f.update(level)
		c.setPaused(f, c.mustPause(f, level))
	}
	overrunHasEnded := c.memory.overrunning != nil && (c.memory.overrunning.pausedAt == 0 || level != exhausted)
	isUnreadWithoutOverrun := c.memory.overrunning == nil && c.memory.unreadAt != 0
	if overrunHasEnded || isUnreadWithoutOverrun {
		c.memory.overrunning = nil
		c.memory.unreadAt = 0
		signal(c.memory.wakeReader)
	}
}

// update clears overdrawn and finishBy if they no longer apply at this level of pressure.
func (f *inboundSession) update(level pressure) {
	if f.overdrawn != nil && (level == relaxed || !f.overdrawn.isOverdrawn()) {
		f.overdrawn = nil
	}
	if level < full {
		f.finishBy = 0
	}
}

// mustPause reports whether the session's window must close. The caller has called f.update.
func (c *conn) mustPause(f *inboundSession, level pressure) bool {
	if level < exhausted && c.reassembly.hasStream(f) {
		// The session's other messages may be queued behind the stream, which has its own window.
		return false
	}
	if f.overdrawn != nil || (level >= full && c.holdsTooMuch(f)) {
		return true
	}
	if f.partialBytes <= 0 || f.finishBy != 0 {
		return false
	}
	return level == exhausted || (level == full && f.lastPartial.wouldQueue())
}

// holdsTooMuch reports whether a session holds more than the fair share. It ignores large messages
// that are still arriving, since pausing them would free nothing.
func (c *conn) holdsTooMuch(f *inboundSession) bool {
	held := f.held
	for _, s := range c.reassembly.streams {
		if s.session == f.engine && s.delivery != nil {
			held -= int64(s.delivery.charged)
		}
	}
	return held > c.node.fairShare()
}

func (c *conn) setPaused(f *inboundSession, paused bool) {
	if paused == (f.pausedAt != 0) {
		return
	}
	f.pausedAt = 0
	if paused {
		f.pausedAt = now()
	}
	c.updateWindow(f.engine)
}

// isPaused reports whether the budget has closed a session's window.
func isPaused(s *engine.Session) bool {
	f, _ := s.Context.(*inboundSession)
	return f != nil && f.pausedAt != 0
}

// noteTransfer detects a sender that keeps sending with its window closed, or is about to, since
// the rest of a partial message is usually in the socket already. The next flush decides whether
// that matters. The reader calls it under the lock, while the connection is throttled.
func (c *conn) noteTransfer(l *inboundLink, last bool) {
	switch {
	case l.kind == managementLink:
	case l.session.pausedAt != 0 || (!last && l.reassembly.stream == nil):
		c.memory.overrunning = l.session
		c.memory.mayWait.Store(true)
	case c.memory.overrunning == l.session:
		c.memory.overrunning = nil
	}
}

// isUnreadTooLong reports whether the connection has gone unread for the delivery timeout. The
// unread input may include the outcomes that would free its memory. The connection is then read
// again, and the messages that overran the window are released.
func (c *conn) isUnreadTooLong() bool {
	return c.memory.unreadAt != 0 && now()-c.memory.unreadAt >= int64(c.node.options.DeliveryTimeout)
}

// AwaitRoom blocks the reader when closing the window has not stopped a sender that is too far
// ahead of a stream's copies, or that sends into an exhausted budget. It also blocks while too many
// of the connection's edits wait for the table.
func (c *conn) AwaitRoom(quit <-chan struct{}) {
	if c.hasPassed.Load() {
		c.passed.AwaitRoom(quit)
	}
	for c.memory.mayWait.Load() {
		c.lock()
		c.throttle()
		if c.memory.overrunning != nil && c.memory.unreadAt == 0 {
			c.memory.unreadAt = now()
		}
		isOverrunning := c.memory.overrunning != nil && !c.isUnreadTooLong()
		wait := c.transport.Engine.IsOpen() && (isOverrunning || c.isFarAhead() || c.hasTooManyEdits())
		c.memory.mayWait.Store(wait)
		if c.memory.wakeReader == nil {
			c.memory.wakeReader = make(chan struct{}, 1)
		}
		c.transport.Engine.Heard()
		c.release()
		if !wait {
			return
		}
		select {
		case <-c.memory.wakeReader:
		case <-quit:
			return
		}
	}
}

// pausedPart is a session that waits only for the memory to finish a partial message.
type pausedPart struct {
	conn    *conn
	session *inboundSession
	since   int64
	queues  bool // the message would wait behind others
}

// finishBytes is what one partial message may still need, with its buffer's slack. Beyond
// streamThreshold it becomes a stream.
const finishBytes = streamThreshold * 3 / 2

// fewFinishers is how many partial messages may be completed at once even if they take the memory
// use beyond the limit.
const fewFinishers = 4

// throttleAll throttles every connection while memory is short, and once more afterwards. Without
// it, a paused sender would not benefit from memory that others have freed. The node's clock calls
// it.
func (n *Node) throttleAll(at int64) {
	if !n.wasShort.Swap(false) && !n.budget.Tight() {
		return
	}
	var waiting []pausedPart
	var finishing, begun int64
	for _, c := range n.connections() {
		c.lock()
		c.throttle()
		for _, f := range slices.Clone(c.memory.sessions) {
			begun += f.partialBytes
			switch {
			case f.partialBytes == 0:
				f.finishBy = 0
			case f.finishBy == 0 && (f.pausedAt == 0 || f.overdrawn != nil || c.holdsTooMuch(f)):
			case f.finishBy == 0:
				waiting = append(waiting, pausedPart{c, f, f.pausedAt, f.lastPartial.wouldQueue()})
			case at >= f.finishBy:
				c.endUnfinished(f)
			default:
				finishing++
			}
		}
		signal(c.memory.wakeReader)
		c.release()
	}
	slices.SortFunc(waiting, func(a, b pausedPart) int { return cmp.Compare(a.since, b.since) })
	used := n.budget.Used()
	deadlocked := begun > used/2 // Nothing else is going to free memory.
	for _, w := range waiting {
		ceiling := n.budget.Limit()
		if w.queues { // Reserve the last of the budget for messages that can be sent at once.
			ceiling = exhaustedFrom(n.budget)
		}
		// Input that was already in the sockets may have overrun the limit.
		if !w.queues && finishing < fewFinishers {
			ceiling += ceiling / 8
		}
		if used+(finishing+1)*finishBytes > ceiling && !(deadlocked && finishing == 0) {
			continue
		}
		finishing++
		w.conn.lock()
		w.session.finishBy = at + int64(n.options.DeliveryTimeout)
		w.conn.release()
	}
}

// wouldQueue reports whether a message with the same plan as the link's last message would wait
// behind others.
func (l *inboundLink) wouldQueue() bool {
	return l.plans.last != nil && l.plans.last.hasQueue(func(t *planTarget) bool {
		return !t.optional && (t.queue.level.copies.Load() > 0 || (t.queue.Busy() > 0 && t.queue.is(health.SlowToSettle)))
	})
}

// endUnfinished detaches the links of a session that was allowed to finish a partial message and
// missed its deadline. The caller holds the lock.
func (c *conn) endUnfinished(f *inboundSession) {
	f.finishBy = 0
	c.transport.Engine.Links(func(l *engine.Link) {
		if in, ok := l.Context.(*inboundLink); ok && in.session == f && in.reassembly.parts != nil && in.rules().isTraffic {
			l.Detach(&engine.LinkError{
				Condition: wire.CondResourceLimitExceeded,
				Text:      "a message stalled while the router is low on memory",
			})
		}
	})
}
