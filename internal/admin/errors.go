package admin

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// The status codes of AMQP Management answers (AMQP Management 1.0 working draft, 3.1). They are
// the same as HTTP's.
const (
	StatusOK             = 200
	StatusCreated        = 201
	StatusNoContent      = 204
	StatusBadRequest     = 400
	StatusUnauthorized   = 401
	StatusForbidden      = 403
	StatusNotFound       = 404
	StatusConflict       = 409
	StatusTooLarge       = 413
	StatusInternal       = 500
	StatusNotImplemented = 501
	StatusUnavailable    = 503 // the cluster accepts no edit now, and nothing was changed
	StatusUnknown        = 504 // the edit may or may not take effect
)

// Error is a refusal that is sent as the reply. It has a status code, and a text for a person.
type Error struct {
	Status int
	Text   string
	Err    error // the cause, for errors.As; may be nil

	fields map[string]any // the body of the reply; may be nil
}

func (e *Error) Error() string { return e.Text }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Refuse returns an *Error. Providers use it to answer with a status of their own.
func Refuse(status int, format string, args ...any) error { return refuse(status, format, args...) }

func refuse(status int, format string, args ...any) *Error {
	return &Error{Status: status, Text: fmt.Sprintf(format, args...)}
}

// opError is the refusal of one command of a batch.
type opError struct {
	index int // counted from 0
	err   error
}

func (e *opError) Error() string { return fmt.Sprintf("op %d: %v", e.index+1, e.err) }

// refuseOp refuses a batch because of the command with this index.
func refuseOp(status, index int, format string, args ...any) *Error {
	cause := &opError{index, fmt.Errorf(format, args...)}
	return &Error{Status: status, Text: cause.Error(), Err: cause}
}

// RefusedOp returns the number of the command for which a batch was refused, counted from 1, and the
// reason without that number. The number is 0 if the error concerns no single command.
func RefusedOp(err error) (number int, reason string) {
	if e, ok := errors.AsType[*opError](err); ok {
		return e.index + 1, e.err.Error()
	}
	if e, ok := errors.AsType[*routetable.OpError](err); ok {
		return e.Op + 1, e.Err.Error()
	}
	return 0, ""
}

// conditionOf returns the AMQP error condition for the status of a failed request.
func conditionOf(status int) wire.Symbol {
	switch status {
	case StatusBadRequest, StatusTooLarge:
		return wire.CondInvalidField
	case StatusUnauthorized, StatusForbidden:
		return wire.CondUnauthorizedAccess
	case StatusNotFound:
		return wire.CondNotFound
	case StatusConflict:
		return wire.CondPreconditionFailed
	case StatusNotImplemented:
		return wire.CondNotImplemented
	}
	return wire.CondInternalError
}
