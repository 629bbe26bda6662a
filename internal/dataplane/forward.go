package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Every message that arrives must be forwarded, held or ended, and nothing may block meanwhile. This
// file makes that decision, under the lock of the sender's connection:
//
//	forward     screens the message (screen.go)
//	  route     finds its plan (planset.go), and checks order and permission
//	    ├─ dispatch             The plan has a receiver. Each hop gets a copy (dispatch.go).
//	    ├─ hold                 The message waits, and the clock calls route again (held.go).
//	    └─ endWithoutReceiver   It is rejected, released or accepted (unrouted.go).
//
// The copies are only added to a batch. The caller hands that to the outlets after it has released the
// lock, since a goroutine may hold only one connection's lock. Each outlet later reports its copy's
// outcome (settle.go), and delivery.finish then answers the sender.
//
// A call of fail, reject or accept ends the message, and may recycle its delivery at once. So each of
// them is the last thing that its case does.

// forward takes a message that has just arrived. The caller holds the lock.
func (c *conn) forward(l *inboundLink, d *delivery) {
	// A source screens each delivery attempt itself, after it has chosen the address to route by. The
	// route of a reply must be asked for now, so that the request waits for it below.
	if l.kind == sourceLink {
		d.restoreReplyTo()
		c.learnReplyRoute(d)
	} else if !l.screen(d) {
		return
	}
	if !d.Settled {
		d.copyPayload() // The message may have to be sent again.
		c.prefetchBuffer(len(d.Payload))
		if cutoff := c.node.cutoff.Load(); cutoff != nil && cutoff.applies(l, d) {
			l.hold(heldMessage{delivery: d, why: heldUntilClose}) // The node is stopping.
			return
		}
	}
	if c.editsDone != c.editsBegun { // A message must see the receivers that its connection has attached.
		l.hold(heldMessage{delivery: d, why: heldForEdit, due: c.editsBegun})
		return
	}
	l.route(d, &c.reader.batch)
}

// route decides what becomes of a message that is new or was held: it gets copies, is held, or
// fails. It reports whether it added copies to b. The caller holds the lock.
func (l *inboundLink) route(d *delivery, b *batch) bool {
	l.conn.assertLocked()
	c := l.conn
	if l.owner != nil && !l.owner.admit(d) {
		return false
	}
	isExpired := d.expiresAt != 0 && d.isExpired(c.clock())
	switch {
	case l.held.blocks && !isExpired && l.mayHold(d) && !l.mayGoBackPastHeld(d): // It must wait whatever its plan is.
		l.holdInOrder(d)
		return false
	case l.kind == managementLink:
		return c.handleRequest(d, b)
	case l.kind == memberLink:
		return l.routeFromMember(d, b)
	}

	l.putTargetFirst(d)
	if c.node.replyQueues.aliases.count.Load() > 0 {
		l.resolveAlias(d)
	}
	p := l.findPlan(d, b)
	l.sampleAddress(d, p)
	whole := p
	if p.hasMissing || d.extras().fanOut.plan != nil {
		p = l.applyFanOutRule(d, p)
	}
	isTableNew := l.plans.generation != c.node.follower.generation.Load()
	switch {
	case isExpired:
		if !p.isFound() && l.owner == nil {
			c.node.stats.countNotFound(l, d, p, false) // The message expired because it had no route.
		}
		d.fail(cause.Expired, nil)
	case (isTableNew || l.held.watched) && l.holdForEarlier(d, p, whole, b):
		// The link's earlier messages go first.
	case !c.mayUse(l, d, whole):
		d.fail(cause.Unauthorized, c.refusalOf(d, whole))
	case !c.node.cluster.hasFastPath(c) && l.holdForMembers(d, p):
		// The table may lack a member's receivers, so holdForMembers has held or ended the message.
	case p.awaitsJoin && l.holdForJoin(d, p):
		// The message waits for a lost site, or for earlier ones that are coming back from the hub.
	case l.owner != nil && l.owner.holdUndeliverable(d, p):
		// A source keeps a message that cannot be delivered now.
	case (isTableNew || c.node.observer.absentWorkers.HasAbsences()) && l.holdForWorkers(d, p):
		// The message waits for workers that restart.
	case p.hasReceiver():
		if l.handBack.isFenced.Load() && d.mayGoBack() {
			d.giveUp(cause.Behind, outcomeOf(cause.Behind, nil))
			return false
		}
		return c.mayCopy(l, d, p) && c.copyToHops(l, d, p, b) // This is dispatch, with both halves inlined.

	// No required receiver would get the message now.
	case l.isEcho(d, p) && c.claimsRouter(): // It is not missed here: this router has served its routes before.
		l.rejectEcho(d, p)
	case d.needsNoCopy(p):
		l.endExcused(d, p)
	case l.holdForLostRouter(d, p):
		// The message waits for a subscriber to return.
	case l.holdForReceiver(d, p):
		// The message waits for a route, here or at an earlier router.
	default:
		return c.endWithoutReceiver(l, d, p, b)
	}
	return false
}

// holdForEarlier keeps a message from passing its link's earlier ones, and reports whether it has held the message or
// handed it back. p is its plan, and whole is that plan before the rule for fan-outs.
func (l *inboundLink) holdForEarlier(d *delivery, p, whole *plan, b *batch) bool {
	switch {
	case l.held.blocks && !p.hasReceiver() && l.mayGoBackPastHeld(d) && l.holdForReceiver(d, p):
		// The message waits at an earlier router, although those before it have to wait here.
	case l.held.watched && l.wouldOvertake(b) && l.mayHold(d):
		l.holdInOrder(d)
	case l.holdBehindBacklog(d, whole, b):
		// The link's earlier messages follow an edit first.
	case l.held.watched && d.extras().unrouted.wasOrphaned() && whole.hasLostReceiver():
		// A receiver of the plan has detached, and its route is about to be removed.
		l.hold(heldMessage{delivery: d, why: heldForRoute})
	default:
		return false
	}
	return true
}

