package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// streamReader is the place of one copy in a stream. Its mutex is the stream's.
type streamReader struct {
	s        *stream
	cp       *Copy      // nil: it is over
	queue    *sendQueue // where it is queued, or sent
	tap      bool
	at       int
	movedAt  int64  // Unix nanoseconds: when it last took something, or there came to be something to take
	begunAt  int64  // Unix nanoseconds, where begun
	begun    bool   // some of it is with the peer
	starved  bool   // it has all that has come
	done     bool   // it has all
	lagging  bool   // it lags too far
	limit    uint64 // bytes that its receiver takes; 0 no limit
	tooLarge bool   // there are more than that

	retains     bool // the copy may have to be sent again: see retain.go
	quarantined bool
}

// makeReaders gives each copy its place. Called under the lock of c, before an outlet has any.
func (s *stream) makeReaders(d *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers, s.dispatched = nil, true
	for i := range d.copies {
		c := &d.copies[i]
		t := &streamReader{s: s, cp: c, tap: c.tap}
		c.ensureExtras().reader = t
		s.readers = append(s.readers, t)
	}
	s.freeChunks()
}

// forgetTails: no copy was sent, and the message waits for other rows.
func (s *stream) forgetReaders() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.readers {
		t.cp = nil
	}
	s.readers, s.dispatched, s.pace = nil, false, 0
}

// Ready tells what there is for the copy.
func (t *streamReader) Ready(n int) (k int, more bool) {
	s := t.s
	s.mu.Lock()
	defer s.mu.Unlock()
	k = min(n, s.end-t.at)
	more = !s.whole || t.at+k < s.end
	t.starved, t.done = k == 0 && more, !more
	return k, more
}

// Append gives the next k bytes.
func (t *streamReader) Append(dst []byte, k int) []byte {
	s := t.s
	s.mu.Lock()
	dst = s.appendRange(dst, t.at, t.at+k)
	t.at += k
	t.queue.sent++
	t.movedAt = t.queue.c.clock()
	reopen := s.freeChunks()
	s.mu.Unlock()
	if reopen {
		s.deferNotify(t.queue.c)
	}
	return dst
}

// setQueue notes where the copy waits.
func (t *streamReader) setQueue(q *sendQueue) {
	t.s.mu.Lock()
	t.queue = q
	t.s.mu.Unlock()
}

// begin notes that the copy is going to be sent, from a place in the message; false: there is no message any more.
func (t *streamReader) begin(q *sendQueue, from int) bool {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.s.dead || t.lagging {
		return false
	}
	t.queue, t.begun, t.at, t.movedAt, t.limit = q, true, from, q.c.clock(), q.l.MaxMessage()
	t.begunAt = t.movedAt
	t.retains, t.quarantined = q.peer != nil && q.c.peerID == "" && !t.cp.in.wantsNoOutcome(), false
	return true
}

// cancelBegin takes begin back.
func (t *streamReader) cancelBegin() {
	t.s.mu.Lock()
	t.begun, t.at = false, 0
	t.s.mu.Unlock()
}

// sending tells whether some of the copy is still to be sent.
func (t *streamReader) sending() bool {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return !t.done
}

// mayBegin tells whether the copy can still go to some hop: none has any of it, and there is a message.
func (t *streamReader) mayBegin() bool {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return !t.begun && !t.lagging && !t.s.dead
}

// isStalled tells whether the copy has something to take and takes nothing. Called under the mutex.
func (t *streamReader) isStalled(at int64) bool {
	return t.begun && !t.done && (t.at < t.s.end || t.s.whole) && at-t.movedAt >= int64(t.s.c.n.options.StalledAfter)
}

// remove takes the copy's place away, and says whether the sender can go on by it.
func (t *streamReader) remove() (reopen bool) {
	s := t.s
	s.mu.Lock()
	defer s.mu.Unlock()
	t.cp = nil
	for i, x := range s.readers {
		if x == t {
			s.readers = append(s.readers[:i], s.readers[i+1:]...)
			break
		}
	}
	return s.freeChunks()
}

// finish ends the place of a copy that was begun, and gives its outcome: who has not got all of it has not accepted it. Called under the lock
// of its line.
func (t *streamReader) finish(c *conn, o Outcome) Outcome {
	t.s.mu.Lock()
	begun, done := t.begun, t.done
	t.s.mu.Unlock()
	if !begun {
		return o
	}
	if !done && o.Kind == wire.Accepted {
		o = modifiedFailed()
	}
	if t.remove() {
		t.s.deferNotify(c)
	}
	return o
}

// feed goes on with a copy that had all that had come.
func (t *streamReader) feed() {
	t.s.mu.Lock()
	q := t.queue
	t.s.mu.Unlock()
	q.mu.Lock()
	if cp := t.copy(); cp != nil && q.l != nil && q.sending == t {
		q.l.Continue(&cp.out)
	}
	q.unlock()
}

// copy is the tail's copy, nil where it is over.
func (t *streamReader) copy() *Copy {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	return t.cp
}

// drop ends a copy whose hop may not have had its say: what has begun is aborted, what has not is taken out of the line.
func (t *streamReader) drop(why endReason, o Outcome) {
	t.s.mu.Lock()
	q := t.queue
	t.s.mu.Unlock()
	if q == nil {
		return // on its way to a line, which will see
	}
	q.mu.Lock()
	t.s.mu.Lock()
	cp, begun := t.cp, t.begun && t.queue == q
	t.s.mu.Unlock()
	var out []*Copy
	switch {
	case cp == nil:
	case begun:
		cp.out.Abort()
		cp.reason = why
		q.finish(cp, o)
		q.resume()
	default:
		out = q.removeIf(nil, func(x *Copy) bool {
			if x != cp {
				return false
			}
			cp.reason, cp.outcome = why, Outcome{Kind: wire.Released}
			return true
		})
	}
	q.unlock()
	q.n.settle(out)
}
