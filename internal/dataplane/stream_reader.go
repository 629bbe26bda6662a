package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A copy of a streamed message is sent piece by piece, and may run out of bytes at any moment. Its
// reader is what the receiver's engine pulls from, by Ready and Append:
//
//	        begin            Ready finds no bytes
//	queued -------> begun  <======================> starved
//	                  |       feed, after more have come
//	                  v
//	                 done     Ready has offered the last byte
//
// In any of these states, drop can end the copy. Only a copy that has not begun can still take another
// route, since its receiver has seen nothing.

// streamReader is the position of one copy in a stream. The stream's mutex guards it. Times are the
// node's time: see now.
type streamReader struct {
	stream *stream
	owner  *Copy      // nil once the copy has ended
	queue  *sendQueue // where the copy waits or is sent
	// tap is set if the sender does not wait for the copy.
	tap bool
	// at is the offset of the next byte to send.
	at       int
	movedAt  int64  // when it last took bytes, or new bytes became available to it
	begunAt  int64  // valid if begun is set
	begun    bool   // the receiver has some of it
	starved  bool   // the copy has sent all bytes so far
	done     bool   // the copy has sent the whole message
	lagging  bool   // the copy is optional and too far behind
	limit    uint64 // the receiver's maximum message size, or 0
	tooLarge bool   // the message exceeds limit

	keepsChunks bool // the copy may have to be sent again: see stream_keepchunks.go
	quarantined bool
}

// makeReaders gives each copy a reader, before any outlet has it. The caller holds the lock.
func (s *stream) makeReaders(d *delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatched = true
	for i := range d.copies {
		s.makeReader(&d.copies[i])
	}
	s.freeChunks()
}

// makeReader lets a copy read from the first byte. The caller holds the stream's mutex.
func (s *stream) makeReader(c *Copy) {
	t := &streamReader{stream: s, owner: c, tap: !c.counts()}
	c.ensureExtras().reader = t
	s.readers = append(s.readers, t)
}

// addReader is makeReader for a copy that a failover adds. The copy that fails over has not begun,
// so the stream still has all its bytes.
func (s *stream) addReader(c *Copy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.makeReader(c)
}

// forgetReader removes the reader of a copy that was not sent, and keeps all bytes while the message
// waits for another route.
func (s *stream) forgetReader(t *streamReader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.owner = nil
	s.readers = slices.DeleteFunc(s.readers, func(x *streamReader) bool { return x == t })
	s.dispatched = false
	s.pace = 0
}

// noteExtended records that the stream, which ended at the offset before, has new bytes. The caller
// holds the stream's mutex.
func (t *streamReader) noteExtended(before int, at int64) {
	s := t.stream
	if t.at == before { // The copy had nothing to send until now, so it was not stalled.
		t.movedAt = at
	}
	if t.tap && s.end-t.at > streamWindow && t.at < s.pace {
		t.lagging = true
	}
	t.tooLarge = t.limit > 0 && uint64(s.end) > t.limit
}

// needsNotice reports whether notifyCopies has to feed the copy or drop it. The caller holds the
// stream's mutex.
func (t *streamReader) needsNotice() bool { return t.starved || t.lagging || t.tooLarge }

// Ready returns how many of the next n bytes are available, and whether more follow them.
func (t *streamReader) Ready(n int) (k int, more bool) {
	s := t.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	k = min(n, s.end-t.at)
	more = !s.whole || t.at+k < s.end
	t.starved = k == 0 && more
	t.done = !more
	return k, more
}

// Append appends the next k bytes and advances the reader.
func (t *streamReader) Append(dst []byte, k int) []byte {
	s := t.stream
	s.mu.Lock()
	dst = s.appendRange(dst, t.at, t.at+k)
	t.at += k
	t.queue.sent++
	t.movedAt = t.queue.conn.clock()
	reopen := s.freeChunks()
	s.mu.Unlock()
	if reopen {
		s.deferNotify(t.queue.conn)
	}
	return dst
}

