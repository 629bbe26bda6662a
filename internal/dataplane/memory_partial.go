package dataplane

import (
	"cmp"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A partial message holds memory that only its completion frees. If a thousand senders went on at
// once, the budget would overflow, and if all stayed paused, nothing would ever be freed. So
// conn.mustPause pauses them, and the node's clock gives turns to as many as the rest of the budget
// allows, the longest paused first. A turn lasts until the message is complete, or for the delivery
// timeout.
//
// For example, 250 of 256 MiB are used. Each turn reserves 1.5 MiB, so four sessions get one. The
// others stay paused, and are considered again at the next tick. So that something always finishes,
// the first four turns may exceed the budget by an eighth.

// hasTurn reports whether the session may finish its partial message whatever the pressure.
func (f *inboundSession) hasTurn() bool { return f.finishBy != 0 }

// pausedPart is a session that waits only for the memory to finish a partial message.
type pausedPart struct {
	conn    *conn
	session *inboundSession
	since   int64
	queues  bool // the message would wait behind others
}

// finishBytes is what one partial message may still need, with its buffer's slack. Beyond
// minStreamFrom it becomes a stream, since the budget is tight.
const finishBytes = minStreamFrom * 3 / 2

// fewFinishers is how many partial messages may be completed at once even if they take the memory
// use beyond the limit.
const fewFinishers = 4

// partialMessages is what one tick finds on all connections.
type partialMessages struct {
	bytes   int64 // the memory of all partial messages
	turns   int64 // the sessions that have a turn
	waiting []pausedPart
}

// throttleAll throttles every connection while memory is short, and once more afterwards. Without
// it, a paused sender would not benefit from memory that others have freed. It then gives turns. The
// node's clock calls it.
func (n *Node) throttleAll(at int64) {
	if !n.wasShort.Swap(false) && !n.budget.Tight() {
		return
	}
	var partials partialMessages
	for _, c := range n.connections() {
		c.lock()
		c.throttle()
		partials.survey(c, at)
		wake.Signal(c.memory.wakeReader)
		c.release()
	}
	partials.giveTurns(n.budget, at+int64(n.options.DeliveryTimeout))
}

// survey adds a connection's sessions, and ends the turns that are over. The caller holds the lock.
func (x *partialMessages) survey(c *conn, at int64) {
	for _, f := range slices.Clone(c.memory.sessions) {
		x.bytes += f.partialBytes
		switch {
		case f.partialBytes == 0:
			f.finishBy = 0
		case f.hasTurn() && at >= f.finishBy:
			c.endUnfinished(f)
		case f.hasTurn():
			x.turns++
		case !f.isPaused():
			// The session needs no turn.
		case f.overdrawn != nil || c.holdsTooMuch(f):
			// A turn would not open its window.
		default:
			x.waiting = append(x.waiting, pausedPart{c, f, f.pausedAt, f.lastPartial.wouldQueue()})
		}
	}
}

// giveTurns lets the waiting sessions finish that fit into the budget. Their windows open at their
// connections' next throttle. The caller holds no lock.
func (x *partialMessages) giveTurns(budget *memory.Budget, until int64) {
	slices.SortFunc(x.waiting, func(a, b pausedPart) int { return cmp.Compare(a.since, b.since) })
	used := budget.Used()
	for _, w := range x.waiting {
		fits := used+(x.turns+1)*finishBytes <= x.ceilingFor(w, budget)
		isDeadlocked := x.turns == 0 && x.bytes > used/2 // Nothing else is going to free memory.
		if !fits && !isDeadlocked {
			continue
		}
		x.turns++
		w.conn.lock()
		w.session.finishBy = until
		w.conn.release()
	}
}

// ceilingFor returns how far the next turn may raise the use of memory.
func (x *partialMessages) ceilingFor(w pausedPart, budget *memory.Budget) int64 {
	limit := budget.Limit()
	switch {
	case w.queues: // The last of the budget is for messages that can be sent at once.
		return exhaustedFrom(budget)
	case x.turns < fewFinishers: // Input that was already in the sockets may have overrun the limit.
		return limit + limit/8
	}
	return limit
}

// wouldQueue reports whether a message with the same plan as the link's last message would wait
// behind others. That of a stuck link would be released.
func (l *inboundLink) wouldQueue() bool {
	return !l.isStuck() && l.plans.last != nil && l.plans.last.hasQueue(func(t *planTarget) bool {
		return !t.optional && (t.queue.level.copies.Load() > 0 || (t.queue.Busy() > 0 && t.queue.is(health.SlowToSettle)))
	})
}

// endUnfinished detaches the links of a session that was allowed to finish a partial message and
// missed its deadline. The caller holds the lock.
func (c *conn) endUnfinished(f *inboundSession) {
	f.finishBy = 0
	c.transport.Engine.Links(func(l *engine.Link) {
		if in, ok := l.Context.(*inboundLink); ok && in.session == f && in.reassembly.parts != nil && in.rules().isTraffic {
			l.Detach(&engine.LinkError{
				Condition: wire.CondResourceLimitExceeded,
				Text:      "a message stalled while the router is low on memory",
			})
		}
	})
}
