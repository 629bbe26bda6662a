package messenger

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// These errors are usually returned wrapped, so test for them with [errors.Is].
var (
	// ErrNoRoute means that no route matches the address, and that the address does not name a host
	// itself. Add a route.
	ErrNoRoute = errors.New("no route matches the address")

	// ErrClosed means that the messenger, the subscription or the receiver's link is closed.
	ErrClosed = errors.New("closed")

	// ErrNotSent means that a copy could not be sent before its delivery timeout or TTL expired. No
	// part of the copy was sent, so putting the message again cannot duplicate it at that hop. The
	// error that wraps ErrNotSent gives the cause.
	ErrNotSent = errors.New("not sent in time")

	// ErrInDoubt means that the link was lost after a copy was sent and before its outcome arrived.
	// The message may or may not have been delivered, so putting it again can duplicate it.
	ErrInDoubt = errors.New("in doubt: the link was lost before the outcome")

	// ErrReleased means that the peer returned the copy without processing it. The message can be
	// put again.
	ErrReleased = errors.New("released by the peer")

	// ErrModified means that the peer returned the copy, and may have partly processed it.
	ErrModified = errors.New("modified by the peer")

	// ErrInsecurePlain means that a password would be sent without TLS to a host that is not
	// loopback. Use amqps, or set [Options.AllowInsecurePlain].
	ErrInsecurePlain = errors.New("a password is not sent in clear: use amqps")

	// ErrAuthentication means that the peer refused the user name and password.
	ErrAuthentication = engine.ErrAuthentication

	// ErrNoSelector means that the peer accepted a subscription but ignored its selector, and so
	// would send every message.
	ErrNoSelector = errors.New("the peer does not apply the selector")

	// ErrReplyLost means that a request was sent, and its reply address has then ended, usually with
	// its connection. The service may have handled the request.
	ErrReplyLost = errors.New("the reply address is lost")

	// ErrSettled means that the delivery has already been given an outcome.
	ErrSettled = errors.New("the delivery is already settled")

	// ErrLost means that a delivery cannot be settled, because the link that it arrived on has
	// closed, or because the sender has taken it back. The sender may send the message again.
	ErrLost = errors.New("the link of the delivery is closed")
)

// HopError wraps an error with the hop at which it occurred.
type HopError struct {
	// Hop is the hop's address, without credentials.
	Hop string
	// Err is the underlying error.
	Err error
}

// Error returns the hop and the text of the underlying error.
func (e *HopError) Error() string { return e.Hop + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *HopError) Unwrap() error { return e.Err }

// AddressError reports an invalid address.
type AddressError struct {
	// Address is the invalid address, without credentials.
	Address string
	// What says what is wrong with the address.
	What string
}

// Error returns the address and what is wrong with it.
func (e *AddressError) Error() string { return fmt.Sprintf("address %q: %s", e.Address, e.What) }

// Error is an AMQP error: the reason why a message was rejected, or why a link or connection was
// refused or closed. It usually comes from the peer. Pass one to [Delivery.Reject] to send it to a
// peer.
type Error struct {
	// Condition is the AMQP error condition, such as "amqp:not-found". It is empty if the peer
	// rejected a message without a reason.
	Condition string
	// Description explains the error to a person. It may be empty.
	Description string
	// Info holds further details of the error. It may be nil.
	Info map[string]any
}

// Error returns the condition and the description, or "rejected" if there is no condition.
func (e *Error) Error() string {
	switch {
	case e.Condition == "":
		return "rejected"
	case e.Description == "":
		return e.Condition
	}
	return e.Condition + ": " + e.Description
}

// causedBy wraps both a sentinel error and its cause, which may be nil.
func causedBy(sentinel, cause error) error {
	if cause == nil {
		return sentinel
	}
	return fmt.Errorf("%w: %w", sentinel, cause)
}

// badKeyAtRabbitMQ returns the error for an annotation at which RabbitMQ would end the session.
func badKeyAtRabbitMQ(key string) error {
	text := fmt.Sprintf(`annotation %.100q: at RabbitMQ, keys must begin with "x-"`, key)
	return &Error{Condition: wire.CondInvalidField, Description: text}
}

var errDiscarded = fmt.Errorf("%w: the address is discarded", ErrNoRoute)

// errEnded is the reason reported when a peer ends a link or connection without an error.
var errEnded = errors.New("ended by the peer")

// isCleanEnd reports whether the peer has ended a link or its connection without an error.
func isCleanEnd(err error) bool {
	closed, ok := errors.AsType[*engine.ConnectionError](err)
	isCleanClose := ok && closed.Remote && closed.Condition == ""
	return err == nil || isCleanClose
}

// public converts an engine error that carries an AMQP condition to an *Error, and nil to errEnded.
func public(err error) error {
	var le *engine.LinkError
	var se *engine.SessionError
	var ce *engine.ConnectionError
	switch {
	case err == nil:
		return errEnded
	case errors.As(err, &le):
		return &Error{Condition: string(le.Condition), Description: le.Text}
	case errors.As(err, &se):
		return &Error{Condition: string(se.Condition), Description: se.Text}
	case errors.As(err, &ce) && ce.Condition != "":
		return &Error{Condition: string(ce.Condition), Description: ce.Text}
	}
	return err
}

func fromWire(e *wire.Error) *Error {
	if e == nil {
		return &Error{}
	}
	return &Error{Condition: string(e.Condition), Description: e.Description, Info: fromMap(e.Info)}
}
