package dataplane

import (
	"maps"
	"slices"
	"sync/atomic"
)

// linkCredit is the flow control of an inbound link. A message holds one credit from its arrival
// until the sender has its outcome, so a slow receiver slows the sender and nothing piles up.
//
// Invariant: whenever credit is granted, credit + inFlight - uncredited <= window.
type linkCredit struct {
	// window is the latest result of maxInFlight. Other goroutines read it.
	window atomic.Int32

	inFlight   int   // messages that have arrived and have no outcome yet
	uncredited int   // messages in flight that no longer hold credit: see releaseCredit
	replies    int   // those of them that count against their callers: see reply_unread.go
	meanSize   int   // the running mean of message sizes in bytes; 0 before the first message
	grantedFor int   // meanSize when the link last got credit
	stuck      int   // see memory_stuck.go
	promised   int64 // the memory that the sender may fill with its present credit

	preSettled bool // the latest message was pre-settled
	limited    bool // no route matches the target, so the window is 1, unless the sender has a store
	scheduled  bool // the link is in conn.needCredit
	blocked    bool // the link is in Node.blocked
}

// meanSizeSpan smooths the running mean: each new message has a weight of 1/meanSizeSpan.
const meanSizeSpan = 8

// noteSize adds the size of a message to the running mean.
func (c *linkCredit) noteSize(bytes int) {
	if c.meanSize == 0 {
		c.meanSize = bytes
	} else {
		c.meanSize += (bytes - c.meanSize) / meanSizeSpan
	}
}

// isWorthFlow reports whether raising the sender's credit from have to want justifies a flow frame.
// An increase of a quarter of the window does, and so does any increase for a sender without
// credit.
func (c *linkCredit) isWorthFlow(have, want int) bool {
	return want > have && (have == 0 || want-have >= max(int(c.window.Load())/4, 1))
}

// grantCredit is the only place that gives a sender credit. The sender gets the free part of its
// window and, on a link with a target, no more than that target's send queues can accept.
// BeforeFlush calls it for the links that scheduleCredit has listed.
func (l *inboundLink) grantCredit() {
	l.conn.assertLocked()
	if l.link == nil || l.link.Gone() {
		return
	}
	if l.conn.node.draining.Load() && l.kind != memberLink { // A member needs its answers.
		return
	}
	if l.conn.passed != nil && l.conn.passed.IsLeaving() {
		return
	}
	credit := &l.credit
	if !l.isStuck() {
		credit.stuck = 0 // A later backlog of the same size is not stuck.
	}
	window := l.maxInFlight()
	if int32(window) != credit.window.Load() {
		credit.window.Store(int32(window))
	}
	have := int(l.link.Credit())
	want := window - credit.inFlight + credit.uncredited
	if want <= 0 && l.conn.memory.throttled {
		// The link's share of memory may grow even if none of its messages is settled.
		l.conn.node.blockLink(l)
	}
	if l.owner != nil {
		want = l.owner.limitCredit(have, want)
	} else {
		want = l.creditForSender(have, want)
	}
	if want != have {
		l.link.Grant(uint32(want))
		credit.grantedFor = credit.meanSize
	}
	l.notePromise(want)
}

// creditForSender returns the credit for an ordinary link, which has no linkOwner. have is the
// link's present credit, and free is the unused part of its window. It never revokes credit.
func (l *inboundLink) creditForSender(have, free int) int {
	if l.credit.isWorthFlow(have, free) && l.hasRoutedTarget() && !l.getsWholeWindow() {
		free = l.limitToCapacity(free, have)
	}
	if l.credit.isWorthFlow(have, free) {
		return free
	}
	return have
}

// getsWholeWindow reports whether the link gets its window whatever the state of its target, as a sender with a
// store does. A shovel restarts if it lacks credit for a message that it has taken, and its queue discards the
// messages after some restarts. l may be nil. Any goroutine may call it.
func (l *inboundLink) getsWholeWindow() bool { return l != nil && l.hasStore && l.kind == senderLink }

// hasRoutedTarget reports whether the link's target leads to hops, whose queues can limit its credit.
func (l *inboundLink) hasRoutedTarget() bool {
	return l.hasTarget && !l.credit.limited && l.rules().isTraffic
}

// firstCredit is the most credit that a link gets before the size of its messages is known.
const firstCredit = 100

// firstCreditBytes is how much memory budget the node must have for each credit that it gives a new
// link. It is enough for 128 new links whose messages turn out to have the largest size that a tight
// budget does not stream.
const firstCreditBytes = 128 * (minStreamFrom + chunkSize)

