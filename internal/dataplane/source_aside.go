package dataplane

import (
	"hash/maphash"
	"math"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/attempts"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A job that has failed for good, and can have no dead letter, must neither stop its queue nor go on killing
// workers. The source sets it aside: it holds the job unsettled, and takes others as if it had left.
//
//	the job                                          is routed again
//	has used up its attempts                         at routectl source resume, or when it expires
//	is a dead letter, and is rejected again          likewise
//	has used up its attempts, and its letter failed  also after 5 minutes, since that destination may recover
//
// Any other rejection pauses the source (source_pause.go), because a dead letter would end that.
//
// The broker gets such a job back when the link ends, and RabbitMQ takes it back after 30 minutes. The source
// recognises the job when it returns, and sets it aside without an attempt.
//
// The callers of this file's methods hold the source's lock.

// untilResumed is heldMessage.due for a job that only an operator takes up.
const untilResumed = math.MaxInt64

// asideReason returns why a message that has failed is to be set aside, or "".
func (d *delivery) asideReason(o Outcome) string {
	for c := range d.countedCopies {
		if reason := c.extras().spentBy; reason != "" && !c.isDeadLettered() {
			return reason
		}
	}
	why := d.extra.failure.cause
	isRejected := why.Rule().Letter == cause.LetterRejected && !why.Rule().Outage && !why.IsLoop()
	if isRejected && !d.isCarried() && d.isDeadLetter() && len(d.failedLetters()) == 0 {
		return problem.Finding{Reason: "a dead letter was rejected again", Error: peerText(errorText(o))}.String()
	}
	return ""
}

// setAside holds next, which takes the place of the failed message d.
func (s *source) setAside(d, next *delivery, reason string) {
	due := int64(untilResumed)
	if letters := d.failedLetters(); len(letters) > 0 && !d.isOpaque() {
		reason += ", and " + describeFailedLetter(letters[0])
		due = now() + int64(attempts.LongestWait)
	}
	if s.attempts.Summary().Aside == 0 {
		s.node.log.Warn("a source has set a job aside", "source", s.config.Name, "reason", reason)
	}
	s.report.SetAsideFor = reason
	s.holdAside(next, d.hashBare(), due)
}

func (s *source) holdAside(d *delivery, hash uint64, due int64) {
	d.ensureHistory().bareHash = hash
	s.attempts.SetAside(d.seq)
	s.forgetKey(d)
	s.letOthersPass(d)
	s.hold(heldMessage{delivery: d, why: heldAside, due: due})
}

// hashBare hashes the whole bare message, since a job that only begins like a bad one must get its attempts.
func (m *Message) hashBare() uint64 { return maphash.Bytes(planSeed, m.Payload[m.scan.Bare:]) }

// noteReturned remembers a held message that the broker has back, if it was set aside.
func (s *source) noteReturned(h heldMessage) {
	if h.why != heldAside || h.due != untilResumed || len(s.returnedAside) >= maxOwed {
		return
	}
	if s.returnedAside == nil {
		s.returnedAside = map[uint64]int{}
	}
	s.returnedAside[h.delivery.extra.pull.history.bareHash]++
}

// holdReturned sets a new message aside if it was before, and reports whether it did.
func (s *source) holdReturned(d *delivery) bool {
	if len(s.returnedAside) == 0 || d.stream != nil || d.extra.pull.history != nil {
		return false
	}
	hash := d.hashBare()
	if s.returnedAside[hash] == 0 {
		return false
	}
	s.returnedAside[hash]--
	if s.returnedAside[hash] == 0 {
		delete(s.returnedAside, hash)
	}
	s.holdAside(d, hash, untilResumed)
	return true
}

// retryAside has the jobs that are set aside routed again, and reports whether there were any.
func (s *source) retryAside() (hasAny bool) {
	hasAny = len(s.returnedAside) > 0
	s.returnedAside = nil
	for i := range s.held() {
		if h := &s.held()[i]; h.why == heldAside {
			h.why = heldForRetry
			h.due = 0
			h.delivery.forgetObstacles()
			s.attempts.TakeUp(h.delivery.seq)
			hasAny = true
		}
	}
	s.node.clock.scheduleRecheck()
	return hasAny
}

// isFullOfAside reports whether the jobs that are set aside leave the link no credit for another.
func (s *source) isFullOfAside() bool {
	l := s.link
	isOnlyAside := l != nil && l.credit.inFlight > 0 && l.credit.inFlight == s.attempts.Summary().Aside
	return isOnlyAside && s.freeBesideHeld(l.maxInFlight()-l.credit.inFlight) <= 0
}
