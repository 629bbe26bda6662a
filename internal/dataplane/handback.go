package dataplane

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// A message without a receiver waits at the router where it has entered, so that it follows that router's
// edits, and has one timeout. Later routers hand it back, and its copy returns to its send queue
// (handback_queue.go). A router that has made other copies of it keeps its own, so that none is made twice.
//
// The order does not depend on time. After one hand-back, a link is fenced: it hands back all its messages,
// even if a receiver attaches, until the previous router says that it has them all and begins again.
//
//	previous router              this router
//	sends 1, 2, 3                has no receiver for 1: HandedBack
//	                             a receiver attaches; 2 and 3 are Behind
//	sends 1 with resumeKey       the fence ends, and 1 is delivered
//	sends 2, 3

const (
	// waitsProperty is a property of the links that a router attaches at its hops. It says that the router
	// reads the reason of a release. If it is true, the link's messages also wait there for a receiver.
	waitsProperty = wire.Symbol("fingerpost-waits")

	// resumeKey is the delivery annotation that ends a fence.
	resumeKey = "x-opt-fingerpost-resume"

	// keptKey is the delivery annotation of a message that a store or an outbox would send again after any outage. That
	// of a source has a need instead (need.go).
	keptKey = "x-opt-fingerpost-kept"
)

// linkHandBack is the part of inboundLink that this file writes. The first four fields never change.
type linkHandBack struct {
	readsReasons bool
	takesBack    bool
	depth        uint8  // how many routers its messages have passed: see depthProperty
	shardName    string // set if takesBack is: see shardUser

	isFenced atomic.Bool

	lack lackShown
}

// lackShown is what operators see of a name that has no receiver at some router.
type lackShown struct {
	isOpen        bool // no message has found its receiver since the latest hand-back
	address       string
	since, lastAt int64
}

// lackShownFor is how long a lack outlasts the latest hand-back. It exceeds the pause between two offers.
const lackShownFor = 5 * time.Second

// note records a hand-back, and reports whether a new lack has begun.
func (x *lackShown) note(address string, at int64) (isNew bool) {
	isNew = !x.lasts(at)
	if isNew {
		x.since = at
	}
	if x.address != address {
		x.address = strings.Clone(address)
	}
	x.isOpen = true
	x.lastAt = at
	return isNew
}

func (x *lackShown) lasts(at int64) bool { return x.isOpen && at-x.lastAt <= int64(lackShownFor) }

// age returns how long the lack has lasted. It is 0 if the lack is over, or may be a restart.
func (x *lackShown) age(n *Node, at int64) time.Duration {
	if age := time.Duration(at - x.since); x.lasts(at) && age > n.restartTime() {
		return age
	}
	return 0
}

// readWaits applies the property of a link that another router attaches.
func (l *inboundLink) readWaits(link *engine.Link) {
	if value, ok := link.Remote().Properties.Get(string(waitsProperty)); ok && l.kind == senderLink && l.conn.claimsRouter() {
		l.handBack.readsReasons = true
		l.handBack.takesBack = value == true
		value, _ = link.Remote().Properties.Get(string(depthProperty))
		earlier, _ := value.(uint8)
		l.handBack.depth = min(earlier, maxDepth) + 1
	}
	if l.handBack.takesBack {
		l.handBack.shardName = l.conn.peerID + link.Name()
	}
}

// waitsInTurn reports whether a message without a receiver may hold up the link. That holds for a link with
// a target, and for one that carries the messages of such a link from another router.
func (l *inboundLink) waitsInTurn() bool { return l.hasTarget || l.handBack.takesBack }

// mayGoBack reports whether the previous router would offer the message again, and no receiver would then get
// it twice. Any holder of a copy may call it.
func (d *delivery) mayGoBack() bool {
	if d.link == nil || !d.link.handBack.takesBack || d.stream != nil || d.wantsNoOutcome() {
		return false
	}
	x := d.extras()
	hasHadCopies := x.reroute.hasOptionalCopies || x.fanOut.hasLetters() || d.mayBeDelivered() || (d.served() != nil && len(d.served().hops) > 0)
	return !hasHadCopies && !x.letter.isLetter && !d.isAcceptedReply()
}

