package forwarder

import (
	"slices"
	"time"
)

// A link whose target matches no route has one credit. Its message waits up to Options.RouteWait
// for a route, and so do the messages in flight when a target loses its routes. After that the
// message is rejected. If the lost route belonged to a receiver that has left, the message is
// released instead, since the sender may usefully try again.
//
// A JMS requester often sends its request before it attaches a consumer to its temporary queue. A
// reply therefore waits up to Options.RouteWait for that consumer. A waiting reply blocks no other
// message, so it may wait on an anonymous link too.

// routeWait is a link's state while its target has no route.
type routeWait struct {
	// timedOut is set once a message has timed out waiting for a receiver that left. Later messages
	// then do not wait.
	timedOut  bool
	unmatched uint64 // the latest table generation in which no route is known to match the target
}

// holdForReceiver holds a message that has no receiver, if the message may wait, and reports
// whether it did. Another router's dead letter may not wait, since the sender of the original
// message is waiting for its outcome.
func (l *inboundLink) holdForReceiver(d *delivery, p *plan) bool {
	n := l.conn.node
	switch until := d.unroutedSince() + int64(l.conn.routeWait()); {
	case l.link == nil, l.conn.clock() >= until, d.isRoutedAsDeadLetter(), d.isUnreadableFor(p):
		return false
	case l.isForTemporaryQueue(d):
		d.releaseCredit()
		l.hold(heldMessage{delivery: d, why: heldForReceiver})
	case !l.hasTarget, d.Settled, l.isRouted(p), p.declined != 0, l.needsNoReceiver(d), n.isDead(l.addressOf(d)):
		return false
	case l.wait.timedOut && l.isOrphaned(d):
		return false
	default:
		d.countUnrouted()
		l.limitCredit()
		l.hold(heldMessage{delivery: d, why: heldForRoute})
	}
	return true
}

// unroutedSince returns when a message began to wait for a route: at its arrival, or when its receiver
// left.
func (d *delivery) unroutedSince() int64 { return max(d.receivedAt, d.extras().orphanedAt) }

// routeWait returns how long the connection's messages wait for a route.
func (c *conn) routeWait() time.Duration {
	if o := c.client.listener; o != nil && o.RouteWait != 0 {
		return o.RouteWait
	}
	return c.node.options.RouteWait
}

// awaitsRouteFor returns Link.AwaitsRoute. The caller holds the lock.
func (l *inboundLink) awaitsRouteFor(at int64) time.Duration {
	i := slices.IndexFunc(l.held.messages, func(h heldMessage) bool { return h.why == heldForRoute })
	if i < 0 || l.conn.routeWait() <= l.conn.node.options.DeliveryTimeout {
		return 0
	}
	waited := time.Duration(at - l.held.messages[i].delivery.unroutedSince())
	if waited <= l.conn.node.options.DeliveryTimeout {
		return 0
	}
	return waited
}

func (l *inboundLink) isForTemporaryQueue(d *delivery) bool {
	n := l.conn.node
	return n.dynamicTargets.isTemporary(view(l.wholeAddress(d)), capTemporaryQueue) || n.dynamicTargets.isTemporary(l.target, capTemporaryQueue)
}

// recheckTarget gives a link its full window again once its target has a route.
func (l *inboundLink) recheckTarget() {
	if l.link != nil && len(l.held.messages) == 0 && l.credit.limited && l.targetHasRoute() {
		// The target's route may lead to a name that has no route.
		unserved := l.targetPlan() == nil && l.wait.timedOut
		l.restoreCredit()
		l.wait.timedOut = unserved
	}
}

// isOrphaned reports whether a message lacks a route because a receiver has left. That receiver
// either had the message queued, or served its address on this link.
func (l *inboundLink) isOrphaned(d *delivery) bool {
	if d.extras().orphanedAt != 0 {
		return true
	}
	p := l.plans.last
	if !l.hasTarget || p == nil || !p.hasLostReceiver() || l.conn.node.isDead(l.addressOf(d)) {
		return false
	}
	to, _ := d.routedTo()
	if p.anyName {
		return p.address == l.target || string(l.plans.lastName) == string(to) || (p.byOwnName && string(l.plans.lastName) == l.target)
	}
	return p.address == l.target || p.name == string(to)
}

// hasLostReceiver reports whether a receiver that counts in the plan has detached.
func (p *plan) hasLostReceiver() bool {
	return p.hasQueue(func(t *planTarget) bool {
		return (!t.optional && t.queue.peer == nil && t.queue.gone.Load()) || t.member.hasLostReceiver()
	})
}

// targetHasRoute reports whether a route matches the link's target, for some message. A temporary
// queue counts as having a route, since its messages wait without holding each other up. The caller
// holds the lock.
func (l *inboundLink) targetHasRoute() bool {
	if o, _ := l.conn.node.owned(l.target, l.inlet.inside); o != nil || l.conn.node.dynamicTargets.isTemporary(l.target, capTemporaryQueue) {
		return true
	}
	s := l.conn.node.table.Snapshot()
	if !l.conn.node.plans.changedSince(s, l.wait.unmatched, l.target) {
		return false
	}
	_, _, ok := s.Route(nil, "", false, l.target, true, nil)
	if !ok && s.HasWhen() {
		ok = l.conn.inquire(s, &Message{}).askFirst(l, "", false).Selective != 0
	}
	if !ok {
		l.wait.unmatched = s.Generation()
	}
	return ok
}
