package forwarder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// heldList holds the messages of a link that cannot be routed yet. They have no copies. The clock
// routes each message again when it is due, and a newer message does not overtake a held message
// that is about to be routed. The lock of the link's connection guards the list.
type heldList struct {
	messages []heldMessage // oldest first

	blocks     bool   // one of the messages holds up all later messages
	resuming   bool   // some messages are being delivered to their outlets
	watched    bool   // the link is in Node.watched
	generation uint64 // the table's generation at the latest recheck
}

type heldMessage struct {
	delivery *delivery
	why      holdReason
	due      int64 // when it is routed again; for heldForEdit, the value of conn.editsDone

	// plan is the plan of a failed attempt, or nil. The message becomes due early when that plan is
	// invalid or, if it is nil, when the table changes.
	plan *plan
}

// holdReason says what a message waits for. A message held for one of the first four reasons blocks
// later messages.
type holdReason uint8

const (
	heldInOrder     holdReason = iota // the messages before it
	heldForEdit                       // the routes that its connection has asked for: see receiveredits.go
	heldForMembers                    // see memberjoin.go, membergap.go and memberleave.go
	heldForRoute                      // see holdForReceiver
	heldForReceiver                   // a receiver for a temporary queue or a source's message, or at a lost router
	heldUntilClose                    // the end of its connection: see Node.Stop
	heldForRetry                      // this and the reasons below are for sources: see sourcehold.go
	heldForCapacity
	heldRefused
)

// hold adds a message to the held list.
func (l *inboundLink) hold(h heldMessage) {
	x := &l.held
	h.delivery.copyPayload()
	i, _ := slices.BinarySearchFunc(x.messages, h.delivery.seq, func(y heldMessage, seq uint64) int { return cmp.Compare(y.delivery.seq, seq) })
	x.messages = slices.Insert(x.messages, i, h)
	if h.why == heldInOrder && (!x.blocks || i == 0) {
		l.conn.node.clock.scheduleRecheck()
	}
	x.blocks = x.blocks || h.why <= heldForRoute
	l.watch()
}

// unhold removes a message, if it is held.
func (l *inboundLink) unhold(d *delivery) {
	l.held.messages = slices.DeleteFunc(l.held.messages, func(h heldMessage) bool { return h.delivery == d })
}

// wouldOvertake reports whether a message that was just looked up has to wait behind held messages.
// These may be in a batch other than b, or may have been looked up in an older table.
func (l *inboundLink) wouldOvertake(b *batch) bool {
	x := &l.held
	areInOtherBatch := x.resuming && b == &l.conn.reader.batch
	areOfOlderTable := len(x.messages) > 0 && l.plans.generation != x.generation
	return x.blocks || areInOtherBatch || areOfOlderTable
}

// dropHeld ends the held messages of a link that is gone. Their sender was never told that they
// were accepted. Messages that only wait for their turn are still routed, as they would have been
// without that wait.
func (l *inboundLink) dropHeld() {
	all := l.held.messages
	isStuck := l.source() != nil
	l.held.messages = nil
	for _, h := range all {
		isStuck = isStuck || h.why == heldForRoute
		if !isStuck && h.why < heldForRoute {
			l.held.messages = append(l.held.messages, h)
			continue
		}
		h.delivery.forgetSender()
		h.delivery.fail(cause.SenderGone, nil)
	}
	l.unwatchIfIdle() // Otherwise links that come and go would accumulate.
}

// recheck routes the held messages that are due. The clock calls it without a lock.
func (l *inboundLink) recheck(at int64) {
	c := l.conn
	var b batch
	for {
		c.lock()
		if c.reader.delivering.Load() { // Earlier copies are still on their way. AfterInput asks again.
			c.reader.recheckWanted.Store(true)
			c.release()
			return
		}
		c.at = at
		sent := l.routeHeld(&b, at)
		l.held.resuming = sent
		l.recheckTarget()
		l.unwatchIfIdle()
		l.scheduleCredit()
		c.release()
		if !sent {
			return
		}
		b.deliver(c.node, false)
	}
}

// routeHeld adds the copies of the held messages that are due to b, and reports whether there were any.
func (l *inboundLink) routeHeld(b *batch, at int64) (sent bool) {
	x := &l.held
	table := l.conn.node.table.Snapshot()
	s := l.source()
	all := x.messages
	tableChanged := table.Generation() != x.generation
	x.messages = nil
	x.generation = table.Generation()
	x.blocks = false
	for i, h := range all {
		isDue := h.delivery.isExpired(at) || (tableChanged && (h.plan == nil || !h.plan.isValid(l.conn.node, table)))
		switch h.why {
		case heldRefused, heldUntilClose:
			isDue = false
		case heldForEdit:
			isDue = h.due <= l.conn.editsDone
		case heldForCapacity:
			isDue = isDue || s.mayRetry(at, l.credit.inFlight-len(x.messages)-len(all[i:]))
		default:
			isDue = isDue || h.due <= at
		}
		if !isDue {
			l.hold(h)
			continue
		}
		l.logForMeshAgain(h.delivery)
		sent = l.route(h.delivery, b) || sent
	}
	return sent
}

// watch makes the clock recheck the link at each tick, and when the table changes.
func (l *inboundLink) watch() {
	if n := l.conn.node; !l.held.watched {
		l.held.watched = true
		n.mu.Lock()
		n.watched[l] = struct{}{}
		n.mu.Unlock()
	}
}

// unwatchIfIdle undoes watch if the link waits for nothing.
func (l *inboundLink) unwatchIfIdle() {
	n := l.conn.node
	x := &l.held
	awaitsCredit := l.credit.limited && l.link != nil
	if x.watched && len(x.messages) == 0 && !x.resuming && !awaitsCredit {
		x.watched = false
		x.blocks = false
		n.mu.Lock()
		delete(n.watched, l)
		n.mu.Unlock()
	}
}

