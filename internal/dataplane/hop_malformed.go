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
// Artemis would reject a message on an anonymous link if its address is missing or forbidden. The node uses a
// link to that address instead (hop_artemis.go), whose refusal counts as malformed for such messages. If they
// waited, they would hold up their sender's other addresses.
//
// The peer's lock guards everything here.

// refusesAsMalformed reports whether an unused link ended because the hop finds its target
// malformed.
func (q *sendQueue) refusesAsMalformed(why quarantine.Refusal, session *engine.Session) bool {
	isFinal := why.IsMalformed()
	if q.peer.isArtemis.Load() && q.mayRefuseTarget(why) {
		for i := range q.waiting.count {
			isFinal = isFinal || q.waiting.at(i).goesByOwnAddress()
		}
	}
	return isFinal && !q.anonymous && q.isOwnEnd(session)
}

// mayRefuseTarget reports whether a refusal may concern the link's target, and not an expired token.
func (q *sendQueue) mayRefuseTarget(why quarantine.Refusal) bool {
	return why.MayRefuseLink() && !q.conn.transport.Token().HasExpired()
}

// isOwnEnd reports whether the queue's link is the cause of its own end. The end of a shared session does
// not prove that, since any of its links may be the cause.
func (q *sendQueue) isOwnEnd(session *engine.Session) bool {
	return !session.Ended() || session == q.session
}

// goesByOwnAddress reports whether the copy would take an anonymous link at a hop with a relay.
func (c *Copy) goesByOwnAddress() bool {
	_, hasTo := c.delivery.routedTo()
	return hasTo && !c.Hop().HasName && c.delivery.extras().naming.given == ""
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
		if !why.IsMalformed() && !cp.goesByOwnAddress() && !q.isForCaller.Load() {
			return false
		}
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
