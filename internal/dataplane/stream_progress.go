package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/patience"
)

// A slow line must not look like a receiver that has stopped. Frames are a poor measure of its
// progress: a full socket takes no more until a third of its buffer is free, which may be a
// megabyte. So the bytes that TCP has carried count as progress too, where the system reports them.
//
// For example, a receiver behind a line of 20 KB/s takes no frame for 50 seconds, but its host
// acknowledges bytes at every tick, so its copy goes on. A receiver that has stopped reading
// acknowledges nothing, and its copy is aborted when its patience is over.

// outputProgress is the clock's latest observation of a connection whose output is full.
type outputProgress struct {
	observedAt int64
	acked      uint64 // the bytes that the peer's host had acknowledged
	movedAt    int64  // the latest tick at which acked had grown
}

// waitsForSocket reports whether only a full output keeps the queue from sending. The caller holds
// the lock.
func (q *sendQueue) waitsForSocket() bool {
	if q.link == nil || q.link.Obstacle() != engine.OutputFull {
		return false
	}
	return !q.link.Session().IsStalled() && (q.link.IsSending() || q.link.Credit() > 0)
}

// observeOutput updates the connection's outputProgress, once in a tick. The caller holds the lock.
func (q *sendQueue) observeOutput(at int64) {
	if !q.waitsForSocket() || q.conn.output.observedAt == at {
		return
	}
	output := &q.conn.output
	output.observedAt = at
	if acked := q.conn.transport.TCPState().Acknowledged; acked != output.acked {
		output.acked = acked
		output.movedAt = at
	}
}

// outputMovedSince reports whether the queue waits for a socket that has carried bytes at or after
// the given time. The caller holds the lock.
func (q *sendQueue) outputMovedSince(since int64) bool {
	return q.waitsForSocket() && q.conn.output.movedAt >= since
}

// observeUnsent reports whether a half-sent copy that is no stream has got further since the previous tick.
// The caller holds the lock.
func (q *sendQueue) observeUnsent(at int64) (hasMoved bool) {
	before := q.pace.unsent
	q.pace.unsent = 0
	if q.link != nil && q.sending == nil {
		q.pace.unsent = q.link.Unsent()
	}
	return q.pace.unsent != before || (before > 0 && q.outputMovedSince(at))
}

// patience returns how long a copy that has begun may make no progress. The time is shorter if
// another required copy starves because of this one. The caller holds the stream's mutex.
func (t *streamReader) patience() time.Duration {
	options := &t.stream.conn.node.options
	if t.starvesOthers() {
		return options.StalledAfter
	}
	return max(options.DeliveryTimeout, options.StalledAfter)
}

// starvesOthers reports whether another required copy waits for bytes that this one holds up. The caller
// holds the stream's mutex.
func (t *streamReader) starvesOthers() bool {
	s := t.stream
	waitsForBytes := func(other *streamReader) bool { return other != t && !other.tap && other.starved }
	holdsUpSender := t.setsPace() && !s.whole && s.isHeldBack()
	return holdsUpSender && slices.ContainsFunc(s.readers, waitsForBytes)
}

// isStalled reports whether the copy has left available bytes untaken for too long. The caller holds
// the stream's mutex.
func (t *streamReader) isStalled(at int64) bool {
	hasBytes := t.at < t.stream.end || t.stream.whole
	isUnderWay := t.begun && !t.done
	return isUnderWay && hasBytes && at-t.movedAt >= int64(t.patience())
}

// mayWait reports whether a copy that takes no bytes stays all the same: its socket keeps moving, or it
// has begun and may wait as a small one would. The caller holds no lock.
func (t *streamReader) mayWait(at int64) bool {
	t.stream.mu.Lock()
	q := t.queue
	since := at - int64(t.patience())
	starvesOthers := t.starvesOthers()
	t.stream.mu.Unlock()
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outputMovedSince(since) {
		return true
	}
	cp := t.copy()
	if cp == nil || q.sending != t {
		return false
	}
	wait := cp.describeWait(at)
	wait.HoldsUpOthers = starvesOthers
	return patience.MayWait(wait, q.describeWork(at))
}

// inputProgress is the clock's latest observation of a stream's next frame.
type inputProgress struct {
	frames   int    // stream.frames
	received uint64 // the bytes that the connection had received when that count was first seen
	steps    uint64 // how many times chunkSize has been received since
}

// observeInput counts each chunkSize of a larger frame as progress of the sender. The bytes may
// belong to other links, so no more than one frame's worth counts. The caller holds s.mu.
func (s *stream) observeInput(at int64) {
	maxSteps := uint64(s.conn.node.options.MaxFrame / chunkSize)
	if maxSteps <= 1 || s.whole {
		return
	}
	received := s.conn.transport.TCPState().Received
	if s.input.frames != s.frames {
		s.input = inputProgress{frames: s.frames, received: received}
	}
	if steps := min((received-s.input.received)/chunkSize, maxSteps); steps > s.input.steps {
		s.input.steps = steps
		s.lastPartAt = at
	}
}
