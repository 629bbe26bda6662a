package mesh

import (
	"slices"
	"time"

	amqpwire "github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A publish may reach a subscriber that is offline, slow, or still catching up from the retention log.
// It must arrive once and in order, so it is either sent now or left to a replay (replay.go). A peer
// is reactive while it wants publishes. The first row that applies decides:
//
//	the subscriber                            a retained publish            one that is not retained
//	may not get it                            skipped                       skipped
//	has a full queue, is named and reactive   left to a replay, begun now   dropped
//	has a full queue otherwise                dropped                       dropped
//	is offline or not reactive                left in the log               skipped
//	has a replay under way                    left to that replay           sent
//	is none of these                          sent                          sent
//
// What is left in the log arrives only if a replay begins when the peer returns, and covers it.
// A replay follows only routes without a predicate. So a publish that came by another route counts as
// not retained in the second and the fifth row, and an offline subscriber never gets it.
//
// An AMQP sender of an unsettled message waits for an outcome. If the publish is sent, the
// subscriber's ack gives that outcome. If it is left in the log, it is accepted at once. If it is
// skipped in the fourth row, it is released. A dropped one goes back to the data plane with ErrBusy, and
// is released too unless its group has another route. A pattern's subscriber cannot acknowledge, so
// its copies are accepted unless they are dropped.

// offerResult says what has become of a publish that was offered to a subscription.
type offerResult uint8

const (
	offerDone       offerResult = iota // sent, left to a replay, or skipped; its copy is accepted
	offerAwaitsAck                     // sent or queued; the subscriber's ack settles its copy
	offerReleased                      // neither sent nor retained, and an AMQP sender waits
	offerDropped                       // the session has no capacity, and no replay can send it
	offerUnreadable                    // the message cannot be converted to a publish; its copy is rejected
)

// deliverPublishes offers the copies in order, and stops at the first for which the session has no
// capacity. Copies are settled only after the logs are written and the session is unlocked.
func (sub *subscription) deliverPublishes(copies []*dataplane.Copy) (taken int, err error) {
	s := sub.session
	var by *conn
	now := time.Time{}
	if !s.beginPublishes() {
		return 0, dataplane.ErrGone
	}
	done := s.done[:0]
	for _, cp := range copies {
		if src, ok := cp.Message().Source().(*source); ok {
			by = src.conn
		}
		result, problem := sub.sendCopy(cp, &now)
		if result == offerDropped {
			err = dataplane.ErrBusy
			break
		}
		taken++
		switch result {
		case offerDone:
			done = append(done, cp)
		case offerReleased:
			defer cp.Settle(dataplane.Outcome{Kind: amqpwire.Released})
		case offerUnreadable:
			defer cp.Settle(dataplane.Rejected(amqpwire.CondNotAllowed, problem))
		}
	}
	s.done = nil
	s.endPublishes()
	dataplane.SettleAll(done, accepted)
	s.mu.Lock()
	s.done = done[:0]
	s.mu.Unlock()
	s.flush(by)
	return taken, err
}

// beginPublishes locks the session. If the session has ended permanently, it returns false and
// leaves the session unlocked.
func (s *session) beginPublishes() bool {
	s.mu.Lock()
	if s.conn == nil && !s.named {
		s.mu.Unlock()
		return false
	}
	return true
}

// endPublishes writes the retention log and the ack log, and unlocks the session.
func (s *session) endPublishes() {
	s.trimScratch()
	if s.mesh.retained != nil {
		s.mesh.retained.Flush()
		s.logPosition()
	}
	s.commitLog()
	s.mu.Unlock()
}

// sendCopy opens, retains and offers one copy. problem explains offerUnreadable. The caller holds the
// session's lock.
func (sub *subscription) sendCopy(cp *dataplane.Copy, now *time.Time) (result offerResult, problem string) {
	var e envelope
	from, problem := e.openMessage(cp.Message())
	if problem != "" {
		return offerUnreadable, problem
	}
	return sub.send(cp, &e, from, sub.retainCopy(cp, &e, from), now), ""
}

// send offers a publish, unless the subscriber is a cluster member to which sendToMembers has sent it.
func (sub *subscription) send(cp *dataplane.Copy, e *envelope, from *session, stamp int64, now *time.Time) offerResult {
	if sub.session.isMember.Load() && from != nil && e.isFor(sub.name) {
		return offerDone
	}
	return sub.offer(cp, e, from, stamp, now)
}

// offer sends a publish now, leaves it to a replay, or skips it. from is the publisher, or nil for
// another protocol. cp may be nil if from is not. now caches the time for a run of publishes. The
// caller holds the session's lock.
func (sub *subscription) offer(cp *dataplane.Copy, e *envelope, from *session, stamp int64, now *time.Time) offerResult {
	s := sub.session
	e.sender = from.senderName()
	// The subscriber of a pattern gets no id, and therefore cannot acknowledge.
	senderWaits := from == nil && !cp.Message().Settled && sub.kind != toPattern
	if !sub.admits(from, e) {
		return offerDone
	}
	isFull := s.isFullFor(e, from)
	if stamp != notRetained {
		needsReplay := isFull || s.replay != nil || s.replayed.contains(stamp)
		if needsReplay && !sub.isReplayable() {
			stamp = notRetained
		}
	}
	if isFull && (stamp == notRetained || !s.switchToReplay()) {
		s.mesh.count.dropped.Add(1)
		return offerDropped
	}
	if sub.hasLostLink() || !s.shouldSendLive(stamp, senderWaits) {
		if senderWaits && stamp == notRetained {
			return offerReleased
		}
		return offerDone
	}
	s.advancePosition(stamp)
	f := wire.Frame{Type: wire.Publish}
	sub.setHeader(&f, cp, e, from, senderWaits)
	if senderWaits && f.QoS() != 0 {
		cp.Keep()
		s.sendPublish(sub, &f, e, cp, stamp, now)
		return offerAwaitsAck
	}
	s.sendPublish(sub, &f, e, nil, stamp, now)
	return offerDone
}

// isFullFor reports whether the session has no capacity for a publish. The caller holds s.mu.
func (s *session) isFullFor(e *envelope, from *session) bool {
	switch {
	case s.isQueueFull():
		return true
	case s.conn != nil && s.isBacklogged():
		return true
	case from != nil && e.flags&wire.QoSMask != 0:
		return false // A publish with QoS has waited for memory before it was accepted.
	case !s.reactive:
		return false // Nothing is queued for this session.
	}
	return s.mesh.mayOverflow(len(e.data)) && !s.fits(len(e.data))
}

// isReplayable reports whether a replay of the topic would find this subscription's route.
func (sub *subscription) isReplayable() bool {
	return slices.Contains(sub.session.replayKeys(sub.name, nil), sub.subscriptionKey)
}

// admits reports whether the subscriber may get a publish. from is nil for another protocol. The caller
// holds the session's lock.
func (sub *subscription) admits(from *session, e *envelope) bool {
	s := sub.session
	if s.isStandby() || (from != nil && sub.isReturn(from, e)) {
		return false
	}
	if from != nil && !from.mayRelayTo(s) {
		warnOfTenants(from, s, sub.name)
		return false
	}
	return !s.mesh.hasPrivateTopics.Load() || s.mesh.mayReceive(s, sub.name)
}

// isBacklogged reports whether the peer has stopped reading. The caller holds s.mu.
//
// In a run of publishes, each write answers this for the next, which saves a lock for each copy. The
// answer is used once, so an outdated one lets one message too many through.
func (s *session) isBacklogged() bool {
	if s.wroteWithinLimit {
		s.wroteWithinLimit = false
		return false
	}
	tr := s.conn.transport
	tr.Lock()
	defer tr.Unlock()
	return tr.Pending() >= s.mesh.opts.HardQueue
}

// shouldSendLive reports whether a publish is to be sent now. If not, the publish is left to a
// replay or skipped. The caller holds s.mu.
func (s *session) shouldSendLive(stamp int64, senderWaits bool) bool {
	switch {
	case !s.reactive:
		s.markSkipped(stamp)
		s.noteWithheld()
		return false
	case stamp == notRetained:
		return true
	case s.replayed.contains(stamp):
		return senderWaits // A sender that awaits the outcome prefers a duplicate to a loss.
	case s.replay != nil:
		return stamp <= s.replay.after // The replay began after this stamp, and will not send it.
	}
	return true
}
