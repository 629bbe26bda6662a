package guard

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A retirement keeps the route of a move if the home cannot take its place. The address then has one
// broker, and does not follow when the home gains a standby:
//
//	MAIN   --> amqp://new          ; mode=link ; pick=first
//	MAIN   --> amqp://standby      ; mode=link ; pick=first
//	orders --> amqp://new/orders   ; mode=link ; note="moved from amqp://old"

// HasStandby reports whether a home is a failover group.
func HasStandby(table *routetable.Snapshot, home string) bool {
	return len(failoverPlaces(table, home)) > 0
}

// failoverPlaces returns the brokers of a home, or nil if it is no failover group.
func failoverPlaces(table *routetable.Snapshot, home string) []pick.Place {
	lead := pick.Links{Snapshot: table}.LeadHome(home, "")
	if len(lead.Places) < 2 || lead.Group.Pick != routetable.PickFirst {
		return nil
	}
	return lead.Places
}

// MissingStandbys returns a warning for each route of a finished move whose only broker is the first of
// a home's failover group. The homes that have the note of a retirement need not be named.
func MissingStandbys(table *routetable.Snapshot, homes []string) (all []routetable.Warning) {
	g := Of(table)
	if g == nil {
		return nil
	}
	homes = slices.Clone(homes)
	for _, m := range g.marks {
		if m.state == retired {
			homes = append(homes, m.name)
		}
	}
	for _, m := range g.marks {
		if m.state != moved {
			continue
		}
		for _, home := range homes {
			if what := m.describeMissingStandby(table, home); what != "" {
				all = append(all, routetable.Warning{Pattern: m.route.Pattern, Address: m.route.Address, What: what})
				break
			}
		}
	}
	return all
}

// describeMissingStandby says how to give a moved address the standby of a home. It returns "" if the
// address has a standby, or is not at that home's first broker.
func (m mark) describeMissingStandby(table *routetable.Snapshot, home string) string {
	r := m.route
	places := failoverPlaces(table, home)
	own, _ := table.LookupLink(m.sample(), false)
	if places == nil || len(own.Matches) != 1 || own.Matches[0].Route.ID != r.ID ||
		endpointOf(own.Matches[0].Hop.Text) != endpointOf(places[0].Hop.Text) {
		return ""
	}
	address := routetable.MaskUserinfo(r.Address)
	path := strings.TrimPrefix(address, brokerOf(address))
	add := []string{"add", r.Pattern, brokerOf(places[1].Hop.Text) + path, "--mode", "link", "--pick", "first"}
	if r.Capabilities != "" {
		add = append(add, "--capabilities", r.Capabilities)
	}
	if r.Order != 0 {
		add = append(add, fmt.Sprint("--order=", r.Order))
	}
	remedy := Command(add...)
	if r.Pick != routetable.PickFirst {
		remedy = Command("set", r.Pattern, address, "--pick", "first") + " && " + remedy
	}
	return fmt.Sprintf("it has no standby, so its clients do not fail over with the home %s: %s", home, remedy)
}

// WholeText is Warning.String for a result of MissingStandbys. It does not cut the commands short.
func WholeText(w routetable.Warning) string {
	return routetable.Warning{Pattern: w.Pattern, Address: w.Address}.String() + w.What
}
