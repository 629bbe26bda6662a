package forwarder

import (
	"unsafe"

	"github.com/fingerpost/fingerpost/internal/prefetch"
)

// With thousands of addresses, what a message needs (the place of its plan, the plan, the line) is in no cache of the processor, and
// each is found only by the one before: one message at a time waits for memory three times. So the messages of anonymous links that follow
// each other in a read are looked up together, each step asked for ahead for all of them. They go on in their order, before anything else
// that came by the connection.

// pendingLookup is a message that is not looked up yet.
type pendingLookup struct {
	d      *delivery
	bucket *planBucket
	tag    uint8
	guess  *plan // what had the tag; perhaps nil, rarely that of another address
}

// maxPendingLookups is how many messages are looked up together at most.
const maxPendingLookups = 96

// deferLookup leaves a message for forwardGathered; false says that it is none to be left. Called by the reader, under the lock.
func (c *conn) deferLookup(l *inboundLink, d *delivery) bool {
	if l.hasTarget || d.stream != nil || !l.recent.areSeveral(d.receivedAt) {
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

// TransfersEnded: no more messages follow at once.
func (c *conn) TransfersEnded() { c.forwardPending() }

// forwardPending sends the gathered messages on their way.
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
			prefetch.ToRead(unsafe.StringData(p.name), 1)
			if q := p.target.queue; q != nil {
				prefetch.ToRead(q, 1)
				prefetch.Start(&q.busy)
			}
		}
	}
	for _, g := range all {
		if l := g.d.link; g.guess != nil && g.guess.scheme == l.inlet.own {
			l.plans.last = g.guess // route tries that first
		}
		c.forward(g.d.link, g.d)
	}
	clear(all)
	c.reader.pending = all[:0]
}

// planHead is how much of a plan every message reads.
const planHead = unsafe.Offsetof(plan{}.target) + unsafe.Offsetof(planTarget{}.hop)
