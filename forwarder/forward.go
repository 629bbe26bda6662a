package forwarder

import (
	"cmp"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// forward takes a message from its inbound link to the batch of copies. The caller holds the
// connection's lock, and hands the batch to the outlets after releasing it. Each outlet later
// reports its copy's outcome, and delivery.finish then answers the sender.
func (c *conn) forward(l *inboundLink, d *delivery) {
	// A source screens each delivery attempt itself, after it has chosen the address to route by.
	if l.kind != sourceLink && !l.screen(d) {
		return
	}
	if !d.Settled {
		d.copyPayload() // The message may have to be sent again.
		c.prefetchBuffer(len(d.Payload))
		if cutoff := c.node.cutoff.Load(); cutoff != nil && cutoff.applies(l, d) {
			l.hold(heldMessage{delivery: d, why: heldUntilClose})
			return
		}
	}
	if c.editsDone != c.editsBegun {
		l.hold(heldMessage{delivery: d, why: heldForEdit, due: c.editsBegun})
		return
	}
	l.route(d, &c.reader.batch)
}

// route decides what becomes of a message that is new or was held: it gets copies, is held, or
// fails. It reports whether it added copies to b. The caller holds the lock.
func (l *inboundLink) route(d *delivery, b *batch) bool {
	c := l.conn
	if l.owner != nil && !l.owner.admit(d) {
		return false
	}
	isExpired := d.expiresAt != 0 && d.isExpired(c.clock())
	switch {
	case l.held.blocks && !isExpired && l.mayHold(d): // This saves the lookup.
		l.hold(heldMessage{delivery: d})
		return false
	case l.kind == managementLink:
		return c.handleRequest(d, b)
	case l.kind == memberLink:
		return l.routeFromMember(d, b)
	}
	p := cmp.Or(d.extras().durable.plan, l.hiddenPlan(d))
	switch {
	case p != nil:
	case l.kind == senderLink && b == &c.reader.batch:
		p = c.node.plans.findInRead(l, &d.Message)
	default:
		p = c.node.plans.find(l, &d.Message)
	}
	if p.hasOptional && l.skipsOptional(d, p) {
		p = l.requiredPlan(d, p)
	}
	l.sampleAddress(d, p)
	switch {
	case isExpired:
		if !p.isFound() && l.owner == nil {
			c.node.stats.countNotFound(l, d, p, false) // The message expired because it had no route.
		}
		d.fail(cause.Expired, nil)
	case l.held.watched && l.wouldOvertake(b) && l.mayHold(d):
		l.hold(heldMessage{delivery: d})
	// A receiver of the plan has detached, and its route is about to be removed.
	case l.held.watched && d.extras().unrouted.wasOrphaned() && p.hasLostReceiver():
		l.hold(heldMessage{delivery: d, why: heldForRoute})
	case !c.mayUse(l, d, p):
		d.fail(cause.Unauthorized, c.refusalOf(d, p))
	case !c.node.cluster.hasFastPath(c) && l.holdForMembers(d, p):
		// holdForMembers has held or ended the message.
	case l.owner != nil && l.owner.holdUndeliverable(d, p):
		// The owner has held the message.
	case p.hasReceiver():
		return c.dispatch(l, d, p, b)
	case l.holdForLostRouter(d, p):
		// The message waits for a subscriber to return.
	case !l.holdForReceiver(d, p):
		return c.endWithoutReceiver(l, d, p, b)
	}
	return false
}

// mayHold reports whether a message can wait in the link's held list. A streamed message from a
// source cannot: it would block its session, and with it the outcomes that earlier messages wait
// for.
func (l *inboundLink) mayHold(d *delivery) bool { return d.stream == nil || l.kind != sourceLink }

// screen makes the checks that need no lookup, which depend on the kind of link. It reports whether
// the message should be routed. If not, the message already has its outcome. Every message passes
// here first, so its trace begins here.
func (l *inboundLink) screen(d *delivery) bool {
	if l.kind == memberLink {
		return d.annotated || l.screenFromMember(d) // A deferred stream comes here twice.
	}
	if l.conn.node.traces.Any() {
		l.beginTrace(d)
	}
	hasFields := d.hasScreenedFields()
	if !hasFields && !d.hasAnnotations() && !l.rules().screensAll {
		return true
	}
	c := l.conn
	// The message was screened when its first part arrived, and was then deferred.
	if d.stream != nil && d.stream.arrived {
		return true
	}
	isStamped, ok := l.screenMarks(d)
	if !ok {
		return false
	}
	if l.kind == neighbourLink {
		d.ensureExtras().naming.lookUpAs(l.target)
	}
	if hasFields {
		d.readHeader()
	}
	if d.isExpired(d.receivedAt) {
		d.fail(cause.Expired, nil)
		return false
	}
	if isStamped {
		isDuplicate := c.recordArrival(l, d)
		if isDuplicate {
			d.accept()
			return false
		}
	}
	if l.kind == neighbourLink {
		l.storeForNeighbour(d)
	}
	if hasFields {
		c.learnReplyRoute(d)
	}
	return true
}

// screenMarks reads the annotations that routers have added to a message. isStamped reports whether
// the message has a stampKey annotation. If ok is false, the message is in a loop or is a stray
// reply, and already has its outcome.
func (l *inboundLink) screenMarks(d *delivery) (isStamped, ok bool) {
	if l.hasKnownMarks(d) {
		d.annotated = true
		d.onlyAnnotated = true
		return false, true
	}
	c := l.conn
	members := c.node.cluster.membership.Load()
	via, isStamped := d.readMarks()
	if d.annotated && d.scan.DeliveryAnnotations.Present() {
		l.readGivenName(d)
		l.readNeed(d)
	}
	if l.kind == replyLink && !c.checkReply(d) {
		return false, false
	}
	mayBeInLoop := d.annotated && l.rules().checksLoops && !d.isCarried()
	if mayBeInLoop && !c.checkReturn(l, d, via) {
		return false, false
	}
	if !isStamped {
		l.rememberMarks(d, members)
	}
	return isStamped, true
}

// isRouted reports whether a plan has a route for the link. On a link with a target, taps alone do
// not count as a route.
func (l *inboundLink) isRouted(p *plan) bool { return p.isFound() && !(p.hasOnlyTaps() && l.hasTarget) }

// dispatch carries out a plan that was found, and reports whether it added copies to b.
func (c *conn) dispatch(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	if d.traced {
		d.traceRoutes(p)
	}
	switch {
	case d.extras().loop.returned && l.wasRouted(&d.Message, p.addressOf(&d.Message)):
		d.reject(cause.Loop, cause.CondLoop, "routing loop: this router has already routed the message by this address")
	case d.isUnreadableFor(p):
		c.rejectUnreadable(l, d, p)
	case d.stream != nil && p.hops.foreign:
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondMessageSizeExceeded, "message too large: a hop of this address accepts at most 1 MiB")
	case d.isOpaque() && p.hops.foreign:
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondNotImplemented, "a hop of this address accepts only AMQP messages of message-format 0")
	case d.stream != nil && !d.stream.arrived && p.wantsWhole():
		d.stream.deferUntilWhole()
	case p.isRefused():
		c.countLookup(p)
		c.node.stats.noteUnrouted(l, d, p.problem.text)
		d.reject(cause.Unroutable, p.problem.condition, p.problem.text)
	case p.isDiscarded():
		c.countDiscarded(l, d, p)
		d.accept()
	default:
		if p.hasOnlyTaps() {
			c.countTapsOnly(l, d, p)
		} else {
			l.restoreCredit()
		}
		if l.isRouted(p) {
			l.plans.noteRouted(p, &d.Message)
		}
		if b == &c.reader.batch && !c.reader.delivering.Load() {
			c.reader.delivering.Store(true)
		}
		if c.node.makeCopies(d, p, b) > 0 {
			return true
		}
		if pulled := d.extras().pull.history; (pulled != nil && pulled.complete) || d.extras().mesh.isRepeat {
			// Earlier attempts have served every hop. The plan decides the outcome, since those
			// hops may all be taps.
			d.finish()
			return false
		}
		d.fail(cause.Gone, nil)
	}
	return false
}

