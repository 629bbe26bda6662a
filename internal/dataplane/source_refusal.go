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

// maxReleases is how many repeated releases by a receiver of copies make a job a dead letter.
const maxReleases = 10

// isBarred reports whether the copy's hop answered an earlier attempt with undeliverable-here. Any holder
// of the copy may call it.
func (c *Copy) isBarred() bool {
	barred := c.delivery.extras().pull.attempt.barred
	return len(barred) > 0 && slices.Contains(barred, c.outlet())
}

// releaseLimit returns how many repeated releases by a target's receivers of copies make a job a dead letter. A route's
// retry counts resends to the same hop, which a group that picks one route does not make.
func (t *planTarget) releaseLimit() int {
	retry := t.routesRetry()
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
		d.extra.pull.releasedBy = append(d.extra.pull.releasedBy, t.hop.Text)
	case links == nil: // The outcome names no link, as when the receiver is at this member.
		d.countRelease(c, t.hop.Text)
	default:
		for _, link := range links {
			d.countRelease(c, fmt.Sprint(t.routerOfLinks(), " ", link))
		}
	}
}

// routerOfLinks tells the member or the site of a target from others, whose links may have the same numbers.
func (t *planTarget) routerOfLinks() string {
	if t.member != nil {
		return t.member.first.conn.name
	}
	return t.hop.Text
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
	case c.plannedTarget().consumersPattern() == "", d.isAwaitedByRouter():
		h.releases++
	case s != nil:
		s.failAttempt(c)
	}
}
