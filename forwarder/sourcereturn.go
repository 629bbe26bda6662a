package forwarder

import (
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The link of a source whose token runs out ends through no fault, and its unsettled messages return to their queue.
// Their histories outlive the link, so that no hop gets such a message twice when the broker sends it again. If its
// copies are still at their receivers then, the message waits for their outcomes.
//
// A message is known by its whole bare message. Of two equal ones either may take the history, which is used once.

// returnedMessages has the histories of the messages that have returned. The source's lock guards it.
type returnedMessages struct {
	histories map[uint64][]*pullHistory // by digest
	waited    time.Duration             // how long the link has had credit since the last one returned
	checkedAt int64
}

// returnWait is how long a broker has credit before the messages that it has not sent again count as gone. They are at
// the head of their queue, unless another consumer has taken them.
const returnWait = time.Minute

// noteReturned keeps the history of a message whose link has ended. The caller holds the lock.
func (s *source) noteReturned(d *delivery) {
	if d.stream == nil && s.keepsReturned() {
		s.returnToBacklog(d).in = d.in
		return
	}
	x := &s.returned
	isUnderWay := len(d.copies) > 0 || d.extras().deadLetter != nil
	if !d.conn.c.Token().IsDue() || d.stream != nil || !isUnderWay && d.extras().pulled == nil || len(x.histories) >= maxOwed {
		return
	}
	if x.histories == nil {
		x.histories = map[uint64][]*pullHistory{}
	}
	history, key := d.ensureHistory(), amqp.Digest(d.Payload)
	if history.unbarHops(); isUnderWay { // An operator cannot do that while the message is in its queue.
		history.adopt(d)
	}
	x.histories[key], x.waited = append(x.histories[key], history), 0
}

// adopt records an attempt whose copies are still at their receivers when its link ends.
func (h *pullHistory) adopt(d *delivery) {
	h.orphan = d
	d.link.hasOrphans.Store(true)
}

// noteDoubt remembers a message that is accepted when its connection may be about to end. The caller holds the lock.
func (s *source) noteDoubt(d *delivery) {
	if s.peer.isRenewing && !s.isSubscription && d.stream == nil && d.in != nil && d.conn.c.Token().IsPastLastCall() {
		s.backlog.doubts.Note(d.Payload, wire.EncodedAccepted)
	}
}

// endOrphan takes the outcome of an attempt that has outlived its link. The caller holds the lock.
func (s *source) endOrphan(d *delivery, o Outcome) {
	history := d.extras().pulled
	if history == nil || history.orphan != d {
		return
	}
	if history.orphan, history.isDelivered = nil, o.Kind == wire.Accepted; !history.isDelivered {
		history.noteCopies(d)
	}
	if history.isRejected = o.Kind == wire.Rejected && d.extra.cause == cause.Rejected; history.isRejected {
		s.pauseFor(d, d.describeRejection(o))
	}
	s.n.scheduleRecheck()
}

// resumesReturned gives a message the history that it had before it returned. It reports whether the message needs no
// attempt now. The caller holds the lock.
func (s *source) resumesReturned(d *delivery) bool {
	if all := s.returned.histories; len(all) > 0 && d.stream == nil && d.extras().pulled == nil {
		key := amqp.Digest(d.Payload)
		if list := all[key]; len(list) > 0 {
			if d.ensureExtras().pulled, all[key] = list[0], list[1:]; len(list) == 1 {
				delete(all, key)
			}
		}
	}
	switch history := d.extras().pulled; {
	case history == nil && d.stream == nil && s.backlog.doubts.Take(d.Payload) != "":
		d.accept()
	case history == nil:
		return false
	case history.orphan != nil:
		s.hold(heldMessage{d: d, why: heldForRetry})
	case history.isDelivered:
		d.accept()
	case history.isRejected:
		if history.isRejected = false; s.pause == nil || s.pause.ending {
			return false
		}
		s.hold(heldMessage{d: d, why: heldRefused})
	default:
		return false
	}
	return true
}

// forgetReturned forgets the messages that the broker does not send again. The caller holds the lock.
func (s *source) forgetReturned(at int64) {
	x := &s.returned
	if s.link != nil && s.link.l.Credit() > 0 {
		x.waited += time.Duration(at - x.checkedAt)
		s.backlog.doubts.NoteCredit()
	}
	if x.checkedAt = at; x.waited > returnWait {
		x.histories = nil
	}
}
