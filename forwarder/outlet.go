package forwarder

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These types lead a route to the program's own code.
type (
	// Scheme finds the outlets of one scheme of addresses. It is an interface with one method:
	//
	//	Outlet(hop *routetable.Hop, route *routetable.Route, name string) Outlet
	//
	// It returns the hop's outlet, or nil if there is no such hop. route leads to the hop, and name is the
	// name whose lookup found that route. Both are empty if the node only wants to call Present. A message
	// gets one copy for each distinct outlet. The node caches the result until the route changes.
	Scheme = dataplane.Scheme
	// Outlet delivers copies to one hop. It is an interface with these methods:
	//
	//   - Deliver(batch []*Copy) (taken int, err error) takes the first copies, in order, and settles each
	//     exactly once. The rest fail with err, which is [ErrGone] or [ErrBusy]. It may keep the slice.
	//   - Present() bool reports whether the hop can be expected to accept a copy now.
	//   - Busy() int returns how many copies the outlet has taken and not yet settled.
	//
	// Only the senders' credit bounds an outlet's queue, so it should take every copy. Retries are its own
	// work: a route's retry does not bring a released copy back, and such a copy may get no dead letter.
	// [Node.Stop] waits for the copies that it has taken.
	Outlet = dataplane.Outlet
	// Copy is one message on its way to one hop. Its method Message returns the [Message], and Hop its
	// destination. Keep makes the payload outlive the call of Deliver. Settle(Outcome) reports the outcome:
	// call it exactly once, from any goroutine.
	Copy = dataplane.Copy
	// Message is one message, which all its copies share, so do not change it. Its field Payload is the
	// encoded message, and Settled reports that its sender wants no outcome. Its method Data returns the
	// body and the content-type, if the body is one data section. To returns its own address, and
	// Property(name) an application property or a standard one, as text.
	Message = dataplane.Message
	// Outcome is the result of delivering a copy. Set its field Kind, or call [Rejected]. The zero Outcome
	// tells the sender nothing.
	Outcome = dataplane.Outcome
	// OutcomeKind is the type of an outcome's Kind.
	OutcomeKind = wire.StateKind
)

// These are the kinds of an [Outcome].
const (
	OutcomeAccepted = wire.Accepted // the receiver has taken responsibility for the message
	OutcomeRejected = wire.Rejected // the receiver refused the message as invalid
	OutcomeReleased = wire.Released // the message was not processed, and can safely be sent again
	OutcomeModified = wire.Modified // the message was not accepted, but may have been partly processed
)

// An [Outlet] returns one of these for the copies that it does not take. The node then tries another
// route of the group. If there is none, it releases an unsettled copy, and drops a pre-settled one.
var (
	ErrGone = dataplane.ErrGone // the hop does not exist, or no longer does
	ErrBusy = dataplane.ErrBusy // the hop's queue is full
)

// Rejected returns the outcome of a copy that its hop refuses, with an AMQP error condition, such as
// "amqp:not-found", and a description.
func Rejected(condition, text string) Outcome {
	return dataplane.Rejected(wire.Symbol(condition), text)
}
