package cause

import (
	"github.com/fingerpost/fingerpost/internal/amqp/deadletter"
	"github.com/fingerpost/fingerpost/internal/amqp/loopmark"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Cause is why a message or a copy has ended.
type Cause uint8

// These are the causes. Read turns a hop's answer into a cause of the first group.
const (
	Accepted Cause = iota
	Released
	Modified
	Rejected
	BackPressure // a rejection because the hop is full or busy
	NoRouteAhead // the next router has no route or no receiver
	LoopAhead    // the next router has had the message
	ExpiredAhead
	NoReceiverAhead // the receiver has left at a later router
	ReleasedAhead   // a later router has waited and retried in vain
	HandedBack      // a later router has no receiver now, and the copy waits here
	Behind          // it is handed back, since an earlier one was
	Lost            // the receiver left without an answer, here or at the next router
	Crashed         // like Lost, for the oldest job of a worker whose connection has broken

	// The node itself ends a copy with one of the following causes.
	Returned // the copy was not sent, since its hop is down, drained or blocked
	Busy
	Gone
	NoReceiver    // a member's receivers had left before the copy arrived
	ConsumerStuck // the receiver is stuck, and a competing consumer is idle
	ConsumerSlow  // the receiver works, but a competing consumer would take the copy sooner
	Late
	InDoubt // the link broke, and the copy cannot be sent again
	Overdue
	Stalled
	Aborted
	Withdrawn // the copy was taken back unsent, by its source or for an edit
	Bounced   // the next router has had the message, which is routed again without it
	TooLarge
	Undeliverable

	// The node itself ends a whole message with one of the following causes. Expired also applies
	// to a copy.
	Expired
	NoRoute
	Unselected   // the receiver has left, or competing consumers decline the message
	ReceiverLeft // like Unselected, after a wait that the previous router must not repeat
	Unroutable   // the routes refuse the message, and no new receiver would help
	Unwanted     // the message has no route, and its adapter needs no receiver
	Unauthorized
	Loop          // this router has routed the message by the same address, so no receiver misses it
	TooManyPasses // it keeps returning under new addresses
	Refused       // the message is malformed, or too large or of the wrong format
	NoMemory
	Incomplete // the sender did not send the whole message
	SenderGone

	Count
)

// Rule is what follows from a cause.
type Rule struct {
	// State is the sender's outcome, unless the caller has a more detailed state. It is never
	// written.
	State *wire.State

	Reroute   bool // a copy that was released may go to another route of its group
	GivenBack bool // the route counts the copy as released, not as dropped
	Outage    bool // a later attempt may succeed without any change, so a source retries

	Drop   Drop   // the counter, if no sender is told
	Letter Letter // the reason of the dead letter

	Text       string // explains to people what the node has done
	LetterText string // the dead letter's error, if the outcome has none

	Upstream Cause       // what it counts as at the previous router; Rejected or Released if not set
	Member   wire.Symbol // the condition with which a member hands an unsent copy back
}

// These are the error conditions that Fingerpost adds to AMQP's.
const (
	CondLoop    = wire.Symbol(loopmark.Condition)
	CondExpired = wire.Symbol("fingerpost:expired")
	// CondRejected is used when a receiver's error has no condition.
	CondRejected      = wire.Symbol("fingerpost:rejected")
	CondUndeliverable = wire.Symbol("fingerpost:undeliverable")

	condReleased = deadletter.CondReleased
)

var (
	accepted = &wire.State{Kind: wire.Accepted}
	released = &wire.State{Kind: wire.Released}
	failed   = &wire.State{Kind: wire.Modified, DeliveryFailed: true}
	rejected = &wire.State{Kind: wire.Rejected}
)

// Rejection returns the state rejected, with an error.
func Rejection(condition wire.Symbol, text string) *wire.State {
	if condition == wire.CondUnnamed {
		condition = CondRejected
	}
	return &wire.State{Kind: wire.Rejected, Error: &wire.Error{Condition: condition, Description: text}}
}

const noError = "the receiver gave no error"

var rules = [Count]Rule{
	Accepted: {State: accepted},
	Released: {
		State: released, Reroute: true, GivenBack: true, Outage: true, Drop: DropRefused,
		Letter: LetterTimeout, LetterText: "the receiver released the message, and the timeout or the retry limit was reached",
		Upstream: ReleasedAhead,
	},
	Modified:     {State: failed, GivenBack: true, Outage: true, Drop: DropRefused},
	Rejected:     {State: rejected, Drop: DropRefused, Letter: LetterRejected, LetterText: noError},
	BackPressure: {State: rejected, Outage: true, Drop: DropRefused, Letter: LetterRejected, LetterText: noError, Upstream: BackPressure},
	NoRouteAhead: {State: rejected, Outage: true, Drop: DropRefused, Letter: LetterNoRoute, Upstream: NoRouteAhead},
	LoopAhead: {
		State: Rejection(CondLoop, "routing loop: the message has already passed the next router"), Drop: DropRefused,
		Letter: LetterRejected, Upstream: LoopAhead,
	},
	ExpiredAhead: {State: rejected, Drop: DropRefused, Letter: LetterExpired, Upstream: ExpiredAhead},
	NoReceiverAhead: {
		State: released, Outage: true, Drop: DropRefused, Upstream: NoReceiverAhead,
		Letter: LetterNoRoute, LetterText: "amqp:not-found: the receiver has left at a later router",
	},
	ReleasedAhead: {
		State: released, Reroute: true, Outage: true, Drop: DropLate, Upstream: ReleasedAhead,
		Letter: LetterTimeout, LetterText: "a later router has released the message",
	},
	HandedBack: {State: released, Reroute: true, GivenBack: true, Outage: true, Drop: DropRefused, Upstream: HandedBack},
	Behind: {
		State: released, Reroute: true, GivenBack: true, Outage: true, Drop: DropRefused, Upstream: Behind,
		Text: "an earlier message waits for a receiver",
	},
	Bounced: {State: released, GivenBack: true, Outage: true, Text: "it only leads back to a router that has had it"},
	Lost:    {State: failed, GivenBack: true, Outage: true, Drop: DropRefused, Text: "its receiver detached without an outcome"},
	Crashed: {State: failed, GivenBack: true, Outage: true, Drop: DropRefused, Text: "its receiver's connection broke before the outcome"},

	Returned: {State: released, Reroute: true, GivenBack: true, Outage: true, Drop: DropRefused},
	Busy: {
		State: released, Reroute: true, Outage: true, Drop: DropBusy,
		Text: "the hop is too busy to queue the copy", Member: "fingerpost:member:busy",
	},
	Gone:          {State: released, Reroute: true, Outage: true, Drop: DropGone, Text: "the hop is disconnected", Member: "fingerpost:member:gone"},
	NoReceiver:    {State: released, Reroute: true, Outage: true, Drop: DropGone, Text: "the hop is disconnected", Member: "fingerpost:member:no-receiver"},
	ConsumerStuck: {State: released, Reroute: true, Outage: true, Drop: DropRefused, Member: "fingerpost:member:yielded"},
	ConsumerSlow:  {State: released, Reroute: true, Outage: true, Drop: DropRefused, Member: "fingerpost:member:outpaced"},
	Late: {
		State: released, Outage: true, Drop: DropLate, Text: "the delivery timed out", Member: "fingerpost:member:late", Upstream: ReleasedAhead,
		Letter: LetterTimeout, LetterText: "the hop did not take the message",
	},
	InDoubt: {
		State: failed, GivenBack: true, Outage: true, Drop: DropRefused, Text: "the link to the hop broke before the outcome",
		Letter: LetterTimeout, LetterText: "the link to the hop broke before the outcome, so the hop may have the message",
	},
	Overdue: {
		State: failed, Outage: true, Drop: DropUnfinished, Text: "the receiver did not settle the copy in time",
		Letter: LetterTimeout, LetterText: "the receiver did not settle the message in time, and may have it",
	},
	Stalled:   {State: released, Reroute: true, Outage: true, Drop: DropUnfinished, Text: "the receiver stopped reading"},
	Aborted:   {State: released, Outage: true, Text: "the message was aborted"},
	Withdrawn: {State: released, GivenBack: true, Outage: true, Text: "it was withdrawn, to be routed again", Member: "fingerpost:member:withdrawn"},
	TooLarge: {
		State: Rejection(wire.CondMessageSizeExceeded, "the message exceeds the receiver's max-message-size"), Drop: DropRefused,
		Letter: LetterRejected,
	},
	Undeliverable: {State: rejected, Letter: LetterRejected},

	Expired: {State: Rejection(CondExpired, "the message has expired"), Drop: DropExpired, Letter: LetterExpired, Upstream: ExpiredAhead},
	NoRoute: {State: rejected, Outage: true, Drop: DropRefused, Letter: LetterNoRoute, Upstream: NoRouteAhead},
	Unselected: {
		State: released, Outage: true, Drop: DropRefused, Text: "no receiver takes it",
		Letter: LetterNoRoute, LetterText: "amqp:not-found: no receiver takes the message",
	},
	ReceiverLeft: {
		State: released, Outage: true, Drop: DropRefused, Upstream: NoReceiverAhead,
		Letter: LetterNoRoute, LetterText: "amqp:not-found: the receiver has left",
	},
	Unroutable:    {State: rejected, Drop: DropRefused, Letter: LetterNoRoute},
	Unwanted:      {State: released, Outage: true},
	Unauthorized:  {State: Rejection(wire.CondUnauthorizedAccess, "this client may not send to this address"), Drop: DropRefused},
	Loop:          {State: rejected, Drop: DropRefused, Letter: LetterRejected, Upstream: LoopAhead},
	TooManyPasses: {State: rejected, Drop: DropRefused, Letter: LetterRejected},
	Refused:       {State: rejected, Drop: DropRefused},
	NoMemory:      {State: released, Outage: true, Drop: DropBusy, Text: "the router is low on memory"},
	Incomplete:    {State: released, Outage: true},
	SenderGone:    {State: released, Outage: true, Drop: DropGone},
}

// Rule returns the cause's entry in the table. The caller must not change it.
func (c Cause) Rule() *Rule { return &rules[c] }

// IsReassignment reports whether a waiting copy has left its receiver for a competing consumer.
func (c Cause) IsReassignment() bool { return c == ConsumerStuck || c == ConsumerSlow }

// IsHandBack reports whether a later router has returned a copy that is to wait at an earlier one.
func (c Cause) IsHandBack() bool { return c == HandedBack || c == Behind }

// IsLoop reports whether this router or a later one has found the message in a loop.
func (c Cause) IsLoop() bool { return c == Loop || c == TooManyPasses || c == LoopAhead }

// Drop is a counter of pre-settled messages and optional copies that were not delivered.
type Drop uint8

// The counters.
const (
	NoDrop Drop = iota
	DropBusy
	DropGone
	DropLate
	DropRefused
	DropExpired
	DropUnfinished
	Drops
)

// String says for the log why the messages were dropped.
func (d Drop) String() string {
	return [Drops]string{
		DropBusy:       "their hop is too slow, and its queue is at the hard limit",
		DropGone:       "their hop or their sender disconnected",
		DropLate:       "their hop did not take them within the delivery timeout",
		DropRefused:    "they have no route, are not allowed, or their hop refused them",
		DropExpired:    "they have expired",
		DropUnfinished: "their hop stopped taking or answering them",
	}[d]
}

// Letter is the reason of a dead letter.
type Letter uint8

// The reasons.
const (
	NoLetter Letter = iota
	LetterNoRoute
	LetterExpired
	LetterRejected
	LetterTimeout
	Letters
)

// String returns the value of the dead letter's annotation.
func (l Letter) String() string {
	return [Letters]string{"", "no-route", "expired", "rejected", "timeout"}[l]
}
