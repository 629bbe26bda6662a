package forwarder

import (
	"errors"
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// refusal is why a link, a session or a connection to a hop ended. The zero value is an orderly end.
type refusal struct {
	reason    string      // all of it on one line, for an operator
	condition wire.Symbol // of the hop's error frame; empty where it sent none
	text      string      // the description in that frame
	byFrame   bool        // the hop sent a detach, end or close with an error
}

// refusalOf reads the error that a link or a connection ended with.
func refusalOf(err error) (r refusal) {
	if err == nil {
		return r
	}
	r.reason = fmt.Sprintf("%.300s", strings.Join(strings.Fields(err.Error()), " ")) // RabbitMQ sends stack traces
	if e, ok := errors.AsType[*engine.LinkError](err); ok && e.Remote {
		r.condition, r.text = e.Condition, e.Text
	}
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok && e.Remote {
		r.condition, r.text = e.Condition, e.Text
	}
	r.byFrame = r.condition != ""
	if _, ok := errors.AsType[*engine.LoginError](err); ok { // SASL has codes, not conditions
		r.condition = wire.CondUnauthorizedAccess
		r.reason = string(r.condition) + ": " + r.reason
	}
	return r
}

// isSilence reports whether a connection ended by its idle time-out.
func isSilence(err error) bool {
	e, ok := errors.AsType[*engine.ConnectionError](err)
	return ok && e.Silent
}

// isShutdown reports whether an operator or a restart closed the connection. RabbitMQ says so only
// in the text of an amqp:internal-error.
func (r refusal) isShutdown() bool {
	return r.condition == wire.CondConnectionForced || strings.HasPrefix(r.text, "Connection forced")
}

// mayBeMessage reports whether one of the messages in flight may have caused the error.
func (r refusal) mayBeMessage() bool {
	return r.byFrame && !r.isShutdown() && r.condition != wire.CondResourceDeleted
}

// mayBlame reports whether a message may be rejected for the error. These conditions describe the
// state of the hop or of our login, which an operator can mend; a rejection would be final.
func (r refusal) mayBlame() bool {
	switch r.condition {
	case wire.CondUnauthorizedAccess, wire.CondResourceLimitExceeded, wire.CondTransferLimitExceeded,
		wire.CondWindowViolation, wire.CondUnattachedHandle, "amqp:resource-locked",
		"amqp:connection:redirect", "amqp:link:redirect", "com.microsoft:server-busy", "com.microsoft:timeout":
		return false
	}
	return r.mayBeMessage()
}

// suggestsOutage reports whether the condition is more often an operator's doing than a message's.
// A message is rejected for it only if others succeed beside it.
func (r refusal) suggestsOutage() bool {
	return r.condition == wire.CondDetachForced || r.condition == wire.CondStolen || r.condition == wire.CondNotFound
}

// isMalformed reports whether the hop could not make sense of a field that it was sent.
func (r refusal) isMalformed() bool { return r.condition == wire.CondInvalidField }

// mayRefuseLink reports whether the condition is one that brokers answer an attach with.
func (r refusal) mayRefuseLink() bool {
	switch r.condition {
	case wire.CondNotFound, wire.CondUnauthorizedAccess, wire.CondNotAllowed, wire.CondPreconditionFailed, wire.CondInvalidField:
		return true
	}
	return false
}
