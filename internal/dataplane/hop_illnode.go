package dataplane

import (
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/health"
)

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
	takesNothing := p.intake.isBlocked() && p.intake.blockedAt-int64(health.BlockedAfter) <= since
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
