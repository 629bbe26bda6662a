package linkroute

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// condLoop is the error condition for a routing loop. The data plane uses the same condition for
// messages.
const condLoop = wire.Symbol("fingerpost:loop")

// HomeKey is in the info of the error with which a listener refuses a client, because its home has no link
// route. Its value is the home's name.
const HomeKey = "fingerpost-home"

func newError(condition wire.Symbol, format string, a ...any) *wire.Error {
	return &wire.Error{Condition: condition, Description: fmt.Sprintf(format, a...)}
}

func unauthorized(format string, a ...any) *wire.Error {
	return newError(wire.CondUnauthorizedAccess, format, a...)
}

// errorOf converts an engine error to its wire form. It returns nil for any other error, and for an
// orderly close.
func errorOf(err error) *wire.Error {
	if e, ok := errors.AsType[*engine.LinkError](err); ok && e.Condition != "" {
		return &wire.Error{Condition: e.Condition, Description: e.Text}
	}
	if e, ok := errors.AsType[*engine.ConnectionError](err); ok && e.Condition != "" {
		return withoutHost(&wire.Error{Condition: e.Condition, Description: e.Text, Info: e.Info})
	}
	return nil
}

// withoutHost returns a broker's error without the redirect fields that would let the client bypass
// the router (AMQP 1.0 part 2, 2.8.16 and 2.8.18).
func withoutHost(e *wire.Error) *wire.Error {
	if e == nil || (e.Condition != wire.CondConnectionRedirect && e.Condition != wire.CondLinkRedirect) {
		return e
	}
	return &wire.Error{Condition: e.Condition, Description: e.Description, Info: without(e.Info, "hostname", "network-host", "port")}
}

// without returns a copy of m without the given keys.
func without(m wire.Map, keys ...string) wire.Map {
	return slices.DeleteFunc(slices.Clone(m), func(kv wire.KV) bool { return slices.Contains(keys, fmt.Sprint(kv.Key)) })
}

func describe(e *wire.Error) string {
	if e.Description == "" {
		return string(e.Condition)
	}
	return string(e.Condition) + ": " + e.Description
}

// describeFailure is like describe, but is meant for operators, and includes why a connection
// failed. detail may be nil.
func describeFailure(e *wire.Error, detail error) string {
	if detail != nil && e.Condition == wire.CondDetachForced {
		return fmt.Sprintf("%s: %v", e.Description, detail)
	}
	return describe(e)
}
