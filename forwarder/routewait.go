package forwarder

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A link whose target matches no route has one credit. Its message waits for a route for
// Options.RouteWait, and so does what is in flight when the routes of a target vanish. Then it is
// rejected, unless the route was that of a receiver that has left: a sender may try that again, so
// the message is released.

// waitForRoute puts a message on the link's waiting list. Called under the connection's lock.
func (l *inboundLink) waitForRoute(d *delivery) {
	d.retainPayload()
	until := now() + int64(l.c.n.options.RouteWait)
	if d.expiresAt != 0 {
		until = min(until, d.expiresAt)
	}
	d.ensureExtras().waitUntil = until
	l.waiting = append(l.waiting, d)
	l.limitCredit()
}

// waitForRouteInOrder puts a message on the waiting list whose hop went away before it was sent: before those that came later. Called under the
// connection's lock.
func (l *inboundLink) waitForRouteInOrder(d *delivery) {
	l.waitForRoute(d)
	d.extra.orphaned = true
	i := len(l.waiting) - 1
	for ; i > 0 && l.waiting[i-1].seq > d.seq; i-- {
		l.waiting[i] = l.waiting[i-1]
	}
	l.waiting[i] = d
	l.c.n.scheduleRecheck()
}

// isOrphaned reports whether a message lacks a route because a receiver has left: one that the
// message was queued for, or one that served its address on this link.
func (l *inboundLink) isOrphaned(d *delivery) bool {
	if d.extras().orphaned {
		return true
	}
	p := l.lastPlan
	if !l.hasTarget || p == nil || !p.hasLostReceiver() || l.c.n.isDead(l.addressOf(d)) {
		return false
	}
	to, _ := d.routedTo()
	return p.address == l.target || p.name == string(to)
}

// hasLostReceiver reports whether a receiver that counts in the plan has detached.
func (p *plan) hasLostReceiver() bool {
	return p.hasQueue(func(t *planTarget) bool { return !t.optional && t.queue.peer == nil && t.queue.gone.Load() })
}

// mayWait reports whether an unrouted message waits for a route.
func (l *inboundLink) mayWait(d *delivery) bool {
	return l.c.n.options.RouteWait > 0 && !(l.timedOut && l.isOrphaned(d))
}

// endUnrouted gives a message that found no route its outcome. Called under the lock.
func (c *conn) endUnrouted(l *inboundLink, d *delivery, p *plan) {
	c.countLookup(p)
	c.n.countNotFound(l, d, p)
	if d.Settled || !l.isOrphaned(d) {
		c.refuse(d, wire.CondNotFound, l.noRouteText(d, p))
		return
	}
	l.timedOut = true
	d.settle(Outcome{Kind: wire.Released})
}

// recheckWaiting looks at the waiting messages again: those that match a row now go on, those that waited too long are ended. While
// it has messages that are not with their outlets yet, what comes in waits behind them, so that order is kept. A link that waits for
// nothing any more is not watched any more. Called by the node's loop without a lock.
func (l *inboundLink) recheckWaiting(at int64) {
	c := l.c
	var b batch
	for {
		c.lock()
		if c.delivering.Load() { // the reader's batch, which came before what waits, is on its way: its end asks for another look
			c.recheckWanted.Store(true)
			c.release()
			return
		}
		l.resuming = l.resumeWaiting(&b, at)
		more := l.resuming
		if !more && (l.l == nil || !l.limited && len(l.waiting) == 0) {
			c.n.unwatch(l) // under the lock: a message that waits from now on has it watched again
		}
		c.release()
		if !more {
			return
		}
		b.deliver(c.n, false)
	}
}

// resumeWaiting sends the waiting messages on their way, by b; true where there were any. Called under the lock.
func (l *inboundLink) resumeWaiting(b *batch, at int64) (sent bool) {
	c := l.c
	if l.l == nil {
		return false
	}
	c.at = at
	var groups []routetable.Group
	for len(l.waiting) > 0 {
		d := l.waiting[0]
		p := c.n.findPlan(l, &d.Message, &groups)
		if !c.mayUse(l, d, p) {
			l.popWaiting()
			c.refuseUnauthorized(d)
			continue
		}
		if !l.isRouted(p) && d.extras().waitUntil > at && l.mayWait(d) {
			break
		}
		l.popWaiting()
		switch {
		case d.expiresAt != 0 && d.expiresAt <= at:
			if !p.found {
				c.n.countNotFound(l, d, p) // that is why it grew too old
			}
			c.expired(d)
		case !p.found, !l.isRouted(p) && !d.Settled && l.isOrphaned(d):
			c.endUnrouted(l, d, p)
		case c.follow(l, d, p, b):
			sent = true
		}
	}
	l.expireWaiting(at)
	if len(l.waiting) == 0 && l.limited && l.targetHasRoute() {
		unserved := l.targetPlan() == nil && l.timedOut // its route may lead to a name that has none
		l.restoreCredit()
		l.timedOut = unserved
	}
	return sent
}

// expireWaiting rejects the messages whose life has ended behind one that still waits. Called under the lock.
func (l *inboundLink) expireWaiting(at int64) {
	var over []*delivery
	l.waiting = slices.DeleteFunc(l.waiting, func(d *delivery) bool {
		if d.expiresAt == 0 || d.expiresAt > at {
			return false
		}
		over = append(over, d)
		return true
	})
	for _, d := range over {
		l.c.expired(d)
	}
}

// forgetWaiting takes a message out that does not come any more.
func (l *inboundLink) forgetWaiting(d *delivery) {
	if i := slices.Index(l.waiting, d); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
}

func (l *inboundLink) popWaiting() {
	l.waiting[0] = nil
	l.waiting = l.waiting[1:]
	if len(l.waiting) == 0 {
		l.waiting = nil
	}
}

// targetHasRoute tells whether any row fits the link's target. Called under the lock.
func (l *inboundLink) targetHasRoute() bool {
	if o, _ := l.c.n.owned(l.target, l.inside); o != nil {
		return true
	}
	s := l.c.n.table.Snapshot()
	if !l.c.n.changedSince(s, l.unmatched, l.target) {
		return false
	}
	_, _, ok := s.Route(nil, "", false, l.target, true, func(string) (string, bool) { return "", false })
	if !ok {
		l.unmatched = s.Generation()
	}
	return ok
}

// watchLimited has a link looked at when the table changes. Called under the lock of its connection.
func (n *Node) watchLimited(l *inboundLink) {
	l.watched = true
	n.mu.Lock()
	n.limited[l] = struct{}{}
	n.mu.Unlock()
}

// unwatch ends that. Called under the lock of the link's connection.
func (n *Node) unwatch(l *inboundLink) {
	l.watched = false
	n.mu.Lock()
	delete(n.limited, l)
	n.mu.Unlock()
}

// recheckLimited looks at all links that wait, and returns how many there are.
func (n *Node) recheckLimited(at int64) int {
	n.mu.Lock()
	links := make([]*inboundLink, 0, len(n.limited))
	for l := range n.limited {
		links = append(links, l)
	}
	n.mu.Unlock()
	for _, l := range links {
		l.recheckWaiting(at)
	}
	return len(links)
}
