package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
	"github.com/fingerpost/fingerpost/internal/net/silence"
	"github.com/fingerpost/fingerpost/internal/pick"
)

// A silent peer may only be pausing, so its copies must not be failed, and should not be sent twice. At
// each tick, sendQueue.avoid looks for a hop that answers now (silent_standby.go). With a group that
// picks the first of a and b, when a is silent and b answers:
//
//	a new message       goes to b, since a counts as down: health.Replaced
//	a waiting copy      comes back, and fails over to b
//	a sent copy         stays, but its sender gets the credit back
//
// A sent copy stays until the connection to a dialled hop ends. It then waits in the queue again, and
// leaves like the others.
//
// An operator may also have replaced the silent hop in the table, and the copies' plans do not show
// that. So their messages are looked up again, and a waiting copy moves straight to the new hop's queue.

// strandedCopy is a copy whose peer is silent, with the hops that could take it.
type strandedCopy struct {
	copyRef
	alternatives []*planTarget // the other routes of its groups
	routeChange

	hasStandby bool        // one of the alternatives answers
	successor  *planTarget // the first of the added routes that answers, or nil
	moveTo     *sendQueue  // the successor's queue, if the copy can go straight there
}

// routeChange says how the table has changed for a copy since its message was looked up.
type routeChange struct {
	isRemoved bool          // the table no longer leads to the copy's hop
	added     []*planTarget // the hops that have replaced that hop, or joined its group
}

// avoid finds other ways for the copies of a peer that does not answer. Only the clock calls it,
// without a lock.
func (q *sendQueue) avoid(v silence.Verdict) {
	q.mu.Lock()
	refs, stranded := q.strandedCopies()
	previous := q.silence.standby
	q.mu.Unlock()
	findRouteChanges(refs, stranded)

	search := standbySearch{answers: map[Outlet]bool{}}
	for _, x := range stranded {
		x.hasStandby = search.first(x.alternatives) != nil
		x.successor = search.first(x.added)
	}
	if previous != nil { // A queue that groups avoid gets no copies that would show its standby.
		search.first([]*planTarget{previous})
	}
	if !v.IsSilent() { // The peer is only late, and the search has begun to watch its standbys.
		return
	}

	eachLive(refs, func(d *delivery, c *Copy) { stranded[c].prepareToLeave(q) })

	q.mu.Lock()
	returned, redirected := q.takeLeaving(stranded)
	q.noteSearch(&search, len(refs) > 0)
	q.unlock()
	q.node.settle(returned)
	for _, cp := range redirected {
		cp.queue = stranded[cp].moveTo
		q.node.deliverAgain(cp)
	}
	if q.peer == nil && search.standby != nil {
		q.closeDeadReceiver(v, search.verdict)
	}
}

// strandedCopies lists the unsettled and the waiting copies. The caller holds the lock.
func (q *sendQueue) strandedCopies() (refs []copyRef, stranded map[*Copy]*strandedCopy) {
	type position struct {
		target *planTarget
		tried  pick.Tried
	}
	known := map[position][]*planTarget{} // Most copies have the same alternatives.
	stranded = map[*Copy]*strandedCopy{}
	add := func(c *Copy) {
		at := position{c.plannedTarget(), c.extras().tried}
		if _, ok := known[at]; !ok {
			known[at] = slices.Collect(c.alternatives)
		}
		refs = append(refs, refTo(c))
		stranded[c] = &strandedCopy{copyRef: refTo(c), alternatives: known[at]}
	}
	if q.link != nil {
		q.link.Unsettled(func(d *engine.OutDelivery) {
			if c, ok := d.Context.(*Copy); ok {
				add(c)
			}
		})
	}
	for i := range q.waiting.count {
		add(q.waiting.at(i))
	}
	return refs, stranded
}

// findRouteChanges looks the messages of stranded copies up again. The caller holds no lock.
func findRouteChanges(refs []copyRef, stranded map[*Copy]*strandedCopy) {
	type change struct {
		from *planTarget
		to   *plan
	}
	known := map[change]routeChange{}
	eachLive(refs, func(d *delivery, c *Copy) {
		if c.ended || !c.counts() || !d.followsTable() {
			return
		}
		p := d.conn.node.plans.find(d.link, &d.Message)
		if p == c.plan() || p.isRefused() || !d.conn.mayUse(d.link, d, p) {
			return
		}
		key := change{c.plannedTarget(), p}
		if _, ok := known[key]; !ok {
			known[key] = p.changeSince(c.plan(), key.from)
		}
		stranded[c].routeChange = known[key]
	})
}

