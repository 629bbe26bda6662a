package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/base/store/spool"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// A stream overflows when slowing its sender would hold up others: see stream.shouldOverflow. The
// rest of its message is then read as fast as it arrives, and waits on disk until the copies need it:
//
//	          add              next            store             refill
//	sender -------> arrived --------> piece ---------> queue ------------> stream.chunks
//	                (memory)        (memory)   |       (disk)        ^
//	                                           +---------------------+
//	                                          if the disk holds nothing
//
// If the spool is full or cannot be written, the bytes stay in memory. They then count as the
// stream's lead, and the session window closes after all.

// overflowAhead is how many bytes refill keeps ready ahead of the slowest copy.
const overflowAhead = 1 << 20

// overflow holds the bytes of a message beyond stream.end. Its own goroutine moves them, so that no
// other goroutine waits for the disk.
type overflow struct {
	stream *stream
	wake   chan struct{}

	// The stream's mutex guards these.
	arrived  [][]byte // the newest bytes; each element is a prefix of a chunk
	inMemory int      // the bytes in arrived and piece
	bytes    int      // the bytes in arrived, piece and queue
	last     bool     // the last frame has arrived

	// The goroutine of run owns these.
	queue *spool.Queue // the oldest bytes
	piece []byte       // the part of taken that is still to be moved
	taken *chunk       // the chunk that was last taken from arrived; next returns it to the pool
}

// beginOverflow makes the stream overflow, if the spool has space. The caller holds the lock.
func (s *stream) beginOverflow() {
	n := s.conn.node
	queue, err := n.spool.Open()
	if err != nil {
		s.noteSpoolRefusal(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &overflow{stream: s, wake: make(chan struct{}, 1), queue: queue}
	if !n.start(o.run) { // The node is stopping.
		queue.Close()
		return
	}
	s.overflow = o
	s.link.reassembly.overflows.Add(1)
}

// noteSpoolRefusal records that the spool has refused bytes of the stream, and logs that once. A
// stream that awaits its last frame gets a warning of its own, from refuseUnspooled.
func (s *stream) noteSpoolRefusal(err error) {
	isFirst := !s.spoolRefused.Swap(true)
	isSpoolOn := s.conn.node.spool.Limit >= spool.FileSize
	if isFirst && isSpoolOn && !s.awaitsWhole.Load() {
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
	o.stream.heldBackSince.CompareAndSwap(0, at)
	for len(p) > 0 {
		if n := len(o.arrived); n == 0 || len(o.arrived[n-1]) == chunkSize {
			o.arrived = append(o.arrived, chunks.Get().(*chunk)[:0])
		}
		newest := &o.arrived[len(o.arrived)-1]
		fits := min(len(p), chunkSize-len(*newest))
		*newest = append(*newest, p[:fits]...)
		p = p[fits:]
	}
}

// wakeUp wakes run. The overflow may be nil.
func (o *overflow) wakeUp() {
	if o != nil {
		wake.Signal(o.wake)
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
	for isDone := false; !isDone; {
		select {
		case <-o.wake:
		case <-n.ctx.Done():
			return
		}
		if err := o.refill(buf); err != nil {
			n.log.Error("large message aborted: failed to read the spool", "error", err)
			s.conn.lock()
			s.giveUp()
			s.stop(streamDead)
			s.conn.release()
		}
		o.store()
		isDone = o.finishIfDone()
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
		if len(p) == 0 { // The disk holds nothing, so the oldest bytes are in memory.
			p = o.next()
			if len(p) == 0 {
				break
			}
			o.consume(len(p))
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
		o.consume(n)
		if err != nil {
			o.stream.noteSpoolRefusal(err)
		}
		if n == 0 || err != nil {
			return
		}
	}
	o.wakeUp() // There may be another batch.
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

// consume removes n of the bytes that next returned.
func (o *overflow) consume(n int) {
	o.stream.mu.Lock()
	o.piece = o.piece[n:]
	o.inMemory -= n
	o.stream.countMemory()
	o.stream.mu.Unlock()
}

// finishIfDone reports whether run has nothing left to move. If so, it leaves the stream in its
// final state.
func (o *overflow) finishIfDone() bool {
	s := o.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.unwanted():
		o.arrived = nil
		o.inMemory = 0
		o.bytes = 0
		s.whole = o.last && s.isLive()
		return true
	case o.last && o.bytes == 0 && !s.whole: // The last frame was empty.
		s.extend(nil, true, now())
	}
	return s.whole
}

// unwanted reports whether no copy will read more of the stream. The caller holds s.mu.
func (s *stream) unwanted() bool { return !s.isLive() || (s.dispatched && len(s.readers) == 0) }

// runsLow reports whether the slowest copy has fewer than overflowAhead bytes left to send before
// it reaches stream.end. Optional copies are considered only if there are no required copies.
func (s *stream) runsLow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isLive() || len(s.readers) == 0 {
		return false
	}
	slowest := s.end
	for _, reader := range s.readers {
		if !reader.tap {
			return s.end-s.pace < overflowAhead // pace is the offset of the slowest required copy.
		}
		slowest = min(slowest, reader.at)
	}
	return s.end-slowest < overflowAhead
}