// endWithoutReceiver ends a message that no required receiver would get, and that does not wait for
// a receiver to attach. It reports whether it added copies for taps to b.
func (c *conn) endWithoutReceiver(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	targetLacksRoute := l.hasTarget && !l.isRouted(p) && p.declined == 0
	if targetLacksRoute && !l.needsNoReceiver(d) {
		l.limitCredit()
	}
	switch {
	case p.declined != 0 && !l.inlet.quiet:
		return c.decline(l, d, p, b)
	case p.lacksSubscriber() && !d.needsReceiver():
		return c.dispatch(l, d, p, b)
	case p.hasOnlyTaps() && (d.Settled || !l.isOrphaned(d)):
		return c.dispatch(l, d, p, b)
	case l.inlet.quiet && !p.isFound():
		d.fail(cause.Unwanted, nil)
		return false
	}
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
		d.fail(cause.Unselected, nil)
	case len(l.wholeAddress(d)) > routetable.MaxTextBytes:
		d.reject(cause.Unroutable, wire.CondNotFound, l.noRouteText(d, p))
	default:
		d.reject(cause.NoRoute, wire.CondNotFound, l.noRouteText(d, p))
	}
	return false
}

// needsNoReceiver reports whether a message is accepted even if no receiver gets it.
func (l *inboundLink) needsNoReceiver(d *delivery) bool {
	return l != nil && !d.needsReceiver() && l.allowsNoSubscriber(d)
}

// allowsNoSubscriber reports whether the message goes to a name that may lack subscribers.
func (l *inboundLink) allowsNoSubscriber(d *delivery) bool {
	scheme, ok := routetable.ReservedScheme(l.addressOf(d))
	return ok && routetable.AllowsNoSubscriber(scheme)
}
