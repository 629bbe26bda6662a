package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// keeper says who still has a message if a copy fails. It decides how long a copy waits (retry_patience.go),
// and what follows its failure (Copy.sequel).
type keeper uint8

const (
	keptBySender       keeper = iota // a client, an adapter or another router awaits the outcome
	keptByNobody                     // the message is pre-settled
	keptByRouter                     // it is a reply that was accepted on arrival: see reply_accept.go
	keptByStore                      // its sender has a store of its own, such as a shovel
	keptByOutbox                     // it is an attempt: see outbox_attempt.go
	keptByEarlierStore               // a store or an outbox at an earlier router: see keptKey

	// A source has pulled the message, which stays unsettled at its broker.
	keptByEarlierSource // at another router, which cannot withdraw the copies
	keptByMemberSource  // at a member, which recalls the copies
	keptBySource        // at this router
	keptByCarrier       // likewise, and the source carries a queue to another broker
)

// keeper returns who keeps the message. Any holder of a copy may call it.
func (d *delivery) keeper() keeper {
	switch x := d.extras(); {
	case d.isAcceptedReply():
		return keptByRouter
	case d.wantsNoOutcome():
		return keptByNobody
	case x.keeper == keptBySender && d.link != nil && d.link.hasStore && !x.letter.isLetter:
		return keptByStore
	default:
		return x.keeper
	}
}

// keeper returns who keeps the copy's message for the sake of this copy. Any holder of the copy may call it.
func (c *Copy) keeper() keeper {
	if c.droppable {
		return keptByNobody
	}
	return c.delivery.keeper()
}

// isPulled reports whether a source, here or at an earlier router, has the message unsettled.
func (d *delivery) isPulled() bool { return d.keeper() >= keptByEarlierSource }

// isJob reports whether a source of this router or of a member keeps the copy, and it is for an attached
// receiver here or at a member. Any holder of the copy may call it.
func (c *Copy) isJob() bool {
	q := c.queue
	return c.keeper() >= keptByMemberSource && q != nil && (q.isClientReceiver() || q.leadsToMember())
}

// isCarried reports whether a carrier routes the message, even one that its broker has settled.
func (m *Message) isCarried() bool { return m.extras().keeper == keptByCarrier }

// sequel is what follows a copy that has failed, and has no other route in its plan.
type sequel uint8

const (
	sequelFailure    sequel = iota // a dead letter, if the cause calls for one; otherwise the sender is told
	sequelKeeper                   // the keeper is told, and tries again or makes the dead letter itself
	sequelRouteNow                 // the message is routed again, in its old order: see retry_again.go
	sequelRouteLater               // likewise after a second, behind later messages
)

func (s sequel) routesAgain() bool { return s >= sequelRouteNow }

// sequel decides what follows the copy's failure. The caller holds the lock of the sender's connection.
func (c *Copy) sequel() sequel {
	d := c.delivery
	l := d.link
	switch keeper := d.keeper(); {
	case l == nil, !l.rules().isTraffic, l.inlet.quiet:
		return sequelKeeper // The message is the node's own, a management request, or an adapter's aside.
	case keeper == keptByOutbox:
		return d.extra.durable.sequelOf(c)
	case !l.rules().hasLetters && !d.Settled:
		return sequelKeeper // A member or an adapter waits for the outcome.
	case d.isCarried():
		return sequelKeeper
	case !c.counts():
		return sequelFailure
	case c.cause == cause.Bounced && d.Settled && (c.state == copySent || len(d.copies) > 1 || !d.followsTable()):
		return sequelFailure
	case (c.cause == cause.Withdrawn || c.cause == cause.Bounced) && l.source() == nil, c.mayAwaitReceiver():
		return sequelRouteNow
	case keeper == keptByStore && d.stream == nil:
		return c.sequelForStore()
	case d.isPulled() && c.isOutage():
		return sequelKeeper // Its queue is the better place to wait.
	}
	return sequelFailure
}

