package dataplane

import (
	"math"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// The messages of a Replayer, such as events, have one order, and a receiver must know if it has missed
// any. So their copies do not time out in a client's queue, unless they have a time to live. If the
// queue is full when event 8 comes, the receiver does not get event 9 in its place. Its link is detached
// instead, and it can attach again for a replay from 8 (receiver_replay.go).

// isOrdered reports whether the copy has a position in a Replayer's order.
func (c *Copy) isOrdered() bool {
	d := c.delivery
	return d.link != nil && d.link.inlet.inside != "" && !d.extras().letter.isLetter && d.extras().keeper != keptByOutbox
}

// mayNotMiss reports whether the hop must be notified if it misses the copy.
func (c *Copy) mayNotMiss() bool { return c.isOrdered() && !c.plannedTarget().optional }

// orderedDeadline returns when an ordered copy expires. Without a time to live it waits for as long
// as the queue has capacity.
func (c *Copy) orderedDeadline() int64 {
	if c.delivery.expiresAt != 0 {
		return c.delivery.expiresAt
	}
	return math.MaxInt64
}

// fallBehind records that the queue refused an ordered copy. The queue then sends no more ordered
// copies, and its link is detached so that the receiver reattaches for what it missed. The caller
// holds the lock and perhaps the scheme's lock, so an alarm does the detaching.
func (q *sendQueue) fallBehind() {
	if !q.behind {
		q.behind = true
		q.setAlarm(now())
	}
}

// detachBehind detaches a link that has fallen behind. The caller holds the lock.
func (q *sendQueue) detachBehind() {
	r, ok := q.link.Context.(*receiver)
	if !ok {
		return
	}
	q.node.stats.count.behind.Add(1)
	q.node.log.Warn("slow receiver detached: too many events are queued for it",
		"address", r.address, "origin", r.origin(), "events", q.waiting.count, "bytes", q.bytes)
	text := "too many events are queued: attach again, with " + fromTime + ` "restart", or the time of the last event that came`
	if q.cursor == nil {
		text = "too many events are queued: attach again; the missed events are at event:req/TYPE, with " + fromTime + ", the time of the last event that came"
	}
	q.link.Detach(&engine.LinkError{Condition: wire.CondResourceLimitExceeded, Text: text})
}
