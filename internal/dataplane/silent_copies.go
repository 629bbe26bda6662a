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
// An operator may also have given the silent hop a standby that the copies' plans do not show. Such a successor
// is searched too, and once the hop counts as down, the waiting copies follow the table (retry_follow.go).

// strandedCopy is a copy whose peer is silent.
type strandedCopy struct {
	copyRef
	alternatives []*planTarget // the other routes of its groups, also those that an edit has added
	isDisplaced  bool
	hasStandby   bool // one of the alternatives answers
}

// avoid finds other ways for the copies of a peer that does not answer. Only the clock calls it,
// without a lock.
func (q *sendQueue) avoid(v silence.Verdict) {
	q.mu.Lock()
	refs, stranded := q.strandedCopies()
	previous := q.silence.standby
	q.mu.Unlock()

	search := standbySearch{answers: map[Outlet]bool{}}
	for _, x := range stranded {
		x.hasStandby = search.first(x.alternatives) != nil
	}
	if previous != nil { // A queue that groups avoid gets no copies that would show its standby.
		search.first([]*planTarget{previous})
	}
	if !v.IsSilent() { // The peer is only late, and the search has begun to watch its standbys.
		return
	}

	eachLive(refs, func(d *delivery, c *Copy) {
		hasOtherWay := stranded[c].hasStandby || stranded[c].isDisplaced // Later messages can go on.
		if hasOtherWay && c.counts() && d.link != nil && d.link.rules().hasCredit {
			d.releaseCredit()
		}
	})

	q.mu.Lock()
	returned := q.takeLeaving(stranded)
	q.noteSearch(&search, len(refs) > 0)
	q.unlock()
	q.node.settle(returned)
	if q.peer == nil && search.standby != nil {
		q.closeDeadReceiver(v, search.verdict)
	}
}

// strandedCopies lists the unsettled and the waiting copies. The caller holds the lock.
func (q *sendQueue) strandedCopies() (refs []copyRef, stranded map[*Copy]*strandedCopy) {
	type position struct {
		target  *planTarget
		tried   pick.Tried
		outlook *outlook
	}
	known := map[position][]*planTarget{} // Most copies have the same alternatives.
	stranded = map[*Copy]*strandedCopy{}
	add := func(c *Copy) {
		at := position{c.plannedTarget(), c.extras().tried, c.outlook()}
		if _, ok := known[at]; !ok {
			known[at] = append(slices.Collect(c.alternatives), at.outlook.successors...)
		}
		refs = append(refs, refTo(c))
		stranded[c] = &strandedCopy{copyRef: refTo(c), alternatives: known[at], isDisplaced: at.outlook.isDisplaced}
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

// takeLeaving removes the waiting copies that go to another route of their group. The caller holds the lock.
func (q *sendQueue) takeLeaving(stranded map[*Copy]*strandedCopy) []*Copy {
	return q.removeIf(nil, func(c *Copy) bool {
		x := stranded[c]
		if x == nil || c.delivery.serial.Load() != x.serial || !x.hasStandby || !c.hasAlternative() {
			return false
		}
		c.end(cause.Returned, nil)
		return true
	})
}

// noteSearch decides what becomes of new copies until the next tick. The caller holds the lock.
func (q *sendQueue) noteSearch(search *standbySearch, hadCopies bool) {
	q.silence.standby = search.standby
	switch {
	case search.standby != nil && q.conn != nil: // Groups pick other routes from now on.
		q.setAvoidance(health.Doubted | health.Replaced)
		if q.peer != nil {
			q.peer.silence.hasStandby = true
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
