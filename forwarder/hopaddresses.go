package forwarder

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/forwarder/internal/health"
	"github.com/fingerpost/fingerpost/forwarder/internal/quarantine"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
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

// illNode is the state by which a spread hop leaves a node that answers but settles nothing, as one
// does that is parted from its cluster. An alarm of the whole cluster looks the same, and each change
// of node may double the unsettled copies. So a hop leaves only once until an outcome comes.
//
// The peer's lock guards it.
type illNode struct {
	hasLeft     bool // cleared by an outcome
	isSearching bool // a goroutine runs peer.leaveIllNode
	searchedAt  int64
}

// searchNodeEvery is the pause between two searches for another node, which brokers log.
const searchNodeEvery = 5 * time.Second

// checkIllNode starts the search for another node if that is due. The caller holds the lock.
func (p *peer) checkIllNode(at int64) {
	x := &p.illNode
	isDue := !x.hasLeft && !x.isSearching && at-x.searchedAt >= int64(searchNodeEvery)
	if !isDue || p.conn == nil {
		return
	}
	if hop := p.settings(); hop.Spread && hop.IdleTimeout == 0 && p.settlesNothing(at) {
		c := p.conn
		x.searchedAt = at
		x.isSearching = p.node.start(func() { p.leaveIllNode(c) })
	}
}

// settlesNothing reports whether the hop has had work for the delivery timeout, and has given no
// outcome. The caller holds the lock.
func (p *peer) settlesNothing(at int64) bool {
	since := at - int64(p.node.options.DeliveryTimeout)
	takesNothing := p.intake.blockedAt != 0 && p.intake.blockedAt-int64(health.BlockedAfter) <= since
	_, isFailing := p.describeUnanswered(at)
	return isFailing || (takesNothing && p.answeredAt <= since)
}

// leaveIllNode ends a connection if another address of the hop answers.
func (p *peer) leaveIllNode(c *conn) {
	own := c.dialledBy.Address
	others, _ := p.node.hops.dialOptions(&p.endpoint) // After an error there is none to try.
	others = slices.DeleteFunc(others, func(o amqp.DialOptions) bool { return o.Address == own })
	next := c.transport.FindReplacement(p.node.ctx, others)

	p.mu.Lock()
	leaves := next >= 0 && p.conn == c && p.settlesNothing(now())
	p.illNode.hasLeft = leaves
	p.illNode.isSearching = false
	p.mu.Unlock()
	if !leaves {
		return
	}
	reason := &engine.ConnectionError{
		Condition: wire.CondConnectionForced,
		Silent:    true, // No message is to blame.
		Text:      fmt.Sprintf("%s has settled nothing for %v, and another address answers", own, p.node.options.DeliveryTimeout),
	}
	hop := endpointText(&p.endpoint)
	p.node.hops.addresses.Note(hop, own, reason)
	p.node.hops.addresses.Note(hop, others[next].Address, nil)
	c.transport.Abort(reason)
}