// recheckWatched rechecks all watched links, and returns their number.
func (n *Node) recheckWatched(at int64) int {
	n.mu.Lock()
	links := slices.Collect(maps.Keys(n.watched))
	n.mu.Unlock()
	for _, l := range links {
		l.recheck(at)
	}
	return len(links)
}

// A link whose target matches no route has one credit. Its message waits up to Options.RouteWait
// for a route, and so do the messages in flight when a target loses its routes. After that the
// message is rejected. If the lost route belonged to a receiver that has left, the message is
// released instead, since the sender may usefully try again. An earlier router's messages that wait
// here slow the others on their link only if its credit is very small.
//
// A JMS requester often sends its request before it attaches a consumer to its temporary queue. A
// reply therefore waits up to Options.RouteWait for that consumer. A waiting reply blocks no other
// message, so it may wait on an anonymous link too.

// unroutedState is what a message remembers of its search for a receiver.
type unroutedState struct {
	orphanedAt   int64 // when the receiver that it was queued for left, or 0
	isCounted    bool  // the statistics have counted it as unrouted
	isUnreadable bool  // a predicate has needed a property that cannot be read
}

// wasOrphaned reports whether the message was queued for a receiver that has left.
func (x *unroutedState) wasOrphaned() bool { return x.orphanedAt != 0 }

func (x *unroutedState) noteOrphaned(at int64) { x.orphanedAt = at }

func (x *unroutedState) noteCounted() { x.isCounted = true }

func (x *unroutedState) noteUnreadable() { x.isUnreadable = true }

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
func (d *delivery) unroutedSince() int64 { return max(d.receivedAt, d.extras().unrouted.orphanedAt) }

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
	if d.extras().unrouted.wasOrphaned() {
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

// A message is declined if its address has routes, but no route's predicate matches it. It does not
// wait for a route, since that would hold up later messages that do have a route.

// reasonDeclined is the reason shown for a declined message in the list of unrouted addresses.
const reasonDeclined = "no selector matches"

// decline ends a declined message, and reports whether it added copies for taps to b.
func (c *conn) decline(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	l.restoreCredit()
	if p.hasOnlyTaps() || d.isUnreadableFor(p) {
		return c.dispatch(l, d, p, b)
	}
	c.countLookup(p)
	c.countDeclined(l, d)
	if why, state := d.declinedOutcome(p); why == cause.Accepted {
		d.accept()
	} else {
		d.plan = p // A source that pauses for this message reads the plan to report why.
		d.fail(why, state)
	}
	return false
}

func (c *conn) countDeclined(l *inboundLink, d *delivery) {
	c.node.stats.count.unrouted.Add(1)
	c.node.stats.count.unselected.Add(1)
	c.node.stats.noteUnrouted(l, d, reasonDeclined)
}

// declinedOutcome returns the sender's outcome, which depends on who declined the message:
//
//	competing consumers     released: it is work that somebody has to do
//	receivers of copies     accepted: they asked not to get it
//	only other routes       rejected
//
// A message that was queued for a receiver that has left is released, since that receiver did want
// it. A pulled message with a failed copy is released where it would otherwise be accepted.
func (d *delivery) declinedOutcome(p *plan) (cause.Cause, *wire.State) {
	switch {
	case d.isUnreadableFor(p): // No predicate has declined the message.
		return cause.Unroutable, d.unreadableOutcome()
	case p.declined&routetable.SelectiveCompeting != 0, d.extras().unrouted.wasOrphaned():
		return cause.Unselected, nil
	case d.isRoutedAsDeadLetter(): // The dead letter's sender must learn that no receiver got it.
		return cause.Unroutable, cause.Rejection(wire.CondNotFound, reasonDeclined)
	case p.declined&routetable.SelectiveCopy != 0, d.link != nil && d.link.allowsNoSubscriber(d):
		if d.extras().need == needDelivery {
			return cause.Unselected, nil
		}
		return cause.Accepted, nil
	case d.link == nil:
		return cause.Unroutable, cause.Rejection(wire.CondNotFound, reasonDeclined)
	}
	return cause.Unroutable, cause.Rejection(wire.CondNotFound, d.link.noRouteText(d, &plan{})+cause.DeclinedSuffix)
}

// A predicate that cannot read a message has neither chosen nor declined it. Any guess would lose the
// message for a receiver that wants it, or send it down a route that is meant for others. So there is
// one rule: a message that a predicate of a required route cannot read is rejected, and gets no copy.
//
// A stream begins only after its properties have arrived, so a large message is as readable as a
// small one.

// reasonUnreadable is the reason shown for an unreadable message in the list of unrouted addresses.
const reasonUnreadable = "a selector cannot read it"

// isUnreadableFor reports whether a predicate of a required route could not read the message when
// its plan was looked up.
func (d *delivery) isUnreadableFor(p *plan) bool {
	return p.selective && d.extras().unrouted.isUnreadable
}

func (c *conn) rejectUnreadable(l *inboundLink, d *delivery, p *plan) {
	c.countLookup(p)
	c.node.stats.count.unrouted.Add(1)
	c.node.stats.noteUnrouted(l, d, reasonUnreadable)
	d.fail(cause.Unroutable, d.unreadableOutcome())
}

func (d *delivery) unreadableOutcome() *wire.State {
	const text = "a route or a receiver of this address has a selector or a when, which cannot read this message: "
	if d.isOpaque() {
		return cause.Rejection(wire.CondNotImplemented, fmt.Sprintf("%sits message-format is %#x; send messages of format 0, and not as a batch",
			text, d.Format))
	}
	return cause.Rejection(wire.CondDecodeError, text+"its properties are malformed")
}
