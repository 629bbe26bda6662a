package messenger

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
)

// State is the result of sending a message or one of its copies.
type State uint8

// These are the values of [State]. Accepted, Rejected, Released and Modified are AMQP's outcomes.
const (
	// Pending means that there is no outcome yet.
	Pending State = iota
	// Accepted means that the receiver has taken responsibility for the message.
	Accepted
	// Rejected means that the receiver refused the message as invalid.
	Rejected
	// Released means that the message was not processed, and can safely be sent again.
	Released
	// Modified means that the message was not accepted, but may have been delivered or partly
	// processed.
	Modified
	// Settled means that the delivery ended without an outcome. The message was sent pre-settled,
	// or the peer settled it without giving one.
	Settled
)

var stateNames = [...]string{"pending", "accepted", "rejected", "released", "modified", "settled"}

// String returns the state's name in lower case, such as "accepted".
func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return "unknown"
}

// Outcome is the result of sending a message or one of its copies, with the reason for a failure.
type Outcome struct {
	// State is the kind of outcome.
	State State

	// Err is the reason for a failure. It is nil if State is Accepted, Settled or Pending.
	//
	// For one copy, Err is a [*HopError]. That wraps an [*Error] if the peer rejected the message
	// or refused the link, or else one of [ErrReleased], [ErrModified], [ErrNotSent], [ErrInDoubt],
	// [ErrClosed], [ErrInsecurePlain], [ErrAuthentication] and [ErrNoRoute]. For a message with
	// several copies, Err joins their errors.
	Err error

	// DeliveryFailed reports that the delivery counts as a failed attempt. It is set only if State
	// is Modified.
	DeliveryFailed bool
	// UndeliverableHere reports that the peer does not want the message again on the same link. It
	// is set only if State is Modified.
	UndeliverableHere bool
	// Annotations holds the annotations that the peer sent with a modified outcome.
	Annotations map[string]any
}

// String returns the state, followed by the error if there is one.
func (o Outcome) String() string {
	if o.Err == nil {
		return o.State.String()
	}
	return o.State.String() + ": " + o.Err.Error()
}

// Copy describes one copy of a message, as returned by [Tracker.Copies].
type Copy struct {
	// Hop is the copy's destination as the table gave it, without credentials.
	Hop string
	// Optional reports that the copy's route is optional, so that the copy does not affect the
	// message's outcome.
	Optional bool
	// Outcome is the copy's outcome so far.
	Outcome Outcome
}

// Tracker reports the outcome of a message that was put. It is safe for concurrent use. An
// application that does not need the outcome may discard it.
type Tracker struct {
	messenger *Messenger
	lookup    lookup
	forwarded *forwarding // gets the outcome; nil unless Forward made the tracker
	served    servedHops  // those of earlier attempts of Forward
	isReply   bool
	done      amqp.Latch

	isWithdrawn atomic.Bool // its Request has failed or its Forward has stopped, so no copy is queued again

	mu      sync.Mutex // guards the fields below, and the outcomes of the copies
	copies  []*outCopy // replaced, and never changed, once a copy is queued
	counted int        // required copies without an outcome
	outcome Outcome

	// A message with one copy needs no allocation for these.
	message   encoded
	firstCopy outCopy
	oneCopy   [1]*outCopy
}

// outCopy is an outgoing copy for one hop. If it moves to another hop, a new outCopy replaces it.
type outCopy struct {
	tracker  *Tracker
	to       *destination
	isUnsent atomic.Bool // the copy counts in Messenger.unsent
	outcome  Outcome

	replyLink atomic.Pointer[inlink] // where a Request that was sent gets its reply

	// Owned by the send queue.
	attempts
	encoded  *encoded
	queue    *sendQueue
	position int // the index in queue.inFlight
	expires  time.Time
	out      engine.OutDelivery
	settled  bool // the copy is sent pre-settled

	isRefused bool // the hop has rejected the copy, and would do so again; set before the outcome
}

// attempts is the history of a copy, which it takes along to another hop.
type attempts struct {
	retries int
	tried   []string // the keys of the hops that have released or refused it
	doubt   error    // not nil if a hop may have it already
}

// Done returns a channel that is closed when the message has its outcome.
func (t *Tracker) Done() <-chan struct{} { return t.done.Wait() }

// Wait waits for the message's outcome, and returns it with its [Outcome.Err]. The error is nil if
// the message was accepted, or was sent pre-settled. If ctx ends first, Wait returns the state
// [Pending] and ctx.Err(), and the message stays in flight.
//
// The outcomes of several copies are combined, ignoring optional copies. The message is rejected if
// any copy is rejected. It is accepted, released or settled if all copies are. Any other mixture is
// modified. A mixture of accepted and settled copies has no error, since none of them has failed.
func (t *Tracker) Wait(ctx context.Context) (Outcome, error) {
	if o := t.Outcome(); o.State != Pending {
		return o, o.Err
	}
	select {
	case <-t.Done():
	case <-ctx.Done():
	}
	if o := t.Outcome(); o.State != Pending {
		return o, o.Err
	}
	return Outcome{}, ctx.Err()
}

// Outcome returns the message's outcome without waiting. Its state is [Pending] until Done is
// closed.
func (t *Tracker) Outcome() Outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.outcome
}

