package forwarder

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// In a slow send queue the senders take turns, so that one sender's batch does not starve the others.
// A sender is a client's session, whose order JMS promises, a source, or any other inbound link. The
// clock reorders the queue, which keeps that work off a message's path:
//
//	as they came:  a1 a2 a3 a4 b1 b2
//	in turns:      a1 b1 a2 b2 a3 a4
//
// a4 now waits for b1 and b2 too. That time does not count towards the node's delivery timeout, so
// a copy times out only by the time that the hop spends on earlier ones.
//
// A link that has little in flight also gets credit although the queue is full, as long as the hop
// takes copies.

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
	failedAt   int64 // when one last timed out at all, or 0

	isReordered bool   // several senders took turns at the latest tick
	taken       []rank // the copies that have left the reordered queue since that tick
}

// rank is the place that a copy would have if nobody took turns.
type rank struct {
	priority   int
	receivedAt int64
}

func rankOf(c *Copy) rank { return rank{int(c.delivery.priority), c.delivery.receivedAt} }

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(other.priority, r.priority), cmp.Compare(r.receivedAt, other.receivedAt))
}

// noteTaken records a waiting copy that has been offered to the hop. The caller holds the lock.
func (p *queuePace) noteTaken(r rank) {
	if p.isReordered {
		p.taken = append(p.taken, r)
	}
}

// arrangeTurns reorders a slow queue. Call it at a tick, before observeProgress. The caller holds the lock.
func (q *sendQueue) arrangeTurns(at int64) {
	hasTaken := q.sent != q.sentAtTick
	q.compensateOvertaken(at)
	if hasTaken {
		q.pace.tookAt = at
	}
	isSlow := q.link != nil && !q.isDrained() && q.waiting.hasOlder(at-int64(turnsAfter))
	q.takesTurns.Store(isSlow && hasTaken)
	q.pace.isReordered = isSlow && q.waiting.interleave() > 1
}

// compensateOvertaken postpones the timeouts of the waiting copies. If the hop has taken four copies in
// a second, and one of them has overtaken a waiting copy, then that copy may wait 250 ms longer.
func (q *sendQueue) compensateOvertaken(at int64) {
	taken := q.pace.taken
	q.pace.taken = nil
	if len(taken) == 0 {
		return
	}
	slices.SortFunc(taken, rank.compare)
	for i := range q.waiting.count {
		c := q.waiting.at(i)
		own := rankOf(c)
		before := sort.Search(len(taken), func(j int) bool { return taken[j].compare(own) > 0 })
		overtakers := len(taken) - before
		waited := at - max(q.pace.tookAt, own.receivedAt)
		c.postponeTimeout(waited / int64(len(taken)) * int64(overtakers))
	}
}

// postponeTimeout lets a waiting copy wait longer, as far as only the node's delivery timeout bounds it.
func (c *Copy) postponeTimeout(by int64) {
	switch {
	case !c.plannedTarget().hasNodesTimeout:
		return // A route's own timeout bounds the whole wait.
	case c.extras().releases > 0:
		return // It has had its turn, and has gone to the back.
	case c.expires == math.MaxInt64:
		return // It never times out.
	}
	c.expires += by
	if ttlEnds := c.delivery.expiresAt; ttlEnds != 0 {
		c.expires = min(c.expires, ttlEnds)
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

// interleave lets the senders take turns, and returns their number. Each sender keeps the order that
// pushByPriority has given it, and the copies that may not overtake stay behind all that were before them.
func (r *ring) interleave() (senders int) {
	turns := make([]turn, r.count)
	previous := map[turnTaker]turn{}
	last := turn{priority: math.MaxInt}
	for i := range turns {
		c := r.at(i)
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
	return len(previous)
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

// noteTimeOut records a required copy that has timed out, and whether its hop was working in the second half
// of that wait. The caller holds the lock.
func (q *sendQueue) noteTimeOut(cp *Copy, at int64) {
	if cp.droppable || cp.isWithdrawn() || cp.delivery.isExpired(at) {
		return
	}
	q.pace.failedAt = at
	if at-q.pace.tookAt < int64(cp.plannedTarget().timeout/2) {
		q.pace.timedOutAt = at
	}
}

// isOverloaded reports whether a copy has lately timed out behind a working hop. The caller holds the lock.
func (q *sendQueue) isOverloaded(at int64) bool {
	return q.pace.timedOutAt != 0 && at-q.pace.timedOutAt < int64(overloadShownFor)
}
