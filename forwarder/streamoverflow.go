package forwarder

import (
	"math"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
)

// Within a message, AMQP can pace a sender only by the session window (AMQP 1.0 part 2, 2.5.6),
// which holds up all links of the session. If the session has other senders, a streamed message
// that arrives faster than its copies are sent therefore overflows. The rest of the message is read
// as it arrives, and waits on disk in the node's spool. If the spool is full or cannot be written,
// the rest waits in memory, and the session window is closed anyway.
const overflowAhead = 1 << 20 // the bytes that refill keeps ready ahead of the slowest copy

// overflow holds the bytes beyond stream.end, in this order: queue, piece, arrived. Its own
// goroutine moves them, so that no other goroutine waits for the disk.
type overflow struct {
	stream *stream
	wake   chan struct{}

	// The stream's mutex guards these.
	arrived  [][]byte // each is a prefix of a chunk
	inMemory int      // the bytes in arrived and piece
	bytes    int      // the bytes in arrived, piece and queue
	last     bool     // the last frame has arrived

	// The goroutine of run owns these.
	queue *spool.Queue
	piece []byte // the unused part of taken
	taken *chunk
}

// holdsUpOthers reports whether other links are about to wait for the stream. own is the number of
// bytes by which the stream's sender is ahead of its copies (see lead), and ofSession is the sum of
// that number for the session's streams. Links of the same session would wait for the session
// window, and other links of the connection would wait for the reader. A router that sends to us on
// several links would abort the message rather than let it occupy one of those links. Any router
// would abort it behind a window that stays closed, however steadily our copies move. The caller
// holds the lock of c.
func (s *stream) holdsUpOthers(own, ofSession, capacity int) bool {
	fromBusyRouter := s.conn.peerID != "" && s.conn.member == nil && len(s.conn.memory.sessions) > 1
	full := s.fullAt.Load()
	stallsRouter := s.conn.peerID != "" && full != 0 && s.conn.clock()-full >= int64(s.conn.node.options.StalledAfter/2)
	routerMayAbort := fromBusyRouter || stallsRouter
	if s.session.Receivers() > 1 || routerMayAbort || s.deferred.Load() {
		return ofSession >= capacity*3/4 || s.link.reassembly.overflows.Load() > 0
	}
	return own > maxStreamLead && s.conn.links > 1
}