// findPlan returns the plan by which a message is routed.
func (l *inboundLink) findPlan(d *delivery, b *batch) *plan {
	c := l.conn
	table := c.node.table.Snapshot()
	p := d.extras().durable.plan
	if table.HasLinkRoutes() && p == nil {
		p = l.hiddenPlan(table, d)
	}
	switch {
	case p != nil: // The outbox or a link route has decided the plan.
		l.handleTableChange(table) // Otherwise the message would seem to be of another table than the held ones.
	case l.kind == senderLink && b != nil:
		p = c.node.plans.findInRead(table, l, &d.Message, b)
	default:
		p = c.node.plans.find(l, &d.Message)
	}
	if p.hasOptional && l.skipsOptional(d, p) {
		p = l.requiredPlan(d, p)
	}
	if (p.hops.dialled || p.hasFallback) && (d.annotated || d.extra != nil) {
		return l.withoutEchoes(d, p)
	}
	return p
}

// isReaderBatch reports whether b is for messages that have just arrived, and not for held ones.
func (c *conn) isReaderBatch(b *batch) bool { return b == &c.reader.batch }

// isRouted reports whether a plan has a route for the link. On a link with a target, taps alone do
// not count as a route.
func (l *inboundLink) isRouted(p *plan) bool {
	return p.isFound() && !(p.hasOnlyTaps() && l.waitsInTurn())
}

// dispatch carries out a plan that was found, and reports whether it added copies to b.
func (c *conn) dispatch(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	return c.mayCopy(l, d, p) && c.copyToHops(l, d, p, b)
}

// mayCopy reports whether a message gets the copies of a plan that was found. If not, it has ended or waits.
func (c *conn) mayCopy(l *inboundLink, d *delivery, p *plan) bool {
	if d.traced {
		d.traceRoutes(p)
	}
	isOrdinary := d.extra == nil && d.stream == nil && !d.isOpaque() && len(d.Payload) <= maxAdapterMessage
	switch {
	case !isOrdinary && c.stopIfUnfit(l, d, p):
	case p.isRefused():
		c.countLookup(p)
		c.node.stats.noteUnrouted(l, d, p.problem.text)
		d.reject(cause.Unroutable, p.problem.condition, p.problem.text)
	case p.isDiscarded():
		c.countDiscarded(l, d, p)
		d.plan = p // See routeObserver.noteAccepted.
		d.accept()
	default:
		return !p.hops.dynamic || l.admitIfReply(d, p)
	}
	return false
}

// stopIfUnfit ends or defers a message that cannot go where its plan leads, and reports whether it has. Only
// a message that is large, has extras or is of another format can be unfit.
func (c *conn) stopIfUnfit(l *inboundLink, d *delivery, p *plan) bool {
	switch {
	case d.extra != nil && l.isEcho(d, p):
		l.rejectEcho(d, p)
	case d.isUnreadableFor(p):
		c.rejectUnreadable(l, d, p)
	case p.hops.foreign && l.isTooLargeForAdapters(d):
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondMessageSizeExceeded, "message too large: a hop of this address accepts at most 1 MiB")
	case d.isOpaque() && p.hops.foreign:
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondNotImplemented, "a hop of this address accepts only AMQP messages of message-format 0")
	case d.stream != nil && !d.stream.arrived && p.wantsWhole(): // It is routed again after its last frame.
		d.stream.deferUntilWhole()
	default:
		return false
	}
	return true
}

// maxAdapterMessage is the size in bytes of the largest body that the other systems' clients are sure to read.
const maxAdapterMessage = 1 << 20

// isTooLargeForAdapters reports whether an adapter's outlet must not get the message. An inlet has a limit of its own.
func (l *inboundLink) isTooLargeForAdapters(d *delivery) bool {
	const otherSections = 64 << 10
	return d.stream != nil || (len(d.Payload) > maxAdapterMessage+otherSections && l.kind != inletLink)
}

// copyToHops adds the message's copies to b, and reports whether there were any. If not, it ends the
// message.
func (c *conn) copyToHops(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	lacksReceiver := p.hasMissing && d.extras().fanOut.hasLetters() // The link's wait for it goes on.
	if p.hasOnlyTaps() {
		c.countTapsOnly(l, d, p)
	} else if !lacksReceiver {
		l.restoreCredit()
		l.handBack.lack.isOpen = false
	}
	if l.isRouted(p) && !lacksReceiver {
		l.plans.noteRouted(p, &d.Message)
	}
	if c.isReaderBatch(b) && !c.reader.delivering.Load() { // Held messages must not overtake this batch.
		c.reader.delivering.Store(true)
	}
	switch {
	case c.node.makeCopies(d, p, b) > 0:
		return true
	case d.hasServedAllHops() && !d.extras().unrouted.wasOrphaned():
		d.finish() // The plan decides the outcome, since those hops may all be taps.
	default:
		d.fail(cause.Gone, nil)
	}
	return false
}

// hasServedAllHops reports whether a message got no copy because all its hops have had it: from a
// source's earlier attempt, or by another path through the mesh.
func (d *delivery) hasServedAllHops() bool {
	x := d.extras()
	return (x.pull.history != nil && x.pull.history.complete) || x.mesh.isRepeat
}
