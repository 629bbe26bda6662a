package dataplane

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A copy that waits follows an edit, whoever has sent its message. At each tick, the clock sweeps the send
// queues in three steps, since it may hold only one lock at a time:
//
//	under the queue's lock    it lists the copies whose routes may have changed
//	under the sender's lock   it looks their messages up, which gives their outlooks (retry_outlook.go)
//	under the queue's lock    it withdraws the unsent copies that have a better place, also from a member
//
// A withdrawn copy moves to its new hop, so it does not wait for the message's other copies. If it takes
// more than one hop to replace it, the whole message is routed again.
// retry_order.go keeps a link's later messages from getting there first.

// follower sweeps the send queues. Only the clock calls its methods.
type follower struct {
	node *Node
	// These are of the table which the queued copies have followed. Any goroutine may read them.
	generation, revision atomic.Uint64
}

// catchUp sweeps if the table has changed.
func (f *follower) catchUp() {
	if f.generation.Load() != f.node.table.Snapshot().Generation() {
		f.sweep(f.node.busyQueues())
	}
}

func (f *follower) sweep(queues []*sendQueue) {
	table := f.node.table.Snapshot()
	var leaving []*Copy
	for _, q := range queues {
		if q.Busy() > 0 {
			leaving = q.follow(table, f.generation.Load(), leaving)
		}
	}
	// One link's copies may come from several queues, and go to one.
	slices.SortStableFunc(leaving, compareArrivals)
	f.node.settle(leaving)
	f.generation.Store(table.Generation())
	f.revision.Store(table.Revision())
}

// follow is the sweep of one queue, whose copies have followed the generation since. It appends the withdrawn
// copies to leaving. The caller holds no lock.
func (q *sendQueue) follow(table *routetable.Snapshot, since uint64, leaving []*Copy) []*Copy {
	at := now()
	var stale []copyRef
	isTaken := map[*Copy]bool{}
	mayLeave := false
	q.eachCopy(func(c *Copy) {
		mayLeave = mayLeave || c.hasBetterPlace() || c.mayComeBackFirst(at)
		if c.needsLookup(table, since, at) {
			stale = append(stale, refTo(c))
			isTaken[c] = c.isJob() && c.state == copySent && !q.mayWaitAhead()
		}
	})
	if len(stale) == 0 && !mayLeave {
		return leaving
	}
	outlooks := lookUp(stale, isTaken)
	q.eachCopy(func(c *Copy) {
		if x, ok := outlooks[c]; ok && x.isFor(c) {
			c.setOutlook(x.outlook, at)
		}
	})
	return q.withdrawIf(leaving, (*Copy).hasBetterPlace)
}

// needsLookup reports whether the copy's outlook may be out of date. The caller holds the queue's lock.
func (c *Copy) needsLookup(table *routetable.Snapshot, since uint64, at int64) bool {
	d := c.delivery
	x := c.outlook()
	p := cmp.Or(x.plan, c.plan())
	mayComeBack := c.queue.mayWaitAhead() || c.standsInForReceiver()
	isBeingAnswered := c.state == copySent && !mayComeBack && at-d.receivedAt < int64(health.SlowAfter)
	switch {
	case c.droppable, !d.followsTable():
		return false
	case x.plan == nil && c.extras().outlook != nil: // It has moved since.
		return true
	case p.anyName && p.hasChangedSince(d, table, since): // Such a plan stays valid if one address gets a route.
		return true
	}
	return !isBeingAnswered && !p.hasSameRoutes(d.conn.node, table)
}

// foundOutlook is an outlook on its way to a copy. It is nil if the copy has the present plan.
type foundOutlook struct {
	*outlook
	serial uint32
}

func (x foundOutlook) isFor(c *Copy) bool { return c.delivery.serial.Load() == x.serial }

// lookUp returns the outlooks of copies. isTaken has the jobs that a receiver has. The caller holds no lock.
func lookUp(refs []copyRef, isTaken map[*Copy]bool) map[*Copy]foundOutlook {
	type change struct {
		from   *planTarget
		to     *plan
		keeper keeper
	}
	known := map[change]*outlook{} // Most copies share one.
	found := make(map[*Copy]foundOutlook, len(refs))
	eachLive(refs, func(d *delivery, c *Copy) {
		if c.ended || !c.counts() {
			return
		}
		key := change{c.plannedTarget(), d.presentPlan(), d.keeper()}
		if known[key] == nil && key.to != nil && key.to != c.plan() {
			known[key] = c.newOutlook(key.to)
		}
		x := known[key]
		found[c] = foundOutlook{x, d.reference()}
		if x == nil || !x.isDisplaced {
			return
		}
		d.link.plans.mayFollowReceiver = true
		if s := c.ownSource(); s != nil && (isTaken[c] || d.extra.pull.isTaken || !x.hasWayOn()) {
			s.noteDisplaced(d)
		}
	})
	return found
}

// setOutlook gives the copy an outlook, which may be nil. The caller holds the queue's lock.
func (c *Copy) setOutlook(x *outlook, at int64) {
	if x == nil && c.extra == nil {
		return
	}
	if !c.outlook().isDisplaced {
		c.ensureExtras().displacedAt = at
	}
	c.extra.outlook = x
}

