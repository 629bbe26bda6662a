package product

import (
	"errors"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// IsPlainAtArtemis reports whether an address stands for one queue or topic, which Artemis may create. It
// is false for ADDRESS::QUEUE and for a wildcard.
func IsPlainAtArtemis(address string) bool {
	return address != "" && !strings.Contains(address, "::") && !strings.ContainsAny(address, "#*")
}

// IsWrongKindAtArtemis reports whether Artemis has refused a receiver because it asked for a queue at a
// topic, or the reverse. Such an attach leaves the address as it is, which a sender's does not.
func IsWrongKindAtArtemis(refusal error) bool {
	e, ok := errors.AsType[*engine.LinkError](refusal)
	return ok && e.Condition == wire.CondIllegalState
}
