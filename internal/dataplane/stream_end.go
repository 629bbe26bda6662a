package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A streamed message can fail while its sender is still sending it. Some senders look for an outcome
// only after their last frame, so they would miss an earlier one and wait for ever. The outcome is
// therefore held back, and the rest of the message is read and discarded:
//
//	            a required copy fails
//	streamLive -----------------------> streamOwesOutcome
//	    |                                      | the last frame comes, or no frame
//	    | the sender aborts, detaches          | for Options.StalledAfter
//	    | or falls silent                      v
//	    +-------------------------------> streamDead
//
// When a stream leaves streamLive, its copies that have begun are aborted, and the others are removed
// from their queues.

// streamState says whether a stream's copies may go on. The stream's mutex guards it.
type streamState uint8

const (
	streamLive        streamState = iota // the message has not failed; it may be whole
	streamOwesOutcome                    // the message has failed, and stream.verdict waits for the last frame
	streamDead                           // the message has failed or was aborted, and nothing is awaited
)

// isLive reports whether the copies may go on. The caller holds s.mu.
func (s *stream) isLive() bool { return s.state == streamLive }

// delayOutcome reports whether the outcome is held back until the last frame. Any outcome except
// accepted also stops the remaining copies. The caller holds the lock.
func (s *stream) delayOutcome(o Outcome) bool {
	if s.arrived || s.delivery == nil {
		return false
	}
	s.mu.Lock()
	hasFailed := !s.isLive()
	s.mu.Unlock()
	if hasFailed && s.verdict != nil {
		return true // The first failure stays the outcome.
	}
	s.verdict = &o
	if o.Kind != wire.Accepted || hasFailed {
		s.delivery.relieveSender() // The sender has to send the rest to get the outcome.
		s.stop(streamOwesOutcome)
		return true
	}
	s.expectNoMoreCopies()
	return true
}

// expectNoMoreCopies lets the bytes be freed although the stream may never have had copies.
func (s *stream) expectNoMoreCopies() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dispatched = true
	s.freeChunks()
}

// cancel stops the stream and detaches it from its delivery, so that it gives the sender no outcome.
// The caller holds the lock.
func (s *stream) cancel() {
	s.delivery = nil
	s.stop(streamDead)
}

// stop ends all copies and discards what still arrives. The caller holds the lock.
func (s *stream) stop(state streamState) {
	s.mu.Lock()
	s.state = state
	s.mu.Unlock()
	s.awaitsWhole.Store(false)
	s.unlist()
	s.deferNotify(s.conn)
}

// discard frees what is left of a stream whose delivery has ended. The caller holds the lock.
func (s *stream) discard() {
	if s.overflow != nil {
		s.stop(streamDead)
		return
	}
	s.expectNoMoreCopies()
}

// abort ends a stream whose sender has aborted it or is gone. Copies that have begun are aborted, and
// the others are removed. The caller holds the lock.
func (s *stream) abort() {
	d := s.delivery
	l := s.link
	l.reassembly.stream = nil
	if d == nil {
		return
	}
	s.conn.node.stats.count.aborted.Add(1)
	d.forgetSender()
	s.cancel()
	l.unhold(d)
	if d.counting == 0 && !d.answered {
		d.fail(cause.Incomplete, nil)
	}
}

// giveUp settles a message that will not be completed. The caller holds the lock.
func (s *stream) giveUp() {
	d := s.delivery
	o := s.verdict
	if d == nil || s.arrived {
		return
	}
	s.link.unhold(d)
	s.cancel()
	if o == nil || o.Kind == wire.Accepted {
		s.conn.node.stats.count.aborted.Add(1)
		d.fail(cause.Incomplete, cause.Lost.Rule().State)
	} else {
		d.settle(*o) // The message had already failed.
	}
}
