package dataplane

import (
	"cmp"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

// A pulled message is safe in its queue, and its source's window bounds how many wait here. A timeout would
// only bring it to the same receiver again, behind later messages. So its required copies wait for an
// attached receiver, here or at a member, for as long as the table leads them there:
//
//	a copy that is   ends if                                        as
//	not yet sent     its message's time to live has passed          Expired
//	                 the table no longer leads to its receiver      Withdrawn: the source routes it again
//	                 a group has picked it, and the routes change   Withdrawn, unless it has a key
//	                 its name is drained, and another name has a    Withdrawn
//	                   worker, or the router stops
//	                 its receiver is stuck, and a split has an      Withdrawn, at its route's timeout
//	                   idle one
//	sent             it is timed, FanOutTimeout has passed, and     Overdue
//	                   the table no longer leads to its receiver
//
// The router that runs the source decides all this. If the copy is at a member, it recalls the copy, and
// the member hands that back unless a receiver has it: see source_withdraw.go.

// isPulledInCluster reports whether a source of this router, or of a member that can recall its copies, has
// the message unsettled. Any holder of a copy may call it.
func (d *delivery) isPulledInCluster() bool {
	return d.extras().pull.canRecall && !d.wantsNoOutcome()
}

// isJob reports whether the copy is a required one of such a message, for an attached receiver here or at
// a member. Any holder of the copy may call it.
func (c *Copy) isJob() bool {
	q := c.queue
	return c.delivery.isPulledInCluster() && !c.droppable && q != nil && (q.isClientReceiver() || q.leadsToMember())
}

// reviewWait reports whether a source should route an unsent copy again. It renews the copy's timeout if that
// has passed. The caller holds the lock of the copy's queue.
func (c *Copy) reviewWait(at int64) (mustLeave bool) {
	d := c.delivery
	t := c.plannedTarget()
	switch n := d.conn.node; {
	case !c.isJob() || d.link.source() == nil:
		return false
	case c.isDisplaced():
		return true
	case d.stream != nil:
		return false // Its retry would cost the source its link.
	case c.canLeaveDrain():
		return true
	case c.isKeyed():
		return false // It would return behind later jobs of its key, whose plans are new.
	case t.inPickOneGroup && !c.plan().hasSameRoutes(n, n.table.Snapshot()):
		return true // The group may pick another receiver now.
	case c.expires > at:
		return false
	}
	c.expires = d.expiry(at, t)
	isWorking := !c.queue.leadsToMember() && at-c.queue.pace.tookAt < int64(t.timeout)
	return !isWorking && c.hasIdleAlternative()
}

// canLeaveDrain reports whether a copy waits at a drained name, although another name could take it now, or
// the router stops. It reads the latest plan, so all jobs of a key that wait there leave together. Any holder
// of the copy may call it.
func (c *Copy) canLeaveDrain() bool {
	t := c.plannedTarget()
	isDrained := c.queue.is(health.Drained) || (t.member != nil && t.isDrainedAtMember())
	p := cmp.Or(c.delivery.extras().pull.latestPlan.Load(), c.plan())
	return isDrained && (c.queue.node.draining.Load() || p.missingTarget(p.roots, (*planTarget).present) == nil)
}

// lookUpJobs looks the messages of a queue's jobs up again if their routes have changed, so that isDisplaced
// is current. The caller holds no lock.
func (q *sendQueue) lookUpJobs() {
	table := q.node.table.Snapshot()
	var stale []copyRef
	isSent := map[*Copy]bool{}
	q.eachCopy(func(cp *Copy) {
		d := cp.delivery
		if cp.isJob() && d.link.source() != nil && !cmp.Or(d.extra.pull.latestPlan.Load(), d.plan).hasSameRoutes(q.node, table) {
			stale = append(stale, refTo(cp))
			isSent[cp] = cp.state == copySent && !q.leadsToMember()
		}
	})
	eachLive(stale, func(d *delivery, c *Copy) {
		if !d.senderWaits() {
			return
		}
		d.extra.pull.latestPlan.Store(q.node.plans.find(d.link, &d.Message))
		if !c.ended && c.isDisplaced() && (isSent[c] || d.extra.pull.isTaken) {
			d.link.source().noteDisplaced(d)
		}
	})
}

// isDisplaced reports whether the table no longer leads the message to the receivers of a copy. Any holder of
// the copy may call it.
func (c *Copy) isDisplaced() bool {
	latest := c.delivery.extras().pull.latestPlan.Load()
	return latest != nil && latest != c.plan() && !latest.requires(c.plannedTarget())
}
