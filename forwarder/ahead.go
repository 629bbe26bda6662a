package forwarder

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// With thousands of addresses, a message's bucket, plan and send queue are in no processor cache, and
// each is found only through the one before. So consecutive messages of anonymous links are looked up
// together, and each step is prefetched for all of them. They are forwarded in their order, before
// any other frame of the connection is handled.

// pendingLookup is a message whose lookup was deferred.
type pendingLookup struct {
	d      *delivery
	bucket *planBucket
	tag    uint8
	guess  *plan // the plan with that tag; may be nil or, rarely, another address's
}

const maxPendingLookups = 96

// deferLookup leaves a message of an anonymous link for forwardPending, and reports whether it did.
// The reader calls it under the lock.
func (c *conn) deferLookup(l *inboundLink, d *delivery) bool {
	if d.stream != nil || l.plans.last != nil && l.plans.last.isByAnswers() || !l.recent.areSeveral(d.receivedAt) {
		return false
	}
	to, _ := d.To()
	bucket, tag := c.n.shared.bucket(to)
	if bucket == nil {
		return false
	}
	prefetch.ToRead(bucket, 1)
	if !d.Settled {
		prefetch.Bytes(unsafe.SliceData(d.buf), uintptr(min(len(d.Payload), 256)))
	}
	c.c.Engine.AfterTransfers(c)
	if c.reader.pending = append(c.reader.pending, pendingLookup{d: d, bucket: bucket, tag: tag}); len(c.reader.pending) == maxPendingLookups {
		c.forwardPending()
	}
	return true
}

// TransfersEnded forwards the pending messages when no further transfer follows at once.
func (c *conn) TransfersEnded() { c.forwardPending() }

// forwardPending forwards the messages whose lookup was deferred.
func (c *conn) forwardPending() {
	all := c.reader.pending
	if len(all) == 0 {
		return
	}
	c.reader.pending = nil // Forwarding may detach a link, which may lead here again.
	for i := range all {
		g := &all[i]
		g.guess = g.bucket.first(g.bucket.tagged(g.tag))
		prefetch.ToRead(g.guess, planHead)
	}
	for _, g := range all {
		g.d.retainIfUnsettled()
		if p := g.guess; p != nil {
			prefetch.ToRead(unsafe.StringData(p.key), 1)
			if q := p.target.queue; q != nil {
				prefetch.ToRead(q, 1)
				prefetch.Start(&q.busy)
			}
		}
	}
	for _, g := range all {
		if l := g.d.link; g.guess != nil && g.guess.scheme == l.inlet.own {
			l.plans.last = g.guess // findPlan tries this one first.
		}
		c.forward(g.d.link, g.d)
	}
	clear(all)
	c.reader.pending = all[:0]
}

// planHead is the size of the part of a plan that every message reads.
const planHead = unsafe.Offsetof(plan{}.target) + unsafe.Offsetof(planTarget{}.hop)
