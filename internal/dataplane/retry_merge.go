package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A copy may fail over to a hop that already has a copy of the message, by another route. The hop must
// not get it twice, so the two are merged: the moving copy ends, and the sender waits for the other.
//
// That is hardest if the other copy is optional, since an optional route must not change the sender's
// outcome (optional.go). Take a group that picks the first of a, b and c, and a mirror to b:
//
//	                        the copy for a    the mirror's copy for b
//	at first                roleRequired      roleOptional
//	a releases its copy     roleMerged        roleSharedAfterFailover: it stands in, and counts
//	b releases its copy     roleFailed        roleRequired: it takes the first copy's place in the
//	                                          group, and goes on to c
//
// If b has already rejected the mirror's copy when a releases, the copy for a ends with that rejection.
// If b has released it, b does not have the message, and the copy for a simply goes there.

// copyToSameHop is like copyTo, for a target with an outlet. Its plan may be later than that of the copy.
func (d *delivery) copyToSameHop(t *planTarget) *Copy {
	for i := range d.copies {
		if c := &d.copies[i]; t.isSameHop(c.plannedTarget()) && !c.isGivenUp() {
			return c
		}
	}
	return nil
}

// mergeCopy handles a copy c whose new target, given as to, already has the copy other.
func (d *delivery) mergeCopy(c, other *Copy, to targetRef) retryStep {
	switch {
	case !c.counts():
		return retryMerged // The hop has the message, and nobody waits for c.
	case other.role == roleFailed:
		// The hop has answered the optional copy with a failure, and would answer c alike. So c fails
		// there too, and may get its dead letter.
		d.move(c, to, c.extras().tried)
		c.queue = other.queue
		c.state = other.state
		c.end(other.failure())
		return retryRefused
	}
	wasOptional := other.role == roleOptional
	d.relyOn(other, c)
	if t := to.in(c.plan()); wasOptional && t.member == nil {
		// The optional copy has the options of its own route. If it comes back, failOverAs gives it
		// those of c, including this timeout.
		c.ensureExtras().standIn = other
		if c.state == copySent {
			c.expires = d.expiry(now(), t)
		}
	}
	d.setRole(c, roleMerged)
	return retryMerged
}

// relyOn makes the sender's outcome wait for the copy other, because c has failed over to the same
// hop. It does nothing if other is nil or c does not count.
func (d *delivery) relyOn(other, c *Copy) {
	if other == nil || !c.counts() {
		return
	}
	// Two copies now rely on other, so failOverAs must not replace it.
	if merged := other.standsInFor(); merged != nil {
		merged.extra.standIn = nil
	}
	d.setRole(other, roleSharedAfterFailover)
}

// areSharedCopiesAccepted reports whether the copies that count for merged ones have all been accepted.
func (d *delivery) areSharedCopiesAccepted() bool {
	for c := range d.countedCopies {
		if c.role == roleSharedAfterFailover && c.outcome.Kind != wire.Accepted {
			return false
		}
	}
	return true
}

// standsInFor returns the required copy that c stands in for, or nil. That happens when a required
// copy fails over to the hop of the optional copy c, whose outcome then counts for both.
func (c *Copy) standsInFor() *Copy {
	for i := 0; c.role == roleSharedAfterFailover && i < len(c.delivery.copies); i++ {
		if other := &c.delivery.copies[i]; other.role == roleMerged && other.extras().standIn == c {
			return other
		}
	}
	return nil
}

// failOverAs handles a returned copy that stood in for a required copy. It turns c into that
// required copy, and repeats that copy's failover. The hop of c is tried again, unless it has
// released the message.
func (c *Copy) failOverAs(required *Copy, more *[]*Copy) retryStep {
	d := c.delivery
	hop := c.outlet()
	c.takePlaceOf(required)
	if c.cause == cause.Released {
		for i, t := range c.plan().groups[c.group].targets {
			if t.outlet == hop {
				c.extra.tried = c.extra.tried.With(int32(i))
			}
		}
	}
	step, _ := d.tryOtherRoutes(c, more)
	// The copy may have used up its delivery timeout at a hop that was down.
	if step == retryResend && c.outlet() != hop {
		c.expires = d.expiry(now(), c.plannedTarget())
	}
	return step
}

// takePlaceOf gives c the target, the history and the limits of the merged copy that it stood in for.
// The delivery's counts stay as they are: c counts before and after, and the other copy has ended.
func (c *Copy) takePlaceOf(required *Copy) {
	x := c.ensureExtras()
	x.inheritTried(&required.extras().failoverState)
	x.acquired = x.acquired || required.state == copySent
	x.madeFor = c.plannedTarget()
	c.setPlan(required.plan())
	c.setTarget(targetRef{required.group, required.target})
	c.expires = required.expires
	c.droppable = required.droppable
	c.timed = required.timed
	c.isShared = required.isShared
	x.inDoubt = x.inDoubt || required.extras().inDoubt
	c.role = roleRequired
	required.role = roleFailed
}

// failure returns how a copy with roleFailed ended at its hop, regardless of its dead letter's
// outcome.
func (c *Copy) failure() (cause.Cause, *wire.State) {
	if x := c.extras().deadLetter; x != nil {
		return x.cause, x.original.State
	}
	return c.cause, c.outcome.State
}

// isGivenUp reports whether an optional copy has failed, and its hop does not have the message.
func (c *Copy) isGivenUp() bool {
	if c.role != roleFailed {
		return false
	}
	_, state := c.failure()
	return state.Kind == wire.Released
}
