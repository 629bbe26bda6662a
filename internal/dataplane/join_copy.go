package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/memberwire"
)

// At the hub, a site's link is an ordinary receiver. But a copy that was sent on it may still wait at
// the site, as one may at a member. So it carries a member's annotation, may be recalled, and may come
// back with the reason why no receiver has seen it.

// mayWaitAhead reports whether a sent copy may wait for its receiver at a member or a site, which
// would give it back.
func (q *sendQueue) mayWaitAhead() bool { return q.toSite() || q.leadsToMember() }

func (c *Copy) leadsToSite() bool { return c.queue != nil && c.queue.toSite() }

// isRetriedAtSite reports whether the site offers a released copy again. Only the site knows which of
// its subscribers have accepted it.
func (c *Copy) isRetriedAtSite() bool {
	return c.leadsToSite() && !c.queue.competes && !c.plannedTarget().inPickOneGroup
}

// appendForSite appends the annotations of a copy for a site. They have one entry, whose interest
// is that of the link.
func (q *sendQueue) appendForSite(dst []byte, cp *Copy, at int64) []byte {
	t := cp.plannedTarget()
	e := memberwire.Entry{Optional: t.optional, Timeout: t.timeout, HasNodesTimeout: t.hasNodesTimeout, MayGetCompetitors: q.competes}
	if cp.isRetriedAtSite() {
		e.Retry = t.retry
	}
	var buffer [32]byte
	flags := cp.delivery.senderFlags(at)&memberwire.FlagPulled | cp.jobFlags()
	m := &cp.delivery.Message
	return append(m.appendReceivers(dst, e.Append(append(buffer[:0], flags)), nil), m.scan.MessageAnnotations.Of(m.Payload)...)
}

// endCopyAtSite ends a copy that a site has not answered when its link ends. The caller holds the lock.
func (q *sendQueue) endCopyAtSite(cp *Copy) {
	if q.link.IsLeftInOrder() { // The site has answered all that its receivers have seen.
		cp.state = copyQueued
		q.finish(cp, cause.NoReceiver, nil)
	} else {
		q.finish(cp, cause.Lost, nil)
	}
}

// isDrainedSite reports whether the queue is a site's link for a name that the hub has drained. The
// site knows nothing of that, so the hub recalls the copies that wait there.
func (q *sendQueue) isDrainedSite() bool { return q.toSite() && q.isDrained() }

// takeBackFromSite handles a copy that a site has returned unseen. If a drain has recalled it, it waits
// here in its old place, and the result is true. The caller holds the lock.
func (q *sendQueue) takeBackFromSite(cp *Copy, why cause.Cause) (isKept bool) {
	cp.state = copyQueued
	if why != cause.Withdrawn || cp.isWithdrawn() || cp.hasBetterPlace() || !cp.isWhole() || !q.isDrainedSite() {
		return false
	}
	var first []*Copy
	for q.waiting.count > 0 && compareArrivals(q.waiting.front(), cp) < 0 {
		earlier := q.waiting.pop()
		q.noteRemoved(earlier)
		first = append(first, earlier)
	}
	q.requeue(append(first, cp))
	q.publishCapacity()
	return true
}
