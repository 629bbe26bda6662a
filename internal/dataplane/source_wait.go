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
//	                 an edit leads it elsewhere                     Withdrawn: see retry_follow.go
//	                 its route is deleted                           Withdrawn; in a fan-out, Late after a timeout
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

// reviewWait reports whether a source should route an unsent copy again. It renews the copy's timeout if that
// has passed. The caller holds the lock of the copy's queue.
func (c *Copy) reviewWait(at int64) (mustLeave bool) {
	d := c.delivery
	t := c.plannedTarget()
	switch n := d.conn.node; {
	case !c.isJob() || d.link.source() == nil:
		return false
	case c.outlook().isDisplaced:
		return c.outlook().isAlone() // Otherwise the retry would find it done, although its route may return.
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
	isWorking := !c.queue.mayWaitAhead() && at-c.queue.pace.tookAt < int64(t.timeout)
	return !isWorking && c.hasIdleAlternative()
}

// canLeaveDrain reports whether a copy waits at a drained name, although another name could take it now, or
// the router stops. It reads the latest plan, so all jobs of a key that wait there leave together. Any holder
// of the copy may call it.
func (c *Copy) canLeaveDrain() bool {
	t := c.plannedTarget()
	isDrained := c.queue.is(health.Drained) || (t.member != nil && t.isDrainedAtMember())
	p := cmp.Or(c.outlook().plan, c.plan())
	return isDrained && (c.queue.node.draining.Load() || p.missingTarget(p.roots, (*planTarget).present) == nil)
}
