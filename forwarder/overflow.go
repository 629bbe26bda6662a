package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/store/spool"
)

// AMQP can pace a sender within a message only by the window of its session (part 2, 2.5.6), which holds up all links of that. So where a
// session has other senders, a stream that is ahead of its copies overflows: the rest of it is taken as it comes and waits in the node's spool.
// Where that is full, or cannot be written, it waits in memory and the window closes after all.
const overflowAhead = 1 << 20 // bytes that the stream is filled to, ahead of its slowest copy

// overflow is what has come of a stream behind its end: first what is in the queue, then piece, then came. A goroutine of its own moves it
// on, so that nobody else waits for the disk.
type overflow struct {
	s    *stream
	wake chan struct{}

	// Under the mutex of the stream.
	arrived  [][]byte // each the beginning of a chunk
	inMemory int      // bytes of came and piece
	bytes    int      // of all three
	last     bool     // the message ends with them

	// Owned by run.
	queue *spool.Queue
	piece []byte // what is left of taken
	taken *chunk
}

// holdsUpOthers tells whether other links are about to wait for the stream, by how many bytes it is ahead, and its session: those of the session
// for their window, or those of the connection for its reader. Called under the lock of c.
func (s *stream) holdsUpOthers(own, ofSession, capacity int) bool {
	if s.session.Receivers() > 1 || s.deferred.Load() {
		return ofSession >= capacity*3/4 || s.l.reassembly.overflows.Load() > 0
	}
	return own > maxStreamLead && s.c.links > 1
}

// beginOverflow has the stream overflow from now on, where the spool has room. Called under the lock of c.
func (s *stream) beginOverflow() {
	n := s.c.n
	queue, err := n.spool.Open()
	if err != nil {
		s.warnOfSpool(err)
		return
	}
	if !n.start() {
		queue.Close()
		return
	}
	s.mu.Lock()
	s.overflow = &overflow{s: s, wake: make(chan struct{}, 1), queue: queue}
	s.mu.Unlock()
	s.l.reassembly.overflows.Add(1)
	go s.overflow.run()
}

// warnOfSpool logs that the spool does not take the stream, once.
func (s *stream) warnOfSpool(err error) {
	if !s.warned.Swap(true) && s.c.n.spool.Limit >= spool.FileSize && !s.deferred.Load() { // with less, no spool is wanted
		s.c.n.log.Warn("a large message holds up its sender's session: see to limits.spool and TMPDIR", "error", err)
	}
}

// add keeps a part. Called under the mutex.
func (o *overflow) add(p []byte, last bool, at int64) {
	defer o.wakeUp()
	defer o.s.countMemory()
	if o.last = last; o.s.unwanted() {
		o.s.whole = last
		return
	}
	o.inMemory += len(p)
	o.bytes += len(p)
	o.s.fullAt.CompareAndSwap(0, at)
	for len(p) > 0 {
		if n := len(o.arrived); n == 0 || len(o.arrived[n-1]) == chunkSize {
			o.arrived = append(o.arrived, chunks.Get().(*chunk)[:0])
		}
		end := &o.arrived[len(o.arrived)-1]
		k := min(len(p), chunkSize-len(*end))
		*end, p = append(*end, p[:k]...), p[k:]
	}
}

// wakeUp has run see what it can do now. A nil overflow does nothing.
func (o *overflow) wakeUp() {
	if o != nil {
		signal(o.wake)
	}
}

// run moves bytes on until the stream has them all, or nobody wants them.
func (o *overflow) run() {
	s, n := o.s, o.s.c.n
	defer n.running.Done()
	defer o.queue.Close()
	defer s.l.reassembly.overflows.Add(-1)
	buf := chunks.Get().(*chunk)
	defer chunks.Put(buf)
	for over := false; !over; {
		select {
		case <-o.wake:
		case <-n.ctx.Done():
			return
		}
		if err := o.refill(buf); err != nil {
			n.log.Error("a large message is given up: the spool cannot be read", "error", err)
			s.c.lock()
			s.giveUp()
			s.stop(false)
			s.c.release()
		}
		o.store()
		over = o.ends()
		s.notifyCopies()
		s.reopenWindow()
	}
}

// refill gives the stream what its copies need next.
func (o *overflow) refill(buf *chunk) error {
	s := o.s
	for s.runsLow() {
		p, err := o.queue.Next(buf[:])
		if err != nil {
			return err
		}
		if len(p) == 0 {
			if p = o.next(); len(p) == 0 {
				break
			}
			o.used(len(p))
		}
		s.mu.Lock()
		if o.bytes -= len(p); !s.unwanted() { // it may have ended during the read, and have no chunks
			s.extend(p, o.last && o.bytes == 0, now())
		}
		s.mu.Unlock()
	}
	return nil
}

// store moves what is in memory to the queue: so much at a time that neither the copies nor the sender wait long.
func (o *overflow) store() {
	for range overflowAhead / chunkSize {
		n, err := o.queue.Write(o.next())
		o.used(n)
		if err != nil {
			o.s.warnOfSpool(err)
		}
		if n == 0 || err != nil {
			return
		}
	}
	o.wakeUp()
}

// next gives the oldest bytes that are in memory, none where there are none. They are valid until the next call.
func (o *overflow) next() []byte {
	o.s.mu.Lock()
	defer o.s.mu.Unlock()
	if len(o.piece) == 0 && len(o.arrived) > 0 {
		if o.taken != nil {
			chunks.Put(o.taken)
		}
		o.piece, o.taken = o.arrived[0], (*chunk)(o.arrived[0][:chunkSize])
		o.arrived[0], o.arrived = nil, o.arrived[1:]
	}
	return o.piece
}

// used says that n bytes of what next gave have gone on.
func (o *overflow) used(n int) {
	o.s.mu.Lock()
	o.piece = o.piece[n:]
	o.inMemory -= n
	o.s.countMemory()
	o.s.mu.Unlock()
}

// ends tells whether nothing is left to do, and leaves the stream so.
func (o *overflow) ends() bool {
	s := o.s
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.unwanted():
		o.arrived, o.inMemory, o.bytes = nil, 0, 0
		s.whole = o.last && !s.dead
		return true
	case o.last && o.bytes == 0 && !s.whole: // the last frame was empty
		s.extend(nil, true, now())
	}
	return s.whole
}

// unwanted tells whether no copy is going to take more of the stream. Called under the mutex.
func (s *stream) unwanted() bool { return s.dead || s.dispatched && len(s.readers) == 0 }

// runsLow tells whether the copies that set the pace are near the stream's end: those that count, or where none does, all.
func (s *stream) runsLow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	least, counts := s.end, false
	for _, t := range s.readers {
		least, counts = min(least, t.at), counts || !t.tap
	}
	if counts {
		least = s.pace
	}
	return !s.dead && len(s.readers) > 0 && s.end-least < overflowAhead
}
