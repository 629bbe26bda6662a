package dataplane

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/patience"
)

// In a slow send queue the senders take turns, so that one sender's batch does not starve the others.
// A sender is a client's session, whose order JMS promises, a source, or any other inbound link. The
// clock reorders the queue, which keeps that work off a message's path:
//
//	as they came:  a1 a2 a3 a4 b1 b2
//	in turns:      a1 b1 a2 b2 a3 a4
//
// A link that has little in flight also gets credit although the queue is full, as long as the hop
// takes copies.

const (
	// turnsAfter is how long the oldest copy must have waited for the queue to count as slow.
	turnsAfter = 200 * time.Millisecond

	// turnCreditDivisor scales the capacity at which blocked links resume down to what a link may have
	// in flight beside a full queue: 8 small messages by default.
	turnCreditDivisor = 25

	// overloadShownFor is how long operators see that a copy has waited beyond its timeout.
	overloadShownFor = time.Minute
)

// queuePace is what the clock has seen of a hop that may be slower than its senders.
type queuePace struct {
	tookAt       int64 // the latest tick before which the hop took a copy, or a part of one
	unsent       int   // the rest of the copy that the link was sending at the latest tick, in bytes
	overloadedAt int64 // when a required copy last waited beyond its timeout while the hop took others, or 0
	hungAt       int64 // when one last did so while the hop did nothing, or 0
	unroutedAt   int64 // when the next router last had no route or no working hop for the link's target, or 0
	failedAt     int64 // when a required copy last timed out, or 0
	drainedAt    int64 // when a receiver's present drain began, or 0
}

// arrangeTurns reorders a slow queue. Call it at a tick, before observeProgress. The caller holds the lock.
func (q *sendQueue) arrangeTurns(at int64) {
	hasTaken := q.sent != q.sentAtTick
	if hasTakenPart := q.observeUnsent(at); hasTaken || hasTakenPart {
		q.pace.tookAt = at
	}
	isSlow := q.link != nil && !q.isDrained() && q.waiting.hasOlder(at-int64(turnsAfter))
	q.takesTurns.Store(isSlow && hasTaken)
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

// turn is a copy's place in a slow queue: by its priority, and then by how many copies of its sender go
// before it.
type turn struct {
	copy            *Copy
	priority, round int
}

func (t turn) compare(other turn) int {
	return cmp.Or(cmp.Compare(other.priority, t.priority), cmp.Compare(t.round, other.round))
}

// turnTaker identifies a sender. At most one of its fields is set.
type turnTaker struct {
	session *engine.Session
	source  *source // its copies for a tap may outlast its link, as when a token is renewed
	link    *inboundLink
}

func turnTakerOf(c *Copy) turnTaker {
	l := c.delivery.link
	if s := l.source(); s != nil {
		return turnTaker{source: s}
	}
	if l != nil && l.clientSession != nil {
		return turnTaker{session: l.clientSession}
	}
	return turnTaker{link: l}
}

// interleave lets the senders take turns. Each sender keeps the order that pushByPriority has given it,
// and the copies that may not overtake stay behind all that were before them. A copy from the hub may be
// of a sender at this site too, so it suspends the turns.
func (r *ring) interleave() {
	turns := make([]turn, r.count)
	previous := map[turnTaker]turn{}
	last := turn{priority: math.MaxInt}
	for i := range turns {
		c := r.at(i)
		if l := c.delivery.link; l != nil && l.isFromHub() {
			return
		}
		t := turn{priority: int(c.delivery.priority)}
		if before, ok := previous[turnTakerOf(c)]; ok {
			t = turn{priority: min(t.priority, before.priority), round: before.round + 1}
		}
		if t.compare(last) > 0 {
			last = t
		} else if !c.mayOvertake() {
			t = last
		}
		t.copy = c
		turns[i] = t
		previous[turnTakerOf(c)] = t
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
	return p.measure(p.roots, few, func(t *planTarget) int {
		q := t.queue
		if q == nil || q.takesTurns.Load() || q.level.capacity(&q.node.options, l.credit.meanSize) >= enough {
			return unlimited
		}
		return 0
	})
}

// noteDue records a copy whose timeout has passed, if its hop was working in the second half of that time.
// A hop that has hung first gets a timeout to catch up. A source's jobs are meant to wait. The caller holds the lock.
func (q *sendQueue) noteDue(cp *Copy, at int64, work patience.Hop) {
	timeout := cp.plannedTarget().timeout
	if work.IdleFor >= max(timeout, patience.LongJobFactor*work.LongestJob) {
		q.pace.hungAt = at
	}
	isWorking := work.IdleFor < timeout/2 && at-q.pace.hungAt >= int64(timeout)
	if isWorking && cp.isWanted(at) && !cp.isJob() && !q.is(health.HandedBack) {
		q.pace.overloadedAt = at
	}
}

// noteTimeOut records a copy that has timed out. The caller holds the lock.
func (q *sendQueue) noteTimeOut(cp *Copy, at int64) {
	if cp.isWanted(at) && cp.keeper() != keptByStore {
		q.pace.failedAt = at
	}
}

// isWanted reports whether the copy is required, and its message is still wanted.
func (c *Copy) isWanted(at int64) bool {
	return !c.droppable && !c.isWithdrawn() && !c.delivery.isExpired(at)
}

// isOverloaded reports whether a copy has lately waited beyond its timeout for a working hop. The caller holds
// the lock.
func (q *sendQueue) isOverloaded(at int64) bool {
	return q.pace.overloadedAt != 0 && at-q.pace.overloadedAt < int64(overloadShownFor)
}
