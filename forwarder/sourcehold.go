package forwarder

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A broker discards a message that is rejected, and one that is released too often. So a pulled
// message that cannot be delivered gets no outcome. The source holds it, unsettled, and routes it again
// until it is accepted.

// heldMessages are the messages that a source holds. The source's lock guards them.
type heldMessages struct {
	held      []heldMessage // in the order of their arrival
	abandoned int           // streamed messages that failed; only the broker can send these again

	// missingAtHops says, by delivery.seq, what the messages lack whose latest attempt failed at a dialled
	// hop. They are held, or in flight again.
	missingAtHops map[uint64]string

	// pushBack is the wait after back-pressure. It is the same for all messages, so they keep their order.
	pushBack struct {
		until int64
		delay time.Duration // doubles until a message is accepted
	}

	// A new message must not overtake held ones that are about to go.
	resuming   bool   // held messages are on their way to their outlets
	recheckDue bool   // a held message is due now
	generation uint64 // of the table at the latest recheck
}

type heldMessage struct {
	d   *delivery // has no copies
	why holdReason
	due int64 // when it is routed again

	// plan is that of the attempt that failed, or nil. The message is due once the plan is invalid, so
	// that it keeps its place when its receiver is replaced.
	plan *plan
}

type holdReason uint8

const (
	heldForRoute holdReason = iota // it is also due when the table changes
	heldForRetry
	heldForCapacity // it is due at heldMessages.pushBack.until, as far as the pace allows
	heldRefused     // it is due when the source's pause ends
)

// lastRetryDelay bounds the delay before a failed message is routed again.
const lastRetryDelay = 5 * time.Second

// lacksReceiver reports whether the source's to leads to nobody, whatever the message.
func (s *source) lacksReceiver() bool {
	p := s.onlyPlan()
	return p != nil && !p.hasReceiver()
}

// missingForTarget says why no message of a source with a to could be delivered now, or returns "".
// The caller holds the lock.
func (s *source) missingForTarget() string {
	switch p := s.onlyPlan(); {
	case p == nil:
	case !p.hasReceiver():
		return "a route or a receiver for " + strconv.Quote(s.config.To)
	case p.refuses:
		return "a usable route: " + p.problem.text
	default:
		if t := p.missingTarget(p.roots); t != nil {
			return "the hop " + t.hop.Text
		}
	}
	return ""
}

