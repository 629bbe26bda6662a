package forwarder

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A message of more than streamFrom bytes cuts through (DESIGN §5, streaming): it is looked up by what has come of it, and each copy is sent
// as far as it has come. Message.Payload is its first part, kept to the end; what follows is kept until the slowest copy has it.
//
// Its sender may be ahead of the slowest copy that counts by streamRoom: the window of its session is narrowed to that. Where it is further
// ahead in spite of it (what was on its way when it was told), its connection is not read for a while. An optional copy that lags by more
// is aborted, and so is any that takes nothing for Options.StalledAfter. overflow.go keeps the window open for the session's other links.
const (
	streamThreshold = 1 << 20
	streamWindow    = 4 << 20                             // of all streams of a session
	maxStreamLead   = 24 << 20                            // of one: what the buffers of two sockets hold comes in any case
	minStreamLead   = streamThreshold + streamThreshold/4 // the same in an exhausted budget: a little more than its first part

	// maxWhole bounds what has to be held whole: requests to the door, and what routing looks at of any message.
	maxWhole = 16 << 20

	chunkSize = 64 << 10
)

// stream is a message that is still coming in, or has copies that are still going out.
type stream struct {
	// Set at construction, never changed.
	c       *conn
	l       *inboundLink
	session *engine.Session

	// Under the lock of c.
	d       *delivery // nil: it was answered
	frame   int       // bytes of the largest frame so far
	verdict *Outcome  // the outcome, told when all of it has come
	arrived bool      // whole, for who holds that lock

	fullAt   atomic.Int64 // Unix nanoseconds: since then the rest waits for room, at the sender or in overflow; 0 it does not
	deferred atomic.Bool  // it is not sent on until all of it has arrived: see whole.go
	warned   atomic.Bool  // the spool has refused some of it

	overflow *overflow // nil: none; set once, under both the lock of c and mu

	mu          sync.Mutex // a leaf; guards what follows
	first       []byte     // Message.Payload
	chunks      []*chunk
	base        int // where chunks[0] begins in the message
	end         int // as far as it has come
	pace        int // as far as all copies that count are
	readers     []*streamReader
	dispatched  bool // the copies are made: what all of them have is let go
	whole       bool
	dead        bool  // taken back, or with an outcome other than accepted before it was whole
	outcomeOwed bool  // it is dead, and the sender is told when it has sent the rest, or stops
	lastPartAt  int64 // Unix nanoseconds: when the last of it came
	freed       int   // bytes that the pace has gone on since the sender was told of room
	charged     int   // bytes that the budget counts for chunks and overflow
	forgotten   bool  // the node's clock has let go of it
	notifyDue   bool  // attend is going to be called
}

type chunk [chunkSize]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// startStream makes a stream of the message whose parts the link has, where they are large and complete enough. Called under the lock.
func (c *conn) startStream(l *inboundLink, in *engine.InDelivery) bool {
	if l.kind == managementLink || len(l.reassembly.parts) <= streamThreshold {
		return false
	}
	var scan wire.Sections
	err, _ := wire.ScanMessage(l.reassembly.parts, &scan).(*wire.DecodeError)
	if in.Format == 0 && (err == nil || err.Short) && !scan.PropertiesComplete {
		return false
	}
	first := l.reassembly.parts
	if c.n.budget.Tight() { // half of its buffer is empty
		first = slices.Clone(first)
		putBig(l.reassembly.parts)
	}
	s := &stream{c: c, l: l, session: l.l.Session(), first: first, base: len(first), end: len(first), frame: l.reassembly.frame, lastPartAt: c.clock()}
	l.setParts(nil)
	l.reassembly.stream = s
	c.reassembly.streams = append(c.reassembly.streams, s)
	c.n.addStream(s)
	c.n.count.streamed.Add(1)
	c.handleMessage(l, in, first, true, s)
	c.updateWindow(s.session)
	return true
}

// handlePart adds what came of the stream. Called under the lock of c.
func (s *stream) handlePart(in *engine.InDelivery, payload []byte, last bool) {
	if last {
		s.l.reassembly.stream = nil
	}
	d := s.d
	if d == nil {
		return // its copies are over: the rest is thrown away
	}
	attend := s.add(payload, last, s.c.clock())
	if last {
		s.arrived = true
		s.unlist()
		if in.Settled && !d.Settled {
			d.in = nil
			d.handleSenderSettled()
		}
	} else {
		s.c.updateWindow(s.session)
	}
	if attend {
		s.deferNotify(s.c)
	}
	if last && s.verdict != nil {
		d.settle(*s.verdict)
	} else if last && s.deferred.Swap(false) {
		s.c.forwardPending()
		s.c.forward(s.l, d)
	}
}

// add keeps a part, and says whether a copy waits for it, or lags too far.
func (s *stream) add(p []byte, last bool, at int64) (attend bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastPartAt = at
	if s.outcomeOwed {
		s.outcomeOwed = !last
		return false // nobody gets it
	}
	if s.overflow != nil {
		s.overflow.add(p, last, at)
		return false
	}
	return s.extend(p, last, at)
}

