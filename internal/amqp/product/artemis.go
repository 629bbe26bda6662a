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

// The kinds of an address, as the capabilities that ask for them.
const (
	Queue = "queue"
	Topic = "topic"
)

// KindBrowser returns the options of a link by which Artemis creates a new address as a queue or a topic. It
// changes no other address, and takes no message. At an address of both kinds it may leave a subscription,
// which its selector keeps empty. The user needs no right for it, but Artemis may log the refusal.
func KindBrowser(address string, isTopic bool) engine.AttachOptions {
	source := &wire.Source{
		Address: address, HasAddress: true, DistributionMode: "copy", Capabilities: []wire.Symbol{Queue},
		Filter: wire.Map{{Key: wire.Symbol("jms-selector"), Value: wire.Described{Descriptor: wire.CodeSelectorFilter, Value: "FALSE"}}},
	}
	if isTopic {
		source.Capabilities[0] = Topic
	}
	return engine.AttachOptions{Role: engine.RoleReceiver, Source: source, Target: &wire.Target{}}
}

// KindOfTarget returns the kind that a target's capabilities name, or "".
func KindOfTarget(t *wire.Target) string {
	for _, capability := range t.Capabilities {
		switch capability {
		case Queue, "temporary-queue":
			return Queue
		case Topic, "temporary-topic":
			return Topic
		}
	}
	return ""
}

// These message annotations name a kind. Artemis gives such a message only to the queues of that kind, and
// discards it if its address has none. So on a link with a target, a message must lose them.
const (
	jmsDestKey     = "x-opt-jms-dest"
	RoutingTypeKey = "x-opt-routing-type"
)

// IsKindKey reports whether a message annotation names a kind.
func IsKindKey(key string) bool { return key == jmsDestKey || key == RoutingTypeKey }

// KindOfMessage returns the kind that a section of message annotations names, or "". The routing type
// of a topic is 0, and its JMS destination is 1, or 3 if it is temporary.
func KindOfMessage(annotations []byte) (kind string) {
	var entries wire.Entries
	for entries.Reset(annotations); entries.Next(); {
		switch key, value := entries.Key(), entries.Value(); {
		case len(value) < 2:
		case string(key) == RoutingTypeKey:
			return [...]string{Topic, Queue}[value[len(value)-1]%2]
		case string(key) == jmsDestKey:
			kind = [...]string{Queue, Topic}[value[len(value)-1]%2]
		}
	}
	return kind
}
