package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/keyorder"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// A broker discards a message that is rejected, or that is released too often. A pulled message
// that cannot be delivered therefore gets no outcome. The source holds it, unsettled, and routes it
// again until it is accepted or expires. A streamed message cannot be held (source_loss.go). A carrier,
// a source that brings a moved queue's messages to the new broker, leaves expiry to the brokers.
//
// Each attempt passes these hooks of inboundLink.route:
//
//	admit --> lookup --> holdUndeliverable --> copies --> handleOutcome (source_outcome.go)
//	  ^                        | no receiver                   | failed
//	  +------ the held list <--+-------------------------------+
//
// For example, a message for "orders" finds no receiver. It is held, and is looked up again each
// second and when the table changes. If the link ends first, the held list is dropped, and the
// broker has the message back.

// sourceFailures is a source's state for the messages that have failed. The source's lock guards
// it.
type sourceFailures struct {
	abandoned int // streamed messages that failed; only the broker can send these again

	// missingAtHops has an entry for each message whose latest attempt failed at a dialled hop. The
	// key is delivery.seq, and the value says what the message lacks. These messages are held, or
	// in flight again.
	missingAtHops map[uint64]lack

	// returnedAside counts, by hashBare, the jobs that were set aside when the broker got them back. It
	// outlives the link.
	returnedAside map[uint64]int

	pushBack pull.PushBack
	attempts *attempts.Ledger
	keys     keyorder.Queues
}

// held returns the messages that the source holds. The caller holds the lock.
func (s *source) held() []heldMessage {
	if s.link == nil {
		return nil
	}
	return s.link.held.messages
}

// releaseUnseen gives a router the held messages back that no receiver has had. Call it before the link ends on purpose.
// That router would otherwise tell their senders that they are in doubt. The caller holds the lock.
func (s *source) releaseUnseen() {
	if s.link == nil || !s.peer.isRouter.Load() {
		return
	}
	for _, h := range s.link.held.takeAll() {
		d := h.delivery
		if history := d.extras().pull.history; !d.senderWaits() || (history != nil && (history.mayBeSeen || history.hasLetter)) {
			s.link.held.insert(h)
			continue
		}
		d.incoming.SettleAs(wire.Released)
		d.forgetSender()
		d.fail(cause.SenderGone, nil)
	}
}

// admit begins an attempt to deliver a message. If it returns false, the message is held or has
// failed.
func (s *source) admit(d *delivery) bool {
	l := d.link
	c := d.conn
	isRetry := d.extras().pull.history != nil
	if isRetry && !c.scanHead(d) { // The payload is a new copy that cloneForRetry made.
		return false
	}
	if s.selects && !s.selector.Match(c.inquire(s.node.table.Snapshot(), &d.Message).property) {
		s.pauseFor(nil, problem.Finding{
			Reason: "the broker does not apply the selector, and has sent a message that does not match",
			Advice: "use a source without a selector",
		})
		s.hold(heldMessage{delivery: d, why: heldRefused})
		return false
	}
	if s.refusesStream() {
		s.pauseForLog()
		s.hold(heldMessage{delivery: d, why: heldRefused})
		return false
	}
	// The broker gets the message back when the link ends.
	if s.isRetired() || (s.node.draining.Load() && isRetry) {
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
	s.isServedByRouter = d.isAwaitedByRouter()
	if !isRetry { // The delivery count of a retry includes attempts that the broker has not seen.
		s.noteWarnings(d)
		s.window.arrivedAt = max(s.window.arrivedAt, d.receivedAt)
	}
	if to, _ := d.ownAddress(); len(to) == 0 {
		d.countUnrouted()
		d.reject(cause.Unroutable, wire.CondNotFound, "the message has no to, and neither has the source")
		return false
	}
	return true
}

// holdUndeliverable puts a message that has no receiver in the held list, and reports whether it did.
func (s *source) holdUndeliverable(d *delivery, p *plan) bool {
	// A stranded carrier withdraws every copy, even if a selector leads this message to a broker.
	if s.config.Carry && (s.isGivingBack() || s.missingForCarrier(p) != "") {
		s.holdForReceiver(d)
		return true
	}
	if s.holdReturned(d) || s.holdForOthers(d, p) || s.holdForKey(d, p) {
		return true
	}
	if p.hasReceiver() && !p.isDiscarded() && !p.isRefused() {
		s.window.noteDestination(p, d.conn.clock())
	}
	switch {
	case p.hasReceiver():
		return false
	case p.declined != 0 && !s.waitsForSelector(d, p): // The selectors' verdict on it is final.
		return false
	}
	if d.countUnrouted() {
		s.node.stats.countNotFound(d.link, d, p, false)
	}
	if s.othersMayFlow(p) {
		s.letOthersPass(d)
	}
	s.holdForReceiver(d)
	return true
}

// othersMayFlow reports whether later messages may have a receiver, although one with this plan has
// none.
func (s *source) othersMayFlow(p *plan) bool {
	dependsOnProperties := p.tested || p.declined != 0
	return dependsOnProperties || (s.config.To == "" && s.hasRouteBeside(nil))
}

func (s *source) holdForReceiver(d *delivery) {
	s.hold(heldMessage{delivery: d, why: heldForReceiver, due: d.conn.clock() + int64(lastBackOff)})
}

// waitsForSelector reports whether a message that matches no selector waits for a receiver whose
// selector matches. A message that competing consumers decline goes to the dead letter instead, if
// there is one.
func (s *source) waitsForSelector(d *delivery, p *plan) bool {
	if d.isAwaitedByRouter() {
		return false
	}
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
