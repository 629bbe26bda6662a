package dataplane

import "time"

// After an edit, a link's later messages must not overtake the earlier ones that are yet to follow it
// (retry_follow.go). So a message is held if its link has others in flight, and its routes have changed since the
// latest sweep. The clock then sweeps at once, and routes the message afterwards.
//
// Receivers come and go much more often than operators edit. Such a change holds a message only if the link's
// copies may leave for a new receiver: they have taken a fallback, or their route is gone.
//
// Later messages also wait for one whose receiver has left, and that may be routed again: see keepPlace.

// recallTime bounds how long a link's later messages wait for the copies that are recalled from a member.
// The member does not say which of them a receiver has already.
const recallTime = 200 * time.Millisecond

// linkBacklog is what a link knows about the copies that must follow an edit before its later messages do.
type linkBacklog struct {
	emptyAt     uint64 // a generation of the table in which the link has had no earlier message in flight
	hasAttempts bool   // the link is an inlet, and has made copies that the outbox keeps
	wantsSweep  bool
	recalled    map[*Copy]bool // without those that were accepted after all
	recallUntil int64
}

// awaitRecall holds the link's later messages for a copy that may be routed again, but no longer than limit.
func (l *inboundLink) awaitRecall(c *Copy, limit time.Duration) {
	x := &l.held.backlog
	if x.recalled == nil {
		x.recalled = map[*Copy]bool{}
	}
	x.recalled[c] = true
	x.recallUntil = max(x.recallUntil, now()+int64(limit))
	l.watch()
}

// keepPlace holds the link's later messages if a copy's receiver has left, while the required copy
// of a default route has no answer. That one may only lead back, and the message is then routed
// again. So is one whose route to a name has lost its subscribers at a site, once its other copies
// have ended. The caller holds the lock.
func (d *delivery) keepPlace(c *Copy) {
	mayLackLeg := d.plan.hasNames && c.leadsToSite()
	if d.counting <= 1 || !(d.plan.hasDefaultHop || mayLackLeg) || !c.isOrphaned() {
		return
	}
	if mayLackLeg {
		d.link.awaitRecall(c, comeBackTime)
	}
	for i := range d.copies {
		if other := &d.copies[i]; other.role == roleRequired && other.plannedTarget().isDefaultHop {
			d.link.awaitRecall(c, d.conn.node.restartTime())
		}
	}
}

// endRecalls ends the wait for a message whose copies have ended. The caller holds the lock.
func (d *delivery) endRecalls() {
	if d.link == nil || len(d.link.held.backlog.recalled) == 0 {
		return
	}
	for i := range d.copies {
		if wasLast := d.link.held.backlog.endRecall(&d.copies[i]); wasLast {
			d.conn.node.clock.scheduleRecheck()
		}
	}
}

// endRecall ends the wait for a copy.
func (x *linkBacklog) endRecall(c *Copy) (wasLast bool) {
	wasAwaited := x.recalled[c]
	delete(x.recalled, c)
	return wasAwaited && len(x.recalled) == 0
}

// holdBehindBacklog holds a message whose link may have earlier copies that are yet to follow an edit, and
// reports whether it did. p is the message's plan. The caller holds the lock.
func (l *inboundLink) holdBehindBacklog(d *delivery, p *plan, b *batch) bool {
	n := l.conn.node
	x := &l.held.backlog
	table := n.table.Snapshot()
	if l.credit.inFlight <= 1 {
		x.emptyAt = l.plans.generation
	}
	since := max(n.follower.generation.Load(), x.emptyAt)
	mayDisplace := l.plans.mayFollowReceiver || table.Revision() != n.follower.revision.Load()
	switch {
	case !l.mayHold(d), l.kind == inletLink && !x.hasAttempts:
		return false
	case len(x.recalled) > 0:
	case b.followsSweep, l.plans.generation <= since, !mayDisplace, p.hops.dynamic:
		return false
	case p.hasChangedSince(d, table, since):
		x.wantsSweep = true
		n.clock.scheduleRecheck()
	default:
		return false
	}
	l.hold(heldMessage{delivery: d, why: heldForBacklog})
	return true
}
