package dataplane

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// The distribution modes of a source (AMQP 1.0 part 3, 3.5.7).
const (
	modeMove = "move" // receivers compete
	modeCopy = "copy" // each receiver gets a copy
)

// queuePrefix is how the clients of ActiveMQ Classic and Solace say that an address is a queue.
const queuePrefix = "queue://"

// AddressRule says whether the receivers of some addresses compete or each get a copy, unless they
// choose for themselves. [NewAddressRule] returns one.
type AddressRule struct {
	addresses *access.Grants // matches one pattern as the table would
	mode      wire.Symbol
}

// NewAddressRule returns the rule for the addresses that match a route pattern. With share, their
// receivers compete. Otherwise each gets a copy. It returns an error if the pattern is invalid.
func NewAddressRule(pattern string, share bool) (AddressRule, error) {
	if err := routetable.ValidatePattern(pattern); err != nil {
		return AddressRule{}, err
	}
	addresses, err := access.NewGrants([]string{pattern})
	if share {
		return AddressRule{addresses, modeMove}, err
	}
	return AddressRule{addresses, modeCopy}, err
}

// SetAddressRules replaces the rules for receivers that attach from now on. The first rule that
// matches an address applies, and overrides ListenOptions.Shared.
func (n *Node) SetAddressRules(rules []AddressRule) {
	rules = slices.Clone(rules)
	n.addressRules.Store(&rules)
}

// defaultMode returns the distribution mode that the address or the listener gives a receiver. It
// is empty if neither does, or if the receiver has chosen. Receivers of a temporary queue always
// compete.
func (c *conn) defaultMode(src *wire.Source) wire.Symbol {
	switch {
	case c.node.dynamic.isOnTemporary(src, capTemporaryQueue):
		return modeMove
	case src.DistributionMode != "" || slices.Contains(src.Capabilities, capQueue) || slices.Contains(src.Capabilities, capTopic):
		return ""
	case c.node.dynamic.isOnTemporary(src, capTemporaryTopic):
		return modeCopy
	}
	if rules := c.node.addressRules.Load(); rules != nil {
		for _, rule := range *rules {
			if rule.addresses != nil && rule.addresses.Cover(src.Address) {
				return rule.mode
			}
		}
	}
	if strings.HasPrefix(src.Address, queuePrefix) {
		return modeMove
	}
	if _, reserved := address.ReservedScheme(src.Address); c.client.shared && !reserved { // Schemes have their own rules.
		return modeMove
	}
	return ""
}

// isOnTemporary reports whether a source is a temporary queue or topic, according to its receiver
// or to the sender that created it.
func (x *dynamicAddresses) isOnTemporary(src *wire.Source, capability wire.Symbol) bool {
	return slices.Contains(src.Capabilities, capability) || x.isTemporary(src.Address, capability)
}
