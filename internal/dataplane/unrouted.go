package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// A sender may start before its receiver, and a receiver may restart. So a message without a receiver
// does not always fail at once. It may wait up to Options.RouteWait in its link's held list (held.go):
//
//	the unsettled message is                waits   and if no receiver comes, it is
//	on a link whose target has no route     yes     rejected: not-found
//	likewise, since a receiver has left     yes     released: the sender may usefully try again
//	on an anonymous link                    no      rejected: not-found
//	for a topic without subscribers         no      accepted; but see unrouted_lost.go and need.go
//	declined by all selectors               no      see unrouted_declined.go
//
// A message that fails here may get a dead letter instead (deadletter_rules.go).
//
// A waiting message holds up its link's later messages, and the link's window shrinks to one. After a
// wait for a receiver that left has timed out, later messages do not wait, until the target has a route
// again. An earlier router's messages that wait here slow the others on their link only if its credit
// is very small.
//
// A JMS requester often sends its request before it attaches a consumer to its temporary queue. A
// reply therefore waits for that consumer: as long as the queue lasts if it was accepted (reply_accept.go),
// and otherwise up to Options.RouteWait. It blocks no other message, so it may wait on an anonymous link too.

// unroutedState is what a message remembers of its search for a receiver.
type unroutedState struct {
	orphanedAt        int64 // when the receiver that it was queued for left, or 0
	isCounted         bool  // the statistics have counted it as unrouted
	hasAwaitedWorkers bool  // see unrouted_workers.go
	isUnreadable      bool  // a predicate has needed a property that cannot be read
}

// wasOrphaned reports whether the message was queued for a receiver that has left.
func (x *unroutedState) wasOrphaned() bool { return x.orphanedAt != 0 }

// routeWait is a link's state while its target has no route.
type routeWait struct {
	// timedOut is set once a message has timed out waiting for a receiver that left. Later messages
	// then do not wait.
	timedOut  bool
	unmatched uint64 // the latest table generation in which no route is known to match the target
}

// holdForReceiver holds a message that has no receiver, if the message may wait, and reports
// whether it did. A held message comes here again at each recheck.
func (l *inboundLink) holdForReceiver(d *delivery, p *plan) bool {
	goesBack := d.mayGoBack() && !p.selective && !l.letsOthersPass(d) && !l.isForTemporaryQueue(d)
	switch until := d.unroutedSince() + int64(l.routeWait()); {
	case l.holdReply(d, p):
		return true
	case l.link == nil:
		return false // The sender is an adapter, or has left.
	case l.conn.clock() >= until && !goesBack: // The previous router's wait is the one that counts.
		return false
	case d.isRoutedAsDeadLetter():
		return false // At an earlier router, the failed message's sender waits for this outcome.
	case d.isUnreadableFor(p):
		return false
	case l.isForTemporaryQueue(d), !l.waitsInTurn() && d.extras().unrouted.wasOrphaned():
		d.releaseCredit()
		l.hold(heldMessage{delivery: d, why: heldForReceiver})
		return true
	case !l.mayAwaitRoute(d, p):
		return false
	}
	if goesBack {
		l.handBackUnrouted(d, p)
		return true
	}
	d.countUnrouted()
	if l.letsOthersPass(d) {
		d.releaseCredit()
		l.hold(heldMessage{delivery: d, why: heldForReceiver})
		return true
	}
	if l.hasTarget {
		l.limitCredit()
	}
	l.hold(heldMessage{delivery: d, why: heldForRoute})
	return true
}

// mayAwaitRoute reports whether a message may hold up its link until the target has a route.
func (l *inboundLink) mayAwaitRoute(d *delivery, p *plan) bool {
	switch {
	case !l.waitsInTurn(), !l.hasTarget && isReplyPattern(l.addressOf(d)):
		return false // The link's other addresses would wait too.
	case d.Settled:
		return false
	case l.isRouted(p), p.declined != 0:
		return false // The target has routes, which later messages may be able to use.
	case l.needsNoReceiver(d):
		return false
	case l.conn.node.isDead(l.addressOf(d)):
		return false // No receiver can ever attach to this address again.
	}
	hasWaitedInVain := l.wait.timedOut && l.isOrphaned(d) && !d.mayGoBack() // The previous router has other senders too.
	return !hasWaitedInVain
}

// endWithoutReceiver ends a message that no required receiver would get, and that does not wait for
// a receiver to attach. It reports whether it added copies for taps to b.
func (c *conn) endWithoutReceiver(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	targetLacksRoute := l.hasTarget && !l.isRouted(p) && p.declined == 0
	if targetLacksRoute && !l.needsNoReceiver(d) && !l.letsOthersPass(d) {
		l.limitCredit()
	}
	switch {
	case p.declined != 0 && !l.inlet.quiet:
		return c.decline(l, d, p, b)
	case p.lacksSubscriber() && !d.needsReceiver():
		return c.dispatch(l, d, p, b) // The message is accepted, and its taps get their copies.
	case p.hasOnlyTaps() && (d.Settled || !l.isOrphaned(d)):
		// The taps get their copies, and the message still fails as unrouted. An orphaned message
		// gives them none, since it is released, and may be sent again.
		return c.dispatch(l, d, p, b)
	case l.inlet.quiet && !p.isFound():
		d.fail(cause.Unwanted, nil) // The adapter expects that, so it does not count as unrouted.
	default:
		c.endUnrouted(l, d, p)
	}
	return false
}

