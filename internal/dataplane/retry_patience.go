package dataplane

import (
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/patience"
)

// Package patience decides whether a copy goes on waiting, and this file gathers the facts for it.

// isDue reports whether the timeout of an unsent copy has passed. It begins no earlier than since, but the
// time to live runs regardless.
func (c *Copy) isDue(at, since int64) bool {
	return c.expires <= at && (c.delivery.isExpired(at) || at-since >= int64(c.plannedTarget().timeout))
}

// isLate reports whether an unsent copy must stop waiting. The caller holds the lock.
func (q *sendQueue) isLate(c *Copy, at, since int64, hop patience.Hop) bool {
	return c.isDue(at, since) && !patience.MayWait(c.describeWait(at), hop)
}

// isLateAside is isLate for a copy that waits beside the queue, so that the hop's work brings it no nearer.
func (q *sendQueue) isLateAside(c *Copy, at, since int64) bool {
	return q.isLate(c, at, since, patience.Hop{IdleFor: math.MaxInt64})
}

// describeWait returns the facts of a copy whose timeout has passed. The caller has the copy.
func (c *Copy) describeWait(at int64) patience.Copy {
	d := c.delivery
	t := c.plannedTarget()
	x := patience.Copy{
		Timeout:       t.timeout,
		HasOwnTimeout: !t.hasNodesTimeout,
		IsExpired:     d.isExpired(at),
		IsOptional:    t.optional && c.droppable,
		IsUncovered:   c.droppable,
		IsPreSettled:  d.wantsNoOutcome() && d.link != nil && d.link.kind != inletLink,
		IsStopping:    d.conn.node.isInLastStep(),
		IsDisplaced:   c.isLongDisplaced(at),

		MayAwaitItself: d.extras().loop.returned && c.queue != nil && c.queue.peer != nil && !c.queue.leadsToMember(),
	}
	switch keeper := c.keeper(); {
	case c.isJob(): // Its source looks for idle routes: see reviewWait.
		isMemberDown := c.queue.peer != nil && c.queue.peer.down.Load() // It may stay so.
		x.IsRetried = true
		x.IsDisplaced = x.IsDisplaced || c.isWithdrawn() || isMemberDown
		return x
	case keeper == keptByOutbox && d.extra.durable.receipt.retry >= RetryOutages:
		x.IsRetried = true
	case c.outlastsOutages():
		x.HasStore = true
		x.HasNewRoute = len(c.outlook().successors) > 0 && d.stream == nil
	case keeper == keptByStore:
		x.HasStore = true
		x.IsAbandoned = d.senderIsGone()
		x.HasNewRoute = len(c.outlook().successors) > 0 && d.stream == nil
	}
	x.HasIdleRoute = c.hasIdleAlternative()
	return x
}

// isLongDisplaced reports whether the table has not led to the copy's hop for a timeout. Until then, a route
// that was deleted may be added again.
func (c *Copy) isLongDisplaced(at int64) bool {
	return c.outlook().isDisplaced && at-c.extra.displacedAt >= int64(c.plannedTarget().timeout)
}

// mustLeaveMember reports whether a copy that was sent to a member has waited too long, for a reason that only
// this router can see. The caller holds the lock.
func (c *Copy) mustLeaveMember(at int64) bool {
	if c.keeper() == keptByNobody || c.expires > at {
		return false
	}
	x := c.describeWait(at)
	return x.IsDisplaced || x.HasIdleRoute
}

// describeWork returns what the clock has seen of the hop's work. The caller holds the lock.
func (q *sendQueue) describeWork(at int64) patience.Hop {
	if since := q.pace.drainedAt; since != 0 { // The jobs that it finishes bring no waiting copy nearer.
		return patience.Hop{IdleFor: time.Duration(at - since)}
	}
	if x := q.pace.unroutedAt; x != 0 && at-x < int64(q.node.options.DeliveryTimeout) {
		return patience.Hop{IdleFor: math.MaxInt64} // It takes one copy after another, only to fail it.
	}
	unsettled := q.Busy() - q.waiting.count - len(q.delayed)
	if q.sending != nil {
		unsettled-- // A message that is half sent is no job yet.
	}
	if q.peer != nil && q.outage.isKnown(at) {
		unsettled = 0 // The next router holds them, and no worker.
	}
	// A receiver of pre-settled copies shows its work only by its next credit, perhaps after its whole prefetch.
	answersNothing := q.sent > 0 && q.link != nil && q.waiting.count > 0 && q.sendsSettled(&q.waiting.front().delivery.Message)
	return patience.Hop{
		IdleFor:    time.Duration(at - max(q.pace.tookAt, q.answers.latestAt)),
		HoldsJob:   q.mayLeadToWorkers() && (unsettled > 0 || answersNothing),
		LongestJob: time.Duration(q.answers.longest),
	}
}

// mayLeadToWorkers reports whether the hop may answer a copy only when a worker has done it. A broker answers
// when it has stored the copy.
func (q *sendQueue) mayLeadToWorkers() bool {
	return q.peer == nil || q.leadsToMember() || q.peer.isRouter.Load()
}

// hasIdleAlternative reports whether a retry could take the copy to a hop that would send it at once. A hash
// or a failover would pick the same route again.
func (c *Copy) hasIdleAlternative() bool {
	p := c.plan()
	isBusy := func(t *planTarget) bool { return t.optional || !t.isIdleWithCredit() }
	for at, tried := range c.enclosingGroups() {
		if at.group == c.group && c.plannedTarget().consumersPattern() != "" && !c.isJob() {
			continue // A copy need not fail to reach a competing consumer: see receiver_idle.go.
		}
		g := &p.groups[at.group]
		for i := 0; g.rule.Competing() && !g.rule.ByKey() && i < len(g.targets); i++ {
			isOther := !tried.Has(i) // The copy's own member may seem idle between two jobs.
			if isOther && g.rule.SameTier(i, int(at.target)) && !p.eachHop(&g.targets[i], isBusy) {
				return true
			}
		}
	}
	return false
}
