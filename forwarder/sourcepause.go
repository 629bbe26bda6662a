package forwarder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// sourcePause records why a source has stopped asking for messages, and what makes it try again. A
// pause outlives the link, because asking a broker for the same message after each reconnect would
// use up the message's redeliveries.
type sourcePause struct {
	reason string

	manual    bool  // only an operator ends it
	notBefore int64 // the pause does not end by itself before this time

	// The pause ends by itself at retryAt, unless that is 0, or when one of the next three fields
	// is out of date.
	retryAt    int64
	revision   uint64  // the table's revision
	deadLetter string  // the node's dead-letter name
	plans      []*plan // the plans of the refused messages and their dead letters

	// ending is set while the refused messages are tried again. The pause is over when all messages
	// in trial have ended without starting a new pause.
	ending bool
	trial  []copyRef
}

// pauseFor pauses the source because of a message, which may be nil. The caller holds the lock.
func (s *source) pauseFor(d *delivery, reason string) *sourcePause {
	p := s.pause
	if p == nil || (p.ending && p.reason != reason) {
		s.node.log.Warn("source paused", "source", s.config.Name, "reason", reason)
	}
	if p == nil || p.ending {
		p = &sourcePause{reason: reason, revision: s.node.table.Revision(), deadLetter: s.node.deadLetterName("")}
		s.pause = p
		s.noteError(reason)
	}
	if d != nil {
		p.watchPlans(d)
	}
	return p
}

// retryDeadLetterAfter is how soon a dead letter that was not accepted is sent again. Nothing signals
// that its destination has recovered.
const retryDeadLetterAfter = 10 * time.Second

// watchPlans makes the pause end when a refused message, or its dead letter, would be routed
// elsewhere.
func (p *sourcePause) watchPlans(d *delivery) {
	c := d.conn
	s := d.link.source()
	watch := func(x *plan) {
		if x != nil && !slices.Contains(p.plans, x) {
			p.plans = append(p.plans, x)
		}
	}
	watch(d.planOfAddress())
	for _, x := range d.failedLetters() {
		if d.stream == nil {
			watch(c.node.plans.find(c.deadLetterLookup(x.name), &s.blank))
			p.retryAt = now() + int64(retryDeadLetterAfter)
		}
	}
}

// pauseForStream pauses the source because a streamed message has failed. Each further attempt costs a
// redelivery. The caller holds the lock.
func (s *source) pauseForStream(d *delivery, o Outcome) {
	if d.extra.failure.cause.Rule().Outage {
		s.pauseFor(nil, "a message that is too large to hold could not be delivered: the source will ask the broker for it again").retryAt = now() + int64(redeliveryDelay(s.losses))
	} else if p := s.pauseFor(d, d.describeRejection(o)); s.losses > 0 {
		p.notBefore = now() + int64(redeliveryDelay(s.losses))
	}
}

// freeLosses is how often in a row a link may end with unsettled messages before the source slows down.
const freeLosses = 4

// redeliveryDelay returns how long to wait before causing one more redelivery. It doubles, so that the
// 20 redeliveries of a RabbitMQ quorum queue last for hours.
func redeliveryDelay(earlier int) time.Duration {
	return min(5*time.Second<<min(earlier, 10), time.Hour)
}

// noteLoss pauses the source if a new link would probably end as this link did, with some messages
// unsettled. The caller holds the lock.
func (s *source) noteLoss(why quarantine.Refusal, unsettled int) {
	if strings.Contains(why.Reason, string(wire.CondMessageSizeExceeded)) {
		s.pause = nil
		s.pauseFor(nil, "a message is too large ("+why.Reason+"): raise limits.maxMessage, or remove the message and run routectl source resume").manual = true
		return
	}
	if unsettled == 0 {
		return
	}
	s.losses++
	if s.losses > freeLosses && s.pause == nil {
		delay := redeliveryDelay(s.losses - freeLosses - 1)
		reason := fmt.Sprintf("the link has ended %d times in a row with no message accepted, and the broker counts each redelivery: the source waits for %v",
			s.losses, delay)
		s.pauseFor(nil, reason).retryAt = now() + int64(delay)
	}
}

// A broker that cannot send a message may end the link as soon as the link has credit, as RabbitMQ
// does for a message with a decimal header. No message arrives, but each attempt counts as a
// delivery of that message and of its neighbours in the queue.
const (
	// earlyEndWithin is how soon after its first credit the end of a link suggests such a message.
	earlyEndWithin = 2 * time.Second

	// maxEarlyEnds is the number of consecutive early ends at which the source pauses.
	maxEarlyEnds = 3
)

// firstCreditOfLink records when the source's latest link first got credit. It is zero before that.
type firstCreditOfLink struct {
	at       int64
	accepted uint64 // the source's count at that time
}

