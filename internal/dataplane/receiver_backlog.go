package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The Go client gives little credit for slow jobs, so that competing programs share a source's
// messages. A sender's burst then waits in the router, where a route's timeout or a ttl may end it. So a
// receiver can ask to be told before that happens, and give more credit.

// noticeAhead is how long before a timeout the receiver is told. It allows for a few ticks of the
// clock and a round trip.
const noticeAhead = time.Second

// announceBacklog sends a flow with the number of waiting copies, if the first of them is about to
// time out and the receiver has asked for that. The caller holds the lock.
func (q *sendQueue) announceBacklog(at int64) {
	if q.waiting.count == 0 || q.link == nil {
		return
	}
	if r, ok := q.link.Context.(*receiver); !ok || !r.wantsNotice {
		return
	}
	first := q.waiting.front()
	soon := at + int64(noticeAhead)
	if q.isLate(first, soon, 0, q.describeWork(soon)) && !first.delivery.isPulled() { // A source's message only returns to its broker.
		q.link.SendFlow(&wire.Flow{Available: uint32(q.waiting.count), HasAvailable: true})
	}
}
