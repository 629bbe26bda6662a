package forwarder

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// A sender with a dynamic target (AMQP 1.0 part 3, 3.5.4) gets a reply address: nobody can guess it,
// no wildcard route catches it, and no allow list needs to name it. Unlike the address of a dynamic
// source it has no receiver yet, so while the sender is attached, whoever learns it may attach one.

// addDynamicTarget records the target of a link that asked for a dynamic one.
func (n *Node) addDynamicTarget(l *inboundLink) {
	l.isDynamic = true
	n.dynamicTargets.Store(l.target, struct{}{})
}

// removeDynamicTarget undoes addDynamicTarget, if that was called.
func (n *Node) removeDynamicTarget(l *inboundLink) {
	if l.isDynamic {
		n.dynamicTargets.Delete(l.target)
	}
}

// isDynamicTarget reports whether an address is the dynamic target of a link that is attached.
func (n *Node) isDynamicTarget(address string) bool {
	if !strings.HasPrefix(address, replyPrefix) {
		return false
	}
	_, ok := n.dynamicTargets.Load(address)
	return ok
}

// deleteOnClose returns the properties of a dynamic node that ends with its link.
func deleteOnClose() wire.Map {
	return wire.Map{{Key: wire.Symbol("lifetime-policy"), Value: wire.Described{Descriptor: uint64(wire.CodeDeleteOnClose), Value: wire.List{}}}}
}
