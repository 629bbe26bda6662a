package dataplane

import (
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/quarantine"
	"github.com/fingerpost/fingerpost/routetable"
)

// A hop may have several addresses. Package failover remembers, for the whole node, which of them
// answer and how many connections each has. This file connects a peer to that record.
//
// A dial prefers the address that is in use. So after a failover, an idle route or source returns to
// the first address only if the node has no other connection to the failover address.

// failoverHop describes a hop to package failover.
func (hs *hopSet) failoverHop(endpoint *routetable.Hop) failover.Hop {
	return failover.Hop{
		Name: endpointText(endpoint), Spreads: func() bool { return hs.settingsOf(endpoint).Spread },
		Addresses: func() ([]amqp.DialOptions, error) { return hs.dialOptions(endpoint) },
	}
}

// followAddresses keeps a hop that is not being dialled down for as long as its addresses are. No
// copy then has to wait for a dial that fails again. The caller holds the lock.
func (p *peer) followAddresses() {
	if p.node.draining.Load() { // See markUndialledDown.
		return
	}
	err := p.node.hops.addresses.Failure(endpointText(&p.endpoint))
	wasDown := p.down.Swap(err != nil)
	if wasDown != (err != nil) {
		p.failure = quarantine.RefusalOf(err)
	}
}

// isUnreachable reports whether the hop is down because its dials have failed.
func (p *peer) isUnreachable() bool {
	return p.down.Load() && p.node.hops.addresses.Failure(endpointText(&p.endpoint)) != nil
}

// countAtAddress adds a dialled connection to its address, or removes it.
func (c *conn) countAtAddress(connections int) {
	if c.dialledBy != nil {
		c.node.hops.addresses.Count(endpointText(&c.dialled.endpoint), c.dialledBy.Address, connections)
	}
}
