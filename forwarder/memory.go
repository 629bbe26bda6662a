package forwarder

import (
	"cmp"
	"math/bits"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
)

// The node counts the memory of its messages in the router's budget, and stays within it in three
// steps:
//
// 1. Credit. A link gets credit for its share of the budget, judged by the size of its messages.
// 2. Closing the session window, for senders that got credit earlier.
// 3. Not reading, for senders that ignore a closed window.
//
// Copies that no sender's credit covers are bounded by the hard limit instead.

// pressure is how much of the budget is used.
type pressure uint8

const (
	relaxed pressure = iota
	tight            // half is used
	full             // three quarters are used
	// exhausted begins at 13/16. The rest is reserved for input that is already in the sockets, and
	// for finishing partial messages.
	exhausted
)

func exhaustedFrom(b *memory.Budget) int64 { return b.Limit() / 16 * 13 }

func pressureOf(b *memory.Budget) pressure {
	switch {
	case !b.Tight():
		return relaxed
	case !b.Full():
		return tight
	case b.Used() < exhaustedFrom(b):
		return full
	}
	return exhausted
}

// A fair share is at most 1/largestShare and at least 1/smallestShare of the budget.
const (
	largestShare  = 256
	smallestShare = 4096
)

// fairShare returns the bytes that one sender may hold under pressure. It falls from the largest
// share to the smallest as use grows from 4/8 to 5/8 of the budget. The senders that hold the most
// are therefore slowed first, and the others always have some share.
func (n *Node) fairShare() int64 {
	limit := n.budget.Limit()
	share := (limit/8*5 - n.budget.Used()) / (largestShare / 8)
	return max(min(share, limit/largestShare), limit/smallestShare)
}

// linkShare returns the bytes that a link may have in flight: its part of what is free before the
// budget is tight, and at least the fair share.
func (n *Node) linkShare() int64 {
	links := n.stats.count.by.links[linkSender].Load() + n.stats.count.by.links[linkAnonymous].Load()
	return max((n.budget.Limit()/2-n.budget.Used())/max(links, 1), n.fairShare())
}

// These are the sizes in bytes of a message's bookkeeping, besides its payload.
const (
	deliveryBytes = int64(unsafe.Sizeof(delivery{}))
	copyBytes     = int64(unsafe.Sizeof(Copy{}))
)

// bufferBytes returns the size of the payload's buffer, or the size it will have once the payload
// is copied.
func (m *Message) bufferBytes() int64 {
	switch n := len(m.Payload); {
	case m.owned:
		return int64(cap(m.Payload))
	case n > maxKeptBuffer:
		return 1 << bits.Len(uint(n-1))
	default:
		return int64(n)
	}
}

// charge counts more memory of the message until it is recycled. Until it is answered, that memory
// also counts against its sender. The caller holds the lock of d.conn.
func (d *delivery) charge(bytes int64) {
	d.charged += int32(bytes)
	d.conn.memory.uncounted += bytes
	if l := d.link; l != nil && l.session != nil && !d.relieved { // Inlets keep no such count.
		d.conn.memory.inFlight += bytes
		l.session.held += bytes
	}
}

// relieveSender stops counting the message against its connection and session. The caller holds the
// lock of d.conn.
func (d *delivery) relieveSender() {
	if l := d.link; l != nil && l.session != nil && !d.relieved {
		d.conn.memory.inFlight -= int64(d.charged)
		l.session.held -= int64(d.charged)
		d.relieved = true
	}
}

// countMemory adds to the budget what the connection has charged since the last call. The caller
// holds the lock.
func (c *conn) countMemory() {
	if c.memory.uncounted != 0 {
		c.node.account.Add(c.memory.uncounted)
		c.memory.uncounted = 0
	}
}

// countMemory updates the budget with what the stream holds beyond its first part. The caller holds
// s.mu.
func (s *stream) countMemory() {
	bytes := len(s.chunks) * chunkSize
	if s.overflow != nil {
		bytes += s.overflow.inMemory
	}
	if s.forgotten {
		bytes = 0
	}
	s.conn.node.account.Add(int64(bytes - s.charged))
	s.charged = bytes
}

// The hard limit has one rule: it bounds the copies at a hop that no sender's credit covers. These
// are optional copies, pre-settled copies that come from an inlet or whose message also goes to
// faster hops, and copies whose sender has detached. All other copies wait, since credit holds
// their senders back.
//
// The rule is applied to a copy when it arrives. It is applied again at each tick, because senders
// detach and the limit can fall. Sent copies and queued copies are limited separately.

// hardLimit returns the hop's hard limit. Under memory pressure the limit is a share of the memory
// budget. A hop that does not keep up gets Node.fairShare, and any other hop gets at most
// 1/largestShare of the budget.
func (q *sendQueue) hardLimit() health.Allowance {
	n := q.node
	limit := health.Allowance{Copies: n.options.HardQueue, Bytes: n.options.HardQueueBytes}
	switch level := pressureOf(n.budget); {
	case level >= tight && q.isLagging():
		limit.Bytes = min(limit.Bytes, int(n.fairShare()))
	case level >= full:
		limit.Bytes = min(limit.Bytes, int(n.budget.Limit()/largestShare))
	}
	return limit
}

// isLagging reports whether the queue's receiver does not keep up.
func (q *sendQueue) isLagging() bool { return q.link == nil || !q.state().KeepsUp() }

// peerQueues is the limit for all queues of a peer together, as a multiple of the hard limit.
const peerQueues = 4

// isFull reports whether the hop is at its hard limit. Senders can open many queues to one peer, so
// a queue that is not known to keep up also counts the copies in the peer's other queues. The
// caller holds the lock.
func (q *sendQueue) isFull() bool {
	copies := q.waiting.count + len(q.delayed)
	bytes := q.bytes
	if p := q.peer; p != nil {
		if q.anonymous && q.isLagging() && copies > 0 {
			copies += p.inShards - int(q.published)
			bytes += p.inShardsBytes - int(q.level.bytes.Load())
		}
		if q.isLagging() || q.sent == 0 {
			copies = max(copies, p.queued/peerQueues)
			bytes = max(bytes, p.queuedBytes/peerQueues)
		}
	}
	limit := q.hardLimit()
	return copies >= limit.Copies || bytes >= limit.Bytes
}

// admits reports whether the queue accepts a copy. A copy that credit covers is queued even at the
// hard limit, because on another route of its group it would arrive after later messages.
func (q *sendQueue) admits(cp *Copy) bool {
	exceedsShare := q.shares != nil && cp.extras().due == 0 && cp.isOverShare(q.shares)
	if exceedsShare || (q.behind && cp.isOrdered()) {
		return false
	}
	return !q.isFull() || !cp.droppable
}

// senderIsGone reports whether the message's link is detached. Any holder of a copy may call it.
func (d *delivery) senderIsGone() bool { return d.link != nil && d.link.gone.Load() }

// isUncovered reports whether no sender's credit covers the copy, and the copy may be dropped
// without notifying its hop.
func (c *Copy) isUncovered() bool {
	return (c.droppable || c.delivery.senderIsGone()) && !c.mayNotMiss()
}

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
