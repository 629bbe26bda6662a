package forwarder

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
)

// A route that leads to a topic translates a message. Several routers of a mesh may have that route,
// so a message can reach the topic both here and through a neighbour. The rule is that a router
// serves each topic once for each message: the first delivery to reach the topic claims it.

// topicClaimer is an InletOptions.Source whose messages have ids of their own between routers.
type topicClaimer interface {
	// ClaimTopic reports whether the message is the first to reach the address. It gives the same
	// answer when it is asked again.
	ClaimTopic(m *Message, address string) bool
}

// markTopic records a topic in the targets that it leads to, unless another topic lies in between.
func (p *plan) markTopic(name *planTarget) {
	p.hops.topic = true
	p.leadsTo(name, func(t *planTarget) bool {
		t.topic = cmp.Or(t.topic, name.hop)
		return false
	})
}

// dropRepeatedTranslations removes the new copies for topics that have had the message. The caller
// holds the lock.
func (d *delivery) dropRepeatedTranslations() {
	if !d.plan.hops.topic || d.resent || d.extra.durable.isResend {
		return
	}
	d.dropRepeats(func(c *Copy) bool {
		topic := c.plannedTarget().topic
		return topic != nil && !d.claimTopic(topic.LookupName())
	})
}

func (d *delivery) claimTopic(address string) bool {
	x := d.extra
	if claimer, ok := x.origin.source.(topicClaimer); ok {
		return claimer.ClaimTopic(&d.Message, address)
	}
	key := arrivalKey{x.identity.stamp, maphash.String(planSeed, address)}
	if key == x.identity.arrival || slices.Contains(x.mesh.claimed, key) {
		return true
	}
	// The first router does not record the address that the sender has used.
	wasSentHere := x.loop.returned && d.isFromNeighbour() && d.link.wasRouted(&d.Message, address)
	if wasSentHere || !d.conn.node.repeats.Add(key) {
		return false
	}
	x.mesh.noteClaimed(key)
	return true
}

func (d *delivery) isFromNeighbour() bool { return d.link != nil && d.link.kind == neighbourLink }

// isTranslatedHere reports whether a neighbour's message has done its job by reaching a route to a
// topic, even if it makes no copy for that topic.
func (d *delivery) isTranslatedHere() bool {
	return d.isFromNeighbour() && d.plan != nil && d.plan.hops.topic && !d.needsReceiver()
}

// dropRepeats removes the new copies for which isRepeat is true, and counts them as accepted.
func (d *delivery) dropRepeats(isRepeat func(*Copy) bool) {
	kept := 0
	for i := range d.copies {
		if c := &d.copies[i]; isRepeat(c) {
			c.end(cause.Accepted, nil)
			d.conn.countEnded(c)
		} else {
			d.copies[kept] = *c
			kept++
		}
	}
	if kept < len(d.copies) {
		d.conn.node.stats.count.repeats.Add(1)
		d.extra.mesh.noteRepeats(kept == 0)
	}
	clear(d.copies[kept:])
	d.copies = d.copies[:kept]
}
