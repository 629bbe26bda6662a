package dataplane

import (
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A sender with a dynamic target (AMQP 1.0 part 3, 3.5.4) gets a reply address. Such an address
// cannot be guessed, matches no wildcard route, and needs no entry in an allow list. Unlike the
// address of a dynamic source it has no receiver yet, so while the sender is attached, any client
// that learns the address may attach a receiver.

// dynamicTargets has the dynamic targets of the attached senders.
type dynamicTargets struct {
	byAddress sync.Map // Its values are the targets' capabilities.
}

// A JMS client makes its temporary destinations as dynamic targets with one of these capabilities.
const (
	capTemporaryQueue = wire.Symbol("temporary-queue")
	capTemporaryTopic = wire.Symbol("temporary-topic")
)

// temporaryCapability returns the capability that makes a terminus a temporary queue or topic, or
// nil.
func temporaryCapability(all []wire.Symbol) []wire.Symbol {
	for _, s := range all {
		if s == capTemporaryQueue || s == capTemporaryTopic {
			return []wire.Symbol{s}
		}
	}
	return nil
}

// add records the target of a link that asked for a dynamic one, with its capabilities.
func (dt *dynamicTargets) add(l *inboundLink, capabilities []wire.Symbol) {
	l.isDynamic = true
	dt.byAddress.Store(l.target, capabilities)
}

// remove undoes add, if that was called.
func (dt *dynamicTargets) remove(l *inboundLink) {
	if l.isDynamic {
		dt.byAddress.Delete(l.target)
	}
}

// has reports whether an address is the dynamic target of a link that is attached.
func (dt *dynamicTargets) has(address string) bool {
	_, ok := dt.find(address)
	return ok
}

// isTemporary reports whether an address is a dynamic target with a capability.
func (dt *dynamicTargets) isTemporary(address string, capability wire.Symbol) bool {
	capabilities, _ := dt.find(address)
	return slices.Contains(capabilities, capability)
}

func (dt *dynamicTargets) find(address string) (capabilities []wire.Symbol, ok bool) {
	if !strings.HasPrefix(address, replyPrefix) {
		return nil, false
	}
	value, ok := dt.byAddress.Load(address)
	capabilities, _ = value.([]wire.Symbol)
	return capabilities, ok
}

// deleteOnClose returns the properties of a dynamic node that ends with its link.
func deleteOnClose() wire.Map {
	return wire.Map{{
		Key:   wire.Symbol("lifetime-policy"),
		Value: wire.Described{Descriptor: uint64(wire.CodeDeleteOnClose), Value: wire.List{}},
	}}
}
