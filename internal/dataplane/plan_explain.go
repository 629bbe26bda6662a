package dataplane

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Choose marks the routes of an explanation that the next such message would take. In a group with
// pick all, it marks every route whose hop is up. In any other group it marks the route that the
// group's balance picks, if that route's hop is up. Choose does not advance any rotation.
func (n *Node) Choose(x *routetable.Explanation) {
	table, groups, property := x.Lookup()
	address := cmp.Or(x.Routed, x.Address)
	space, _ := routeaddress.ReservedScheme(address)
	explained := map[uint64]*routetable.Explained{}
	for i := range x.Matches {
		m := &x.Matches[i]
		m.Chosen = new(bool)
		if m.Route != nil {
			explained[m.Route.ID] = m
		}
	}
	r := pick.Resolver{
		Table:    table,
		Property: property,
		Hop: func(m *routetable.Match) pick.Hop {
			if explained[m.Route.ID] == nil { // The route was found under another name.
				name, _ := pattern.LiteralOf(m.Route.Pattern)
				return n.describe(m.Hop, space, name)
			}
			return n.describe(m.Hop, space, address)
		},
		Cursor: func(first *routetable.Route) *pick.Cursor { return n.CounterOf(first).Cursor() },
		DryRun: true,
	}
	n.hops.explainDrains(x)
	ends, first := r.Explain(groups)
	if slices.ContainsFunc(ends, func(c routetable.Candidate) bool { return c.Depth > 0 }) {
		for _, c := range ends {
			if c.End != routetable.EndHop || c.Optional {
				continue
			}
			isReached := c.Hop.Scheme == routetable.NullAddress || slices.Contains(x.Hops, c.Hop.Text)
			if isReached && !slices.Contains(x.Next, c.Hop.Text) {
				x.Next = append(x.Next, c.Hop.Text)
			}
		}
	}
	for _, m := range first {
		status := r.Hop(&m).Status
		*explained[m.Route.ID].Chosen = status == pick.Up || status == pick.Name
	}
	if isStrict := !n.lenientFanOut.Load(); isStrict || len(n.Sources()) > 0 {
		n.plans.explainWait(x, isStrict)
	}
}

// explainWait warns of a missing route for which a fan-out would hold messages. If that includes a
// sender's, or if the table refuses them, it takes back the explanation's choices.
func (ps *planSet) explainWait(x *routetable.Explanation, isStrict bool) {
	table, groups, property := x.Lookup()
	address := cmp.Or(x.Routed, x.Address)
	mayLackReceiver := func(c routetable.Candidate) bool { return c.End != routetable.EndHop || (c.Optional && c.Depth > 0) }
	if !slices.ContainsFunc(table.Resolve(nil, groups, nil, property), mayLackReceiver) {
		return
	}
	if property == nil {
		property = func(string) (string, bool) { return "", false }
	}
	self := ps.node.self
	self.lock()
	p, _ := ps.makePlan(&inquiry{snapshot: table, property: property}, &inboundLink{conn: self, target: address, hasTarget: true}, "", false)
	self.release()
	awaited, isHeld := p.awaitedByAll(p.lookup.missing, p.roots)
	if p.isRefused() || (isHeld && isStrict) {
		x.Next = nil
		for i := range x.Matches {
			*x.Matches[i].Chosen = false
		}
	}
	if !isHeld {
		return
	}
	consequence := "a source's messages wait"
	if isStrict {
		consequence = "messages wait, fail or get a dead letter"
	}
	at := slices.IndexFunc(x.Matches, func(m routetable.Explained) bool { return m.Route != nil && m.Route.ID == awaited.route.id })
	if at < 0 { // The route is behind a further name.
		at = slices.IndexFunc(x.Matches, func(m routetable.Explained) bool { return m.Used && m.Depth > 0 && !m.Optional })
	}
	if at >= 0 {
		x.Matches[at].Warning = fmt.Sprintf("%s until %q has a receiver", consequence, masked(awaited.hop.LookupName()))
	}
}

// describe reports the state of a hop as a plan would find it. The message is routed from inside
// the given name space, and address is the name that led to the hop, if that is known.
func (n *Node) describe(hop *routetable.Hop, space, address string) pick.Hop {
	var outlet Outlet
	switch {
	case hop.Scheme == routetable.NullAddress:
		outlet = discard{n}
	case hop.IsName():
		outlet, _ = n.schemeOutlet(hop.Text, space)
		if outlet == nil {
			return pick.Hop{Status: pick.Name}
		}
	case hop.Scheme == "link":
		if r := n.receiver(hop.Name); r != nil {
			outlet = &r.sendQueue
		} else if in := n.cluster.remoteInterest(hop.Name); in != nil && in.Present() {
			return pick.Hop{Status: pick.Up, Busy: in.roughLoad}
		} else if in != nil {
			return pick.Hop{Status: pick.Down}
		}
	case hop.Scheme == "amqp" || hop.Scheme == "amqps":
		return n.hops.peerFor(hop).describe(hop)
	case n.schemes[hop.Scheme] != nil:
		outlet = comparableOutlet(n.schemes[hop.Scheme].Outlet(hop, nil, address), hop, nil)
	}
	switch {
	case outlet == nil:
		return pick.Hop{Status: pick.Missing}
	case !outlet.Present():
		return pick.Hop{Status: pick.Down, PreferFirst: prefersFirst(outlet)}
	}
	return pick.Hop{Status: pick.Up, Busy: outlet.Busy, PreferFirst: prefersFirst(outlet)}
}

// describe reports the state of a hop at the peer, without opening a link to it.
func (p *peer) describe(hop *routetable.Hop) pick.Hop {
	busy := 0
	h := pick.Hop{Status: pick.Up, Busy: func() int { return busy }}
	for _, q := range p.allQueues() {
		if hop.HasName && (q.anonymous || q.queueKey.target != hop.Name) {
			continue
		}
		busy += q.Busy()
		if hop.HasName && !q.Present() {
			h.Status = pick.Down
		}
	}
	if p.down.Load() || p.node.hops.isDrained(hop.Text) {
		h.Status = pick.Down
	}
	return h
}

// Unread reports whether an address has no reader: it is a receiver, component, peer or client that
// is not connected, or a name without a route. It returns false for a dialled address, whose state
// [Node.Hops] reports.
func (n *Node) Unread(address string) bool {
	hop, err := routetable.ParseHop(address)
	if err != nil || strings.Contains(address, "$") || hop.Scheme == "amqp" || hop.Scheme == "amqps" {
		return false
	}
	if hop.IsName() {
		for _, g := range n.table.Snapshot().Inner(nil, hop, nil) {
			for i := range g.Matches {
				if m := &g.Matches[i]; m.Problem == "" && !m.Route.Optional && m.Hop.Key != hop.Key {
					return false
				}
			}
		}
		return true
	}
	return n.describe(hop, "", "").Status != pick.Up
}
