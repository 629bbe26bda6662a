package forwarder

import (
	"github.com/fingerpost/fingerpost/routetable"
)

// grantCredit gives the link the credit that its room allows. It waits until a quarter is free, so that a flow frame serves many
// messages, but never leaves a link without credit that could have some.
func (l *inboundLink) grantCredit() {
	if l.l == nil || l.l.Gone() || l.c.n.draining.Load() {
		return
	}
	most := l.maxInFlight()
	if int32(most) != l.window.Load() {
		l.window.Store(int32(most))
	}
	free := most - l.inFlight + l.uncredited
	have := int(l.l.Credit())
	if free <= 0 && l.c.throttled {
		l.c.n.blockLink(l) // its share may grow without any of its messages ending
	}
	if free <= have || have > 0 && free-have < max(most/4, 1) {
		return
	}
	if l.hasTarget && !l.limited && !l.door {
		if free = l.limitToCapacity(free, have); free <= have || have > 0 && free-have < max(most/4, 1) {
			return
		}
	}
	l.l.Grant(uint32(free))
}

// firstCredit is what a link gets at most before it is known how large its messages are.
const firstCredit = 100

// firstCreditBytes is the budget behind each of these credits: enough for 128 new links whose
// messages turn out to be the largest that are held whole.
const firstCreditBytes = 128 * (streamThreshold + chunkSize)

// maxInFlight returns how many messages the link may have in flight.
func (l *inboundLink) maxInFlight() int {
	n := l.c.n
	o := &n.options
	switch {
	case l.limited, l.meanSize == 0 && n.budget.Tight():
		return 1
	case l.meanSize == 0:
		return max(1, min(firstCredit, o.LinkCredit, int(n.budget.Limit()/firstCreditBytes)))
	}
	return max(1, min(o.LinkCredit, o.LinkBytes/l.meanSize, int(n.linkShare()/(int64(l.meanSize)+deliveryBytes))))
}

// limitToCapacity is what the link may have of the credit free, which is more than have. A link that has none and finds no room waits on
// the lines that are full. Called under the lock.
func (l *inboundLink) limitToCapacity(free, have int) int {
	p, n := l.lastPlan, l.c.n
	if p == nil || !p.isValid(n, n.table.Snapshot()) {
		if p = l.targetPlan(); p == nil { // the next message finds out
			return free
		}
	}
	capacity := p.capacity(p.roots, l.meanSize, l.preSettled && p.hasFastHop())
	enough := n.options.creditThreshold(l.meanSize)
	if capacity >= min(free, enough) {
		return min(free, capacity)
	}
	if have > 0 {
		return have
	}
	n.blockLink(l)
	for i := range p.groups {
		for j := range p.groups[i].targets {
			if q := p.groups[i].targets[j].queue; q != nil && q.capacity(l.meanSize) < enough {
				q.notifyOnCapacity(l)
			}
		}
	}
	if capacity = p.capacity(p.roots, l.meanSize, l.preSettled && p.hasFastHop()); capacity >= min(free, enough) { // it came meanwhile
		return min(free, capacity)
	}
	return 0
}

// targetPlan is the plan of the link's target, as the table is; nil where nothing matches it. Called under the lock.
func (l *inboundLink) targetPlan() *plan {
	p := l.c.n.findPlan(l, &Message{}, new([]routetable.Group))
	if !l.isRouted(p) {
		return nil // l.last still says who served the link
	}
	l.lastPlan = p
	return p
}

// returnCredit notes that n messages are done with.
func (l *inboundLink) returnCredit(n int) {
	l.inFlight -= n
	if l.l == nil {
		l.leaveShard()
	}
	l.scheduleCredit()
}

// scheduleCredit has the link's credit looked at before the next flush.
func (l *inboundLink) scheduleCredit() {
	if !l.scheduled && l.l != nil {
		l.scheduled = true
		l.c.needCredit = append(l.c.needCredit, l)
	}
}

// limitCredit takes the link down to one message at a time.
func (l *inboundLink) limitCredit() {
	l.limited = true // what is on its way with credit given before is taken, and waits too
	l.c.n.watchLimited(l)
}

// found: a message of the link was routed, so it has its full credit.
func (l *inboundLink) restoreCredit() {
	if l.limited || l.timedOut {
		l.limited, l.timedOut = false, false
		l.scheduleCredit()
	}
}

// blockLink remembers a link without credit for want of room: rows may change, or a hop go, without any line having more of it.
func (n *Node) blockLink(l *inboundLink) {
	if l.blocked {
		return
	}
	l.blocked = true
	n.mu.Lock()
	n.blocked[l] = struct{}{}
	n.mu.Unlock()
}

// wake has links look at their credit. Called without a lock.
func (n *Node) wake(links []*inboundLink) {
	for _, l := range links {
		l.c.lock()
		l.scheduleCredit()
		l.c.release()
	}
}

// recheckBlocked looks at the links without credit again.
func (n *Node) recheckBlocked() {
	n.mu.Lock()
	links := make([]*inboundLink, 0, len(n.blocked))
	for l := range n.blocked {
		links = append(links, l)
	}
	clear(n.blocked)
	n.mu.Unlock()
	for _, l := range links {
		l.c.lock()
		l.blocked = false
		l.scheduleCredit()
		l.c.release()
	}
}

// maxUncredited is how many times its credit a link may have set aside.
const maxUncredited = 4

// releaseCredit gives links back the credit of messages that still wait for their outcome. Called without a lock.
func releaseCredit(refs []copyRef) {
	for len(refs) > 0 {
		c := refs[0].conn
		c.lock()
		for ; len(refs) > 0 && refs[0].conn == c; refs = refs[1:] {
			if d := refs[0].d; d.serial.Load() == refs[0].serial && !d.answered && !d.uncredited && d.link.uncredited < maxUncredited*d.link.maxInFlight() {
				d.uncredited = true
				d.link.uncredited++
				d.link.scheduleCredit()
			}
		}
		c.release()
	}
}
