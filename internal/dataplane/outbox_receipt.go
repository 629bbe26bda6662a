package dataplane

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// Receipt tracks a message of [Inlet.SendDurable] or [Node.Deposit] until all its hops have it.
type Receipt struct {
	// These fields do not change.
	outbox     *outbox
	id         uint64 // rises in the order of arrival
	address    string
	payload    []byte
	receivedAt int64
	retry      Retry
	isStored   bool // the message belongs in the outbox's journal

	picks  atomic.Pointer[served] // see notePicks; they are not persisted
	ticket atomic.Pointer[string] // see join_retry.go

	// outbox.mu guards the rest. Invariant: the message has ended if open == 0 && !isHeld.
	// open counts the unfinished attempts and deposits, plus one while the message is being routed.
	open    int
	active  []string // the hops of the attempts
	served  []string // the hops that need no further attempt
	charged []string // the hops whose backlog includes the message
	isTaken bool     // a hop or another subscriber has accepted the message
	failure Outcome  // the worst failure that is not retried; zero if there is none

	isHeld   bool   // the receipt is in outbox.held
	failures int    // how often the message was held for a retry
	failedAt string // the hop of the latest failure; empty if it had no route
	plan     *plan  // the plan of that failure
	// due is when the message may be routed again. It is routed sooner if plan becomes invalid.
	due      int64
	giveUpAt int64 // when retries stop; 0 means never

	answer Outcome // zero until the sender can be answered
	then   func(Outcome)
}

// receiptBytes estimates the memory of a receipt, and of its attempt's extras.
const receiptBytes = 1024

// lastRejectedDelay bounds the delay before a rejected message is routed again.
const lastRejectedDelay = 30 * time.Second

func (r *Receipt) size() int64 { return int64(len(r.payload) + len(r.address) + receiptBytes) }

// Then registers f to be called once, when the sender can be answered: when the message is on disk,
// or when its hops have answered. f runs without a lock, possibly before Then returns, and must not
// block. It is not called after [Node.Stop].
func (r *Receipt) Then(f func(Outcome)) {
	r.outbox.mu.Lock()
	answer := r.answer
	if answer.Kind == wire.StateNone {
		r.then = f
	}
	r.outbox.mu.Unlock()
	if answer.Kind != wire.StateNone {
		f(answer)
	}
}

// thenLater is Then for a caller that holds a lock: f runs on the outbox's goroutine.
func (r *Receipt) thenLater(f func(Outcome)) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	answer := r.answer
	r.then = f
	r.answer = Outcome{}
	if answer.Kind != wire.StateNone {
		r.outbox.answer(r, answer)
	}
}

// IsStored reports whether the sender is answered as soon as the message is on disk, without
// waiting for a broker.
func (r *Receipt) IsStored() bool {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	return r.outbox.store != nil && r.retry >= RetryOutages
}

// mayNeed reports whether the message may still have to be sent to the target, so that it is worth
// routing again.
func (r *Receipt) mayNeed(t *planTarget) bool {
	return t.isBroker() || (t.takesOver() && !r.hasGoneTo(t))
}

// hasGoneTo reports whether a message that is being retried has already been delivered to the
// target's hop, or is on its way there.
func (r *Receipt) hasGoneTo(t *planTarget) bool {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	return r.failures > 0 && r.lists(t.hopName())
}

// hasAttempted is hasGoneTo for any message.
func (r *Receipt) hasAttempted(t *planTarget) bool {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	return r.lists(t.hopName())
}

func (r *Receipt) lists(hop string) bool {
	return slices.Contains(r.served, hop) || slices.Contains(r.active, hop)
}

func (r *Receipt) beginAttempt(hop string) {
	o := r.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	r.open++
	r.activate(hop)
}

// redirect moves an attempt to another hop.
func (r *Receipt) redirect(from, to string) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	r.active = without(r.active, from)
	r.discharge(from)
	r.activate(to)
}

func (r *Receipt) activate(hop string) {
	r.active = append(r.active, hop)
	if !slices.Contains(r.charged, hop) {
		r.charged = append(r.charged, hop)
		r.outbox.addBacklog(hop, r.size())
	}
}