// mayAwaitReceiver reports whether the copy's receiver has left without seeing it, or is cut off, and the message
// may wait for another. A consumer that restarts should cost its senders nothing.
func (c *Copy) mayAwaitReceiver() bool {
	// Only workers are awaited beside other hops: see unrouted_workers.go. If a site's subscribers have
	// left, the next lookup shows whether anything is missing.
	d := c.delivery
	mayBeMissed := c.plannedTarget().consumersPattern() != "" || c.leadsToSite()
	return c.isOrphaned() && (d.isOnlyRequired(c) || (mayBeMissed && d.stream == nil))
}

// isOrphaned is mayAwaitReceiver without regard to the message's other copies.
func (c *Copy) isOrphaned() bool {
	d := c.delivery
	l := d.link
	isUnseen := (c.cause == cause.Gone || c.cause == cause.NoReceiver) && !c.extras().inDoubt
	switch q := c.plannedTarget().queue; {
	case !isUnseen && !c.isCutOff():
		return false
	case q == nil, q.peer != nil && q.peer.member == nil:
		// The hop is no receiver, here or at a member. Its route stays, so it might be found gone
		// again and again.
		return false
	case !c.counts(), d.answered, !c.isWhole():
		return false
	case d.isAcceptedReply():
		return l.isForTemporaryQueue(d) // Only a queue keeps it for another receiver.
	case !d.senderWaits(), l.link == nil, l.link.Gone():
		return false // The sender wants no outcome, or has left too.
	}
	// A waiting message holds up its link, which on an anonymous link would stop other addresses. A
	// message for a temporary queue holds up nothing, and neither does one for a router's source.
	isForSource := c.leadsToSource() || c.leadsToSite() || !isUnseen || d.extras().unrouted.wasOrphaned()
	return l.rules().waitsAgain && (l.waitsInTurn() || l.isForTemporaryQueue(d) || isForSource)
}

// maxDoubts is how often a message is routed again although a hop may have it. A job that kills its
// workers then goes back to its sender.
const maxDoubts = 10

// sequelForStore keeps each failure from a sender with a store that may pass by itself, unless an operator has
// set a limit. Such a sender leaves a failed message unacknowledged, or counts an attempt towards its
// dead-letter queue.
func (c *Copy) sequelForStore() sequel {
	d := c.delivery
	t := c.plannedTarget()
	isKept := c.cause.Rule().Outage && t.hasNodesTimeout
	if letter := c.extras().deadLetter; letter != nil && letter.mayPass {
		return sequelRouteLater // The sender would discard what the dead letter was to keep.
	}
	switch c.cause {
	case cause.Late:
		// If the hop's route was deleted, the present table must not accept the message without it.
		x := c.outlook()
		awaitsRoute := func() bool {
			return d.isOnlyRequired(c) && !x.plan.hasReceiver() && !x.plan.lacksSubscriber() && !d.link.needsNoReceiver(d)
		}
		if isKept && (!x.isDisplaced || x.hasWayOn() || awaitsRoute()) {
			return sequelRouteNow
		}
		return sequelFailure
	case cause.Modified:
		return sequelFailure // The receiver has failed, and only the sender limits its attempts.
	case cause.Released, cause.ReleasedAhead, cause.BackPressure, cause.Lost, cause.Crashed, cause.InDoubt:
		isKept = isKept && t.routesRetry() < 0
	case cause.NoRouteAhead, cause.NoReceiverAhead:
		isKept = isKept && time.Duration(now()-d.receivedAt) < d.link.routeWait()
	case cause.Busy:
		isKept = isKept && d.link.hasTarget // The other addresses of an anonymous link need its credit.
	}
	if isKept && (!c.mayHaveArrived() || d.countDoubts() < maxDoubts) {
		return sequelRouteLater
	}
	return sequelFailure
}

// isOutage reports whether a pulled message's copy has failed because no receiver was available, and not
// because a receiver refused it. Brokers and routers release what they cannot route, so their release is a
// refusal only under a retry limit. The same holds for any release at a later router, which cannot tell a
// worker that stops from one that fails.
func (c *Copy) isOutage() bool {
	switch t := c.plannedTarget(); {
	case c.cause != cause.Released:
		return c.cause.Rule().Outage
	case c.isJob():
		return t.consumersPattern() != "" || c.delivery.ensureHistory().releases < t.releaseLimit()
	default:
		return t.retry < 0 && (c.queue.peer != nil || c.delivery.link.kind != sourceLink)
	}
}