// noteEnd counts the consecutive links that the broker ends early, and pauses the source at
// maxEarlyEnds. The caller holds the lock.
func (s *source) noteEnd(why quarantine.Refusal) {
	first := s.firstCredit
	isEarly := first.at != 0 && now()-first.at <= int64(earlyEndWithin) && s.report.Accepted == first.accepted
	isOurs := s.ctx.Err() != nil || s.idleLink != nil || s.linkErr != nil || s.peer.isRenewing
	if !isEarly || isOurs || why.IsShutdown() {
		s.earlyEnds = 0
		return
	}
	s.earlyEnds++
	if s.earlyEnds < maxEarlyEnds || (s.pause != nil && s.pause.manual && !s.pause.ending) {
		return
	}
	reason := fmt.Sprintf("the broker has ended the link %d times in a row as soon as it was asked for messages, and may be unable to send one: "+
		"take that out of the queue with the broker's tools, and run routectl source resume (%s)",
		s.earlyEnds, cmp.Or(why.Reason, "the broker gave no reason"))
	s.pause = nil
	s.pauseFor(nil, reason).manual = true
}

// checkPause ends the pause if its cause may be gone. The caller holds the lock.
func (s *source) checkPause(at int64) {
	p := s.pause
	table := s.node.table.Snapshot()
	switch {
	case p == nil:
	case p.ending:
		p.trial = slices.DeleteFunc(p.trial, func(r copyRef) bool {
			return r.delivery.serial.Load() != r.serial || r.delivery.answered || s.awaitsRoute(r.delivery)
		})
		if len(p.trial)+s.abandoned == 0 {
			s.pause = nil
			s.node.log.Info("source resumed", "source", s.config.Name)
		}
	case p.manual, at < p.notBefore:
	case table.Revision() != p.revision:
		s.endPause(true)
	case p.retryAt != 0 && at >= p.retryAt, p.deadLetter != s.node.deadLetterName(""),
		slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.why == heldRefused && h.delivery.isExpired(at) }),
		slices.ContainsFunc(p.plans, func(x *plan) bool { return !x.hasSameRoutes(s.node, table) }):
		s.endPause(false)
	}
}

// awaitsRoute reports whether a message is held for a route.
func (s *source) awaitsRoute(d *delivery) bool {
	return slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.delivery == d && h.why == heldForReceiver })
}

// resumeByOperator ends the pause, and reports whether there was one. The caller holds no lock.
func (s *source) resumeByOperator() bool {
	defer s.lock()()
	if s.pause == nil {
		return false
	}
	if !s.pause.ending {
		s.endPause(true)
	}
	return true
}

// endPause retries the refused messages. If mended is set, an operator may have fixed a loop, so
// the messages' earlier passes are ignored. The caller holds the lock.
func (s *source) endPause(mended bool) {
	p := s.pause
	p.ending = true
	p.plans = nil
	s.node.clock.scheduleRecheck()
	if s.abandoned > 0 {
		s.disconnect(errReattach)
		return
	}
	for i := range s.held() {
		h := &s.held()[i]
		if h.why != heldRefused {
			continue
		}
		h.why = heldInOrder
		s.link.held.block()
		p.trial = append(p.trial, copyRef{delivery: h.delivery, serial: h.delivery.reference()})
		if mended {
			h.delivery.forgetObstacles()
		}
	}
}

// forgetObstacles clears a held message's loop history and its list of barred hops, after an
// operator's change. Only an attached receiver that answered undeliverable-here stays barred, since
// its link is the same.
func (d *delivery) forgetObstacles() {
	history := d.ensureHistory()
	d.extra.loop.forgetPasses()
	history.barred = slices.DeleteFunc(slices.Clone(history.barred), func(o Outlet) bool {
		q, ok := o.(*sendQueue)
		return !ok || q.peer != nil
	})
}

// A broker may give a queue to one consumer at a time, and a link without credit still occupies
// that place. With Source.DetachWhenIdle, a source that has no receiver detaches its link and keeps
// its connection.
const (
	// detachAfter is how long the link stays attached without a receiver, so that a receiver that
	// merely reconnects causes no detach.
	detachAfter = 2 * time.Second

	// detachHoldingAfter applies while messages are held, since the detach costs each a redelivery.
	detachHoldingAfter = 30 * time.Second
)

// checkIdle detaches the link of a source that has no receiver, and attaches it again when there is one.
// The caller holds the lock.
func (s *source) checkIdle(at int64) {
	if !s.config.DetachWhenIdle || s.isRetired() || (!s.attached && s.idleLink == nil) {
		s.idleSince = 0
		return
	}
	if s.pause != nil || !s.lacksReceiver() {
		if l := s.idleLink; l != nil {
			s.attach(l.conn)
		}
		s.idleSince = 0
		return
	}
	if s.idleSince == 0 {
		s.idleSince = at
	}
	idle := time.Duration(at - s.idleSince)
	l := s.link
	if l == nil || l.credit.inFlight != len(s.held()) {
		return
	}
	if idle >= detachHoldingAfter || (idle >= detachAfter && len(s.held()) == 0) {
		s.node.log.Info("source detached until it has a receiver", "source", s.config.Name, "held", len(s.held()))
		s.idleLink = l
		l.link.Detach(nil)
	}
}
