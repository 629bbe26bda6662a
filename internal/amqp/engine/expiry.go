package engine

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// ErrLoginExpired ends a connection that the peer keeps open but no longer serves. Artemis does so
// after a token has expired.
var ErrLoginExpired error = &ConnectionError{Condition: wire.CondConnectionForced, Text: "the token of this login has expired"}

// artemisLoginFailure is in the text of each error by which Artemis refuses an expired token. For
// some links and for commits its condition is not amqp:unauthorized-access.
const artemisLoginFailure = "AMQ229031"

// showsExpiry reports whether an error of the peer, which may be nil, is due to an expired login.
func (c *Conn) showsExpiry(e *wire.Error) bool {
	if e == nil || c.cfg.HasLoginExpired == nil {
		return false
	}
	isUnauthorized := e.Condition == wire.CondUnauthorizedAccess || strings.Contains(e.Description, artemisLoginFailure)
	return isUnauthorized && c.cfg.HasLoginExpired()
}

// rejectionIn returns the error of an encoded state that rejects a delivery, also within a
// transaction. Otherwise it returns nil.
func rejectionIn(state []byte) *wire.Error {
	if _, outcome, ok := wire.SplitTransactional(state); ok {
		state = outcome
	}
	if wire.PeekState(state) != wire.Rejected {
		return nil
	}
	var s wire.State
	_ = s.Parse(state) // A state that cannot be read has no error.
	return s.Error
}
