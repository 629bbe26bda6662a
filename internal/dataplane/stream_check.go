package dataplane

import (
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A stream ties a sender to all its receivers, so one that stops holds up the rest. The node's clock
// therefore checks each stream at every tick:
//
//	who                                        after            what happens
//	a copy that has begun takes no bytes       its patience     the copy is aborted
//	a required copy has not begun, while       StalledAfter     the copy is removed from its queue
//	  another has and the sender is held back
//	the sender sends no frame, and the stream  DeliveryTimeout  the message fails, even if the memory
//	  does not hold it back                                     budget has paused its session
//	the sender of a failed message is silent   StalledAfter     it gets the outcome now
//
// stream_progress.go has a copy's patience, and tells a slow line or a busy receiver from one that has stopped.

// streamFindings is what a check has found under the stream's mutex. Acting on it takes the locks of
// connections, which must not be taken under that mutex.
type streamFindings struct {
	isLive           bool
	stalled          []*streamReader // all copies, if the stream is not live
	isWindowClosed   bool            // the sender is held back, and there is no overflow
	isSenderSilent   bool
	isOutcomeOverdue bool
	isOver           bool // the stream needs no more checks
}

// check drops stalled copies, and gives up a message whose sender has gone silent. It reports whether
// the stream needs no more checks. The node's clock calls it without a lock.
func (s *stream) check(at int64) (isOver bool) {
	found := s.inspect(at)
	for _, t := range found.stalled {
		if !found.isLive {
			t.drop(cause.Aborted)
		} else if !t.mayWait(at) {
			t.drop(cause.Stalled)
		}
	}
	if found.isWindowClosed {
		s.reopenWindow() // The spool may have space now.
	}
	if s.awaitsWhole.Load() && s.spoolRefused.Load() {
		s.conn.lock()
		s.refuseUnspooled()
		s.conn.release()
	}
	if found.isSenderSilent || found.isOutcomeOverdue {
		s.conn.lock()
		if found.isOutcomeOverdue && isPaused(s.session) { // The memory budget keeps it from sending the rest.
			s.resetSilence()
		} else {
			s.giveUp()
		}
		s.conn.release()
	}
	return found.isOver
}

// inspect does the part of check that needs the stream's mutex.
func (s *stream) inspect(at int64) (found streamFindings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.freeChunks() // The budget may have become full, or the spool may have space again.
	s.observeInput(at)

	heldBackSince := s.heldBackSince.Load()
	found.isLive = s.isLive()
	found.stalled = s.stalledReaders(at, heldBackSince)
	options := &s.conn.node.options
	silence := time.Duration(at - s.lastPartAt)
	switch {
	case s.state == streamOwesOutcome:
		found.isOutcomeOverdue = silence >= options.StalledAfter
	case s.state == streamLive && !s.whole:
		isHeldBack := heldBackSince != 0
		// A message that is awaited whole counts as held back while it fills the spool.
		isFreeToSend := !isHeldBack || s.awaitsWhole.Load()
		found.isSenderSilent = isFreeToSend && silence >= options.DeliveryTimeout
		found.isWindowClosed = isHeldBack && s.overflow == nil
	}

	found.isOver = s.isSpent() && s.state != streamOwesOutcome
	s.forgotten = found.isOver
	s.countMemory()
	return found
}

// stalledReaders returns the copies that are to be dropped. The caller holds s.mu.
func (s *stream) stalledReaders(at, heldBackSince int64) (stalled []*streamReader) {
	longAgo := at - int64(s.conn.node.options.StalledAfter)
	beganLongAgo := func(t *streamReader) bool { return t.begun && t.begunAt <= longAgo }
	othersWait := heldBackSince != 0 && heldBackSince <= longAgo && slices.ContainsFunc(s.readers, beganLongAgo)
	for _, t := range s.readers {
		holdsUpOthers := othersWait && !t.begun && !t.tap
		if !s.isLive() || t.isStalled(at) || holdsUpOthers {
			stalled = append(stalled, t)
		}
	}
	return stalled
}

// resetSilence restarts the timeout for the next frame.
func (s *stream) resetSilence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastPartAt = now()
}

// addStream makes the clock check a stream.
func (n *Node) addStream(s *stream) {
	n.mu.Lock()
	n.streams[s] = struct{}{}
	n.mu.Unlock()
}

// checkStreams checks all streams, and forgets those that are over.
func (n *Node) checkStreams(at int64) {
	n.mu.Lock()
	streams := slices.Collect(maps.Keys(n.streams))
	n.mu.Unlock()
	for _, s := range streams {
		if s.check(at) {
			n.mu.Lock()
			delete(n.streams, s)
			n.mu.Unlock()
		}
	}
}
