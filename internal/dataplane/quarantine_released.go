package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// RabbitMQ answers some bad messages with released, and then detaches the link with an error. If it
// were resent like any released copy, such a message would break the shared link at every attempt.
// A broker's release therefore takes effect only after a grace period. If the link ends before
// that, the copy goes into quarantine with the copies that were in flight.
//
// The peer's lock guards everything here.

const (
	// releaseGrace is how long after a release the end of the link is attributed to the released
	// message.
	releaseGrace = 250 * time.Millisecond

	// briefReleaseGrace replaces releaseGrace if the copy could go to another route at once. It is
	// long enough for a disposition and a detach that the broker writes one after the other.
	briefReleaseGrace = 20 * time.Millisecond
)

// releasedCopy is a copy whose release has not taken effect. It still makes its queue busy.
type releasedCopy struct {
	copy *Copy
	due  int64 // the end of its grace period
}

// holdReleased starts the grace period of a copy that its hop has released. It returns false if the
// copy could not be probed anyway.
func (q *sendQueue) holdReleased(cp *Copy) bool {
	if q.peer == nil || !q.conn.leadsToBroker() || cp.delivery.wantsNoOutcome() || !cp.hasAttemptLeft() {
		return false
	}
	if t := cp.reader(); t != nil && t.sending() {
		return false
	}
	due := q.conn.clock() + int64(releaseGrace)
	if cp.hasAlternative() {
		due = q.conn.clock() + int64(briefReleaseGrace)
	}
	q.released = append(q.released, releasedCopy{cp, due})
	q.setAlarm(due)
	return true
}

// passReleased applies the releases whose grace period has ended.
func (q *sendQueue) passReleased(at int64) {
	q.released = slices.DeleteFunc(q.released, func(r releasedCopy) bool {
		if r.due > at {
			q.setAlarm(r.due)
			return false
		}
		q.finish(r.copy, cause.Released, nil)
		return true
	})
}

// forgetReleased ends the grace period of a copy that the caller finishes.
func (q *sendQueue) forgetReleased(cp *Copy) {
	if q.peer != nil {
		q.released = slices.DeleteFunc(q.released, func(r releasedCopy) bool { return r.copy == cp })
	}
}

// takeReleased ends every grace period, because the link has ended. If a message may be the cause,
// it returns the copies that can be sent again. The other copies are released.
func (q *sendQueue) takeReleased(suspected bool) (copies []*Copy) {
	for _, r := range q.released {
		cp := r.copy
		if t := cp.reader(); !suspected || (t != nil && !q.rewind(t)) {
			q.finish(cp, cause.Released, nil)
			continue
		}
		x := cp.ensureExtras()
		if x.attempts == 0 && x.releases == 0 {
			cp.expires = cp.delivery.expiry(now(), cp.plannedTarget())
		}
		x.attempts++
		cp.ensureExtras().acquired = true
		copies = append(copies, cp)
	}
	q.released = nil
	return copies
}
