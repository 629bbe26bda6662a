package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A link whose target matches no route has one credit. Its message waits for a route for
// Options.RouteWait, and so does what is in flight when the routes of a target vanish. Then it is
// rejected, unless the route was that of a receiver that has left: a sender may try that again, so
// the message is released.

// routeWait holds the messages of a link that wait for a route.
type routeWait struct {
	messages []*delivery // in the order of their arrival
	watched  bool        // the link is in Node.limited
	resuming bool        // messages that waited are on their way to their outlets
	timedOut bool        // a message has waited in vain for a receiver that left, so no other waits

	replies         []*delivery // those for temporary queues, in the order of their arrival: see replywait.go
	resumingReplies bool        // as resuming

	// unmatched is the latest table generation in which no route is known to match the target.
	unmatched uint64
}

// isActive reports whether a new message has to wait behind earlier ones.
func (w *routeWait) isActive() bool { return len(w.messages) > 0 || w.resuming }

// pop removes the first message.
func (w *routeWait) pop() {
	w.messages[0] = nil
	if w.messages = w.messages[1:]; len(w.messages) == 0 {
		w.messages = nil
	}
}

// remove removes a message, if it waits.
func (w *routeWait) remove(d *delivery) {
	if i := slices.Index(w.messages, d); i >= 0 {
		w.messages = slices.Delete(w.messages, i, i+1)
	}
	if i := slices.Index(w.replies, d); i >= 0 {
		w.replies = slices.Delete(w.replies, i, i+1)
	}
}

// waitForRoute appends a message to those that wait. The caller holds the lock.
func (l *inboundLink) waitForRoute(d *delivery) {
	d.beginWait()
	l.wait.messages = append(l.wait.messages, d)
	l.limitCredit()
}

// beginWait keeps the payload of a message, and sets the end of its wait.
func (d *delivery) beginWait() {
	d.retainPayload()
	until := now() + int64(d.conn.n.options.RouteWait)
	if d.expiresAt != 0 {
		until = min(until, d.expiresAt)
	}
	d.ensureExtras().waitUntil = until
}

// waitForRouteInOrder inserts a message whose receiver left before it was sent, ahead of those that
// arrived later. The caller holds the lock.
func (l *inboundLink) waitForRouteInOrder(d *delivery) {
	d.ensureExtras().orphaned = true
	if l.isForTemporaryQueue(d) {
		l.waitForConsumer(d)
		return
	}
	l.waitForRoute(d)
	i := len(l.wait.messages) - 1
	for ; i > 0 && l.wait.messages[i-1].seq > d.seq; i-- {
		l.wait.messages[i] = l.wait.messages[i-1]
	}
	l.wait.messages[i] = d
	l.c.n.scheduleRecheck()
}

// isOrphaned reports whether a message lacks a route because a receiver has left: one that the
// message was queued for, or one that served its address on this link.
func (l *inboundLink) isOrphaned(d *delivery) bool {
	if d.extras().orphaned {
		return true
	}
	p := l.plans.last
	if !l.hasTarget || p == nil || !p.hasLostReceiver() || l.c.n.isDead(l.addressOf(d)) {
		return false
	}
	to, _ := d.routedTo()
	if p.anyName {
		return p.address == l.target || string(l.plans.lastName) == string(to) || p.byOwnName && string(l.plans.lastName) == l.target
	}
	return p.address == l.target || p.name == string(to)
}

// hasLostReceiver reports whether a receiver that counts in the plan has detached.
func (p *plan) hasLostReceiver() bool {
	return p.hasQueue(func(t *planTarget) bool {
		return !t.optional && t.queue.peer == nil && t.queue.gone.Load() || t.member.hasLostReceiver()
	})
}

// mayWait reports whether an unrouted message waits for a route. Another router's dead letter does
// not, since the sender of the message that failed is waiting for it.
func (l *inboundLink) mayWait(d *delivery) bool {
	return l.c.n.options.RouteWait > 0 && !d.isRoutedAsDeadLetter() && !(l.wait.timedOut && l.isOrphaned(d))
}

// endUnrouted gives a message that found no route its outcome. The caller holds the lock.
func (c *conn) endUnrouted(l *inboundLink, d *delivery, p *plan) {
	if d.traced {
		d.traceRoutes(p)
	}
	c.countLookup(p)
	c.n.countNotFound(l, d, p)
	if d.Settled || !l.isOrphaned(d) {
		why := cause.NoRoute
		if len(l.wholeAddress(d)) > routetable.MaxTextBytes {
			why = cause.Unroutable
		}
		d.reject(why, wire.CondNotFound, l.noRouteText(d, p))
		return
	}
	l.wait.timedOut = true
	d.fail(cause.Unselected, nil)
}

