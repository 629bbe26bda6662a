package dataplane

import "github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"

// A message that goes from one client of an adapter to others of the same adapter need never become
// an AMQP message. For example, a Rembus client publishes 100 messages with QoS 0 to a topic that
// has two Rembus subscribers. The adapter hands its own frames to those two, and the node only finds
// them and counts.

// SendStraight does what Send and Flush would do for n pre-settled messages to one address, without
// encoding them as AMQP messages. It applies only if no trace is running, and if the table copies
// every message, whatever its content, to hops of the adapter's own scheme and to no others.
// Otherwise it does nothing and returns false.
//
// It calls give for each hop, without holding a lock. give returns the same results as
// [Outlet.Deliver], and the messages that it accepts count as delivered. Counters advance as with
// Send. The cost is one lookup for all n messages, and no allocation in steady state.
func (in *Inlet) SendStraight(address []byte, n int, give func(Outlet) (taken int, err error)) bool {
	c := in.conn
	l := in.link
	// The plan is only read from the cache here. An earlier call of Send must have created it.
	p := c.node.plans.shared.get(c.node, c.node.table.Snapshot(), l.inlet.own, address)
	if p == nil || !p.straight || c.node.traces.Any() {
		return false
	}
	if p.allowed.Load() != c.account && !c.account.Send.Allow(p.address) {
		return false
	}
	in.given = in.given[:0]
	accepted := n
	for _, t := range p.targets {
		taken, err := give(t.outlet)
		if !t.optional {
			accepted = min(accepted, taken)
		}
		in.given = append(in.given, directResult{t.route, taken, err})
		if err == ErrBusy {
			c.node.stats.count.dropped[cause.DropBusy].Add(uint64(n - taken))
		} else if err != nil {
			c.node.stats.count.dropped[cause.DropGone].Add(uint64(n - taken))
		}
	}
	in.countStraight(p, n, accepted)
	return true
}

// countStraight counts n messages, and the results of their copies in in.given.
func (in *Inlet) countStraight(p *plan, n, accepted int) {
	c := in.conn
	c.lock()
	defer c.release()
	in.link.countMessages(n)
	for _, r := range p.lookup.routes {
		c.tally(r).matched += uint32(n)
	}
	for _, g := range in.given {
		t := c.tally(g.route)
		c.counters.pending.copies[linkInlet] += uint32(g.taken)
		t.copied += uint32(n)
		t.delivered += uint32(g.taken)
		t.preSettled += uint32(g.taken)
		t.dropped += uint32(n - g.taken)
		if g.taken < n {
			why := causeOfRefusal(g.err)
			state := why.Rule().State
			c.countRouteFailure(g.route, why, state, isRefusal(why, state, false), uint64(n-g.taken))
		}
	}
	c.counters.pending.outcomes[acceptedIndex] += uint32(accepted)
}

// directResult records how many copies a route's hop accepted in SendStraight.
type directResult struct {
	route *routeCount
	taken int
	err   error
}

// isStraight reports whether every route of the plan gets every message and leads to one scheme.
func (p *plan) isStraight(scheme string) bool {
	for g, t := range p.targets {
		if !g.rule.All() || t.hop.Scheme != scheme {
			return false
		}
	}
	discards := p.isDiscarded() || len(p.lookup.nulls) > 0
	hasProblem := p.problem.text != "" || p.unreachable != 0
	return p.isFound() && !discards && !hasProblem
}
