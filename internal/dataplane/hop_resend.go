package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// A copy that is in flight when its link breaks is in doubt: the hop may have it or not. It is sent
// again on the next link, ahead of the waiting copies and with a higher delivery-count.
//
// For example, a route has no retry option, and the link breaks 20 s into a timeout of 30 s. The
// copy gets 30 s anew. Later breaks do not extend that time, and the first break after it ends the
// copy with the cause InDoubt, which its sender sees as modified. With retry 0, the very first break ends
// it so. A pre-settled copy is never sent again.

// resendLater keeps a copy of a broken link for handleDetached, or ends it. The caller holds the lock.
func (q *sendQueue) resendLater(cp *Copy) {
	switch {
	case cp.delivery.Settled:
		q.finish(cp, cause.Gone, nil)
		return
	case !cp.hasAttemptLeft(), cp.extras().inDoubt && cp.expires <= now():
		cp.ensureExtras().inDoubt = true
		q.finish(cp, cause.InDoubt, nil)
		return
	}
	cp.ensureExtras().attempts++
	if !cp.extras().inDoubt { // A message that breaks its hop each time must not be sent for ever.
		cp.expires = cp.delivery.expiry(now(), cp.plannedTarget())
	}
	cp.extra.inDoubt = true
	cp.extra.acquired = true
	q.resend = append(q.resend, cp)
}

// hasAttemptLeft reports whether the route's retry option allows a copy in doubt to be sent again.
func (c *Copy) hasAttemptLeft() bool {
	retry := c.plannedTarget().retry
	return retry < 0 || int(c.extras().attempts) < retry
}

// requeue puts copies at the front of the queue, in their order. The caller holds the lock.
func (q *sendQueue) requeue(copies []*Copy) {
	for i := len(copies) - 1; i >= 0; i-- {
		cp := copies[i]
		if t := cp.reader(); t != nil {
			t.setQueue(q)
		}
		q.waiting.pushFront(cp)
		q.noteAdded(cp)
	}
}