// maxInFlight returns how many messages the link may have in flight.
func (l *inboundLink) maxInFlight() int {
	n := l.conn.node
	o := &n.options
	switch {
	case l.credit.limited && !l.getsWholeWindow(), l.credit.meanSize == 0 && n.budget.Tight():
		return 1
	case l.credit.meanSize == 0:
		return max(1, min(firstCredit, o.LinkCredit, int(n.budget.Limit()/firstCreditBytes)))
	}
	byLinkBytes := o.LinkBytes / l.credit.meanSize
	byMemoryShare := int(l.memoryShare() / l.credit.meanCost())
	return max(1, min(o.LinkCredit, byLinkBytes, byMemoryShare))
}

// limitToCapacity returns the credit that a link may have, given the capacity of its target's send
// queues. free is the upper bound, and have is the link's present credit. If the link has no credit
// and gets none, it is registered with the full queues, which wake it when they drain. The caller
// holds the lock.
func (l *inboundLink) limitToCapacity(free, have int) int {
	n := l.conn.node
	p := l.plans.latest(n)
	if p == nil {
		// A large plan is costly to make, and the outdated one shows well enough that there is capacity.
		if last := l.plans.last; last != nil && last.isLarge && l.capacityOf(last, free) == free {
			return free
		}
		p = l.targetPlan()
		if p == nil { // The next message will find the route.
			return free
		}
	}
	if p.selective && l.recent.areSeveral(l.conn.clock()) { // The next message may go to another hop.
		return free
	}
	capacity := l.capacityOf(p, free)
	enough := n.options.creditThreshold(l.credit.meanSize)
	if capacity >= min(free, enough) {
		return capacity
	}
	if have > 0 {
		return have
	}
	if few := l.creditForTurn(p, enough); few > 0 {
		return min(free, few)
	}
	n.blockLink(l)
	for _, t := range p.targets {
		if q := t.queue; q != nil && q.level.capacity(&n.options, l.credit.meanSize) < enough {
			q.level.block(l)
		}
	}
	capacity = l.capacityOf(p, free)
	if capacity >= min(free, enough) { // A queue drained meanwhile.
		return capacity
	}
	return 0
}

// targetPlan returns the current plan of the link's target, or nil if the target is unrouted. The
// caller holds the lock.
func (l *inboundLink) targetPlan() *plan {
	var empty Message
	p := l.conn.node.plans.find(l, &empty)
	if !l.isRouted(p) || (l.isStrict() && p.mayHold(p.lookup.missing, p.roots)) {
		// plans.last is left unchanged, so that it still names the hops that last served the link.
		return nil
	}
	l.plans.noteRouted(p, &empty)
	return p
}

// returnCredit frees the credit of a message that has ended.
func (l *inboundLink) returnCredit() {
	l.credit.inFlight--
	if l.link == nil {
		l.leaveShard()
	}
	l.scheduleCredit()
}

// scheduleCredit schedules a call of grantCredit before the next flush.
func (l *inboundLink) scheduleCredit() {
	if !l.credit.scheduled && l.link != nil {
		l.credit.scheduled = true
		l.conn.needCredit = append(l.conn.needCredit, l)
	}
}

// limitCredit notes that the link's target has no route. Unless the sender has a store, that shrinks its
// window to one message.
func (l *inboundLink) limitCredit() {
	l.credit.limited = true // Messages sent on earlier credit are still accepted, and wait too.
	l.watch()
}

// restoreCredit gives the link its full window again after a message was routed.
func (l *inboundLink) restoreCredit() {
	if l.credit.limited || l.wait.timedOut {
		l.credit.limited = false
		l.wait.timedOut = false
		l.scheduleCredit()
	}
}

// blockLink registers a link without credit for the clock to recheck. A change of routes or hops
// can give it capacity without any queue draining.
func (n *Node) blockLink(l *inboundLink) {
	if l.credit.blocked {
		return
	}
	l.credit.blocked = true
	n.mu.Lock()
	n.blocked[l] = struct{}{}
	n.mu.Unlock()
}

// wake schedules the credit of links. The caller holds no lock.
func (n *Node) wake(links []*inboundLink) {
	for _, l := range links {
		l.conn.lock()
		l.credit.blocked = false
		l.scheduleCredit()
		l.conn.release()
	}
}

// recheckBlocked schedules the credit of all blocked links.
func (n *Node) recheckBlocked() {
	n.mu.Lock()
	links := slices.Collect(maps.Keys(n.blocked))
	clear(n.blocked)
	n.mu.Unlock()
	n.wake(links)
}

// maxUncredited bounds the messages that releaseCredit frees, as a multiple of the link's window.
const maxUncredited = 4

// releaseCredit frees the credit of a message that still waits for its outcome, so that one slow
// receiver does not stop an anonymous link. The caller holds the lock.
func (d *delivery) releaseCredit() {
	if l := d.link; !d.answered && l.credit.uncredited-l.credit.replies < maxUncredited*l.maxInFlight() {
		d.uncredit()
	}
}

// uncredit is releaseCredit for a message that something else bounds.
func (d *delivery) uncredit() {
	if !d.uncredited {
		d.uncredited = true
		d.link.credit.uncredited++
		d.link.scheduleCredit()
	}
}
