package dataplane

import (
	"math"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/patience"
)

// Package patience decides whether a copy goes on waiting, and this file gathers the facts for it. One
// fact needs the lock of the copy's sender: whether the table still leads the message to this hop. So a
// queue lists the copies whose routes have changed, the clock looks their messages up after it has released
// the queue's lock, and the queue uses the answers at the next tick.

// displacedCopies is a send queue's state for those lookups.
type displacedCopies struct {
	toLookUp []copyRef
	found    map[copyRef]bool
}

// takeLookups returns the copies that were listed since the last tick.
func (x *displacedCopies) takeLookups() []copyRef {
	refs := x.toLookUp
	x.toLookUp = nil
	if len(refs) == 0 {
		x.found = nil
	}
	return refs
}

// isDue reports whether the timeout of an unsent copy has passed. It begins no earlier than since, but the
// time to live runs regardless.
func (c *Copy) isDue(at, since int64) bool {
	return c.expires <= at && (c.delivery.isExpired(at) || at-since >= int64(c.plannedTarget().timeout))
}

// isLate reports whether an unsent copy must stop waiting. The caller holds the lock.
func (q *sendQueue) isLate(c *Copy, at, since int64, hop patience.Hop) bool {
	isDue := c.isDue(at, since)
	if !isDue && !c.isStored() { // This only saves gathering the facts.
		return false
	}
	return !patience.MayWait(q.describeWait(c, at, isDue), hop)
}

// isLateAside is isLate for a copy that waits beside the queue, so that the hop's work brings it no nearer.
func (q *sendQueue) isLateAside(c *Copy, at, since int64) bool {
	return q.isLate(c, at, since, patience.Hop{IdleFor: math.MaxInt64})
}

// describeWait returns the facts of a copy in this queue. The caller holds the lock.
func (q *sendQueue) describeWait(c *Copy, at int64, isDue bool) patience.Copy {
	x := c.describeWait(at, isDue)
	if x.HasNewRoutes && (x.Keeper == patience.Nobody || x.Keeper == patience.Store) {
		ref := refTo(c)
		x.IsDisplaced = q.displaced.found[ref]
		q.displaced.toLookUp = append(q.displaced.toLookUp, ref)
	}
	// A large message cannot be routed again, so it leaves only for the reasons that would fail any copy.
	if x.Keeper == patience.Store && c.delivery.stream != nil {
		x.HasNewRoutes = false
		x.IsDisplaced = x.IsDisplaced && isDue
	}
	return x
}

// describeWait returns the facts that need no lookup. Any holder of the copy may call it.
func (c *Copy) describeWait(at int64, isDue bool) patience.Copy {
	d := c.delivery
	t := c.plannedTarget()
	n := d.conn.node
	x := patience.Copy{
		Timeout:         t.timeout,
		HasOwnTimeout:   !t.hasNodesTimeout,
		IsDue:           isDue,
		IsExpired:       d.isExpired(at),
		IsOptional:      t.optional && c.droppable,
		IsPreSettled:    d.wantsNoOutcome() && d.link != nil && d.link.kind != inletLink,
		IsStopping:      n.isInLastStep(),
		HasNewRoutes:    !c.plan().hasSameRoutes(n, n.table.Snapshot()),
		HasUnseenRoutes: c.droppable || d.link.isFromRouter(),
	}
	switch {
	case c.isJob(): // Its source looks for idle routes: see reviewWait.
		isMemberDown := c.queue.peer != nil && c.queue.peer.down.Load() // It may stay so.
		x.Keeper = patience.Source
		x.IsDisplaced = c.isWithdrawn() || c.isDisplaced() || isMemberDown
		return x
	case c.isRetriedAfterTimeout():
		x.Keeper = patience.Outbox
		x.IsDisplaced = x.HasNewRoutes && c.hasLostRoute()
		x.HasIdleRoute = c.hasAlternative()
		return x
	case c.isStored():
		x.Keeper = patience.Store
		x.IsAbandoned = d.senderIsGone()
	}
	x.HasIdleRoute = isDue && c.hasIdleAlternative()
	return x
}

// isFromRouter reports whether the link's messages were routed before, by another router or a member.
// l may be nil. Any goroutine may call it.
func (l *inboundLink) isFromRouter() bool {
	return l != nil && (l.kind == memberLink || (l.rules().isPushed && l.clientSession == nil))
}

// describeWork returns what the clock has seen of the hop's work. The caller holds the lock.
func (q *sendQueue) describeWork(at int64) patience.Hop {
	if since := q.pace.drainedAt; since != 0 { // The jobs that it finishes bring no waiting copy nearer.
		return patience.Hop{IdleFor: time.Duration(at - since)}
	}
	if x := q.pace.unroutedAt; x != 0 && at-x < int64(q.node.options.DeliveryTimeout) {
		return patience.Hop{IdleFor: math.MaxInt64} // It takes one copy after another, only to reject it.
	}
	unsettled := q.Busy() - q.waiting.count - len(q.delayed)
	if q.sending != nil {
		unsettled-- // A message that is half sent is no job yet.
	}
	// A receiver of pre-settled copies shows its work only by its next credit, perhaps after its whole prefetch.
	answersNothing := q.sent > 0 && q.link != nil && q.waiting.count > 0 && q.sendsSettled(&q.waiting.front().delivery.Message)
	return patience.Hop{
		IdleFor:    time.Duration(at - max(q.pace.tookAt, q.answers.latestAt)),
		HoldsJob:   q.peer == nil && (unsettled > 0 || answersNothing),
		LongestJob: time.Duration(q.answers.longest),
	}
}

// findDisplaced looks up the messages of copies whose routes have changed. The caller holds no lock.
func (q *sendQueue) findDisplaced(refs []copyRef) {
	type way struct {
		latest *plan
		own    *planTarget
	}
	isGone := map[way]bool{} // Most copies share one.
	found := map[copyRef]bool{}
	eachLive(refs, func(d *delivery, c *Copy) {
		if c.ended || !d.followsTable() {
			return
		}
		w := way{d.presentPlan(), c.plannedTarget()}
		if _, ok := isGone[w]; !ok {
			isGone[w] = w.latest != nil && !w.latest.requires(w.own)
		}
		if isGone[w] {
			found[refTo(c)] = true
		}
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.displaced.found = found
}

// requires reports whether the plan has a required route to the hop of a target of an earlier plan.
func (p *plan) requires(own *planTarget) bool {
	for _, t := range p.targets {
		isSameHop := t.outlet == own.outlet || (t.outlet != nil && own.member == nil && t.hop.Key == own.hop.Key)
		if isSameHop && !t.optional && (own.member == nil || t.member.requiresAll(own.member)) {
			return true
		}
	}
	return false
}

// hasIdleAlternative reports whether a retry could take the copy to a hop that would send it at once. A hash
// or a failover would pick the same route again.
func (c *Copy) hasIdleAlternative() bool {
	p := c.plan()
	isBusy := func(t *planTarget) bool { return t.optional || !t.isIdleWithCredit() }
	for at := range c.enclosingGroups() {
		if at.group == c.group && c.plannedTarget().consumersPattern() != "" && !c.isJob() {
			continue // A copy need not fail to reach a competing consumer: see receiver_idle.go.
		}
		g := &p.groups[at.group]
		for i := 0; g.rule.Competing() && !g.rule.ByKey() && i < len(g.targets); i++ {
			isOther := i != int(at.target) // The copy's own member may seem idle between two jobs.
			if isOther && g.rule.SameTier(i, int(at.target)) && !p.eachHop(&g.targets[i], isBusy) {
				return true
			}
		}
	}
	return false
}
