package amqp

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

type loginFailure struct{ user, reason string }

func (e *loginFailure) Error() string {
	if e.user == "" {
		return fmt.Sprintf("%v: %s", engine.ErrAuthentication, e.reason)
	}
	return fmt.Sprintf("%v: %s: user %q", engine.ErrAuthentication, e.reason, e.user)
}

func (e *loginFailure) Unwrap() error { return engine.ErrAuthentication }

// LoginFailure returns the error for a client that has failed to log in under a name. It wraps
// engine.ErrAuthentication. The reason is for the log, and must hold no secret.
func LoginFailure(user, reason string) error {
	if IsJWT(user) {
		return &loginFailure{"", "the user name is a token: send that as the password"}
	}
	return &loginFailure{clip(user), reason}
}

// ClaimedUser returns the name in an error of LoginFailure, or "".
func ClaimedUser(err error) string {
	if e, ok := errors.AsType[*loginFailure](err); ok {
		return e.user
	}
	return ""
}
