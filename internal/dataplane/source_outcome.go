package dataplane

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
)

// A broker discards a message that is rejected, or that is released too often. So a source passes on
// only the outcomes after which the message should leave its queue. Any other message stays unsettled:
//
//	the attempt ends with                 the broker gets  the message is routed again
//	acceptance, also of its dead letter   accepted
//	expiry, without a dead letter         rejected
//	an outage, the first failure          nothing          at once
//	an outage, a later failure            nothing          after 100 ms, doubling up to 5 s
//	a withdrawal                          nothing          at once
//	a third failed attempt at a receiver  nothing          after other jobs: source_attempts.go
//	the last attempt, without a letter    nothing          when an operator says so: source_aside.go
//	back-pressure                         nothing          after a wait that all messages share
//	a refusal                             nothing          in the trial of a pause: source_pause.go
//	any failure of a streamed message     nothing          only on a new link: source_loss.go
//
// An outage is a failure that may pass by itself (cause.Rule.Outage), such as a hop that is down, or a
// receiver's released or modified. source_refusal.go has the exceptions. A router that the source pulls from
// gets more outcomes than a broker: see source_router.go.

// lastRetryDelay bounds the delay before a failed message is routed again.
const lastRetryDelay = 5 * time.Second

// handleOutcome decides whether the broker gets the outcome of a message. If it does not,
// d.senderWaits is false afterwards. The caller holds the lock.
func (s *source) handleOutcome(d *delivery, o Outcome) {
	s.window.endAttempt(d)
	switch {
	case o.Kind == wire.Accepted:
		s.report.Accepted++
		s.losses = 0
		s.noteAccepted(d)
		s.noteSettled(d)
	case o.Kind == wire.Rejected && !s.config.Carry && d.hasExpiredAnywhere():
		s.report.Expired++ // No retry can deliver it, and its sender has asked that it be discarded.
		s.noteSettled(d)
	case d.isFailureForRouter():
		s.noteSettled(d)
	case d.stream != nil:
		s.noteFailure(d)
		d.abandonSender()
		s.abandoned++
		s.pauseForStream(d, o)
	default:
		s.holdForRetry(d, o)
	}
}

// hasExpiredAnywhere reports whether a failed message has expired, here or at a later router.
func (d *delivery) hasExpiredAnywhere() bool {
	return d.isExpired(now()) || d.extra.failure.cause == cause.ExpiredAhead
}

// holdForRetry holds a message that has failed, and decides when it is routed again.
func (s *source) holdForRetry(d *delivery, o Outcome) {
	why := d.extra.failure.cause
	history := s.noteFailure(d)
	s.noteMissingAtHop(d)
	s.returnKey(d, why)
	h := heldMessage{delivery: d.cloneForRetry(history), plan: d.plan}
	if reason := d.asideReason(o); reason != "" {
		s.setAside(d, h.delivery, reason)
		return
	}
	letsOthersPass := s.attempts.LetsOthersPass(d.seq)
	switch {
	case why == cause.Modified || why == cause.Released || letsOthersPass: // The receiver works, but does not want this one.
		s.letOthersPass(h.delivery)
	case !s.window.isPassable(d): // The hop is in trouble, so its pace has to be found anew.
		s.window.pace = pull.Pace{}
	}
	switch {
	case !why.Rule().Outage:
		h.why = heldRefused
		s.pauseFor(d, d.describeRejection(o))
	case why == cause.BackPressure:
		h.why = heldForCapacity
		s.pushBack.Begin(now())
	case letsOthersPass:
		h.why = heldForRetry // holdForOthers says for how long.
	case history.failures > 1 && why != cause.Withdrawn:
		h.why = heldForRetry
		h.due = now() + int64(min(firstBackOff<<min(history.failures-2, 10), lastRetryDelay))
	default:
		h.why = heldInOrder
	}
	s.hold(h)
}

// mayRetry reports whether a message that met back-pressure may be retried now, given the number of
// messages in flight.
func (s *source) mayRetry(at int64, inFlight int) bool {
	return s.pushBack.IsOver(at) && inFlight < s.window.pace.Width()+lookahead
}

// noteAccepted widens the source's window after the message d was accepted, and lets the next held
// message be retried. The caller holds the lock.
func (s *source) noteAccepted(d *delivery) {
	s.window.noteFlowing()
	s.pushBack.Relax()
	if p, x := d.plan, &d.extras().pull.attempt; p != nil && (p.hops.dialled || p.hops.member || p.hops.foreign) {
		s.window.pace.NoteAccepted(d.conn.clock(), time.Duration(d.conn.clock()-x.beganAt), x.inFlight)
	}
	if len(s.held()) > 0 && s.held()[0].why == heldForCapacity {
		s.node.clock.scheduleRecheck()
	}
}

// judgeAttempt reports whether a receiver may have had a message that has failed, and whether that attempt
// adds to its delivery count. A worker that leaves loses its whole prefetch, which a client's limit on
// redeliveries must not blame. The message's outcome tells neither: a fan-out ends as modified if one copy was
// accepted and another was never sent.
func (d *delivery) judgeAttempt() (wasAcquired, counts bool) {
	for c := range d.countedCopies {
		if c.outcome.Kind == wire.Modified || c.extras().inDoubt {
			wasAcquired = true
			counts = counts || c.cause != cause.Lost || c.plannedTarget().consumersPattern() == ""
		}
	}
	return wasAcquired, counts
}

// cloneForRetry moves a message that has failed to a new delivery, since optional copies may still
// use d. The caller holds the lock.
func (d *delivery) cloneForRetry(history *pullHistory) *delivery {
	next := d.passSenderOn()
	next.buf = next.buf[:0]
	rest := d.Payload
	if wasAcquired, counts := d.judgeAttempt(); wasAcquired && !d.isOpaque() {
		next.buf = d.appendHeader(next.buf, &Copy{extra: &copyExtras{acquired: true, attempts: uint32(bit(counts))}}, d.receivedAt)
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
	x.pull.history = history
	if d.extra.loop.forgetsPasses {
		x.loop.forgetsPasses = true
	}
	x.unrouted.isCounted = true
	return next
}
