package web

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/web/namepath"
	"github.com/fingerpost/fingerpost/routetable"
)

// A picture has room for only some of a router's links, and takes the busiest. A worker that has just
// attached is not among those, so the page of its name asks each member to put that name's links first.

// focus is what the page of a name or a pattern is about. The zero value prefers no link.
type focus struct {
	Name, Pattern string
	Addresses     map[string]bool // the name, and the names and patterns that its messages pass
}

// focusOn follows a name and the routes of a pattern to their ends. Either may be empty.
func (t *Topology) focusOn(name, pattern string) focus {
	table := t.Table.Snapshot()
	asked, _ := table.RowsOf(pattern, maxShownRoutes)
	steps, _ := namepath.Follow(table, admin.RouteObserverOf(t.Core).Observe(table).Roles(), namepath.Query{Routes: asked, Focus: name})
	f := focus{Name: name, Pattern: pattern, Addresses: map[string]bool{name: true, pattern: true}}
	f.Addresses[""] = true // An anonymous sender may use the name.
	for _, step := range steps {
		f.Addresses[step.Route.Pattern] = true
		f.Addresses[nameBehind(step.Route.Address)] = true
		f.Addresses[nameBehind(step.Result)] = true
	}
	return f
}

// nameBehind returns the name that a route's address leads to, or "".
func nameBehind(address string) string {
	if hop, err := routetable.ParseHop(address); err == nil && hop.IsName() {
		return hop.LookupName()
	}
	return ""
}

// covers reports whether an address is on the name's way, leads straight to the name, or takes a route of
// the pattern.
func (f focus) covers(table *routetable.Snapshot, address string) bool {
	if f.Addresses == nil || f.Addresses[address] {
		return f.Addresses[address]
	}
	for _, g := range table.LookupUncached(nil, address, nil) {
		for _, m := range g.Matches {
			if m.Route.Pattern == f.Pattern || (m.Hop != nil && m.Hop.IsName() && m.Hop.LookupName() == f.Name) {
				return true
			}
		}
	}
	return false
}

// linksFirst returns the links with the covered ones first. The senders and the receivers of each address on
// the name's way take turns, so that a thousand senders do not displace the only worker.
func (f focus) linksFirst(table *routetable.Snapshot, links []dataplane.Link) []dataplane.Link {
	type group struct{ class, address string }
	taken := map[group]int{}
	isCovered := map[string]bool{}
	var rounds [][]dataplane.Link
	var others []dataplane.Link
	for _, l := range links {
		if _, isKnown := isCovered[l.Address]; !isKnown {
			isCovered[l.Address] = f.covers(table, l.Address)
		}
		if !isCovered[l.Address] {
			others = append(others, l)
			continue
		}
		g := group{class: l.Class}
		if f.Addresses[l.Address] {
			g.address = l.Address
		}
		round := taken[g]
		taken[g]++
		if round == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[round] = append(rounds[round], l)
	}
	return append(slices.Concat(rounds...), others...)
}
