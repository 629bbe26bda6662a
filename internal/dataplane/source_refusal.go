package dataplane

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A sender decides for itself what to do with a message that was not accepted. For a pulled message
// the routers have to decide. After an outage (see cause.Rule) the source tries again. Any other
// failure is final: the message becomes a dead letter, or its source pauses. This file has the
// cases in which the decision depends on more than the cause:
//
//	a receiver answers            the source
//	modified, delivery-failed     counts a failed attempt: see source_attempts.go
//	modified, undeliverable-here  bars that hop, and takes it as a rejection if no other route is left
//	released, or plain modified   tries again. If that link has released the job before, a worker's attempt has
//	                              failed, and a receiver of copies has used up one of its releases (isOutage)

// isPulled reports whether a source, here or at an earlier router, has the message unsettled.
func (m *Message) isPulled() bool {
	return m.needsReceiver() && !m.Settled && !m.extras().letter.isLetter
}

// maxReleases is how many repeated releases by a receiver of copies make a job a dead letter.
const maxReleases = 10

// readAnswer records the answer to a pulled message's copy that was not accepted. The caller holds the lock
// of d.conn.
func (d *delivery) readAnswer(c *Copy) {
	// Only the flag asks to count the attempt (AMQP 1.0 part 3, 3.4.5). Proton's release sends neither.
	if state := c.outcome.State; c.cause == cause.Modified && c.counts() && !state.DeliveryFailed && !state.UndeliverableHere {
		c.end(cause.Released, nil)
	}
	if c.cause == cause.Released && c.isJob() {
		d.noteRelease(c)
	}
	if s := c.ownSource(); s != nil {
		s.noteAnswer(c)
	}
}

// deliverElsewhere moves a copy whose receiver has answered undeliverable-here (AMQP 1.0 part 3, 3.4.5)
// to another route of its group. If there is none, the copy is rejected.
func (d *delivery) deliverElsewhere(c *Copy, more *[]*Copy) retryStep {
	source := d.link.source()
	if source != nil && !c.isBarred() {
		d.ensureHistory().barred = append(d.ensureHistory().barred, c.outlet())
	}
	if d.stream == nil {
		if step, _ := d.tryOtherRoutes(c, more); step != retryEnded {
			return step
		}
	}
	// If the routes have changed, the next attempt may find a new receiver, so do not reject.
	if source == nil || d.planOfAddress().isValid(d.conn.node, d.conn.node.table.Snapshot()) {
		c.end(cause.Undeliverable, cause.Rejection(cause.CondUndeliverable, "its receiver has answered modified with undeliverable-here"))
	}
	return retryEnded
}

// isBarred reports whether the copy's hop answered an earlier attempt with undeliverable-here. Any holder
// of the copy may call it.
func (c *Copy) isBarred() bool {
	barred := c.delivery.extras().pull.attempt.barred
	return len(barred) > 0 && slices.Contains(barred, c.outlet())
}

// isOutage reports whether a copy has failed because no receiver was available, and not because a
// receiver refused it. A pulled message then gets no dead letter, since its queue is the better
// place to wait. Brokers and routers release what they cannot route, so their release is a refusal
// only under a retry limit. The same holds for any release at a later router, which cannot tell a worker
// that stops from one that fails.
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

// releaseLimit returns how many repeated releases by a target's receivers of copies make a job a dead letter. A route's
// retry counts resends to the same hop, which a group that picks one route does not make.
func (t *planTarget) releaseLimit() int {
	retry := t.retry
	if t.member != nil {
		retry = t.member.entries[t.member.first].Retry
	}
	if retry < 0 || t.inPickOneGroup {
		return maxReleases
	}
	return retry
}

// noteRelease records which link has released a job. A worker that stops in order releases each job once, so
// only a further release by the same link counts. The caller holds the lock of d.conn.
func (d *delivery) noteRelease(c *Copy) {
	t := c.plannedTarget()
	links := cause.ReleasedBy(c.outcome.State)
	switch {
	case d.link.source() == nil:
		d.extra.pull.noteReleaseForMember(t.hop.Text)
	case links == nil: // The outcome names no link, as when the receiver is at this member.
		d.countRelease(c, t.hop.Text)
	default:
		for _, link := range links {
			d.countRelease(c, fmt.Sprint(t.member.first.conn.name, " ", link))
		}
	}
}

// maxReleasingLinks bounds what a job remembers of workers that keep attaching and releasing it.
const maxReleasingLinks = 10_000

func (d *delivery) countRelease(c *Copy, link string) {
	h := d.ensureHistory()
	switch s := c.ownSource(); {
	case !h.releasedBy[link]:
		if h.releasedBy == nil || len(h.releasedBy) == maxReleasingLinks {
			h.releasedBy = map[string]bool{}
		}
		h.releasedBy[link] = true
	case c.plannedTarget().consumersPattern() == "":
		h.releases++
	case s != nil:
		s.failAttempt(c)
	}
}
