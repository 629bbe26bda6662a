package quarantine

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Refusal is why a link, a session or a connection to a hop ended. The zero value is an orderly end.
type Refusal struct {
	Reason    string      // the whole error, with its line breaks
	Condition wire.Symbol // taken from the hop's error frame; empty if it sent none
	Text      string      // the description in that frame
	ByFrame   bool        // the hop sent a detach, end or close with an error

	IsTooLarge bool // one of the two ends gave the condition amqp:link:message-size-exceeded
}

// RefusalOf reads the error that a link or a connection ended with.
func RefusalOf(err error) (r Refusal) {
	if err == nil {
		return r
	}
	r.Reason = fmt.Sprintf("%.1000s", err.Error()) // RabbitMQ sends stack traces.
	if e, ok := errors.AsType[*engine.LinkError](err); ok && e.Remote {
		r.Condition = e.Condition
		r.Text = e.Text
	}
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok && e.Remote {
		r.Condition = e.Condition
		r.Text = e.Text
	}
	r.ByFrame = r.Condition != ""
	r.IsTooLarge = r.Condition == wire.CondMessageSizeExceeded
	if e, ok := errors.AsType[*engine.LinkError](err); ok && !e.Remote {
		r.IsTooLarge = e.Condition == wire.CondMessageSizeExceeded
	}
	if _, ok := errors.AsType[*engine.LoginError](err); ok { // SASL has codes, not conditions
		r.Condition = wire.CondUnauthorizedAccess
		r.Reason = string(r.Condition) + ": " + r.Reason
	}
	return r
}

// IsSilence reports whether a connection ended by its idle time-out.
func IsSilence(err error) bool {
	e, ok := errors.AsType[*engine.ConnectionError](err)
	return ok && e.Silent
}

// IsShutdown reports whether an operator or a restart closed the connection. RabbitMQ says so only
// in the text of an amqp:internal-error.
func (r Refusal) IsShutdown() bool {
	return r.Condition == wire.CondConnectionForced || strings.HasPrefix(r.Text, "Connection forced")
}

// MayBeMessage reports whether one of the messages in flight may have caused the error.
func (r Refusal) MayBeMessage() bool {
	return r.ByFrame && !r.IsShutdown() && r.Condition != wire.CondResourceDeleted
}

// mayBlame reports whether a message may be rejected for the error. The excluded conditions
// describe the state of the hop or of our login, which an operator can fix, whereas a rejection
// would be final.
func (r Refusal) mayBlame() bool {
	switch r.Condition {
	case wire.CondUnauthorizedAccess, wire.CondResourceLimitExceeded, wire.CondTransferLimitExceeded,
		wire.CondWindowViolation, wire.CondUnattachedHandle, "amqp:resource-locked",
		"amqp:connection:redirect", "amqp:link:redirect", "com.microsoft:server-busy", "com.microsoft:timeout":
		return false
	}
	return r.MayBeMessage()
}

// suggestsOutage reports whether the condition is more often caused by an operator than by a
// message. A message is rejected for it only if other messages succeed meanwhile.
func (r Refusal) suggestsOutage() bool {
	return r.Condition == wire.CondDetachForced || r.Condition == wire.CondStolen || r.Condition == wire.CondNotFound
}

// IsMalformed reports whether the hop could not make sense of a field that it was sent.
func (r Refusal) IsMalformed() bool { return r.Condition == wire.CondInvalidField }

// MayRefuseLink reports whether the condition is one that brokers answer an attach with.
func (r Refusal) MayRefuseLink() bool {
	switch r.Condition {
	case wire.CondNotFound, wire.CondUnauthorizedAccess, wire.CondNotAllowed, wire.CondPreconditionFailed, wire.CondInvalidField:
		return true
	}
	return false
}
