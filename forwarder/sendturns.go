package forwarder

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// In a slow send queue the inbound links take turns, so that one link's batch does not starve the
// others. The clock reorders the queue, which keeps that work off a message's path. A link that has
// little in flight also gets credit although the queue is full, as long as the hop takes copies.

const (
	// turnsAfter is how long the oldest copy must have waited for the queue to count as slow.
	turnsAfter = 200 * time.Millisecond

	// turnCreditDivisor scales the capacity at which blocked links resume down to what a link may have
	// in flight beside a full queue: 8 small messages by default.
	turnCreditDivisor = 25

	// overloadShownFor is how long operators see that a copy has timed out behind a working hop.
	overloadShownFor = time.Minute
)

// queuePace is what the clock has seen of a hop that may be slower than its senders.
type queuePace struct {
	tookAt     int64 // the latest tick before which the hop took a copy
	timedOutAt int64 // when a required copy last timed out while the hop was taking others, or 0
}

// arrangeTurns reorders a slow queue. Call it at a tick, before observeProgress. The caller holds the lock.
func (q *sendQueue) arrangeTurns(at int64) {
	hasTaken := q.sent != q.sentAtTick
	if hasTaken {
		q.pace.tookAt = at
	}
	isSlow := q.link != nil && !q.isDrained() && q.waiting.hasOlder(at-int64(turnsAfter))
	q.level.takesTurns.Store(isSlow && hasTaken)
	if isSlow {
		q.waiting.interleave()
	}
}

// hasOlder reports whether a copy's message has arrived before a time.
func (r *ring) hasOlder(than int64) bool {
	for i := range r.count {
		if r.at(i).delivery.receivedAt < than {
			return true
		}
	}
	return false
}

// turn is a copy's place in a slow queue: by its priority, and then by how many copies of its link go
// before it.
type turn struct {
	copy            *Copy
	priority, round int
}

func (t turn) compare(other turn) int {
	return cmp.Or(cmp.Compare(other.priority, t.priority), cmp.Compare(t.round, other.round))
}

// interleave lets the links take turns. Each link keeps its order, and the copies that may not
// overtake stay behind all that were before them.
func (r *ring) interleave() {
	turns := make([]turn, r.count)
	previous := map[*inboundLink]turn{}
	last := turn{priority: math.MaxInt}
	for i := range turns {
		c := r.at(i)
		t := turn{priority: int(c.delivery.priority)}
		if before, ok := previous[c.delivery.link]; ok {
			t = turn{priority: min(t.priority, before.priority), round: before.round + 1}
		}
		if t.compare(last) > 0 {
			last = t
		} else if !c.mayOvertake() {
			t = last
		}
		t.copy = c
		turns[i] = t
		previous[c.delivery.link] = t
	}
	slices.SortStableFunc(turns, turn.compare)
	for i, t := range turns {
		r.buf[(r.first+i)&(len(r.buf)-1)] = t.copy
	}
}

// creditForTurn returns the credit of a link whose queues lack the capacity enough. It is 0 unless the
// link has little in flight, and the full queues are moving.
func (l *inboundLink) creditForTurn(p *plan, enough int) int {
	few := max(enough/turnCreditDivisor, 1) - l.credit.inFlight
	if few <= 0 {
		return 0
	}
	return min(few, p.measure(p.roots, func(t *planTarget) int {
		q := t.queue
		if q == nil || q.level.takesTurns.Load() || q.level.capacity(&q.node.options, l.credit.meanSize) >= enough {
			return unlimited
		}
		return 0
	}))
}

// noteTimeOut records a waiting copy that has timed out, if its hop was working in the second half of
// that wait. The caller holds the lock.
func (q *sendQueue) noteTimeOut(cp *Copy, at int64) {
	wasWorking := at-q.pace.tookAt < int64(cp.plannedTarget().timeout/2)
	if wasWorking && !cp.droppable && !cp.delivery.isExpired(at) {
		q.pace.timedOutAt = at
	}
}

// isOverloaded reports whether a copy has lately timed out behind a working hop. The caller holds the lock.
func (q *sendQueue) isOverloaded(at int64) bool {
	return q.pace.timedOutAt != 0 && at-q.pace.timedOutAt < int64(overloadShownFor)
}
