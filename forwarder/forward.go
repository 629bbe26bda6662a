package forwarder

import (
	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// forward is the path of a message, from its inbound link to the batch of copies. The caller holds
// the connection's lock, and hands the batch to the outlets after releasing it. Each outlet later
// reports its copy's outcome, and delivery.finish then answers the sender.
func (c *conn) forward(l *inboundLink, d *delivery) {
	if l.kind == sourceLink { // It holds what has no route, instead of failing it.
		l.source.forward(d, &c.reader.batch)
		return
	}
	if l.kind == memberLink {
		c.forwardFromMember(l, d)
		return
	}
	if !l.screen(d) { // It has expired, is in a loop, or is a duplicate.
		return
	}
	d.retainIfUnsettled() // It may have to be sent again.
	if l.kind == managementLink {
		c.handleRequest(d)
		return
	}
	if l.wait.isActive() { // It must not overtake messages that wait for a route.
		l.waitForRoute(d)
		return
	}
	p := c.n.findPlan(l, &d.Message)
	l.sampleAddress(d, p)
	switch {
	case !c.mayUse(l, d, p):
		d.fail(cause.Unauthorized, nil)
	case l.mustWaitAsReply(d, p):
		l.waitForConsumer(d)
	case p.declined != 0 && !l.inlet.quiet:
		c.decline(l, d, p, &c.reader.batch)
	case !l.isRouted(p):
		c.handleUnrouted(l, d, p)
	default:
		c.dispatch(l, d, p, &c.reader.batch)
	}
}

// screen makes the checks that need no lookup, by the kind of link, and reports whether the message
// goes on. If it does not, it has its outcome. Every message passes here first, so its trace begins here.
func (l *inboundLink) screen(d *delivery) bool {
	if l.c.n.traces.Any() {
		l.beginTrace(d)
	}
	if l.kind != replyLink && l.kind != neighbourLink && d.isPlain() {
		return true
	}
	c := l.c
	if d.stream != nil && d.stream.arrived { // It was screened by its first part, and then deferred.
		return true
	}
	if d.findRouterAnnotations(); d.annotated {
		l.readGivenName(d)
		l.readNeed(d)
	}
	if l.kind == replyLink && !c.checkReply(d) {
		return false
	}
	if d.annotated && l.kind != inletLink && !c.checkReturn(l, d) {
		return false
	}
	if l.kind == neighbourLink {
		d.ensureExtras().lookupAs = l.target
	}
	if d.readHeader(); d.isExpired(d.receivedAt) {
		d.fail(cause.Expired, nil)
		return false
	}
	if c.isDuplicate(l, d) {
		d.accept()
		return false
	}
	c.learnReplyRoute(d)
	return true
}

// isRouted reports whether a plan counts as a route. On a link with a target, taps alone do not.
func (l *inboundLink) isRouted(p *plan) bool { return p.found && !(p.tapsOnly && l.hasTarget) }

// dispatch carries out a plan that was found, and reports whether it added copies to b.
func (c *conn) dispatch(l *inboundLink, d *delivery, p *plan, b *batch) bool {
	if d.traced {
		d.traceRoutes(p)
	}
	switch {
	case d.extras().returned && l.wasRouted(&d.Message, p.addressOf(&d.Message)):
		d.reject(cause.Loop, cause.CondLoop, "this node has routed the message by this address before")
	case d.isUnreadableFor(p):
		c.rejectUnreadable(l, d, p)
	case d.stream != nil && p.hops.foreign:
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondMessageSizeExceeded, "a hop of this address takes no message of more than 1 MiB")
	case d.Format != 0 && p.hops.foreign:
		c.countLookup(p)
		d.reject(cause.Refused, wire.CondNotImplemented, "a hop of this address takes AMQP messages only, of message-format 0")
	case d.stream != nil && !d.stream.arrived && p.wantsWhole():
		d.stream.deferUntilWhole()
	case p.refuses:
		c.countLookup(p)
		c.n.noteUnrouted(l, d, p.problem.text)
		d.reject(cause.Unroutable, p.problem.condition, p.problem.text)
	case p.quiet && d.needsReceiver():
		c.n.count.unrouted.Add(1)
		c.endUnrouted(l, d, p)
	case p.discarded:
		c.countDiscarded(l, d, p)
		d.accept()
	default:
		if p.tapsOnly {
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
		if c.n.makeCopies(d, p, b) > 0 {
			return true
		}
		if h := d.extras().pulled; h != nil && h.complete {
			d.accept()
			return false
		}
		d.fail(cause.Gone, nil)
	}
	return false
}

// handleUnrouted deals with a message for which no route counts. An unsettled message on a link with
// a target waits for a route (routewait.go); most others fail.
func (c *conn) handleUnrouted(l *inboundLink, d *delivery, p *plan) {
	if p.tapsOnly && d.Settled {
		c.dispatch(l, d, p, &c.reader.batch)
		l.limitCredit()
		return
	}
	if l.inlet.quiet && !p.found {
		d.fail(cause.Unwanted, nil)
		return
	}
	c.n.count.unrouted.Add(1)
	switch {
	case !p.found && l.allowsNoSubscriber(d) && !d.needsReceiver():
		c.countLookup(p)
		c.n.countNotFound(l, d, p)
		d.accept()
	case l.hasTarget && !d.Settled && !c.n.isDead(l.addressOf(d)):
		if l.waitForRoute(d); !l.mayWait(d) {
			c.n.scheduleRecheck()
		}
	default:
		if l.hasTarget {
			l.limitCredit()
		}
		c.endUnrouted(l, d, p)
	}
}

// allowsNoSubscriber reports whether the message goes to a name that may lack subscribers.
func (l *inboundLink) allowsNoSubscriber(d *delivery) bool {
	scheme, ok := routetable.ReservedScheme(l.addressOf(d))
	return ok && routetable.AllowsNoSubscriber(scheme)
}
