package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// A copy that comes back released has not been consumed, so it may go elsewhere. The hop may have
// released it, or the router itself, because the hop is gone or too busy. The copy takes the first of
// these ways that is open:
//
//	1. Another route of a group that picks one route.                      retry_failover.go
//	2. A competing consumer that has attached since the message came,      receiver_newconsumer.go
//	   if another one has released the copy or has left.
//	3. The same hop after a delay, if that hop has released it, and no     retry_delay.go
//	   group picks. A copy that has tried all routes of such a group ends.
//	4. A new lookup of the whole message, if its receiver has left.        retry_again.go
//
// Way 2 comes before the routes of an outer group. If the only receiver has left, way 4 comes before way 2.
//
// Otherwise the copy ends as released, or with a dead letter. If an earlier attempt has left it in
// doubt, it ends as modified instead, since a hop may have it.
//
// A copy that has timed out in its queue goes only to an idle route of its split, and one that an edit has
// displaced follows the table (retry_follow.go). A copy that is rejected or has failed ends, except for the
// cases of readAnswer, deliverElsewhere, passOver and findsReceiverGone.
//
// delivery.recoverCopy calls nextStep, and carries out the result.

// retryStep is what a copy that was not accepted does next.
type retryStep uint8

const (
	retryEnded   retryStep = iota // the copy ends with the outcome that it has
	retryResend                   // the copy goes to the outlet of its target, which may be new
	retryMerged                   // the copy ends, and another copy's outcome counts for it
	retryRefused                  // the copy ends with its new hop's answer to an optional copy
)

// nextStep decides what a released copy does. Further copies that it makes are added to more. The
// caller holds the lock of d.conn.
func (d *delivery) nextStep(c *Copy, more *[]*Copy) retryStep {
	if c.cause == cause.Withdrawn && !c.isWithdrawn() && d.followTable(c) {
		return retryResend
	}
	required := c.standsInFor()
	// A stand-in is late by its optional route's timeout, which must not end the required copy.
	isLateStandIn := required != nil && c.cause == cause.Late
	switch {
	case c.cause == cause.Late && required == nil:
		return d.tryIdleRoute(c, more)
	case !c.cause.Rule().Reroute && !isLateStandIn:
		return retryEnded // Its message is aborted or withdrawn.
	case c.isWithdrawn():
		return retryEnded // The broker that it was pulled from has it back.
	case c.cause.IsReassignment():
		return d.reassign(c)
	case c.isKeyed():
		return retryEnded // Its source routes it again, in the order of its key.
	case d.Settled && c.state == copySent && !d.isAcceptedReply():
		return retryEnded // A pre-settled message is sent at most once.
	case !c.isWhole():
		return retryEnded // The large message can no longer be read from its start.
	case required != nil:
		return c.failOverAs(required, more)
	}

	step, isInPickOneGroup := d.tryOtherRoutes(c, more)
	if step != retryEnded {
		return step
	}
	switch c.cause {
	case cause.Released:
		if d.tryNewConsumers(c) {
			return retryResend
		}
		if s := d.link.source(); s != nil && c.counts() && c.leadsToRouter() {
			s.letOthersPass(d) // Competing consumers there may have declined it.
		}
		// No sender would send an accepted reply again. A router's source releases only before it detaches,
		// and the copy then waits for a receiver like one that was only queued.
		mayRepeatHop := !isInPickOneGroup || d.isAcceptedReply() || c.leadsToSource()
		if mayRepeatHop && !c.isRetriedAtSite() && d.retry(c) {
			return retryResend
		}
	case cause.HandedBack, cause.Behind:
		if !c.mayGoBack() { // Its other route has just gone down.
			return retryResend
		}
	case cause.Gone, cause.NoReceiver:
		keepsOrder := c.mayAwaitReceiver() && d.isOnlyRequired(c)
		if !keepsOrder && d.tryNewConsumers(c) {
			return retryResend
		}
	}
	return retryEnded
}

// tryIdleRoute moves a copy that has waited for the default timeout to another route of its split, if one is
// idle. A hung canary then fails no message.
func (d *delivery) tryIdleRoute(c *Copy, more *[]*Copy) retryStep {
	mayMove := c.counts() && c.plannedTarget().hasNodesTimeout && c.isWhole() && !c.isKeyed() && !c.extras().inDoubt
	if !mayMove || !c.hasIdleAlternative() {
		return retryEnded
	}
	step, _ := d.tryOtherRoutes(c, more)
	if step == retryResend {
		c.expires = d.expiry(now(), c.plannedTarget())
	}
	return step
}