// recheckWaiting forwards the waiting messages that have a route now, and ends those that have waited
// too long. Until their copies are with the outlets, new messages wait behind them, which keeps the
// order. The clock calls it without a lock.
func (l *inboundLink) recheckWaiting(at int64) {
	c := l.c
	var b batch
	for {
		c.lock()
		if c.reader.delivering.Load() { // Earlier copies are still on their way. AfterInput asks again.
			c.reader.recheckWanted.Store(true)
			c.release()
			return
		}
		l.wait.resuming = l.resumeWaiting(&b, at)
		more := l.wait.resuming
		if !more && (l.l == nil || !l.credit.limited && len(l.wait.messages)+len(l.wait.replies) == 0) {
			c.n.unwatch(l) // This is under the lock, so a message that waits later watches it again.
		}
		c.release()
		if !more {
			return
		}
		b.deliver(c.n, false)
	}
}

// resumeWaiting adds the copies of waiting messages to b, and reports whether there were any. The
// caller holds the lock.
func (l *inboundLink) resumeWaiting(b *batch, at int64) (sent bool) {
	c := l.c
	if l.l == nil {
		return false
	}
	c.at = at
	for len(l.wait.messages) > 0 {
		d := l.wait.messages[0]
		p := c.n.findPlan(l, &d.Message)
		l.sampleAddress(d, p)
		if !c.mayUse(l, d, p) {
			l.wait.pop()
			d.fail(cause.Unauthorized, nil)
			continue
		}
		if !l.isRouted(p) && p.declined == 0 && d.extras().waitUntil > at && l.mayWait(d) {
			break
		}
		l.wait.pop()
		sent = l.endWait(d, p, b, at) || sent
	}
	l.expireWaiting(at)
	if len(l.wait.messages) == 0 && l.credit.limited && l.targetHasRoute() {
		unserved := l.targetPlan() == nil && l.wait.timedOut // Its route may lead to a name that has none.
		l.restoreCredit()
		l.wait.timedOut = unserved
	}
	return sent
}

// endWait forwards or fails a message that waits no longer, and reports whether it added copies to b.
// The caller holds the lock.
func (l *inboundLink) endWait(d *delivery, p *plan, b *batch, at int64) bool {
	switch c := l.c; {
	case d.isExpired(at):
		if !p.found {
			c.n.countNotFound(l, d, p) // That is why it expired.
		}
		d.fail(cause.Expired, nil)
	case p.declined != 0:
		return c.decline(l, d, p, b)
	case !p.found, !l.isRouted(p) && !d.Settled && l.isOrphaned(d):
		c.endUnrouted(l, d, p)
	default:
		return c.dispatch(l, d, p, b)
	}
	return false
}

// expireWaiting fails the messages that have expired behind one that still waits. The caller holds
// the lock.
func (l *inboundLink) expireWaiting(at int64) {
	var over []*delivery
	l.wait.messages = slices.DeleteFunc(l.wait.messages, func(d *delivery) bool {
		if !d.isExpired(at) {
			return false
		}
		over = append(over, d)
		return true
	})
	for _, d := range over {
		d.fail(cause.Expired, nil)
	}
}

// targetHasRoute reports whether a route matches the link's target, for some message. A temporary
// queue counts as one, since its messages wait side by side. The caller holds the lock.
func (l *inboundLink) targetHasRoute() bool {
	if o, _ := l.c.n.owned(l.target, l.inlet.inside); o != nil || l.c.n.isTemporary(l.target, capTemporaryQueue) {
		return true
	}
	s := l.c.n.table.Snapshot()
	if !l.c.n.changedSince(s, l.wait.unmatched, l.target) {
		return false
	}
	_, _, ok := s.Route(nil, "", false, l.target, true, nil)
	if !ok && s.HasWhen() {
		ok = l.c.inquire(s, &Message{}).askFirst(l, "", false).Selective != 0
	}
	if !ok {
		l.wait.unmatched = s.Generation()
	}
	return ok
}

// watchLimited has a link rechecked when the table changes. The caller holds the link's lock.
func (n *Node) watchLimited(l *inboundLink) {
	l.wait.watched = true
	n.mu.Lock()
	n.limited[l] = struct{}{}
	n.mu.Unlock()
}

// unwatch undoes watchLimited.
func (n *Node) unwatch(l *inboundLink) {
	l.wait.watched = false
	n.mu.Lock()
	delete(n.limited, l)
	n.mu.Unlock()
}

// recheckLimited rechecks all watched links, and returns their number.
func (n *Node) recheckLimited(at int64) int {
	n.mu.Lock()
	links := make([]*inboundLink, 0, len(n.limited))
	for l := range n.limited {
		links = append(links, l)
	}
	n.mu.Unlock()
	for _, l := range links {
		l.recheckReplies(at)
		l.recheckWaiting(at)
	}
	return len(links)
}