// extend is add for what copies may take at once. Called under the mutex.
func (s *stream) extend(p []byte, last bool, at int64) (attend bool) {
	before := s.end
	for len(p) > 0 {
		n := s.end - s.base
		if n == len(s.chunks)*chunkSize {
			s.chunks = append(s.chunks, chunks.Get().(*chunk))
		}
		k := copy(s.chunks[n/chunkSize][n%chunkSize:], p)
		p = p[k:]
		s.end += k
	}
	s.whole = last
	for _, t := range s.readers {
		if t.at == before {
			t.movedAt = at
		}
		t.lagging = t.lagging || t.tap && s.end-t.at > streamWindow && t.at < s.pace
		t.tooLarge = t.limit > 0 && uint64(s.end) > t.limit
		attend = attend || t.starved || t.lagging || t.tooLarge
	}
	s.freeChunks()
	return attend
}

// freeChunks lets go of what all copies have, and says whether the sender can go on by it. Called under the mutex.
func (s *stream) freeChunks() (reopen bool) {
	defer s.countMemory()
	s.overflow.wakeUp()
	if len(s.readers) == 0 && (s.dead || s.whole && s.dispatched) {
		for _, c := range s.chunks {
			chunks.Put(c)
		}
		s.chunks, s.first = nil, nil
		return false
	}
	if !s.dispatched {
		return false
	}
	least, pace := s.end, s.end
	for _, t := range s.readers {
		least = min(least, t.firstNeeded())
		if t.setsPace() {
			pace = min(pace, t.at)
		}
	}
	n := 0
	for n < len(s.chunks) && s.base+chunkSize <= least {
		chunks.Put(s.chunks[n])
		s.base += chunkSize
		n++
	}
	if n > 0 {
		m := copy(s.chunks, s.chunks[n:])
		clear(s.chunks[m:])
		s.chunks = s.chunks[:m]
	}
	s.freed += max(pace-s.pace, 0)
	s.pace = pace
	return !s.whole && s.overflow == nil && s.freed > 0 && (s.freed >= streamWindow/8 || s.fullAt.Load() != 0)
}

// unlist takes the stream off the list of those that come in. Called under the lock of c.
func (s *stream) unlist() {
	for i, x := range s.c.reassembly.streams {
		if x == s {
			s.c.reassembly.streams = append(s.c.reassembly.streams[:i], s.c.reassembly.streams[i+1:]...)
			s.c.updateWindow(s.session)
			return
		}
	}
}

// deferNotify has attend called once the lock of c is released.
func (s *stream) deferNotify(c *conn) {
	s.mu.Lock()
	due := s.notifyDue
	s.notifyDue = true
	s.mu.Unlock()
	if !due {
		w := c.deferred()
		w.streams = append(w.streams, s)
	}
}

// notifyCopies does what concerns other connections: copies that wait get what has come, those that lag or have lost their message are ended,
// and the sender may go on. Called without a lock.
func (s *stream) notifyCopies() {
	type found struct {
		t          *streamReader
		cut, large bool
	}
	var few [8]found
	all := few[:0]
	s.mu.Lock()
	s.notifyDue = false
	dead := s.dead
	if dead {
		s.freeChunks()
	}
	for _, t := range s.readers {
		if dead || t.lagging || t.starved || t.tooLarge {
			all = append(all, found{t, t.lagging, t.tooLarge})
		}
	}
	tell := s.freed > 0 && !s.whole && s.overflow == nil // an overflow tells of room itself
	s.freed = 0
	s.mu.Unlock()
	for _, x := range all {
		switch {
		case dead:
			x.t.drop(endedAborted, modifiedFailed())
		case x.cut:
			x.t.drop(endedBusy, modifiedFailed())
		case x.large:
			x.t.drop(endedByReceiver, tooLarge())
		default:
			x.t.feed()
		}
	}
	if tell {
		s.reopenWindow()
	}
}

// appendRange appends the bytes between two offsets of the message. Called under the mutex.
func (s *stream) appendRange(dst []byte, from, to int) []byte {
	if from < len(s.first) {
		dst = append(dst, s.first[from:min(to, len(s.first))]...)
		from = len(s.first)
	}
	for from < to {
		i := from - s.base
		n := min(to-from, chunkSize-i%chunkSize)
		dst = append(dst, s.chunks[i/chunkSize][i%chunkSize:][:n]...)
		from += n
	}
	return dst
}

