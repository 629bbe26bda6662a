package dataplane

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A route that leads to a topic translates a message. Several routers of a mesh may have that route,
// so a message can reach the topic both here and through a neighbour. The rule is that a router
// serves each topic once for each message: the first delivery to reach the topic claims it.
//
// For example, A and B both have the route topic:eu → topic:all. A message for topic:eu enters at A,
// and B gets it twice with the same stamp: as topic:eu, and translated as topic:all. A claim and an
// arrival (adapter_repeats.go) are the same entry of Node.repeats, so the order does not matter:
//
//	first at B  it records                           the second
//	topic:eu    its arrival, and claims topic:all    is dropped as a repeat when it arrives
//	topic:all   its arrival                          is routed, but makes no copies for topic:all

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
	isSentAgain := d.resent || d.extra.durable.isResend() // The claim is that of its own earlier attempt.
	if !d.plan.hops.topic || isSentAgain {
		return
	}
	d.dropRepeats(func(c *Copy) bool {
		topic := c.plannedTarget().topic
		return topic != nil && !d.claimTopic(topic.LookupName())
	})
}

// claimTopic reports whether this delivery is the one that serves a topic.
func (d *delivery) claimTopic(address string) bool {
	x := d.extra
	if claimer, ok := x.origin.source.(topicClaimer); ok {
		return claimer.ClaimTopic(&d.Message, address)
	}
	key := arrivalKey{x.identity.stamp, maphash.String(planSeed, address)}
	switch {
	case key == x.identity.arrival, slices.Contains(x.mesh.claimed, key):
		return true // This very delivery has made the entry.
	case x.loop.returned && d.isFromNeighbour() && d.link.wasRouted(&d.Message, address):
		return false // It entered here under that address, and the first router records no arrival.
	case !d.conn.node.repeats.Add(key):
		return false
	}
	x.mesh.claimed = append(x.mesh.claimed, key)
	return true
}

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
		d.extra.mesh.isRepeat = kept == 0
	}
	clear(d.copies[kept:])
	d.copies = d.copies[:kept]
}
