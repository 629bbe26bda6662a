package mesh

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// A session must know which retained publishes it has been sent, without a list of them all. Its
// position is the newest stamp that it was sent. That is not enough, because publishers run side by
// side, and a publish is stamped before it is delivered:
//
//	bob's publish is stamped 101, and carol's 102
//	102 reaches alice, so her position is 102
//	alice disconnects, and then 101 reaches her session
//
// The session records 101 as skipped, and her next replay sends it. If a replay has already read
// 101 from the log, the late copy must not be sent again: replayedStamps knows that. session.mu guards
// all of this state.

// replayedStamps is the set of stamps that the session's finished replays have read.
type replayedStamps struct {
	upTo int64 // the stamp at which the last replay ended
	// unread lists the stamps below upTo that no replay has read. An entry is needed only while its
	// publishes are in flight.
	unread []stampRange
}

type stampRange struct{ after, upTo int64 }

func (x *replayedStamps) contains(stamp int64) bool {
	if stamp > x.upTo {
		return false
	}
	return !slices.ContainsFunc(x.unread, func(r stampRange) bool { return r.after < stamp && stamp <= r.upTo })
}

// noteStart records that a replay starts after a position. All publishes up to the stamp delivered
// have reached their subscribers. Those between it and the position may still be in flight, and the
// replay does not read them.
func (x *replayedStamps) noteStart(position, delivered int64) {
	x.unread = slices.DeleteFunc(x.unread, func(r stampRange) bool { return r.upTo <= delivered })
	if after := max(delivered, x.upTo); after < position {
		x.unread = append(x.unread, stampRange{after, position})
	}
}

func (s *session) advancePosition(stamp int64) { s.position = max(s.position, stamp) }

// maxSkipped bounds the missed stamps below a position, which were in flight at a disconnection.
const maxSkipped = 1 << 12

// markSkipped records that the session missed a publish whose stamp is not above its position, so
// that a replay still sends it. The caller holds s.mu.
func (s *session) markSkipped(stamp int64) {
	switch {
	case !s.named || stamp == notRetained:
		return // No replay can send it.
	case stamp > s.position:
		return // A replay sends it in any case.
	case s.replayed.contains(stamp) || slices.Contains(s.skipped, stamp):
		return
	case len(s.skipped) == maxSkipped:
		s.position = min(s.position, stamp-1) // Duplicates are better than a loss.
		return
	}
	s.skipped = append(s.skipped, stamp)
	s.logRecord(recordSkipped, appendStamp(nil, stamp))
}

// rewindIfDead lets a replay send what was written to a dead connection, which the session is about
// to lose. If the send queue has held publishes back, the position stays, because a replay would
// repeat them. The caller holds s.mu.
func (s *session) rewindIfDead() {
	v := s.verdict()
	if s.conn == nil || v.State != silence.Dead {
		return
	}
	socket.DiscardOnClose(s.conn.socket.NetConn())
	if len(s.out.waiting) == 0 && !s.isNative() {
		s.position = min(s.position, v.Since.UnixNano())
	}
}

// logPosition adds the position to the ack log if it has changed. The caller holds s.mu.
func (s *session) logPosition() {
	if s.position != s.loggedPosition {
		s.loggedPosition = s.position
		var scratch [8]byte
		s.logRecord(recordPosition, appendStamp(scratch[:0], s.position))
	}
}