func (t *streamReader) setQueue(q *sendQueue) {
	t.stream.mu.Lock()
	t.queue = q
	t.stream.mu.Unlock()
}

// begin notes that the copy is about to be sent from an offset. It returns false if the stream has
// failed or the copy lags.
func (t *streamReader) begin(q *sendQueue, from int) bool {
	t.stream.mu.Lock()
	defer t.stream.mu.Unlock()
	if !t.stream.isLive() || t.lagging {
		return false
	}
	t.queue = q
	t.begun = true
	t.at = from
	t.movedAt = q.conn.clock()
	t.limit = q.link.MaxMessage()
	t.begunAt = t.movedAt
	t.keepsChunks = q.peer != nil && !q.conn.claimsRouter() && !t.owner.delivery.wantsNoOutcome()
	t.quarantined = false
	return true
}

// cancelBegin undoes begin.
func (t *streamReader) cancelBegin() {
	t.stream.mu.Lock()
	t.begun = false
	t.at = 0
	t.stream.mu.Unlock()
}

// sending reports whether some of the copy is still to be sent.
func (t *streamReader) sending() bool {
	t.stream.mu.Lock()
	defer t.stream.mu.Unlock()
	return !t.done
}

// mayBegin reports whether the copy can still go to any hop.
func (t *streamReader) mayBegin() bool {
	t.stream.mu.Lock()
	defer t.stream.mu.Unlock()
	return !t.begun && !t.lagging && t.stream.isLive()
}

// remove takes the reader off the stream, and reports whether the sender's window should be reopened.
func (t *streamReader) remove() (reopen bool) {
	s := t.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	t.owner = nil
	for i, x := range s.readers {
		if x == t {
			s.readers = append(s.readers[:i], s.readers[i+1:]...)
			break
		}
	}
	return s.freeChunks()
}

// finish removes the reader of a copy that was begun, and reports whether its receiver lacks a part. The
// caller holds the queue's lock.
func (t *streamReader) finish(c *conn) (isPartial bool) {
	t.stream.mu.Lock()
	begun := t.begun
	done := t.done
	t.stream.mu.Unlock()
	if begun && t.remove() {
		t.stream.deferNotify(c)
	}
	return begun && !done
}

// feed continues sending a copy that had run out of bytes.
func (t *streamReader) feed() {
	t.stream.mu.Lock()
	q := t.queue
	t.stream.mu.Unlock()
	q.mu.Lock()
	if cp := t.copy(); cp != nil && q.link != nil && q.sending == t {
		q.link.Continue(&cp.out)
	}
	q.unlock()
}

// copy returns the reader's copy, or nil if that has ended.
func (t *streamReader) copy() *Copy {
	t.stream.mu.Lock()
	defer t.stream.mu.Unlock()
	return t.owner
}

// drop ends a copy without waiting for its receiver. It aborts a copy that has begun, and removes any
// other from its queue.
func (t *streamReader) drop(why cause.Cause) {
	t.stream.mu.Lock()
	q := t.queue
	t.stream.mu.Unlock()
	if q == nil {
		return // The copy is on its way to a queue, which will notice.
	}
	q.mu.Lock()
	t.stream.mu.Lock()
	cp := t.owner
	begun := t.begun && t.queue == q
	t.stream.mu.Unlock()
	var out []*Copy
	switch {
	case cp == nil:
	case begun:
		cp.out.Abort()
		q.forgetReleased(cp)
		state := why.Rule().State
		if state.Kind == wire.Released { // The receiver already has a part of the message.
			state = cause.Lost.Rule().State
		}
		q.finish(cp, why, state)
		q.resume()
	default:
		out = q.removeIf(nil, func(x *Copy) bool {
			if x != cp {
				return false
			}
			cp.end(why, nil)
			return true
		})
	}
	q.unlock()
	q.node.settle(out)
}
