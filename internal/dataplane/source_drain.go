package dataplane

import (
	"cmp"
	"time"
)

// A client that polls sends a drain, and concludes that the queue is empty if the drain ends with
// credit left. A source pulls only a few messages ahead, so the rest are still at the broker at that
// moment. The drain is therefore held open while the source fetches them.

// drainWait is how long a drain waits for a source to fetch its messages.
const drainWait = 100 * time.Millisecond

// awaitPulled keeps a receiver's drain open for drainWait, if a source pulls for it. The caller holds the lock.
func (q *sendQueue) awaitPulled() {
	if !q.isPulledFor.Load() || q.backlog == nil {
		return
	}
	at := q.conn.clock()
	q.drainUntil = cmp.Or(q.drainUntil, at+int64(drainWait))
	if q.link.Draining() && q.link.Credit() > 0 && at < q.drainUntil {
		q.setAlarm(q.drainUntil)
	} else {
		q.drainUntil = 0
	}
	q.link.HoldDrain(q.drainUntil != 0)
}
