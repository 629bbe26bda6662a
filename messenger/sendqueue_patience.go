package messenger

import (
	"cmp"
	"errors"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/patience"
)

// As at a router, the default timeout does not end the wait for a hop that works. This file gathers the
// facts for the package patience. The callers of its functions hold the lock of the send queue.

// recheckAfter is the time between two looks at the copies that wait beyond their timeout.
const recheckAfter = 500 * time.Millisecond

// hopWork is what a send queue has seen of its hop's work.
type hopWork struct {
	activeAt   time.Time     // when the hop last took or answered a copy
	longestJob time.Duration // the longest time from activeAt to an answer

	// A router without a receiver takes one copy after another, only to fail it. That is no work.
	lacksReceiver bool
}

func (w *hopWork) noteSent(now time.Time) {
	if !w.lacksReceiver {
		w.activeAt = now
	}
}

func (w *hopWork) noteAnswer(o Outcome, now time.Time) {
	reason, hasReason := errors.AsType[*Error](o.Err)
	hadReceiver := !w.lacksReceiver
	w.lacksReceiver = hasReason && reason.Condition == wire.CondNotFound
	if w.lacksReceiver {
		return
	}
	if hadReceiver {
		w.longestJob = max(w.longestJob, now.Sub(w.activeAt))
	}
	w.activeAt = now
}

// isOverdue reports whether a queued copy must stop waiting.
func (q *sendQueue) isOverdue(c *outCopy, now time.Time) bool {
	if now.Before(c.expires) {
		return false
	}
	waiting := patience.Copy{
		Timeout:       cmp.Or(c.to.timeout, q.messenger.options.DeliveryTimeout),
		HasOwnTimeout: c.to.timeout != 0,
		IsExpired:     c.encoded.isExpired(),
		IsOptional:    c.to.optional,
	}
	return !patience.MayWait(waiting, patience.Hop{
		IdleFor:    now.Sub(q.work.activeAt),
		HoldsJob:   len(q.inFlight) > 0 && q.conn != nil && !q.conn.isAtBroker && !q.work.lacksReceiver,
		LongestJob: q.work.longestJob,
	})
}

// watch makes sure that the expiry timer fires no later than at.
func (q *sendQueue) watch(at time.Time) {
	if !q.earliest.IsZero() && !at.Before(q.earliest) {
		return
	}
	q.earliest = at
	if q.timer == nil {
		q.timer = time.AfterFunc(time.Until(at), q.expire)
		return
	}
	q.timer.Reset(time.Until(at))
}

// expire fails the queued copies that are overdue or withdrawn. It runs on the queue's timer, and takes
// the lock.
func (q *sendQueue) expire() {
	if !q.messenger.start() {
		return
	}
	defer q.messenger.running.Done()
	q.mu.Lock()
	now := time.Now()
	q.earliest = time.Time{}
	q.giveUpIf((*outCopy).isWithdrawn, errWithdrawn)
	q.giveUpIf(func(c *outCopy) bool { return q.isOverdue(c, now) }, causedBy(ErrNotSent, q.why()))
	for _, c := range q.waiting.rest() {
		if now.Before(c.expires) {
			q.watch(c.expires)
		} else {
			q.watch(now.Add(recheckAfter))
		}
	}
	q.unlock()
}
