package dataplane

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Some links ask for features that only a broker has. Such a link is refused if treating it as an
// ordinary link would do harm.

// checkNotBrowser returns an error for a queue browser. The node stores no messages, so the link
// would take new messages away from the consumers, or empty a source's queue.
func (n *Node) checkNotBrowser(src *wire.Source, isTap bool) *engine.LinkError {
	isQueue := slices.Contains(src.Capabilities, capQueue) || n.dynamic.isOnTemporary(src, capTemporaryQueue)
	if isTap || !isQueue || src.DistributionMode != modeCopy {
		return nil
	}
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: "a queue browser (a queue with the distribution mode copy) is not supported: " +
		"the router stores no messages, so it would consume them. Browse the queue at its broker, directly or by a link route (--mode link), " +
		"or watch new messages with the capability " + string(capTap)}
}

// checkNotDurable returns an error for a subscription that is to outlast its link, since the node
// would collect nothing for it. A competing consumer misses nothing while it is away. A durable source
// that expires, such as a shovel's, does not ask for that.
func (r *receiver) checkNotDurable(src *wire.Source) *engine.LinkError {
	if src.Durable == 0 || src.ExpiryPolicy != wire.ExpireNever || src.Dynamic || r.pick != routetable.PickAll {
		return nil
	}
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: "a durable subscription is not supported: " +
		"the router stores no messages, so it would miss what is published while it is detached. " +
		"Subscribe without durability, or at a broker by a link route (--mode link). " +
		"If it means a durable queue, let it compete: by the router's key addresses, or the listener's shared"}
}

// RabbitMQ's clients declare queues over a pair of links to this address, which have this property.
const (
	rabbitManagementAddress = "/management"
	pairedProperty          = "paired"
)

// checkNotRabbitManagement returns an error for either link of RabbitMQ's management pair. A
// request's "to" names its queue, so the request would be routed into that queue as a message.
func checkNotRabbitManagement(l *engine.Link, address string) *engine.LinkError {
	if address != rabbitManagementAddress {
		return nil
	}
	if paired, ok := l.Remote().Properties.Get(pairedProperty); !ok || paired == any(false) {
		return nil
	}
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: "RabbitMQ's management link is not supported: this is a router, and has no queues. " +
		"Declare queues, exchanges and bindings over a connection to the broker itself, or at a listener whose home is a link route to it"}
}

// capWaypoint asks Qpid Dispatch to route an address through the peer's queue. The capability may
// have a suffix, as in qd.waypoint.1.
const capWaypoint = "qd.waypoint"

// isWaypoint reports whether a link or one of its termini has that capability.
func isWaypoint(a *wire.Attach) bool {
	capabilities := slices.Concat(a.DesiredCapabilities, a.OfferedCapabilities)
	if a.Source != nil {
		capabilities = append(capabilities, a.Source.Capabilities...)
	}
	if a.Target != nil {
		capabilities = append(capabilities, a.Target.Capabilities...)
	}
	return slices.ContainsFunc(capabilities, func(c wire.Symbol) bool {
		return c == capWaypoint || strings.HasPrefix(string(c), capWaypoint+".")
	})
}

// refuseWaypoint returns the error for a waypoint link.
func refuseWaypoint() *engine.LinkError {
	return &engine.LinkError{Condition: wire.CondNotImplemented, Text: "the capability " + capWaypoint + " is not supported: " +
		"messages would circle between the router and the broker. Give the address a route to the broker's queue, and read that queue with a source"}
}

// cbsAddress is where Azure's clients present their tokens.
const cbsAddress = "$cbs"

// refuseOwnName returns the error for a receiver on a name that begins with "$".
func refuseOwnName(address string) *engine.LinkError {
	text := "names that begin with $ are reserved"
	if address == cbsAddress {
		text += ", and the router does not handle $cbs tokens: to pass $cbs to a broker, connect to a listener whose home is a link route (--mode link) to that broker"
	}
	return &engine.LinkError{Condition: wire.CondNotAllowed, Text: text}
}