// followsTable reports whether an ordinary lookup alone has decided where the message goes.
func (d *delivery) followsTable() bool {
	if d.link == nil || d.link.kind == memberLink {
		return false
	}
	hasOwnPlan := d.extras().durable.plan != nil || d.plan.hidden != nil || d.extras().letter.isLetter
	return !hasOwnPlan && !d.isCarried()
}

// changeSince compares the plan with an older plan of the same message, for one of its targets.
func (p *plan) changeSince(old *plan, own *planTarget) routeChange {
	wasThere := map[string]bool{}
	for _, t := range old.targets {
		if t.outlet != nil {
			wasThere[t.hop.Key] = true
		}
	}
	var ownGroup *planGroup
	for g, t := range p.targets {
		if t.outlet != nil && t.hop.Key == own.hop.Key {
			ownGroup = g
		}
	}
	change := routeChange{isRemoved: ownGroup == nil}
	for g, t := range p.targets {
		isNew := t.queue != nil && !t.optional && !wasThere[t.hop.Key]
		standsIn := change.isRemoved || (g == ownGroup && !g.rule.All())
		if isNew && standsIn {
			change.added = append(change.added, t)
		}
	}
	return change
}

// prepareToLeave returns the sender's credit if later messages have another way, and finds the
// queue of the copy's successor. The caller holds the lock of the sender's connection.
func (x *strandedCopy) prepareToLeave(from *sendQueue) {
	d := x.delivery
	hasOtherWay := x.hasStandby || x.isRemoved || x.successor != nil
	holdsCredit := x.copy.counts() && d.link != nil && d.link.rules().hasCredit
	if hasOtherWay && holdsCredit {
		d.releaseCredit()
	}
	if x.successor == nil || d.stream != nil {
		return
	}
	// The copy keeps its plan, which has prepared the message only for the same kind of hop.
	if to := x.successor.queue; from.peer != nil && to.peer != nil && to.peer.isHop() {
		x.moveTo = d.queueFor(x.successor)
	}
}

// takeLeaving removes the waiting copies that go to another route of their group, and those that go
// to the target of an edit. The caller holds the lock.
func (q *sendQueue) takeLeaving(stranded map[*Copy]*strandedCopy) (returned, redirected []*Copy) {
	q.removeIf(nil, func(c *Copy) bool {
		switch x := stranded[c]; {
		case x == nil || c.delivery.serial.Load() != x.serial:
			return false
		case x.hasStandby && c.hasAlternative():
			c.end(cause.Returned, nil)
			returned = append(returned, c)
		case x.moveTo != nil:
			redirected = append(redirected, c)
		default:
			return false
		}
		return true
	})
	return returned, redirected
}

// noteSearch decides what becomes of new copies until the next tick. The caller holds the lock.
func (q *sendQueue) noteSearch(search *standbySearch, hadCopies bool) {
	q.silence.setStandby(search.standby)
	switch {
	case search.standby != nil && q.conn != nil: // Groups pick other routes from now on.
		q.setAvoidance(health.Doubted | health.Replaced)
		if q.peer != nil {
			q.peer.silence.noteStandby()
		}
	case search.isPending || !hadCopies: // Copies that have an alternative stay unsent, in case it answers.
		q.setAvoidance(health.Doubted)
	default: // There is no other way, so the peer gets its copies.
		q.setAvoidance(0)
	}
}

// setAvoidance publishes Doubted and Replaced, and sends the copies that are no longer held back.
// The caller holds the lock.
func (q *sendQueue) setAvoidance(to health.State) {
	wasDoubted := q.is(health.Doubted)
	q.setState(health.Doubted|health.Replaced, to)
	if q.competes {
		q.consumer.signalReadiness()
	}
	if wasDoubted && q.link != nil {
		q.sendWaiting()
	}
}
