package forwarder

import (
	"slices"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A broker discards a message that is rejected, or that is released too often. A pulled message
// that cannot be delivered therefore gets no outcome. The source holds it, unsettled, and routes it
// again until it is accepted.

// sourceFailures is a source's state for the messages that have failed. The source's lock guards
// it.
type sourceFailures struct {
	abandoned int // streamed messages that failed; only the broker can send these again

	// missingAtHops has an entry for each message whose latest attempt failed at a dialled hop. The
	// key is delivery.seq, and the value says what the message lacks. These messages are held, or
	// in flight again.
	missingAtHops map[uint64]string

	// pushBack is the wait after back-pressure. It is the same for all messages, so they keep their order.
	pushBack struct {
		until int64
		delay time.Duration // doubles until a message is accepted
	}
}

// held returns the messages that the source holds. The caller holds the lock.
func (s *source) held() []heldMessage {
	if s.link == nil {
		return nil
	}
	return s.link.held.messages
}

// lastRetryDelay bounds the delay before a failed message is routed again.
const lastRetryDelay = 5 * time.Second

// lacksReceiver reports whether the source's To leads to no receiver, whatever the message.
func (s *source) lacksReceiver() bool {
	p := s.onlyPlan()
	return p != nil && !p.hasReceiver()
}

// missingForTarget returns what prevents the delivery of every message of a source that has a To,
// or "". The caller holds the lock.
func (s *source) missingForTarget() string {
	if missing := s.missingForLink(); missing != "" {
		return missing
	}
	switch p := s.onlyPlan(); {
	case p == nil:
	case !p.hasReceiver():
		return "a route or a receiver for " + strconv.Quote(s.config.To)
	case p.isRefused():
		return "a usable route: " + p.problem.text
	default:
		if t := p.missingTarget(p.roots, (*planTarget).present); t != nil {
			return "the hop " + t.hop.Text
		}
	}
	return ""
}

// missingTarget returns a target that the groups need and that is not ready, or nil.
func (p *plan) missingTarget(groups []int32, isReady func(*planTarget) bool) *planTarget {
	for _, gi := range groups {
		g := &p.groups[gi]
		var missing *planTarget
		for i := range g.targets {
			switch t := &g.targets[i]; {
			case t.optional, t.onlyTaps && g.rule.All():
				missing = nil
			case t.outlet == nil && !t.onlyTaps:
				missing = p.missingTarget(t.inner, isReady)
			case isReady(t):
				missing = nil
			default:
				missing = t
			}
			if g.rule.All() == (missing != nil) { // A group needs all of its targets, or any one.
				break
			}
		}
		if missing != nil {
			return missing
		}
	}
	return nil
}

// admit begins an attempt to deliver a message.
func (s *source) admit(d *delivery) bool {
	l := d.link
	c := d.conn
	// The payload is a new copy that cloneForRetry made.
	if d.extras().pull.history != nil && !c.scanHead(d) {
		return false
	}
	if s.selects && !s.selector.Match(c.inquire(s.node.table.Snapshot(), &d.Message).property) {
		s.pauseFor(nil, "the broker does not apply the selector, and has sent a message that does not match: use a source without a selector")
		s.hold(heldMessage{delivery: d, why: heldRefused})
		return false
	}
	// The broker gets the message back when the link ends.
	if s.isRetired() || (s.node.draining.Load() && d.extras().pull.history != nil) {
		s.hold(heldMessage{delivery: d, why: heldRefused})
		return false
	}
	if l.hasTarget {
		l.routeBy(d, l.target)
	}
	s.beginAttempt(d)
	if !l.screen(d) {
		return false
	}
	s.noteWarnings(d)
	if to, _ := d.ownAddress(); len(to) == 0 {
		d.countUnrouted()
		d.reject(cause.Unroutable, wire.CondNotFound, "the message has no to, and neither has the source")
		return false
	}
	return true
}

// holdUndeliverable puts a message that has no receiver in the held list, and reports whether it did.
func (s *source) holdUndeliverable(d *delivery, p *plan) bool {
	if s.config.Carry && s.missingForCarrier(p) != "" {
		s.hold(heldMessage{delivery: d, why: heldForReceiver, due: d.conn.clock() + int64(lastBackOff)})
		return true
	}
	if p.hasReceiver() && !p.isDiscarded() && !p.isRefused() {
		s.window.noteDestination(p, d.conn.clock())
	}
	if p.hasReceiver() || (p.declined != 0 && !s.waitsForSelector(d, p)) {
		return false
	}
	if d.countUnrouted() {
		s.node.stats.countNotFound(d.link, d, p, false)
	}
	if p.tested || p.declined != 0 || (s.config.To == "" && s.hasRouteBeside(nil)) { // Other messages may still flow.
		s.setAside(d)
	}
	s.hold(heldMessage{delivery: d, why: heldForReceiver, due: d.conn.clock() + int64(lastBackOff)})
	return true
}

// waitsForSelector reports whether a message that matches no selector waits for a receiver whose
// selector matches. A message that competing consumers decline goes to the dead letter instead, if
// there is one.
func (s *source) waitsForSelector(d *delivery, p *plan) bool {
	why, _ := d.declinedOutcome(p)
	return why == cause.Unselected && (p.declined&routetable.SelectiveCompeting == 0 || s.node.deadLetterName(p.deadLetter) == "")
}

// hold adds a message to the held list. A streamed message cannot be held, and only the broker can
// send it again.
func (s *source) hold(h heldMessage) {
	if l := h.delivery.link; l.mayHold(h.delivery) {
		l.hold(h)
		l.scheduleCredit()
	} else {
		// handleOutcome does not pass this outcome to the broker.
		h.delivery.giveUp(cause.Unwanted, outcomeOf(cause.Unwanted, nil))
	}
}

// handleOutcome decides whether the broker gets the outcome of a message. If it does not,
// d.senderWaits is false afterwards. The caller holds the lock.
func (s *source) handleOutcome(d *delivery, o Outcome) {
	if d.extras().pull.isTaken {
		s.window.taken--
	}
	if o.Kind == wire.Accepted {
		s.report.Accepted++
		s.losses = 0
		s.noteAccepted(d)
		s.noteSettled(d)
		return
	}
	why := d.extra.failure.cause
	if o.Kind == wire.Rejected && !s.config.Carry && (d.isExpired(now()) || why == cause.ExpiredAhead) {
		s.report.Expired++ // No retry can deliver it, and its sender has asked that it be discarded.
		s.noteSettled(d)
		return
	}
	s.report.Retries++
	history := s.noteFailure(d)
	if d.stream != nil {
		d.abandonSender()
		s.abandoned++
		s.pauseForStream(d, o)
		return
	}
	s.noteMissingAtHop(d)
	h := heldMessage{delivery: d.cloneForRetry(o, history), plan: d.plan}
	if why == cause.Modified || why == cause.Released {
		s.setAside(h.delivery)
	} else if _, isAside := s.window.aside[d.seq]; !isAside {
		s.window.pace = pace{}
	}
	switch failures := history.failures; {
	case !why.Rule().Outage:
		h.why = heldRefused
		s.pauseFor(d, d.describeRejection(o))
	case why == cause.BackPressure:
		h.why = heldForCapacity
		s.backOff()
	case failures > 1:
		h.why = heldForRetry
		h.due = now() + int64(min(firstBackOff<<min(failures-2, 10), lastRetryDelay))
	}
	s.hold(h)
}

// backOff begins a wait after back-pressure, unless one is running. The caller holds the lock.
func (s *source) backOff() {
	if x, at := &s.pushBack, now(); at >= x.until {
		x.delay = min(max(2*x.delay, firstBackOff/2), lastBackOff)
		x.until = at + int64(x.delay)
	}
}

// mayRetry reports whether a message that met back-pressure may be retried now, given the number of
// messages in flight.
func (s *source) mayRetry(at int64, inFlight int) bool {
	return at >= s.pushBack.until && inFlight < s.window.pace.width+lookahead
}

// noteAccepted widens the source's window after the message d was accepted, and lets the next held
// message be retried. The caller holds the lock.
func (s *source) noteAccepted(d *delivery) {
	s.window.fullSince = 0
	s.window.othersWait = false
	s.pushBack.delay = 0
	if p, x := d.plan, &d.extras().pull.attempt; p != nil && (p.hops.dialled || p.hops.member || p.hops.foreign) {
		s.window.pace.noteAccepted(time.Duration(d.conn.clock()-x.beganAt), x.inFlight)
	}
	if len(s.held()) > 0 && s.held()[0].why == heldForCapacity {
		s.node.clock.scheduleRecheck()
	}
}

// cloneForRetry moves a message that has failed to a new delivery, since optional copies may still
// use d. The caller holds the lock.
func (d *delivery) cloneForRetry(o Outcome, history *pullHistory) *delivery {
	next := d.passSenderOn()
	next.buf = next.buf[:0]
	rest := d.Payload
	if o.Kind == wire.Modified && !d.isOpaque() { // A receiver may have seen it.
		next.buf = d.appendHeader(next.buf, &Copy{extra: &copyExtras{acquired: true, attempts: 1}}, d.receivedAt)
		rest = rest[d.scan.Header.End:]
	}
	next.buf = append(next.buf, rest...)
	next.Payload = next.buf
	next.owned = true
	next.Format = d.Format
	next.scan = wire.Sections{}
	next.seq = d.seq
	next.receivedAt = d.receivedAt
	next.expiresAt = d.expiresAt
	next.link.credit.inFlight++
	next.charge(deliveryBytes + next.bufferBytes())
	x := next.ensureExtras()
	x.pull.continueHistory(history)
	if d.extra.loop.forgetsPasses {
		x.loop.forgetPasses()
	}
	x.unrouted.noteCounted()
	return next
}

// TakenBack settles a source's message that its broker has put back into the queue. A new link would
// do too, but would cost all other unsettled messages a redelivery.
func (c *conn) TakenBack(in *engine.InDelivery) {
	l, _ := in.Link().Context.(*inboundLink)
	if l == nil || l.source() == nil {
		return
	}
	s := l.source()
	d, isKnown := in.Context.(*delivery)
	detachDelivery(in)
	in.GiveBack()
	s.noteError("the broker has taken back a message that was unsettled for too long")
	if isKnown {
		s.forget(d)
	} else {
		s.abandoned = max(s.abandoned-1, 0)
	}
	l.scheduleCredit()
}

// forget does for one message what the end of the link does for all. The caller holds the lock.
func (s *source) forget(d *delivery) {
	delete(s.missingAtHops, d.seq)
	delete(s.window.aside, d.seq)
	if d.extras().pull.isTaken {
		s.window.taken--
	}
	if slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.delivery == d }) {
		d.link.unhold(d)
		d.fail(cause.SenderGone, nil)
		return
	}
	d.ensureExtras().pull.noteTakenBack()
	s.node.clock.schedule(s.node.withdrawCopies)
}
