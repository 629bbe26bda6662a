package dataplane

import (
	"slices"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A link with a dynamic source or target (AMQP 1.0 part 3, 3.5.3 and 3.5.4) gets a reply address, which
// lasts as long as that link. Such an address cannot be guessed, matches no wildcard route, and needs no
// entry in an allow list. A dynamic target has no receiver yet, so any client that learns its address may
// attach one.

// dynamicAddress is the reply address of one link.
type dynamicAddress struct {
	// These never change.
	isTarget     bool
	capabilities []wire.Symbol // of a target

	unread unreadReplies
}

// dynamicAddresses has the reply addresses of the attached links.
type dynamicAddresses struct {
	mu        sync.RWMutex // a leaf lock
	byAddress map[string]*dynamicAddress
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

func (x *dynamicAddresses) add(address string, a *dynamicAddress) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byAddress == nil {
		x.byAddress = map[string]*dynamicAddress{}
	}
	x.byAddress[address] = a
}

func (x *dynamicAddresses) remove(address string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.byAddress, address)
}

// find returns nil unless the address is that of a link that is attached.
func (x *dynamicAddresses) find(address string) *dynamicAddress {
	if !strings.HasPrefix(address, replyPrefix) {
		return nil
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.byAddress[address]
}

// isTarget reports whether an address is the dynamic target of a link that is attached.
func (x *dynamicAddresses) isTarget(address string) bool {
	a := x.find(address)
	return a != nil && a.isTarget
}

// isTemporary reports whether an address is a dynamic target with a capability.
func (x *dynamicAddresses) isTemporary(address string, capability wire.Symbol) bool {
	a := x.find(address)
	return a != nil && slices.Contains(a.capabilities, capability)
}
