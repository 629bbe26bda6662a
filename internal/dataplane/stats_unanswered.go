package dataplane

import (
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/patience"
)

// A receiver that accepts transfers and settles none produces no outcome that could be counted. The
// clock detects it, because the number of sent copies minus unsettled copies stays the same from
// tick to tick.

// answers is the clock's latest observation of a link's settlements.
type answers struct {
	settled uint64 // sendQueue.sent minus the unsettled copies
	// noneSince is the start of the period in which copies have been unsettled and settled has not
	// changed, or 0.
	noneSince int64

	seenAt   int64 // the latest tick; the clock does not visit an idle receiver
	latestAt int64 // the latest tick before which settled has changed
	longest  int64 // the longest of those periods that an answer has ended
}

// observeAnswers records at a tick how many copies are unsettled, and how many of them the node is
// about to settle itself. The caller holds the lock.
func (q *sendQueue) observeAnswers(at int64, unsettled, abandoned int) {
	x := &q.answers
	settled := q.sent - uint64(unsettled)
	hasAnswered := settled != x.settled
	if hasAnswered {
		x.latestAt = at
	}
	if hasAnswered && q.peer != nil {
		q.peer.answeredAt = at
	}
	if hasAnswered && x.noneSince != 0 {
		x.longest = max(x.longest, x.seenAt-x.noneSince)
	}
	x.seenAt = at
	x.settled = settled + uint64(abandoned)
	awaited := unsettled - abandoned
	if q.link != nil && q.link.IsSending() {
		awaited-- // A large message cannot be settled before its end.
	}
	if awaited <= 0 {
		x.noneSince = 0
	} else if hasAnswered || x.noneSince == 0 {
		x.noneSince = at
	}
}

// unansweredFor returns how long the link has had unsettled copies and settled none, or 0 if that is less
// than the delivery timeout, or a receiver may still be busy with a job. The caller holds the lock.
func (q *sendQueue) unansweredFor(at int64) time.Duration {
	if q.backlog == nil || q.link == nil || q.answers.noneSince == 0 || at-q.answers.noneSince < int64(q.node.options.DeliveryTimeout) {
		return 0
	}
	if q.mayLeadToWorkers() && at-q.answers.noneSince < patience.LongJobFactor*q.answers.longest {
		return 0
	}
	if r, ok := q.link.Context.(*receiver); ok && isReplyPattern(r.address) {
		return 0 // A caller may read its prefetched replies late.
	}
	unsettled := q.countUnsettled() // The clock does not visit a receiver that has become idle, so count again.
	if unsettled == 0 || q.sent-unsettled != q.answers.settled {
		return 0
	}
	return time.Duration(at - q.answers.noneSince)
}

// countUnsettled returns the number of copies that the link has. The caller holds the lock.
func (q *sendQueue) countUnsettled() (copies uint64) {
	q.link.Unsettled(func(d *engine.OutDelivery) {
		if _, ok := d.Context.(*Copy); ok {
			copies++
		}
	})
	return copies
}

// describeUnanswered names the link that has settled nothing for longest, if there is one. The hop is
// failing if its other links have settled nothing either. The caller holds the lock.
func (p *peer) describeUnanswered(at int64) (reason string, isFailing bool) {
	if p.member != nil { // A member reports on its own receivers and hops.
		return "", false
	}
	var longest time.Duration
	for _, q := range p.allQueues() {
		if d := q.unansweredFor(at); d > longest {
			longest = d
			reason = fmt.Sprintf("%s: it has taken copies, and settled none for %v", q.describe(), d.Round(time.Second))
		}
	}
	return reason, longest > 0 && at-p.answeredAt >= int64(p.node.options.DeliveryTimeout)
}