// delayOutcome tells whether the sender is to wait for its outcome, which is until all of the message has come: there are senders that look for an
// outcome only from then on, and wait for ever for one that came before. Any other outcome than accepted ends the stream: who still gets it, gets no
// more. Called under the lock of c.
func (s *stream) delayOutcome(o Outcome) bool {
	if s.arrived || s.d == nil {
		return false
	}
	dead := s.isDead()
	if dead && s.verdict != nil {
		return true // what ended it is the outcome
	}
	s.verdict = &o
	if o.Kind != wire.Accepted || dead {
		s.d.relieveSender() // who has to send the rest to hear the outcome
		s.stop(true)
		return true
	}
	s.mu.Lock()
	s.dispatched = true // also where there are no copies
	s.freeChunks()
	s.mu.Unlock()
	return true
}

func (s *stream) isDead() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dead
}

// die: nothing more of it goes out, and its sender is told nothing more by it. Called under the lock of c.
func (s *stream) cancel() {
	s.d = nil
	s.stop(false)
}

// stop: nothing more of it goes out, and what still comes is thrown away. Called under the lock of c.
func (s *stream) stop(owed bool) {
	s.mu.Lock()
	s.dead, s.outcomeOwed = true, owed
	s.mu.Unlock()
	s.deferred.Store(false)
	s.unlist()
	s.deferNotify(s.c)
}

// discard frees what is left of a stream whose message is over. Called under the lock of c.
func (s *stream) discard() {
	if s.overflow != nil {
		s.stop(false)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatched = true // also where it never had copies
	s.freeChunks()
}

// abort: the sender took the message back, or is gone. Copies that have begun are aborted, the others vanish. Called under the lock of c.
func (s *stream) abort() {
	d, l := s.d, s.l
	l.reassembly.stream = nil
	if d == nil {
		return
	}
	s.c.n.count.aborted.Add(1)
	d.in = nil
	s.cancel()
	l.wait.remove(d)
	if d.counting == 0 && !d.answered {
		d.fail(failIncomplete, Outcome{Kind: wire.Released})
	}
}

// check ends copies that take nothing, and a message of which nothing comes. over says that there is nothing left to look after.
// Called by the node's clock, without a lock.
func (s *stream) check(at int64) (over bool) {
	var stalled []*streamReader
	s.mu.Lock()
	s.freeChunks() // the budget may have become tight, or the spool may have space again
	waitedFor := false
	for _, t := range s.readers {
		waitedFor = waitedFor || t.begun && at-t.begunAt >= int64(s.c.n.options.StalledAfter)
	}
	full := s.fullAt.Load()
	waitedFor = waitedFor && full != 0 && at-full >= int64(s.c.n.options.StalledAfter) // the others hold these up
	for _, t := range s.readers {
		if s.dead || t.isStalled(at) || waitedFor && !t.begun && !t.tap {
			stalled = append(stalled, t)
		}
	}
	dead := s.dead
	over = (dead || s.whole && s.dispatched) && !s.outcomeOwed && len(s.readers) == 0
	s.forgotten = over
	s.countMemory()
	silent := !dead && !s.whole && (full == 0 || s.deferred.Load()) && at-s.lastPartAt >= int64(s.c.n.options.DeliveryTimeout)
	shut := !dead && !s.whole && full != 0 && s.overflow == nil
	late := s.outcomeOwed && at-s.lastPartAt >= int64(s.c.n.options.StalledAfter)
	s.mu.Unlock()
	for _, t := range stalled {
		if dead {
			t.drop(endedAborted, modifiedFailed())
		} else {
			t.drop(endedStalled, modifiedFailed())
		}
	}
	if shut {
		s.reopenWindow() // it may find room in the spool now
	}
	if s.deferred.Load() && s.warned.Load() {
		s.c.lock()
		s.refuseUnspooled()
		s.c.release()
	}
	if silent || late {
		s.c.lock()
		if late && isPaused(s.session) { // the sender cannot send the rest
			s.resetSilence()
		} else {
			s.giveUp()
		}
		s.c.release()
	}
	return over
}

// resetSilence restarts the time in which more of the message has to come.
func (s *stream) resetSilence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastPartAt = now()
}

// giveUp tells the sender of a message that does not go on. Called under the lock of c.
func (s *stream) giveUp() {
	d, o := s.d, s.verdict
	if d == nil || s.arrived {
		return
	}
	s.l.wait.remove(d)
	s.cancel()
	if o == nil || o.Kind == wire.Accepted {
		s.c.n.count.aborted.Add(1)
		d.fail(failIncomplete, modifiedFailed())
	} else {
		d.settle(*o) // It has failed before.
	}
}

func (n *Node) addStream(s *stream) {
	n.mu.Lock()
	n.streams[s] = struct{}{}
	n.mu.Unlock()
}

// checkStreams looks at the streams at a tick of the node's clock.
func (n *Node) checkStreams(at int64) {
	n.mu.Lock()
	streams := make([]*stream, 0, len(n.streams))
	for s := range n.streams {
		streams = append(streams, s)
	}
	n.mu.Unlock()
	for _, s := range streams {
		if s.check(at) {
			n.mu.Lock()
			delete(n.streams, s)
			n.mu.Unlock()
		}
	}
}