// readAnswer records the answer to a copy that was not accepted. It means the same whoever has sent the
// message. The caller holds the lock of d.conn.
func (d *delivery) readAnswer(c *Copy) {
	// Only the flag asks to count the attempt (AMQP 1.0 part 3, 3.4.5), and Proton's release sends neither. No
	// sender would repeat an accepted reply, which JMS fails if its session closes without acknowledging.
	if state := c.outcome.State; c.cause == cause.Modified && c.counts() && !state.UndeliverableHere {
		if !state.DeliveryFailed || d.keeper() == keptByRouter {
			c.ensureExtras().attempts += uint32(bit(state.DeliveryFailed))
			c.end(cause.Released, nil)
		}
	}
	if c.cause == cause.Released && c.isJob() {
		d.noteRelease(c)
	}
	if s := c.ownSource(); s != nil && d.isPulled() {
		s.noteAnswer(c)
	}
}

// deliverElsewhere moves a copy whose receiver has answered undeliverable-here (AMQP 1.0 part 3, 3.4.5) to
// another route of its group. If there is none, the sender is told, and a pulled message is rejected.
func (d *delivery) deliverElsewhere(c *Copy, more *[]*Copy) retryStep {
	source := d.link.source()
	if source != nil && !c.isBarred() {
		d.ensureHistory().barred = append(d.ensureHistory().barred, c.outlet())
	}
	if d.stream == nil && d.keeper() != keptByNobody {
		if step := d.moveRefused(c, more); step != retryEnded {
			return step
		}
		if source == nil && d.tryNewConsumers(c) {
			return retryResend
		}
	}
	// Another member may have a worker. And after a change of the routes, a source's next attempt may find one.
	hasOtherWay := c.plan().hasCompetitors || (source != nil && !d.planOfAddress().isValid(d.conn.node, d.conn.node.table.Snapshot()))
	if d.isPulled() && !hasOtherWay && !d.isAwaitedByRouter() {
		c.end(cause.Undeliverable, cause.Rejection(cause.CondUndeliverable, "its receiver has answered modified with undeliverable-here"))
	}
	return retryEnded
}

// isUndeliverableAhead reports whether deliverElsewhere has rejected the copy at a later router, and no receiver has it.
func (c *Copy) isUndeliverableAhead() bool {
	e := c.outcome.State.Error
	return e != nil && e.Condition == cause.CondUndeliverable && c.leadsToRouter() && !c.mayHaveArrived() && c.delivery.stream == nil
}

// moveRefused moves a copy that was undeliverable to another route of its group.
func (d *delivery) moveRefused(c *Copy, more *[]*Copy) retryStep {
	c.ensureExtras().refusal = c.outcome.State
	step, _ := d.tryOtherRoutes(c, more)
	return step
}

// passOver moves a copy that has found no route at the next router to another route of its group, as a name without
// a receiver is passed over here.
func (d *delivery) passOver(c *Copy, more *[]*Copy) retryStep {
	refusal := c.outcome.State
	c.state = copyQueued // No receiver has had it.
	c.end(cause.HandedBack, nil)
	step, _ := d.tryOtherRoutes(c, more)
	if step == retryEnded {
		c.state = copySent
		c.end(cause.NoRouteAhead, refusal)
	}
	return step
}

// reassign handles a copy that a receiver has given up for a competing consumer: see receiver_idle.go.
func (d *delivery) reassign(c *Copy) retryStep {
	d.renewPlan(c)
	competitor := c.findCompetitor(c.cause, c.plannedTarget().copiesPerConsumer())
	if competitor == c.target && c.mayHandBack() {
		return retryEnded // No competitor here is idle, so the member that sent the copy looks for one.
	}
	d.moveToCompetitor(c, competitor)
	return retryResend
}

// findsReceiverGone reports whether a resent copy has found no route at the next router. Its first
// attempt was not rejected, so its receiver has left or that router has restarted. The sender may
// then try again, as if the receiver had been at this router.
func (c *Copy) findsReceiverGone() bool {
	if !c.extras().acquired || !c.isDialled() || c.cause != cause.NoRouteAhead {
		return false
	}
	_, isMixed := c.outcome.State.Error.Info.Get("copies") // Another of that router's copies may have been accepted.
	return !isMixed
}
