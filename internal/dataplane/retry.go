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
//	4. A new lookup of the whole message, if its only receiver has left.   retry_wait.go
//
// Way 2 comes before the routes of an outer group. If the receiver has left, way 4 comes before way 2.
//
// Otherwise the copy ends as released, or with a dead letter. If an earlier attempt has left it in
// doubt, it ends as modified instead, since a hop may have it.
//
// A copy that has timed out in its queue takes none of these ways. Nor does one that is rejected or
// modified, except for a source's message (source_refusal.go) and for the case of findsReceiverGone.
//
// delivery.recoverCopy calls nextStep, and carries out the result.

// retryStep is what a copy that was not accepted does next.
type retryStep uint8

const (
	retryEnded      retryStep = iota // the copy ends with the outcome that it has
	retryResend                      // the copy goes to the outlet of its target, which may be new
	retryAwaitRoute                  // the copy is gone, and the whole message waits for a route
	retryMerged                      // the copy ends, and another copy's outcome counts for it
	retryRefused                     // the copy ends with its new hop's answer to an optional copy
)

// nextStep decides what a released copy does. Further copies that it makes are added to more. The
// caller holds the lock of d.conn.
func (d *delivery) nextStep(c *Copy, more *[]*Copy) retryStep {
	required := c.standsInFor()
	// A stand-in is late by its optional route's timeout, which must not end the required copy.
	isLateStandIn := required != nil && c.cause == cause.Late
	switch reader := c.extras().reader; {
	case !c.cause.Rule().Reroute && !isLateStandIn:
		return retryEnded // The copy has timed out, or its message is aborted or withdrawn.
	case c.isWithdrawn():
		return retryEnded // The broker that it was pulled from has it back.
	case c.cause.IsReassignment():
		return d.reassign(c)
	case c.isKeyed():
		return retryEnded // Its source routes it again, in the order of its key.
	case d.Settled && c.state == copySent && !d.isAcceptedReply():
		return retryEnded // A pre-settled message is sent at most once.
	case reader != nil && !reader.mayBegin():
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
			s.setAside(d) // Competing consumers there may have declined it.
		}
		mayRepeatHop := !isInPickOneGroup || d.isAcceptedReply() // No sender would send that reply again.
		if mayRepeatHop && d.retry(c) {
			return retryResend
		}
	case cause.Gone, cause.NoReceiver:
		if d.waitAgain(c) {
			return retryAwaitRoute
		}
		if d.tryNewConsumers(c) {
			return retryResend
		}
	}
	return retryEnded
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
