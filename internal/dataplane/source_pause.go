package dataplane

import (
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// If a message was refused and no dead letter has taken it, the next ones would probably be refused
// too. The source then pauses: it holds that message, and gives the broker no credit. When the cause
// may be gone, it tries the refused messages again before it asks for new ones:
//
//	running ---> pausedUntil... ---> pausedForTrial ---> running
//	                   ^                   |
//	                   +--- refused again -+
//
//	the trial begins                       pausedUntilResumed  pausedUntilChange  pausedUntilRetry
//	at routectl source resume              yes                 yes                yes
//	when the table, a watched plan or the  no                  yes                yes
//	  dead letter changes
//	when a refused message expires         no                  yes                yes
//	at a set time                          no                  no                 yes
//
// A pause outlives the link, because asking a broker for the same message after each reconnect would
// use up the message's redeliveries. source_loss.go has the pauses that begin with the end of a link.

// pauseState says what a pause waits for.
type pauseState uint8

const (
	pausedUntilChange pauseState = iota
	pausedUntilRetry
	pausedUntilResumed
	pausedForTrial
)

// sourcePause records why a source has stopped asking for messages, and what makes it try again. Only
// its methods change it, under the source's lock.
type sourcePause struct {
	state  pauseState
	reason problem.Finding

	notBefore int64 // until then, only an operator can begin the trial
	retryAt   int64 // in pausedUntilRetry: when the trial begins

	// A change is a difference from these.
	revision   uint64  // the table's revision
	deadLetter string  // the node's dead-letter name
	plans      []*plan // the plans of the refused messages and their dead letters

	trial []copyRef // in pausedForTrial: the messages that are tried again
}

// is reports whether there is a pause in the given state. p may be nil.
func (p *sourcePause) is(state pauseState) bool { return p != nil && p.state == state }

// retryAfter makes the trial begin after a delay even if nothing changes, unless an operator is
// needed.
func (p *sourcePause) retryAfter(delay time.Duration) {
	if p.state == pausedUntilChange {
		p.state = pausedUntilRetry
	}
	p.retryAt = now() + int64(delay)
}

func (p *sourcePause) beginTrial() {
	p.state = pausedForTrial
	p.plans = nil
}

func (p *sourcePause) addToTrial(d *delivery) {
	p.trial = append(p.trial, copyRef{delivery: d, serial: d.reference()})
}

// pruneTrial forgets the messages that have ended or only wait for a route, and returns how many are
// left.
func (p *sourcePause) pruneTrial(s *source) int {
	p.trial = slices.DeleteFunc(p.trial, func(r copyRef) bool {
		isReused := r.delivery.serial.Load() != r.serial
		return isReused || r.delivery.answered || s.awaitsRoute(r.delivery)
	})
	return len(p.trial)
}

// pauseFor pauses the source because of a message, which may be nil. A source that is paused already
// keeps its first reason, unless it is in its trial. The caller holds the lock.
func (s *source) pauseFor(d *delivery, reason problem.Finding) *sourcePause {
	p := s.pause
	if p == nil || (p.is(pausedForTrial) && p.reason != reason) {
		s.node.log.Warn("source paused", "source", s.config.Name, "reason", reason.String())
	}
	if p == nil || p.is(pausedForTrial) {
		p = &sourcePause{reason: reason, revision: s.node.table.Revision(), deadLetter: s.node.deadLetterName("")}
		s.pause = p
		s.noteError(reason)
	}
	if d != nil {
		p.watchPlans(d)
	}
	return p
}

// pauseUntilResumed replaces any pause by one that only an operator ends. The caller holds the lock.
func (s *source) pauseUntilResumed(reason problem.Finding) {
	s.pause = nil
	s.pauseFor(nil, reason).state = pausedUntilResumed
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
			p.retryAfter(retryDeadLetterAfter)
		}
	}
}

// checkPause begins the trial if the cause of the pause may be gone, and ends a pause whose trial has
// succeeded. The caller holds the lock.
func (s *source) checkPause(at int64) {
	p := s.pause
	table := s.node.table.Snapshot()
	hasExpired := func(h heldMessage) bool { return h.why == heldRefused && h.delivery.isExpired(at) }
	switch {
	case p == nil:
	case p.state == pausedForTrial:
		if p.pruneTrial(s)+s.abandoned == 0 {
			s.endTrial()
		}
	case p.state == pausedUntilResumed, at < p.notBefore:
	case table.Revision() != p.revision: // An operator has edited the table.
		s.retryRefused(true)
	case p.state == pausedUntilRetry && at >= p.retryAt:
		s.retryRefused(false)
	case p.deadLetter != s.node.deadLetterName(""): // The new dead letter may take the message.
		s.retryRefused(false)
	case slices.ContainsFunc(s.held(), hasExpired): // An expired message may leave its queue.
		s.retryRefused(false)
	case slices.ContainsFunc(p.plans, func(x *plan) bool { return !x.hasSameRoutes(s.node, table) }): // A receiver has come or gone.
		s.retryRefused(false)
	}
}

// endTrial ends the pause. A source that is attached to a stream pauses again instead.
func (s *source) endTrial() {
	if s.link != nil && s.refusesStream() {
		s.pauseForLog()
		return
	}
	s.pause = nil
	s.node.log.Info("source resumed", "source", s.config.Name)
}

// awaitsRoute reports whether a message is held for a route.
func (s *source) awaitsRoute(d *delivery) bool {
	return slices.ContainsFunc(s.held(), func(h heldMessage) bool { return h.delivery == d && h.why == heldForReceiver })
}

// resumeByOperator begins the trial, and retries the jobs that are set aside. It reports whether there was a pause
// or such a job. The caller holds no lock.
func (s *source) resumeByOperator() bool {
	defer s.lock()()
	hadAside := s.retryAside()
	if s.pause == nil {
		return hadAside
	}
	if !s.pause.is(pausedForTrial) {
		s.retryRefused(true)
	}
	return true
}

// retryRefused begins the trial. If mended is set, an operator may have fixed a loop, so the messages'
// earlier passes are ignored. The caller holds the lock.
func (s *source) retryRefused(mended bool) {
	p := s.pause
	p.beginTrial()
	s.node.clock.scheduleRecheck()
	if s.abandoned > 0 { // A streamed message was not held, so the broker has to send it again on a new link.
		s.disconnect(errReattach)
		return
	}
	for i := range s.held() {
		h := &s.held()[i]
		if h.why != heldRefused {
			continue
		}
		h.why = heldInOrder
		s.link.held.blocks = true // until the next recheck
		p.addToTrial(h.delivery)
		if mended {
			h.delivery.forgetObstacles()
		}
	}
}

// forgetObstacles clears a held message's loop history, its dead letters and its list of barred hops,
// after an operator's change. Only an attached receiver that answered undeliverable-here stays barred, since
// its link is the same.
func (d *delivery) forgetObstacles() {
	history := d.ensureHistory()
	d.extra.loop.forgetsPasses = true
	history.hasLetter = false
	history.barred = slices.DeleteFunc(slices.Clone(history.barred), func(o Outlet) bool {
		q, ok := o.(*sendQueue)
		return !ok || q.peer != nil
	})
}
