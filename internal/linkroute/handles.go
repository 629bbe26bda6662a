package linkroute

import (
	"slices"
	"time"
)

// An anonymous sender may use any number of addresses, but a broker allows a session only so many
// links: RabbitMQ 256. So the addresses of a route share one far end where they can. The remaining
// additional far ends give up their handles when those run short.
//
// For example, a sender uses "orders.1" to "orders.500", which one route leads unchanged to a broker
// with ANONYMOUS-RELAY. The first 8 addresses get a far end each, and the others share a ninth.

const (
	// maxOtherEnds bounds the additional far ends in one session at a broker.
	maxOtherEnds = 256
	// shareAfter is how many addresses of a route a broker must have attached before further ones
	// share a far end. A broker that lacks the route's exchange thus refuses each address.
	shareAfter = 8
)

// mayShare reports whether the messages to a target could reach their only destination on an
// anonymous far end.
func (l *link) mayShare(t *target, ch choice) bool {
	d := &ch.all[0]
	// Only the refusal of its own far end keeps an address at its former broker. See fallBack.
	mayFallBack := l.far.isSelf() && l.predatesClaim(t.address)
	if t.served != nil {
		mayFallBack = t.served.key != d.key
	}
	switch {
	case len(ch.all) > 1:
		return false // The route's group chooses a broker for each address.
	case d.address != t.address:
		return false // The broker would read the address in the message, which is not translated.
	case d.kind != "" || d.route.Capabilities != "":
		return false // Without a link that names the kind, Artemis may create a topic in place of a queue.
	}
	return !mayFallBack
}

// sharedEnd returns the anonymous far end of a destination's route, and attaches it if that is due.
// It returns nil if the address needs its own. Routes share nothing, since each has its counters.
func (l *link) sharedEnd(d destination) *farEnd {
	attached := 0
	for _, far := range l.ends {
		switch {
		case l.roleOf(far) != additionalEnd || far.isDetaching || far.key != d.key || far.route.ID != d.route.ID:
		case far.isShared:
			return far
		case far.isAttached && far.broker.relaysAnonymously():
			attached++
		}
	}
	if attached < shareAfter {
		return nil
	}
	d.address = ""
	far := l.newFarEnd([]destination{d})
	far.isShared = true
	far.connect()
	l.client.wakeAt(time.Now().Add(idleEnd))
	return far
}

// relaysAnonymously reports whether the broker reads a message's address as it would a link's.
func (b *broker) relaysAnonymously() bool {
	return b.prefixes == prefixes{} && slices.Contains(b.conn.Engine.Remote().OfferedCapabilities, "ANONYMOUS-RELAY")
}

// claimHandle reports whether the far end may be attached now. Additional far ends get at most half
// of a session's handles, and none that a link of the client needs. If they are in the way, the idle
// ones are detached, and the far end has to wait for the broker's answer.
func (far *farEnd) claimHandle() bool {
	bs := far.link.session.far.Get(far.broker)
	if bs == nil || bs.engine.Ended() { // The far end gets a new session.
		return true
	}
	used, limit := bs.engine.Handles()
	share := min(max(limit/2, 1), maxOtherEnds)
	if used < limit && (used < share || !far.isAdditional()) {
		return true
	}
	others := bs.dispensableEnds()
	switch {
	case len(others) == 0:
		return true // If the client's own links hold all handles, the attach fails as it would directly.
	case used < limit && uint64(len(others)) < share:
		return true // The additional far ends have not used up their share.
	}
	for _, x := range others {
		if !x.isDetaching && x.isIdle() {
			x.detach(true, nil)
		}
	}
	return false
}

// isIdle reports whether an additional far end has no delivery, and no message waits for it.
func (far *farEnd) isIdle() bool {
	l := far.link
	next := l.anonymous.latest
	isAwaited := !l.queue.isEmpty() && next != nil && (next.far == far || next.served == far)
	return far.open == 0 && !isAwaited
}

// idleEnd is how long an unused additional far end stays attached.
const idleEnd = 30 * time.Second

// detachIdleEnds detaches the far ends that an anonymous sender has not used lately, or that the
// table no longer leads to.
func (l *link) detachIdleEnds() {
	l.forgetTargets()
	for _, far := range slices.Clone(l.ends) {
		if l.roleOf(far) != additionalEnd || far.isDetaching {
			continue
		}
		mayBeNeeded := !l.queue.isEmpty() || l.session.unit.transactions > 0
		linger := idleEnd
		// If the current table still led to this far end, the next message would choose it again.
		if far.chosenBy != l.client.view {
			linger = retryTarget
		}
		if far.open > 0 || mayBeNeeded || l.anonymous.view != l.client.view {
			l.client.wakeAt(time.Now().Add(retryTarget))
			continue
		}
		idleAt := far.usedAt.Add(linger)
		l.client.wakeAt(idleAt)
		if isPast(idleAt) {
			far.detach(true, nil)
		}
	}
}

// dispensableEnds returns the session's far ends whose handles could become free.
func (bs *brokerSession) dispensableEnds() (ends []*farEnd) {
	for far := range bs.broker.ends.All {
		if far.session == bs && far.engine != nil && (far.isDetaching || far.isAdditional()) {
			ends = append(ends, far)
		}
	}
	return ends
}
