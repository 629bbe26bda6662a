package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// Some hops accept messages from only one adapter, and reject all others. The table cannot tell who
// sent a message to a plain name. The planner therefore skips such a hop if another route can
// deliver the message, so that the rejection does not fail the whole message.

// isClosed reports whether a route's hop rejects everything that the plan's sender sends.
func (b *planner) isClosed(m *routetable.Match) bool {
	if m.Hop == nil {
		return false
	}
	only := routetable.OnlyFrom(m.Hop.Scheme)
	return only != "" && only != b.from.inlet.inside
}

// rejectsWhileOthersAccept reports whether a route's hop rejects this sender, while another
// required route of the same lookup does not.
func (b *planner) rejectsWhileOthersAccept(m *routetable.Match, groups []routetable.Group) bool {
	carries := func(o routetable.Match) bool { return o.Hop != nil && !o.Route.Optional && !b.isClosed(&o) }
	return b.isClosed(m) && slices.ContainsFunc(groups, func(g routetable.Group) bool { return slices.ContainsFunc(g.Matches, carries) })
}

// A scheme of names, such as "event:", may have its own outlet. Events do, because they have a
// single order across all senders. The node passes messages for such a scheme to that outlet
// without a lookup, and the adapter consults the table itself. The adapter sends the copies for
// other outlets through an inlet that has InletOptions.Inside set.

// schemeOutlet returns the outlet of the name's scheme. It returns nil if there is none, or if the message
// comes from that outlet's own inlet.
func (n *Node) schemeOutlet(name string, inside string) (Outlet, *routetable.Hop) {
	scheme, ok := address.ReservedScheme(name)
	if !ok || scheme == inside {
		return nil, nil
	}
	s := n.schemes[scheme]
	if s == nil {
		return nil, nil
	}
	hop, err := routetable.ParseHop(name)
	if err != nil || !hop.IsName() {
		return nil, nil
	}
	return comparableOutlet(s.Outlet(hop, nil, name), hop, nil), hop
}

// planForSchemeOutlet reports whether the address's scheme has its own outlet, and if so fills in the plan.
func (ps *planSet) planForSchemeOutlet(x *inquiry, p *plan, l *inboundLink, to string, hasTo bool) bool {
	name := to
	outlet, hop := ps.node.schemeOutlet(to, l.inlet.inside)
	if outlet != nil && l.hasTarget && l.target != to {
		p.deps.add(to)
		p.deps.add(l.target)
		if l.targetOutranks(x, to) {
			outlet = nil
			hasTo = false
		}
	}
	if outlet == nil && !hasTo && l.hasTarget {
		name = l.target
		outlet, hop = ps.node.schemeOutlet(name, l.inlet.inside)
	}
	if outlet == nil {
		return false
	}
	p.address = name
	p.result = planRouted
	p.hops.foreign = true
	p.setOnlyHop(outlet, hop, ps.node.options.DeliveryTimeout)
	return true
}

// targetOutranks reports whether a message is routed by its link's target although the scheme of
// its "to" address has its own outlet. As with any other address, the target is used if it has a
// route and "to" has none.
func (l *inboundLink) targetOutranks(x *inquiry, to string) bool {
	hasRoute := func(name string) bool {
		_, _, ok := x.snapshot.Route(nil, routetable.Envelope{Target: name, HasTarget: true})
		return ok || x.askFirst(l, name, true).Selective != 0
	}
	outlet, _ := l.conn.node.schemeOutlet(l.target, l.inlet.inside)
	return !hasRoute(to) && (outlet != nil || hasRoute(l.target))
}
