package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// A member must not accept a message that receivers at other members would miss unknowingly. Three
// things can make it unfit to route, and each message asks about them in this order:
//
//	the cluster does not list this router    member_listing.go
//	it has not joined                        member_join.go
//	the message would cause a gap, and that  member_gap.go
//	  is not on disk yet
//
// A gap is caused by routing a message while another member's routes are missing. It is recorded once
// for each such absence, so that this router can tell that member even after a restart. For example,
// c has crashed, and a has removed its routes. The next message at a waits for one write to the disk.
// Later messages take the fast path again, on which they only compare a time. If c's routes are just
// arriving, the first message waits for them instead, and causes no gap.

// These values of fastPathUntil are not times.
const (
	notInCluster int64 = iota
	fastPathOff        // compares as a time that has long passed
)

// updateFastPath sets the time until which messages may skip holdForMembers, because it would not
// hold them. Each heartbeat extends that time, so the first message after a pause of the process
// finds it expired. Where sources run depends on the same facts. The caller holds x.mu.
func (x *cluster) updateFastPath() {
	until := fastPathOff
	if x.hasJoined(now()) && x.hasNotedRouting() {
		until = x.beatAt + int64(shortestPause)
	}
	x.fastPathUntil.Store(until)
	x.node.sources.reviewPlacements()
}

// hasFastPath reports whether a message may skip holdForMembers. Any goroutine may call it.
func (x *cluster) hasFastPath(c *conn) bool {
	until := x.fastPathUntil.Load()
	return until == notInCluster || c.clock() < until
}

// memberVerdict is what the state of the cluster does to a message.
type memberVerdict uint8

const (
	memberRoutes       memberVerdict = iota // the message is routed now
	memberReturns                           // the message goes back to its sender
	memberHoldsBriefly                      // the link's messages wait for something that ends soon
	memberHoldsLink                         // the link's messages wait, each until the delivery timeout
	memberHoldsMessage                      // only this message waits, until the delivery timeout
	memberStoresFirst                       // the connection waits for the disk, and then the message is judged again
)

// memberCase has the facts from which a memberVerdict follows.
type memberCase struct {
	isReply      bool
	isShared     bool // the address belongs to the cluster's address space
	isSettled    bool
	lacksCredit  bool // no credit slows this pre-settling sender, so held messages would pile up
	cannotBeHeld bool // the message is a stream that a source has pulled

	hasReceiver bool // the plan has a required receiver
	isUnread    bool // the message may be accepted although nobody reads it, as at an empty topic
	isLetter    bool // the message has no receiver, and would become a dead letter

	enrolment enrolment
	hasJoined bool
	holdsAll  bool // see cluster.holdsAll
}

func (c *memberCase) mayHold() bool { return !c.lacksCredit && !c.cannotBeHeld }

// verdict decides by the router's enrolment, and by whether it has joined.
func (c *memberCase) verdict() memberVerdict {
	needsListing := !c.isReply && !c.lacksCredit
	switch {
	case needsListing && c.enrolment == removed:
		return memberReturns
	case needsListing && c.enrolment == unlisted: // The cluster may still add this router.
		return memberHoldsLink
	case c.hasJoined, !c.isShared, !c.mayHold():
		return memberRoutes
	case c.holdsAll:
		return memberHoldsBriefly
	case c.isUnread, c.isLetter: // A member that has not answered may have its receiver.
		return memberHoldsMessage
	}
	return memberRoutes
}

// mayCauseGap reports whether routing the message can get it accepted. One that is refused or becomes
// a dead letter causes no gap.
func (c *memberCase) mayCauseGap() bool { return c.hasReceiver || c.isUnread }

// verdictBeforeStore decides for a message that would cause a gap which is not on disk yet.
func (c *memberCase) verdictBeforeStore(hasWriteFailed bool) memberVerdict {
	switch {
	case hasWriteFailed && !c.isSettled: // The disk may recover.
		return memberHoldsLink
	case !hasWriteFailed && c.mayHold(): // The write is under way.
		return memberHoldsBriefly
	case !c.isSettled: // It cannot be held, and must not be accepted yet.
		return memberStoresFirst
	}
	return memberRoutes // Nobody is told that a pre-settled message was accepted.
}

// holdForMembers holds or ends a message that may not be routed now, and reports whether it did. The
// caller holds the lock.
func (l *inboundLink) holdForMembers(d *delivery, p *plan) bool {
	switch l.judgeForMembers(d, p) {
	case memberRoutes:
		return false
	case memberReturns:
		d.fail(cause.Returned, nil)
	case memberHoldsBriefly:
		l.hold(heldMessage{delivery: d, why: heldForMembers})
	case memberHoldsLink:
		l.holdWithinTimeout(d, heldForMembers)
	case memberHoldsMessage:
		l.holdWithinTimeout(d, heldForReceiver)
	case memberStoresFirst:
		l.conn.node.cluster.storeMissed() // Afterwards the gap is stored, or the write has failed.
		return l.holdForMembers(d, p)
	}
	return true
}

// judgeForMembers gathers the facts and returns the verdict. It records the gap that the message is
// about to cause. The caller holds the lock.
func (l *inboundLink) judgeForMembers(d *delivery, p *plan) memberVerdict {
	n := l.conn.node
	x := &n.cluster
	at := now()
	address := l.addressOf(d)
	c := memberCase{
		isReply:      isReplyPattern(address),
		isShared:     x.isShared(address),
		isSettled:    d.Settled,
		lacksCredit:  d.isUnthrottled(),
		cannotBeHeld: !l.mayHold(d),
		hasReceiver:  p.hasReceiver(),
		isUnread:     p.lacksSubscriber() || p.hasFallback || p.declined != 0 || (!p.hasReceiver() && l.needsNoReceiver(d)),
		isLetter:     !p.hasReceiver() && n.deadLetterName(p.deadLetter) != "",
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.noteRunning(at)
	c.enrolment = x.enrolmentAt(at)
	c.hasJoined = x.hasJoined(at)
	c.holdsAll = x.holdsAll(at, p.hops.receiver)
	verdict := c.verdict()
	if verdict == memberRoutes && c.mayCauseGap() {
		if c.mayHold() && x.canAvoidGap(at) {
			verdict = memberHoldsBriefly
		} else if isStored := x.noteRouting(); !isStored {
			verdict = c.verdictBeforeStore(x.cannotStore)
		}
	}
	x.updateFastPath()
	return verdict
}

// holdWithinTimeout holds a message, or returns it to its sender if it cannot wait any longer.
func (l *inboundLink) holdWithinTimeout(d *delivery, why holdReason) {
	hasTimeLeft := now()-d.receivedAt < int64(l.conn.node.options.DeliveryTimeout) || (l.hasStore && !d.Settled)
	if l.mayHold(d) && hasTimeLeft {
		l.hold(heldMessage{delivery: d, why: why})
	} else {
		d.fail(cause.Returned, nil)
	}
}