// hasBetterPlace reports whether the copy should leave its hop for a successor. The caller has the copy.
func (c *Copy) hasBetterPlace() bool {
	x := c.outlook()
	if c.isAwaitedHere() {
		return c.isWhole()
	}
	if x.isDisplaced || len(x.successors) == 0 {
		return x.hasWayOn() && c.isWhole()
	}
	mayLeave := c.isWhole() && (!c.extras().inDoubt || c.mayLeaveInDoubt(hopIsUnreachable))
	return mayLeave && !c.queue.Present() && slices.ContainsFunc(x.successors, (*planTarget).present)
}

// isWhole reports whether the copy can still be sent from its beginning, as a begun large message cannot.
func (c *Copy) isWhole() bool {
	reader := c.reader()
	return reader == nil || reader.mayBegin()
}

// withdrawIf ends the unsent copies for which mustLeave is true, and appends them to out. It recalls those that
// wait at a member. The caller holds no lock.
func (q *sendQueue) withdrawIf(out []*Copy, mustLeave func(*Copy) bool) []*Copy {
	withdraw := func(c *Copy) bool {
		if !mustLeave(c) {
			return false
		}
		c.end(cause.Withdrawn, nil)
		return true
	}
	q.mu.Lock()
	recalled, mustStay := q.awaitedBeforeLeaving(now())
	if !mustStay {
		out = q.removeIf(out, withdraw)
	}
	q.delayed, out = q.removeAsideIf(q.delayed, out, withdraw)
	if q.mayWaitAhead() && q.link != nil {
		q.link.Unsettled(func(sent *engine.OutDelivery) {
			if c, ok := sent.Context.(*Copy); ok && mustLeave(c) && sent.Recall() && c.hasBetterPlace() {
				recalled = append(recalled, refTo(c))
			}
		})
	}
	q.unlock()
	eachLive(recalled, func(d *delivery, c *Copy) {
		if !c.ended {
			d.link.awaitRecall(c, recallTime)
		}
	})
	return out
}

// followTable handles a copy that was withdrawn from its hop, and reports whether it has a new one. The caller
// holds the lock of d.conn.
func (d *delivery) followTable(c *Copy) bool {
	x := c.outlook()
	isWhole := c.isWhole()
	if to, ok := d.findSuccessor(c); ok && isWhole {
		others := d.servedByOthers(c)
		c.changePlan(x.plan, to)
		c.extra.hasMoved = true
		d.move(c, to, pick.Tried{})
		c.leaveOutServed(others)
		c.expires = d.expiry(now(), c.plannedTarget())
		if d.keeper() == keptByOutbox {
			d.extra.durable.redirect(c.plannedTarget())
		}
		return true
	}
	hasWayOn := x.hasWayOn() || x.gainsReceiver || (len(x.successors) > 0 && !c.queue.Present())
	isReadable := d.stream == nil || (isWhole && d.isOnlyRequired(c)) // The other copies free a stream's bytes.
	if d.link.source() == nil && !(hasWayOn && isReadable) {
		c.end(cause.Late, nil) // A member has handed back a copy whose time is over.
	}
	return false
}

// findSuccessor returns the one hop that the latest plan requires in place of the copy's. ok is false if there
// are none or several, or if the message needs more than a new hop: the checks of inboundLink.route.
func (d *delivery) findSuccessor(c *Copy) (to targetRef, ok bool) {
	x := c.outlook()
	p := x.plan
	switch {
	case len(x.successors) == 0, !x.isDisplaced && c.queue.Present(), c.isShared, c.role != roleRequired:
		return to, false
	case p.hasMissing, p.awaitsJoin, p.hops.neighbour, p.addressOf(&d.Message) != d.plan.addressOf(&d.Message):
		return to, false
	case d.link.source() != nil && (p.hasHashGroup || c.isKeyed()): // The source keeps the order of each key.
		return to, false
	case d.extras().hasMeshID() && d.keeper() != keptByOutbox:
		return to, false
	}
	others := d.servedByOthers(c)
	owed := slices.DeleteFunc(d.leaves(p, nil, p.roots, others), func(at targetRef) bool {
		return at.in(p).optional || others.covers(p, at)
	})
	if len(owed) != 1 {
		return to, false
	}
	t := owed[0].in(p)
	if other := d.copyToSameHop(t); t.queue == nil || (other != nil && other != c) {
		return to, false
	}
	if r := d.extras().durable.receipt; r != nil && r.hasAttempted(t) {
		return to, false
	}
	return owed[0], d.hasArrived() || !t.queue.wantsWhole()
}

// servedByOthers returns what the message's other copies and earlier attempts serve, and the picks that a
// successor of c has to repeat.
func (d *delivery) servedByOthers(c *Copy) *served {
	x := c.outlook()
	others := &served{}
	others.add(d.served())
	others.add(&x.beside)
	for i := range d.copies {
		other := &d.copies[i]
		hasFailed := other.ended && other.cause != cause.Accepted
		if other != c && other.counts() && !hasFailed {
			others.noteServed(other)
		}
	}
	for g, t := range c.plan().picksOnWay(c.place()) {
		if x.isDisplaced || others.pickOf(g.id) != nil {
			others.setPick(groupPick{group: g.id, hop: t.hop.Text})
		}
	}
	return others
}