func (r *Receipt) discharge(hop string) {
	if slices.Contains(r.charged, hop) {
		r.charged = without(r.charged, hop)
		r.outbox.addBacklog(hop, -r.size())
	}
}

// endAttempt handles the outcome of the attempt that began at a target. isHandover is set if the
// attempt went to an adapter or a neighbour, and not straight to a broker. It reports whether the
// message is held for another attempt.
func (r *Receipt) endAttempt(t *planTarget, p *plan, isHandover bool, why cause.Cause, outcome Outcome) (isHeld bool) {
	o := r.outbox
	hop := t.hopName()
	o.mu.Lock()
	defer o.mu.Unlock()
	defer r.release()
	r.active = without(r.active, hop)
	if r.retry == RetryBackPressure {
		r.giveUpAt = r.receivedAt + int64(t.timeout)
	}
	switch {
	// A loop error means that the next router already has the message.
	case outcome.Kind == wire.Accepted, why.IsLoop() && (isHandover || r.retry == RetryAll):
		r.isTaken = true
		o.noteAccepted(r)
	// The adapter or neighbour can never accept the message, or has left.
	case isHandover && why != cause.BackPressure:
		r.fail(outcome)
	case r.retry.covers(why, outcome) && (r.giveUpAt == 0 || now() < r.giveUpAt):
		r.hold(hop, p, why, outcome)
		return true
	default:
		r.fail(outcome)
	}
	r.served = append(r.served, hop)
	r.discharge(hop)
	if r.open > 1 || r.isHeld {
		o.record(recordServed, r, hop)
	}
	return false
}

func without(hops []string, hop string) []string {
	return slices.DeleteFunc(hops, func(h string) bool { return h == hop })
}

// fail notes a failure for the sender. The first rejection outranks all others.
func (r *Receipt) fail(o Outcome) {
	if r.failure.Kind != wire.Rejected && (o.Kind != wire.Released || r.failure.Kind == wire.StateNone) {
		r.failure = o
	}
}

// hold schedules the message to be routed again. Back-pressure is not the message's fault, so it
// adds no delay beyond the outbox's own pacing.
func (r *Receipt) hold(hop string, p *plan, why cause.Cause, outcome Outcome) {
	delay := firstBackOff << min(r.failures, 10)
	switch {
	case why == cause.BackPressure, why == cause.Withdrawn:
		delay = 0
	case why.Rule().Outage:
		delay = min(delay, lastRetryDelay)
	default:
		delay = min(10*delay, lastRejectedDelay)
	}
	r.failures++
	r.failedAt = hop
	r.plan = p
	r.due = now() + int64(delay)
	r.outbox.hold(r, outcome)
}

// endRouting records that routing has started all attempts for now. hasOthers is set if other
// subscribers get the message too.
func (r *Receipt) endRouting(hasOthers bool) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	r.isTaken = r.isTaken || hasOthers
	r.release()
}

// endUnrouted handles the outcome of a message that ended before it had copies.
func (r *Receipt) endUnrouted(o Outcome) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	if o.Kind != wire.Accepted {
		r.fail(o)
	}
	r.release()
}

// awaitRoute ends a resend that found no amqp: hop. The route may be missing only briefly, between
// a delete and an add.
func (r *Receipt) awaitRoute(p *plan) {
	r.outbox.mu.Lock()
	defer r.outbox.mu.Unlock()
	if r.retry == RetryBackPressure {
		r.fail(outcomeOf(cause.Gone, nil))
	} else {
		r.hold("", p, cause.NoRoute, Rejected(wire.CondNotFound, "no route leads to an AMQP hop"))
	}
	r.release()
}

// release ends one of the deliveries that open counts. The last release ends the message.
func (r *Receipt) release() {
	r.open--
	if r.open > 0 || r.isHeld {
		return
	}
	outcome := r.failure
	switch {
	case outcome.Kind == wire.StateNone:
		outcome = outcomeOf(cause.Accepted, nil)
	// Released would promise that no receiver has the message.
	case outcome.Kind == wire.Released && r.isTaken:
		outcome = outcomeOf(cause.Modified, nil)
	}
	r.outbox.remove(r)
	r.outbox.answer(r, outcome)
}