// mayGoBackPastHeld reports whether the link's held messages wait here for a route, and this one need not. If it
// waited for its turn, it would then begin a second wait at the previous router. The caller holds the lock.
func (l *inboundLink) mayGoBackPastHeld(d *delivery) bool {
	held := l.held.messages
	return d.mayGoBack() && len(held) > 0 && held[0].why == heldForRoute && !held[len(held)-1].delivery.mayGoBack()
}

// isKeptForRetries reports whether the copy gets keptKey. The caller holds the lock of its queue.
func (c *Copy) isKeptForRetries() bool {
	d := c.delivery
	switch c.keeper() {
	case keptByStore:
		return d.link.routeWait() == forever && c.plannedTarget().hasNodesTimeout
	case keptByOutbox:
		return d.extra.durable.receipt.retry >= RetryOutages
	case keptByEarlierStore:
		return c.plannedTarget().hasNodesTimeout
	}
	return false
}

// outlastsOutages reports whether the copy has to wait here for as long as it takes. An earlier router would answer
// its failure by sending the message again, and the message's other receivers would get it twice. Any holder of the
// copy may call it.
func (c *Copy) outlastsOutages() bool {
	d := c.delivery
	keeper := c.keeper()
	isKept := keeper == keptByEarlierStore || (keeper == keptByEarlierSource && !d.isRoutedAsDeadLetter())
	if !isKept || c.isOnlyCopy() || !d.link.handBack.takesBack || d.senderIsGone() || !c.plannedTarget().hasNodesTimeout {
		return false
	}
	others := d.plan.maxCopies - 1
	for _, to := range d.plan.dialledHops {
		others -= int32(bit(d.isEchoAt(to, d.plan))) // The plan was made before this echo could be known.
	}
	return others > 0
}

// isOnlyCopy reports whether the copy's plans make no other, be it optional.
func (c *Copy) isOnlyCopy() bool { return c.delivery.plan.maxCopies == 1 && c.plan().maxCopies == 1 }

// handBackUnrouted hands back a message that has no receiver by the plan p. The caller holds the lock.
func (l *inboundLink) handBackUnrouted(d *delivery, p *plan) {
	if isNew := l.handBack.lack.note(l.addressOf(d), l.conn.clock()); isNew {
		d.countUnrouted()
		l.conn.node.stats.listNotFound(l, d, p, false)
	}
	if d.traced {
		d.traceRoutes(p)
	}
	// A route that leads back replaces the link's plan, which then no longer shows the receiver that has left.
	hasLeft := l.isOrphaned(d) || (p.problem.echo != "" && l.whyNotFound(d, p) == reasonHandlerGone)
	state := l.receiverLeft(d, p)
	if !hasLeft {
		state.Error = &wire.Error{Condition: wire.CondNotFound, Description: l.noRouteText(d, p)}
	}
	d.giveUp(cause.HandedBack, outcomeOf(cause.HandedBack, state))
}

// receiverLeft returns the state released, with the name whose receiver has left.
func (l *inboundLink) receiverLeft(d *delivery, p *plan) *wire.State {
	return cause.ReleasedFor(fmt.Sprintf("the receiver of %q has left", cmp.Or(masked(p.problem.unmatchedName), l.addressOf(d))))
}

// isFenced reports whether the message has to go back, behind an earlier one. Any holder of a copy may call it.
func (d *delivery) isFenced() bool {
	return d.link != nil && d.link.handBack.isFenced.Load() && d.mayGoBack()
}

// reasonedRelease returns the state that tells the previous router why its message is released, or nil if it
// gets the plain outcome. The caller holds the lock.
func (d *delivery) reasonedRelease(o Outcome) *wire.State {
	x := &d.link.handBack
	why := d.extra.failure.cause
	switch {
	case why == cause.Released && d.isAwaitedByRouter() && d.hasCopyForWorkers():
		// That router would offer the job again after a plain release, which a source gives before it detaches.
	case !x.readsReasons, why.Rule().Upstream == 0, why.IsHandBack() && !x.takesBack:
		return nil
	case why == cause.Released && d.isPulled(): // Its source counts the releases.
		return nil
	case why.IsHandBack():
		x.isFenced.Store(true)
	}
	if why == cause.Released {
		return cause.ReleasedFor("a receiver at " + d.conn.node.name + " has released it")
	}
	if o.State.Error == nil {
		return cause.ReleasedFor(why.Rule().Text)
	}
	return o.State
}