// missingTarget returns a target that is down and that the groups cannot do without, or nil.
func (p *plan) missingTarget(groups []int32) *planTarget {
	for _, gi := range groups {
		g := &p.groups[gi]
		var missing *planTarget
		for i := range g.targets {
			switch t := &g.targets[i]; {
			case t.optional, t.onlyTaps && g.rule.All():
				missing = nil
			case t.outlet == nil && !t.onlyTaps:
				missing = p.missingTarget(t.inner)
			case t.present():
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

// forward is conn.forward for a message that is new or was held. It reports whether it added copies to
// b. The caller holds the lock.
func (s *source) forward(d *delivery, b *batch) bool {
	l, c := d.link, d.conn
	if s.isRetired() {
		s.hold(heldMessage{d: d, why: heldRefused})
		return false
	}
	if s.selects && !s.selector.Match(c.inquire(s.n.table.Snapshot(), &d.Message).property) {
		s.pauseFor(nil, "the broker does not apply the selector, and has sent a message that does not match: use a source without a selector")
		s.hold(heldMessage{d: d, why: heldRefused})
		return false
	}
	if l.hasTarget {
		l.routeBy(d, l.target)
	}
	if s.beginAttempt(d); !l.screen(d) {
		return false
	}
	if b == &c.reader.batch {
		s.noteWarnings(d)
	}
	if d.expiresAt != 0 && d.isExpired(now()) { // screen goes by the time of arrival.
		d.fail(cause.Expired, nil)
		return false
	}
	d.retainIfUnsettled()
	if to, _ := d.ownAddress(); len(to) == 0 {
		s.n.count.unrouted.Add(1)
		d.reject(cause.Unroutable, wire.CondNotFound, "the message has no to, and neither has the source")
		return false
	}
	p := s.n.findPlan(l, &d.Message)
	l.sampleAddress(d, p)
	switch {
	case d.stream == nil && s.wouldOvertake(b):
		s.hold(heldMessage{d: d, why: heldForRetry})
	case !c.mayUse(l, d, p):
		d.fail(cause.Unauthorized, nil)
	case p.declined != 0 && !s.holdsDeclined(d, p):
		return c.decline(l, d, p, b)
	case p.hasReceiver():
		if !p.discarded && !p.refuses {
			s.window.noteDestination(p, c.clock())
		}
		return c.dispatch(l, d, p, b)
	default:
		if b == &c.reader.batch { // It counts once, when it arrives.
			s.n.count.unrouted.Add(1)
			s.n.countNotFound(l, d, p)
		}
		if s.onlyPlan() == nil {
			s.setAside(d)
		}
		s.hold(heldMessage{d: d, why: heldForRoute, due: c.clock() + int64(lastBackOff)})
	}
	return false
}

// holdsDeclined reports whether a message that no selector takes waits for a receiver that does. One
// that competing consumers decline goes to the dead letter instead, if there is one.
func (s *source) holdsDeclined(d *delivery, p *plan) bool {
	why, _ := d.declinedOutcome(p)
	return why == cause.Unselected && (p.declined&routetable.SelectiveCompeting == 0 || s.n.deadLetterName(p.deadLetter) == "")
}

// wouldOvertake reports whether a message that was just looked up has to wait behind held ones. Those may
// be due, be on their way in another batch than b, or have been looked up in an older table.
func (s *source) wouldOvertake(b *batch) bool {
	isNew := b == &s.link.c.reader.batch
	return isNew && s.resuming || len(s.held) > 0 && (isNew && s.recheckDue || s.link.plans.generation != s.generation)
}

// hold adds a message to those that are held. The caller holds the lock.
func (s *source) hold(h heldMessage) {
	if h.d.stream != nil {
		h.d.giveUp(cause.Unwanted, outcomeOf(cause.Unwanted, nil)) // handleOutcome keeps this from the broker.
		return
	}
	h.d.retainPayload()
	i, _ := slices.BinarySearchFunc(s.held, h.d.seq, func(x heldMessage, seq uint64) int { return cmp.Compare(x.d.seq, seq) })
	s.held = slices.Insert(s.held, i, h)
	if h.why == heldForRetry && h.due == 0 {
		s.recheckDue = true
		s.n.scheduleRecheck()
	}
	h.d.link.scheduleCredit()
}

// dropHeld ends the held messages of a link that is gone. The caller holds the lock.
func (s *source) dropHeld() {
	for _, h := range s.held {
		h.d.in = nil
		h.d.fail(cause.SenderGone, nil)
	}
	s.held, s.abandoned, s.missingAtHops = nil, 0, nil
}

// handleOutcome decides whether the broker gets the outcome of a message. If it does not, d.in is nil
// afterwards. The caller holds the lock.
func (s *source) handleOutcome(d *delivery, o Outcome) {
	if o.Kind == wire.Accepted {
		s.report.Accepted++
		s.losses = 0
		s.noteAccepted(d)
		s.noteSettled(d)
		return
	}
	why := d.extra.cause
	if o.Kind == wire.Rejected && (d.isExpired(now()) || why == cause.ExpiredAhead) {
		s.report.Expired++ // No retry can deliver it, and its sender has asked that it be discarded.
		s.noteSettled(d)
		return
	}
	s.report.Retries++
	history := s.noteFailure(d)
	if d.stream != nil {
		d.in.Context, d.in = nil, nil
		s.abandoned++
		s.pauseForStream(d, o)
		return
	}
	s.noteMissingAtHop(d)
	h := heldMessage{d: d.handOver(o, history), why: heldForRetry, plan: d.plan}
	if why == cause.Modified {
		s.setAside(h.d)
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

// noteAccepted widens the source's window, and lets the next held message take the place of this one.
// The caller holds the lock.
func (s *source) noteAccepted(d *delivery) {
	s.window.fullSince, s.window.othersWait, s.pushBack.delay = 0, false, 0
	if p, x := d.plan, &d.extras().attempt; p != nil && (p.hops.dialled || p.hops.member || p.hops.foreign) {
		s.window.pace.noteAccepted(time.Duration(d.conn.clock()-x.beganAt), x.inFlight)
	}
	if len(s.held) > 0 && s.held[0].why == heldForCapacity {
		s.n.scheduleRecheck()
	}
}

// handOver moves a message that has failed to a new delivery, since optional copies may still use
// this one. The caller holds the lock.
func (d *delivery) handOver(o Outcome, history *pullHistory) *delivery {
	next := newDelivery(d.conn, d.link, d.in)
	d.in.Context, d.in = next, nil
	next.buf = next.buf[:0]
	rest := d.Payload
	if o.Kind == wire.Modified && d.Format == 0 { // A receiver may have seen it.
		next.buf = d.appendHeader(next.buf, &Copy{acquired: true, extra: &copyExtras{attempts: 1}}, d.receivedAt)
		rest = rest[d.scan.Header.End:]
	}
	next.buf = append(next.buf, rest...)
	next.Payload, next.owned, next.Format, next.scan = next.buf, true, d.Format, wire.Sections{}
	next.seq, next.receivedAt, next.expiresAt = d.seq, d.receivedAt, d.expiresAt
	next.link.credit.inFlight++
	next.charge(deliveryBytes + next.bufferBytes())
	x := next.ensureExtras()
	x.pulled, x.forgetsPasses = history, d.extras().forgetsPasses
	return next
}

// recheck routes the held messages that are due, and revises the link's credit. The clock calls it
// without a lock.
func (s *source) recheck(at int64) {
	var b batch
	for {
		release := s.lock()
		s.checkPause(at)
		sent := s.routeHeld(&b, at)
		s.resuming = sent
		s.checkLink(at)
		release()
		if !sent {
			return
		}
		b.deliver(s.n, false)
	}
}

// routeHeld adds the copies of the held messages that are due to b, and reports whether there were
// any. The caller holds the lock.
func (s *source) routeHeld(b *batch, at int64) (sent bool) {
	if len(s.held) == 0 || s.isRetired() || s.n.draining.Load() {
		return false
	}
	table := s.n.table.Snapshot()
	all, tableChanged := s.held, table.Generation() != s.generation
	capacity := s.window.pace.width + lookahead - (s.link.credit.inFlight - len(all))
	s.held, s.generation, s.recheckDue = nil, table.Generation(), false
	for _, h := range all {
		isDue := h.d.isExpired(at) || tableChanged && (h.plan == nil || !h.plan.isValid(s.n, table))
		switch h.why {
		case heldRefused:
			isDue = false
		case heldForCapacity:
			isDue = isDue || at >= s.pushBack.until && capacity > 0
			capacity--
		default:
			isDue = isDue || h.due <= at
		}
		if isDue {
			sent = h.d.conn.scanHead(h.d) && s.forward(h.d, b) || sent
		} else {
			s.hold(h)
		}
	}
	return sent
}
