package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
)

// A missing queue may be declared later, and a permission may be granted, so copies wait for a
// refused link. A target that the hop cannot parse will never work, so its copies do not wait. The
// hop's answer is remembered for reattachAfter, and only a new copy makes the node ask again.
//
// The peer's lock guards everything here.

// refusesAsMalformed reports whether an unused link ended because the hop finds its target
// malformed. The end of a shared session does not prove that, since any of its links may be the
// cause.
func (q *sendQueue) refusesAsMalformed(why quarantine.Refusal, session *engine.Session) bool {
	return why.IsMalformed() && !q.anonymous && (!session.Ended() || session == q.session)
}

// isMalformed reports whether the hop's latest answer is that the target is malformed.
func (q *sendQueue) isMalformed() bool {
	return q.attachment.problem == malformedTarget && q.link == nil && q.refused.Load()
}

// endMalformed ends the waiting copies of a malformed target and appends them to over. They are
// rejected with the hop's error, unless another route of their group can take them.
func (q *sendQueue) endMalformed(over []*Copy) []*Copy {
	if !q.isMalformed() {
		return over
	}
	why := q.attachment.refusal
	return q.removeIf(over, func(cp *Copy) bool {
		cp.end(cause.Returned, nil)
		if !cp.hasAlternative() {
			cp.end(cause.Rejected, cause.Rejection(why.Condition, why.Text))
		}
		return true
	})
}

// retryRefused reattaches a link that was refused. No new copy will trigger that, since the hop
// counts as down. For a malformed target it only clears the refusal, because senders can invent any
// number of such targets.
func (q *sendQueue) retryRefused(at int64) {
	if !q.isMalformed() || q.Busy() > 0 {
		q.attach()
	} else if at >= q.attachment.retryAt {
		q.refused.Store(false)
	}
}
