package dataplane

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// A trace of billing should also show a message to orders, if the table leads orders to route:billing.
// The message's own address does not select it, so the names behind that address are looked up as well.

// nameTrace is a trace that matches a name to which a message's routes may lead. The name is read
// from the table, because a plan may serve many names. A group may pick another route, so the
// message's copies decide whether the trace gets the record.
type nameTrace struct {
	trace *admin.Trace
	name  string
	hops  []string // the hops behind the name, as a record lists them
}

// tracesByName returns the traces that match no address of a message, but a name behind them.
func (d *delivery) tracesByName(addresses []string) []nameTrace {
	x := d.conn.inquire(d.conn.node.table.Snapshot(), &d.Message)
	hasTarget := d.link.hasTarget && slices.Contains(addresses, d.link.target)
	x.groups, _, _ = x.snapshot.Route(x.groups[:0], routetable.Envelope{To: addresses[0], HasTo: true, Target: d.link.target, HasTarget: hasTarget, Property: x.property})
	groups := x.groups
	defer func() { clear(x.groups) }()
	if !x.mayReachTracedName(addresses) {
		return nil
	}
	// The copy keeps the caller's list off the heap.
	own := make([]string, len(addresses))
	copy(own, addresses)
	return d.followTracedNames(x, groups, own)
}

func (d *delivery) followTracedNames(x *inquiry, groups []routetable.Group, addresses []string) (found []nameTrace) {
	x.snapshot.Resolve(nil, groups, func(g *routetable.Group) (names []routetable.Match) {
		for _, m := range g.Matches {
			if m.Hop == nil || !m.Hop.IsName() {
				continue
			}
			if outlet, _ := d.conn.node.schemeOutlet(m.Hop.Text, d.link.inlet.inside); outlet != nil {
				continue // Its adapter makes a record under that name.
			}
			names = append(names, m)
			for _, t := range d.conn.node.traces.SelectByName(m.Hop.LookupName(), addresses) {
				found = append(found, nameTrace{t, m.Hop.LookupName(), x.hopsBehind(*g, m)})
			}
		}
		return names
	}, x.property)
	return found
}

// maxScreenedGroups ends the quick search of mayReachTracedName, which does not notice circles.
const maxScreenedGroups = 32

// mayReachTracedName saves most messages the allocations of Resolve. It appends to x.groups the groups
// that they lead to.
func (x *inquiry) mayReachTracedName(addresses []string) bool {
	for i := 0; i < len(x.groups); i++ {
		for _, m := range x.groups[i].Matches {
			if m.Hop == nil || !m.Hop.IsName() {
				continue
			}
			if len(x.groups) > maxScreenedGroups || x.from.node.traces.SelectByName(m.Hop.LookupName(), addresses) != nil {
				return true
			}
			x.groups = x.snapshot.Inner(x.groups, m.Hop, x.property)
		}
	}
	return false
}

func (x *inquiry) hopsBehind(g routetable.Group, m routetable.Match) (hops []string) {
	g.Matches = []routetable.Match{m}
	for _, end := range x.snapshot.Resolve(nil, []routetable.Group{g}, nil, x.property) {
		if end.End == routetable.EndHop {
			hops = append(hops, peerText(masked(end.Hop.Text)))
		}
	}
	return hops
}

// offer adds a complete record to the trace unless all copies went another way, and reports whether
// it did. A reader who may not see the message's own address gets only what lies behind the name.
func (t nameTrace) offer(m *admin.TracedMessage) bool {
	isElsewhere := func(c admin.TracedCopy) bool { return !slices.Contains(t.hops, c.Hop) }
	copies := slices.DeleteFunc(slices.Clone(m.Copies), isElsewhere)
	if len(copies) == 0 && len(m.Copies) > 0 {
		return false
	}
	if !t.trace.MaySee(m.Address) {
		m = &admin.TracedMessage{
			Time: m.Time, Address: peerText(t.name), PreSettled: m.PreSettled,
			Routes: []admin.TracedRoute{}, Copies: copies, Outcome: m.Outcome, Millis: m.Millis,
		}
	}
	t.trace.Add(m)
	return true
}
