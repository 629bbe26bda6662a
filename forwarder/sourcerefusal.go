package forwarder

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A sender decides for itself what to do with a message that was not accepted. For a pulled message the
// routers have to decide, so they sort its failures into two kinds. A rejection is final: the message
// becomes a dead letter, or its source pauses. After anything else the source tries again. This file has
// the outcomes that are not what they look like.

// isFinal reports whether a failure will be the same until somebody changes something. It will not if
// the next router has no route, since a receiver may attach there.
func isFinal(o Outcome) bool {
	return o.Kind == wire.Rejected && !saysNoRoute(o) && !isBackPressure(o)
}

// isBackPressure reports whether a rejection says that the hop is full or busy, and nothing of the message.
func isBackPressure(o Outcome) bool {
	condition := conditionOf(o)
	return condition == wire.CondResourceLimitExceeded || condition == "com.microsoft:server-busy"
}

// isPulled reports whether a source, here or at an earlier router, has the message unsettled.
func (m *Message) isPulled() bool { return m.needsReceiver() && !m.Settled && !m.extras().isLetter }

// condUndeliverable rejects a pulled message that its receivers keep answering with modified.
const condUndeliverable = wire.Symbol("fingerpost:undeliverable")

// maxRefusals is how many answers of modified make a rejection. A broker cannot count them, since it
// never hears of them.
const maxRefusals = 10

// reviseOutcome gives a failed copy of a pulled message the outcome that it counts as. It returns
// retryEnded unless another route takes the copy. The caller holds the lock of d.conn.
func (d *delivery) reviseOutcome(c *Copy, more *[]*Copy) retryStep {
	switch o := c.outcome; {
	case c.isDialled() && c.queue.peer.isRabbitMQ.Load() && isRabbitBackPressure(o):
		c.outcome = rejected(wire.CondResourceLimitExceeded, "the queue is full or unavailable")
	case !isRefusal(o):
	case o.State.UndeliverableHere:
		return d.deliverElsewhere(c, more)
	case d.extra.pulled != nil && d.extra.pulled.refusals >= maxRefusals-1:
		c.outcome = rejected(condUndeliverable, fmt.Sprintf("its receivers have answered modified %d times", maxRefusals))
	}
	return retryEnded
}

// isRabbitBackPressure reports whether RabbitMQ has rejected a message because of its queue. Before
// release 4.3 it gives no error for that.
func isRabbitBackPressure(o Outcome) bool {
	if conditionOf(o) == "" {
		return o.Kind == wire.Rejected
	}
	reason, _ := o.State.Error.Info.Get("reason")
	return slices.Contains([]string{"maxlen", "unavailable"}, fmt.Sprint(reason))
}

// isRefusal reports whether an outcome is a receiver's answer of modified. A router says modified too, of
// a copy that is in doubt and of a mixture of outcomes.
func isRefusal(o Outcome) bool {
	if o.Kind != wire.Modified || o.State == nil || o.isInDoubt() {
		return false
	}
	copies, isMixture := o.State.Annotations.Get(copiesKey)
	list, _ := copies.(wire.List)
	return !isMixture || slices.ContainsFunc(list, func(entry any) bool {
		fields, _ := entry.(wire.Map)
		outcome, _ := fields.Get("outcome")
		return outcome == kindName(wire.Modified)
	})
}

// deliverElsewhere moves a copy whose receiver has answered undeliverable-here (AMQP 1.0 part 3, 3.4.5)
// to another route of its group. If there is none, the copy is rejected.
func (d *delivery) deliverElsewhere(c *Copy, more *[]*Copy) retryStep {
	source := d.link.source
	if source != nil && !c.isBarred() {
		d.ensureHistory().barred = append(d.ensureHistory().barred, c.outlet())
	}
	if d.stream == nil {
		if step, _ := d.tryOtherRoutes(c, more); step != retryEnded {
			return step
		}
	}
	if source == nil || d.plan.isValid(d.conn.n, d.conn.n.table.Snapshot()) { // If not, the next attempt may find a new receiver.
		c.outcome = rejected(condUndeliverable, "its receiver has answered modified with undeliverable-here")
	}
	return retryEnded
}

// isBarred reports whether the copy's hop answered an earlier attempt with undeliverable-here. Any holder
// of the copy may call it.
func (c *Copy) isBarred() bool {
	barred := c.in.extras().attempt.barred
	return len(barred) > 0 && slices.Contains(barred, c.outlet())
}

// isWithdrawn reports whether the broker has the copy's message back, or is about to. To send the copy
// would deliver the message twice. Any holder of the copy may call it.
func (c *Copy) isWithdrawn() bool {
	l := c.in.link
	return l != nil && l.source != nil && !c.droppable && !c.in.wantsNoOutcome() && (l.gone.Load() || l.source.isRetired())
}

// stopPulledCopy ends a copy that must not be sent, and reports whether it did. The caller holds the lock.
func (q *sendQueue) stopPulledCopy(cp *Copy) bool {
	switch {
	case cp.isWithdrawn():
		cp.markRefused(ErrGone)
		q.finish(cp, cp.outcome)
	case cp.isBarred():
		q.finish(cp, Outcome{Kind: wire.Modified, State: &wire.State{Kind: wire.Modified, UndeliverableHere: true}})
	default:
		return false
	}
	return true
}

// withdrawCopies ends the withdrawn copies in all send queues. The caller holds no lock.
func (n *Node) withdrawCopies() {
	for _, q := range n.busyQueues() {
		q.mu.Lock()
		over := q.removeIf(nil, func(cp *Copy) bool {
			if !cp.isWithdrawn() {
				return false
			}
			cp.markRefused(ErrGone)
			return true
		})
		q.unlock()
		n.settle(over)
	}
}

// isOutage reports whether a copy has failed for want of a receiver, and not because one refused it. A
// pulled message then gets no dead letter: its queue is the better place to wait. Brokers and routers
// release what they cannot route, so a release is a refusal only from a client, or under a retry limit.
func (c *Copy) isOutage() bool {
	if c.wasReleased() {
		return c.plannedTarget().retry < 0 && (c.queue == nil || c.queue.peer != nil)
	}
	return !isFinal(c.outcome)
}
