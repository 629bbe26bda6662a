package dataplane

import (
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A stream's bytes are shared by all its copies, which read them at different speeds. They are stored
// in pooled chunks of 64 KiB, and a chunk is freed when no copy needs it any more.
//
// For example, 5 MiB have arrived. One required copy has sent 2 MiB and another 4 MiB. The chunks
// below 2 MiB are freed, and the pace is 2 MiB. When the pace has advanced by another 512 KiB, the
// sender's window is reopened.
//
// The sender adds bytes under its connection's lock, and each copy takes them under another's. A
// goroutine holds only one such lock, so either side leaves the other's work to notifyCopies, which
// runs after the release.

type chunk [chunkSize]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// extend makes bytes available to the copies. It reports whether notifyCopies is needed. The caller
// holds s.mu.
func (s *stream) extend(p []byte, last bool, at int64) (notify bool) {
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
		t.noteExtended(before, at)
		notify = notify || t.needsNotice()
	}
	s.freeChunks()
	return notify
}

// freeChunks frees the chunks that all copies have sent, and advances the pace. It reports whether
// the sender's window should be reopened. The caller holds s.mu.
func (s *stream) freeChunks() (reopen bool) {
	defer s.countMemory()
	s.overflow.wakeUp()
	if s.isSpent() {
		for _, c := range s.chunks {
			chunks.Put(c)
		}
		s.chunks = nil
		s.first = nil
		return false
	}
	if !s.dispatched { // The copies that are still to be made need every byte.
		return false
	}
	needed := s.end
	pace := s.end
	for _, t := range s.readers {
		needed = min(needed, t.firstNeeded())
		if t.setsPace() {
			pace = min(pace, t.at)
		}
	}
	s.freeBefore(needed)
	s.freed += max(pace-s.pace, 0)
	s.pace = pace
	isWorthFlow := s.freed >= streamWindow/8 || s.isHeldBack()
	return isWorthFlow && s.mayReopen()
}

// isSpent reports whether the stream has no copies, and will get neither copies nor bytes. The caller
// holds s.mu.
func (s *stream) isSpent() bool {
	return len(s.readers) == 0 && (!s.isLive() || (s.whole && s.dispatched))
}

// mayReopen reports whether the pace has advanced for a sender that has more to send. An overflow
// reopens the window itself. The caller holds s.mu.
func (s *stream) mayReopen() bool { return s.freed > 0 && !s.whole && s.overflow == nil }

// freeBefore frees the chunks that lie wholly before an offset. The caller holds s.mu.
func (s *stream) freeBefore(offset int) {
	n := 0
	for n < len(s.chunks) && s.base+chunkSize <= offset {
		chunks.Put(s.chunks[n])
		s.base += chunkSize
		n++
	}
	if n > 0 {
		s.chunks = slices.Delete(s.chunks, 0, n)
	}
}

// appendRange appends the bytes between two offsets of the message. The caller holds s.mu.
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

// deferNotify schedules notifyCopies to run after the lock of c is released.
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

// notifyCopies does the work on other connections. It feeds waiting copies, drops the copies that
// lag or whose message was aborted, and reopens the sender's window. The caller holds no lock.
func (s *stream) notifyCopies() {
	type found struct {
		reader            *streamReader
		lagging, tooLarge bool
	}
	var few [8]found
	all := few[:0]
	s.mu.Lock()
	s.notifyDue = false
	dead := !s.isLive()
	if dead {
		s.freeChunks()
	}
	for _, t := range s.readers {
		if dead || t.needsNotice() {
			all = append(all, found{t, t.lagging, t.tooLarge})
		}
	}
	reopen := s.mayReopen()
	s.freed = 0
	s.mu.Unlock()
	for _, x := range all {
		switch {
		case dead:
			x.reader.drop(cause.Aborted)
		case x.lagging:
			x.reader.drop(cause.Busy)
		case x.tooLarge:
			x.reader.drop(cause.TooLarge)
		default:
			x.reader.feed()
		}
	}
	if reopen {
		s.reopenWindow()
	}
}
