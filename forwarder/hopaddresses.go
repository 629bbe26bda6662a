package forwarder

import (
	"sync"

	"github.com/fingerpost/fingerpost/forwarder/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

func (hs *hopSet) failoverHop(endpoint *routetable.Hop) failover.Hop {
	return failover.Hop{
		Name: endpointText(endpoint), Spreads: func() bool { return hs.settingsOf(endpoint).Spread },
		Addresses: func() ([]amqp.DialOptions, error) { return hs.dialOptions(endpoint) },
	}
}

// followAddresses keeps a hop that is not being dialled down for as long as its addresses are. No
// copy then has to wait for a dial that fails again. The caller holds the lock.
func (p *peer) followAddresses() {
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

// routedHops finds out which hops the table names. It remembers a route for each, which saves a walk
// over the whole table for as long as that route stays.
type routedHops struct {
	table *routetable.Table

	mu      sync.Mutex // guards routeOf; a leaf
	routeOf map[string]uint64
}

// among reports for each of the hops whether a route of the table names it.
func (x *routedHops) among(hops []string) (isRouted map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	table := x.table.Snapshot()
	routeOf := map[string]uint64{}
	isRouted = map[string]bool{}
	for _, hop := range hops {
		r := table.Row(x.routeOf[hop])
		isRouted[hop] = namesHop(r, hop)
		if isRouted[hop] {
			routeOf[hop] = r.ID
		}
	}
	seen := map[string]bool{}
	for r := range table.Routes() {
		if len(routeOf) == len(isRouted) {
			break
		}
		host := survey.WithoutPath(r.Address)
		if !seen[host] {
			seen[host] = true
			hop := HopName(host)
			if _, isAsked := isRouted[hop]; isAsked {
				isRouted[hop] = true
				routeOf[hop] = r.ID
			}
		}
	}
	for hop, id := range x.routeOf { // Other callers ask about other hops.
		if _, isAsked := isRouted[hop]; !isAsked && namesHop(table.Row(id), hop) {
			routeOf[hop] = id
		}
	}
	x.routeOf = routeOf
	return isRouted
}

func namesHop(r *routetable.Route, hop string) bool {
	return r != nil && HopName(survey.WithoutPath(r.Address)) == hop
}

func addressEntities(addresses []failover.Address) []any {
	list := []any{}
	for _, a := range addresses {
		list = append(list, map[string]any{
			"address": a.Address, "state": string(a.State), "reason": a.Reason, "connections": uint64(a.Connections), "expected": a.IsExpected,
		})
	}
	return list
}
