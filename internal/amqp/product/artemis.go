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

// KindCapability returns the capability of a queue or a topic.
func KindCapability(isTopic bool) []wire.Symbol {
	if isTopic {
		return []wire.Symbol{"topic"}
	}
	return []wire.Symbol{"queue"}
}

// KindBrowser returns the options of a link that asks Artemis whether an address has a kind, and takes no
// message. Artemis creates a new address as that kind; see [IsWrongKindAtArtemis] for the answer.
func KindBrowser(address string, isTopic bool) engine.AttachOptions {
	source := &wire.Source{Address: address, HasAddress: true, DistributionMode: "copy", Capabilities: KindCapability(isTopic)}
	return engine.AttachOptions{Role: engine.RoleReceiver, Source: source, Target: &wire.Target{}}
}

// These message annotations name a kind. Artemis gives such a message only to the queues of that kind, and
// discards it if its address has none. So on a link with a target, a message must lose them.
const (
	jmsDestKey     = "x-opt-jms-dest"
	RoutingTypeKey = "x-opt-routing-type"
)

// IsKindKey reports whether a message annotation names a kind.
func IsKindKey(key string) bool { return key == jmsDestKey || key == RoutingTypeKey }

// NamesKind reports whether a section of message annotations, which may be empty, names a kind.
func NamesKind(annotations []byte) bool {
	var entries wire.Entries
	for entries.Reset(annotations); entries.Next(); {
		if IsKindKey(string(entries.Key())) {
			return true
		}
	}
	return false
}