// endUnrouted counts and ends a message that gets no copy because it has no receiver.
func (c *conn) endUnrouted(l *inboundLink, d *delivery, p *plan) {
	d.countUnrouted()
	c.countLookup(p)
	if d.traced {
		d.traceRoutes(p)
	}
	accepted := l.needsNoReceiver(d)
	c.node.stats.countNotFound(l, d, p, accepted)
	switch {
	case accepted:
		d.accept()
	case !d.Settled && l.isOrphaned(d):
		l.wait.timedOut = true
		l.failOrphan(d, p)
	case len(l.wholeAddress(d)) > routetable.MaxTextBytes: // No receiver can have such a long address.
		d.reject(cause.Unroutable, wire.CondNotFound, l.noRouteText(d, p))
	default:
		d.reject(cause.NoRoute, wire.CondNotFound, l.noRouteText(d, p))
	}
}

// failOrphan releases a message whose receiver has left. The previous router learns why, so that it does not wait again.
func (l *inboundLink) failOrphan(d *delivery, p *plan) {
	if l.handBack.takesBack {
		d.fail(cause.ReceiverLeft, l.receiverLeft(d, p))
	} else {
		d.fail(cause.Unselected, nil)
	}
}

// needsNoReceiver reports whether a message is accepted even if no receiver gets it.
func (l *inboundLink) needsNoReceiver(d *delivery) bool {
	return l != nil && !d.needsReceiver() && l.allowsNoSubscriber(d) && !d.extras().fanOut.isHeld()
}

// allowsNoSubscriber reports whether the message goes to a name that may lack subscribers.
func (l *inboundLink) allowsNoSubscriber(d *delivery) bool { return address.IsTopic(l.addressOf(d)) }

// unroutedSince returns when a message began to wait for a route: at its arrival, or when its receiver
// left.
func (d *delivery) unroutedSince() int64 { return max(d.receivedAt, d.extras().unrouted.orphanedAt) }

// forever is the wait of a sender with a store. A time plus this does not overflow.
const forever = 100 * 365 * 24 * time.Hour

// routeWait returns how long the link's messages wait for a route.
func (l *inboundLink) routeWait() time.Duration {
	switch o := l.conn.client.listener; {
	case o != nil && o.RouteWait != 0:
		return o.RouteWait
	case l.hasStore:
		return forever
	}
	return l.conn.node.options.RouteWait
}

// restartTime returns how long a name may lack its receiver before operators hear of it.
func (n *Node) restartTime() time.Duration { return min(10*time.Second, n.options.DeliveryTimeout) }

// awaitsRouteFor returns Link.AwaitsRoute. The caller holds the lock.
func (l *inboundLink) awaitsRouteFor(at int64) time.Duration {
	i := slices.IndexFunc(l.held.messages, func(h heldMessage) bool { return h.why == heldForRoute || h.why == heldForWorkers })
	if i < 0 {
		return 0
	}
	waited := time.Duration(at - l.held.messages[i].delivery.unroutedSince())
	if waited <= l.conn.node.restartTime() {
		return 0
	}
	return waited
}

func (l *inboundLink) isForTemporaryQueue(d *delivery) bool {
	n := l.conn.node
	return n.dynamic.isTemporary(view(l.wholeAddress(d)), capTemporaryQueue) || n.dynamic.isTemporary(l.target, capTemporaryQueue)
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
	if d.extras().unrouted.wasOrphaned() {
		return true
	}
	if l.waitsInTurn() && l.hasLostPickedReceiver(d) {
		return true
	}
	p := l.plans.last
	if !l.waitsInTurn() || p == nil || !p.hasLostReceiver() || l.conn.node.isDead(l.addressOf(d)) {
		return false
	}

	// That receiver's plan must have been for the link's target, or for this message's own address.
	to, _ := d.routedTo()
	switch lastName := l.plans.lastName; {
	case p.address == l.target:
		return true
	case p.anyName: // Such a plan does not record its address, so the link does.
		return string(lastName) == string(to) || (p.byOwnName && string(lastName) == l.target)
	}
	return p.name == string(to)
}

// hasLostReceiver reports whether a receiver that counts in the plan has detached.
func (p *plan) hasLostReceiver() bool {
	return p.hasQueue(func(t *planTarget) bool {
		isGoneHere := !t.optional && t.queue.peer == nil && t.queue.gone.Load()
		return isGoneHere || t.member.hasLostReceiver()
	})
}

// targetNeedsNoRoute reports whether an adapter owns the link's target, or it is a dynamic target, whose
// messages wait without holding each other up.
func (l *inboundLink) targetNeedsNoRoute() bool {
	n := l.conn.node
	outlet, _ := n.schemeOutlet(l.target, l.inlet.inside)
	return outlet != nil || n.dynamic.isTarget(l.target)
}

// targetHasRoute reports whether a route matches the link's target for some message, or the target needs
// none. The caller holds the lock.
func (l *inboundLink) targetHasRoute() bool {
	if l.targetNeedsNoRoute() {
		return true
	}
	n := l.conn.node
	s := n.table.Snapshot()
	if !n.plans.changedSince(s, l.wait.unmatched, l.target) {
		return false
	}
	_, _, ok := s.Route(nil, routetable.Envelope{Target: l.target, HasTarget: true})
	if !ok && s.HasWhen() {
		ok = l.conn.inquire(s, &Message{}).askFirst(l, "", false).Selective != 0
	}
	if !ok {
		l.wait.unmatched = s.Generation()
	}
	return ok
}
