package dataplane

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Choose predicts the fate of the next message of an explanation, and marks the routes that it would
// take and that are up. Choose does not advance any rotation.
func (n *Node) Choose(x *routetable.Explanation) pick.Prediction {
	table, _, property := x.Lookup()
	v := n.observer.newView(table)
	f := v.predict(supposedMessage{name: cmp.Or(x.Routed, x.Address), property: property, echoes: x.Echoes, passage: x.Passage})
	f.explainPassage(x)
	for i, role := range v.roles.OfExplanation(x) {
		m := &x.Matches[i]
		m.Chosen = new(m.Used && f.taken[m.Route.ID] && role.Kind != pick.RoleDown)
		if m.Depth > 0 && f.Fate != pick.Passed { // These hops get their copies even if another one waits.
			x.Next = f.Hops
		}
	}
	n.hops.explainDrains(x)
	n.sites.explain(x)
	if isStrict := !n.lenientFanOut.Load(); len(f.missing) > 0 && (isStrict || len(n.Sources()) > 0) {
		explainWait(x, f.missing[0], isStrict)
	}
	return f.Prediction
}

// explainPassage says what the next routers need to know of the message.
func (f *forecast) explainPassage(x *routetable.Explanation) {
	p := f.plan
	x.Passage.ByFallback = p.isFallback
	x.Passage.LeadsBack = f.leadsBack
	isDeclined := p.hasOwnSelectors && !x.Passage.IsFromRouter
	wasExcused := x.Passage.IsExcused && p.problem.echo == ""
	for _, t := range p.targets {
		if t.isDefaultHop && p.excuses(t, isDeclined, wasExcused) {
			x.Passage.Excuses = append(x.Passage.Excuses, viewOfTarget(t).text)
		}
	}
}

// explainWait warns at the route for which a fan-out holds the message.
func explainWait(x *routetable.Explanation, awaited missingRoute, isStrict bool) {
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

// Unread reports whether an address has no reader: it is a receiver, component, peer or client that
// is not connected, or a name without a route. It returns false for a dialled address, whose state
// [Node.Hops] reports.
func (n *Node) Unread(address string) bool {
	hop, err := routetable.ParseHop(address)
	if err != nil || strings.Contains(address, "$") || hop.IsDialled() {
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
	v := routeView{observer: &n.observer, drains: n.hops.drains()}
	return v.readHop(hop, "").downReason != ""
}