// Copies returns every copy with its outcome so far, in table order. A discarded message has no
// copies.
func (t *Tracker) Copies() []Copy {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]Copy, len(t.copies))
	for i, c := range t.copies {
		out[i] = Copy{Hop: c.to.text, Optional: c.to.optional, Outcome: c.outcome}
	}
	return out
}

// markUnsent makes Close wait for the copy.
func (c *outCopy) markUnsent() {
	if c.isUnsent.CompareAndSwap(false, true) {
		c.countUnsent(1)
	}
}

// markSent records that a connection has all of the copy, or that the copy has ended.
func (c *outCopy) markSent() {
	if c.isUnsent.CompareAndSwap(true, false) {
		c.countUnsent(-1)
	}
}

func (c *outCopy) countUnsent(change int64) {
	m := c.tracker.messenger
	if c.to.optional {
		m.unsentOptional.Add(change)
	}
	left := m.unsent.Add(change)
	if left == 0 && m.closing.Load() {
		wake.Signal(m.drained)
	}
}

// giveUp records the outcome of a copy that cannot be sent.
func (c *outCopy) giveUp(o Outcome) {
	isAwaited := !c.to.optional && !c.tracker.isWithdrawn.Load()
	if m := c.tracker.messenger; m.closing.Load() && isAwaited {
		m.closeErr.CompareAndSwap(nil, &HopError{Hop: c.to.text, Err: o.Err})
	}
	c.settle(o)
	c.markSent()
}

// settle records the first outcome of a copy. It may be called under a connection's lock.
func (c *outCopy) settle(o Outcome) {
	if o.State == Released && c.doubt != nil {
		o = Outcome{State: Modified, DeliveryFailed: true, Err: c.doubt}
	}
	if o.Err != nil {
		o.Err = &HopError{Hop: c.to.text, Err: o.Err}
	}
	t := c.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.outcome.State == Pending {
		c.outcome = o
		t.recount(c, -1)
	}
}

// replace puts the successors of a copy in its place. The caller holds mu.
func (t *Tracker) replace(c *outCopy, successors []*outCopy) {
	i := slices.Index(t.copies, c)
	t.copies = slices.Concat(t.copies[:i], successors, t.copies[i+1:])
	t.recount(c, len(successors)-1)
}

// recount changes the number of awaited copies, unless c is optional. The caller holds mu.
func (t *Tracker) recount(c *outCopy, change int) {
	if !c.to.optional {
		t.counted += change
		if t.counted == 0 {
			t.finish()
		}
	}
	t.freePayload()
}

// freePayload lets go of the message if no copy needs it, since a program may keep its trackers. The
// caller holds mu.
func (t *Tracker) freePayload() {
	if t.counted > 0 || slices.ContainsFunc(t.copies, func(c *outCopy) bool { return c.outcome.State == Pending }) {
		return
	}
	t.message.payload = nil
	t.firstCopy.encoded = nil // It may have been replaced.
	for _, c := range t.copies {
		c.encoded = nil
	}
}

// finish combines the outcomes of the required copies. The caller holds mu.
func (t *Tracker) finish() {
	var seen [Settled + 1]int
	n := 0
	var errs []error
	var o Outcome
	for _, c := range t.copies {
		if c.to.optional {
			continue
		}
		n++
		seen[c.outcome.State]++
		o = c.outcome
		if c.outcome.Err != nil {
			errs = append(errs, c.outcome.Err)
		}
	}
	if n != 1 {
		o = Outcome{State: sum(&seen, n), Err: errors.Join(errs...)}
		o.DeliveryFailed = o.State == Modified
	}
	t.outcome = o
	if t.isReply && o.Err != nil {
		t.messenger.logFailedReply(t.lookup.address, o.Err)
	}
	t.messenger.releaseSlot()
	t.done.Set()
	if t.forwarded != nil {
		state := t.onwardState()
		err := o.Err
		t.messenger.worker.do(func() { t.forwarded.handleOutcome(state, err) })
	}
}

// sum returns the combined state of n copies. seen counts the copies in each state.
func sum(seen *[Settled + 1]int, n int) State {
	switch {
	case seen[Rejected] > 0:
		return Rejected
	case seen[Accepted] == n:
		return Accepted
	case seen[Released] == n:
		return Released
	case seen[Settled] == n:
		return Settled
	}
	return Modified
}

// outcomeOf converts a delivery state from the peer to an Outcome.
func outcomeOf(kind wire.StateKind, raw []byte) Outcome {
	switch kind {
	case wire.Accepted:
		return Outcome{State: Accepted}
	case wire.Released:
		return Outcome{State: Released, Err: ErrReleased}
	case wire.StateNone, wire.Received:
		return Outcome{State: Settled}
	}
	var s wire.State
	if err := s.Parse(raw); err != nil {
		return Outcome{State: Modified, DeliveryFailed: true, Err: causedBy(ErrModified, err)}
	}
	switch kind {
	case wire.Rejected:
		return Outcome{State: Rejected, Err: fromWire(s.Error)}
	case wire.Modified:
		return Outcome{
			State: Modified, Err: ErrModified, DeliveryFailed: s.DeliveryFailed, UndeliverableHere: s.UndeliverableHere,
			Annotations: fromMap(s.Annotations),
		}
	}
	return Outcome{State: Modified, DeliveryFailed: true, Err: causedBy(ErrModified, errors.New("unknown outcome"))}
}