// beginOverflow makes the stream overflow, if the spool has space. The caller holds the lock of c.
func (s *stream) beginOverflow() {
	n := s.conn.node
	queue, err := n.spool.Open()
	if err != nil {
		s.warnOfSpool(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := (&overflow{stream: s, wake: make(chan struct{}, 1), queue: queue}); n.start(o.run) {
		s.overflow = o
		s.link.reassembly.overflows.Add(1)
	} else {
		queue.Close()
	}
}

// warnOfSpool logs once that the spool refuses the stream.
func (s *stream) warnOfSpool(err error) {
	if !s.warned.Swap(true) && s.conn.node.spool.Limit >= spool.FileSize && !s.deferred.Load() { // A smaller limit turns the spool off.
		s.conn.node.log.Warn("a large message blocks its sender's session: check limits.spool and TMPDIR", "error", err)
	}
}

// add stores the payload of one transfer frame. The caller holds the stream's mutex.
func (o *overflow) add(p []byte, last bool, at int64) {
	defer o.wakeUp()
	defer o.stream.countMemory()
	o.last = last
	if o.stream.unwanted() {
		o.stream.whole = last
		return
	}
	o.inMemory += len(p)
	o.bytes += len(p)
	o.stream.fullAt.CompareAndSwap(0, at)
	for len(p) > 0 {
		if n := len(o.arrived); n == 0 || len(o.arrived[n-1]) == chunkSize {
			o.arrived = append(o.arrived, chunks.Get().(*chunk)[:0])
		}
		end := &o.arrived[len(o.arrived)-1]
		k := min(len(p), chunkSize-len(*end))
		*end, p = append(*end, p[:k]...), p[k:]
	}
}

// wakeUp wakes run. The overflow may be nil.
func (o *overflow) wakeUp() {
	if o != nil {
		signal(o.wake)
	}
}

// run moves bytes until the stream has them all, or no copy wants them.
func (o *overflow) run() {
	s := o.stream
	n := o.stream.conn.node
	defer o.queue.Close()
	defer s.link.reassembly.overflows.Add(-1)
	buf := chunks.Get().(*chunk)
	defer chunks.Put(buf)
	for over := false; !over; {
		select {
		case <-o.wake:
		case <-n.ctx.Done():
			return
		}
		if err := o.refill(buf); err != nil {
			n.log.Error("large message aborted: failed to read the spool", "error", err)
			s.conn.lock()
			s.giveUp()
			s.stop(false)
			s.conn.release()
		}
		o.store()
		over = o.ends()
		s.notifyCopies()
		s.reopenWindow()
	}
}

// refill gives the stream the bytes that its copies need next.
func (o *overflow) refill(buf *chunk) error {
	s := o.stream
	for s.runsLow() {
		p, err := o.queue.Next(buf[:])
		if err != nil {
			return err
		}
		if len(p) == 0 {
			p = o.next()
			if len(p) == 0 {
				break
			}
			o.used(len(p))
		}
		s.mu.Lock()
		o.bytes -= len(p)
		if !s.unwanted() { // The stream may have ended during the read.
			s.extend(p, o.last && o.bytes == 0, now())
		}
		s.mu.Unlock()
	}
	return nil
}

// store moves bytes from memory to the spool, in batches small enough that neither the copies nor
// the sender wait long.
func (o *overflow) store() {
	for range overflowAhead / chunkSize {
		n, err := o.queue.Write(o.next())
		o.used(n)
		if err != nil {
			o.stream.warnOfSpool(err)
		}
		if n == 0 || err != nil {
			return
		}
	}
	o.wakeUp()
}

// next returns the oldest bytes in memory, if any. They are valid until the next call.
func (o *overflow) next() []byte {
	o.stream.mu.Lock()
	defer o.stream.mu.Unlock()
	if len(o.piece) == 0 && len(o.arrived) > 0 {
		if o.taken != nil {
			chunks.Put(o.taken)
		}
		o.piece = o.arrived[0]
		o.taken = (*chunk)(o.arrived[0][:chunkSize])
		o.arrived[0], o.arrived = nil, o.arrived[1:]
	}
	return o.piece
}

// used consumes n of the bytes that next returned.
func (o *overflow) used(n int) {
	o.stream.mu.Lock()
	o.piece = o.piece[n:]
	o.inMemory -= n
	o.stream.countMemory()
	o.stream.mu.Unlock()
}

// ends reports whether run is done, and if so leaves the stream in its final state.
func (o *overflow) ends() bool {
	s := o.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.unwanted():
		o.arrived = nil
		o.inMemory = 0
		o.bytes = 0
		s.whole = o.last && !s.dead
		return true
	case o.last && o.bytes == 0 && !s.whole: // The last frame was empty.
		s.extend(nil, true, now())
	}
	return s.whole
}

// unwanted reports whether no copy will read more of the stream. The caller holds s.mu.
func (s *stream) unwanted() bool { return s.dead || (s.dispatched && len(s.readers) == 0) }

// runsLow reports whether the slowest copy has fewer than overflowAhead bytes left to send before
// it reaches stream.end. Optional copies are considered only if there are no required copies.
func (s *stream) runsLow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	least := s.end
	counts := false
	for _, t := range s.readers {
		least = min(least, t.at)
		counts = counts || !t.tap
	}
	if counts {
		least = s.pace
	}
	return !s.dead && len(s.readers) > 0 && s.end-least < overflowAhead
}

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
