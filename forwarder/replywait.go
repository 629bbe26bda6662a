package forwarder

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// A JMS requester often sends its request before it attaches a consumer to its temporary queue, so the
// reply may come first. While the queue exists, a message that no consumer takes waits for one, for
// Options.RouteWait. Unlike a message that waits for a route (routewait.go), it holds up no other
// message, so it may wait on an anonymous link too.

// mustWaitAsReply reports whether a new message joins the replies that wait. One that has a consumer
// does so only until the next recheck, so that it overtakes no earlier reply.
func (l *inboundLink) mustWaitAsReply(d *delivery, p *plan) bool {
	return (!p.hasReceiver() || len(l.wait.replies) > 0 || l.wait.resumingReplies) && l.isForTemporaryQueue(d)
}

// isForTemporaryQueue reports whether a message may wait for the consumer of a temporary queue.
func (l *inboundLink) isForTemporaryQueue(d *delivery) bool {
	n := l.c.n
	return l.l != nil && (n.isTemporary(view(l.wholeAddress(d)), capTemporaryQueue) || n.isTemporary(l.target, capTemporaryQueue)) &&
		n.options.RouteWait > 0 && !d.isRoutedAsDeadLetter()
}

// waitForConsumer adds a message to the replies that wait. The caller holds the lock.
func (l *inboundLink) waitForConsumer(d *delivery) {
	d.beginWait()
	i, _ := slices.BinarySearchFunc(l.wait.replies, d.seq, func(x *delivery, seq uint64) int { return cmp.Compare(x.seq, seq) })
	l.wait.replies = slices.Insert(l.wait.replies, i, d)
	if !d.uncredited && l.credit.uncredited < maxUncredited*l.maxInFlight() {
		d.uncredited = true
		l.credit.uncredited++
		l.scheduleCredit()
	}
	if !l.wait.watched {
		l.c.n.watchLimited(l)
	}
	l.c.n.scheduleRecheck()
}

// recheckReplies forwards the replies that have a consumer now, and ends those that have waited too
// long or whose queue is gone. The clock calls it without a lock.
func (l *inboundLink) recheckReplies(at int64) {
	var b batch
	l.c.lock()
	sent := l.resumeReplies(&b, at)
	l.wait.resumingReplies = sent
	l.c.release()
	if sent {
		b.deliver(l.c.n, false)
		l.c.lock()
		l.wait.resumingReplies = false
		l.c.release()
	}
}

// resumeReplies adds the copies of waiting replies to b, and reports whether there were any. The caller
// holds the lock.
func (l *inboundLink) resumeReplies(b *batch, at int64) (sent bool) {
	if len(l.wait.replies) == 0 {
		return false
	}
	c, all := l.c, l.wait.replies
	c.at, l.wait.replies = at, nil
	generation := c.n.table.Snapshot().Generation()
	for i, d := range all {
		p := c.n.findPlan(l, &d.Message)
		if len(l.wait.replies) > 0 && l.plans.generation != generation { // A new consumer gets the earlier ones first.
			l.wait.replies = append(l.wait.replies, all[i:]...)
			c.n.scheduleRecheck()
			break
		}
		switch {
		case !c.mayUse(l, d, p):
			d.fail(cause.Unauthorized, nil)
		case !p.hasReceiver() && !d.isUnreadableFor(p) && d.extra.waitUntil > at && l.isForTemporaryQueue(d):
			l.wait.replies = append(l.wait.replies, d)
		default:
			if !p.found && p.declined == 0 {
				c.n.count.unrouted.Add(1)
			}
			sent = l.endWait(d, p, b, at) || sent
		}
	}
	return sent
}
