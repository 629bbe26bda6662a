package linkroute

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// RabbitMQ's clients declare bindings by a management link, which stays at the home. A binding that is
// made there gets nothing from an exchange whose senders are led to another broker.

// managedHome is a home, and a broker at which a client of that home has a management link.
type managedHome struct{ home, hop string }

func (l *link) addManagedHome(homes map[managedHome]bool) {
	if l.address == "/management" && l.far != nil && l.far.destination.isHome {
		homes[managedHome{l.c.home.name, l.far.destination.broker.Name}] = true
	}
}

// awayExchanges is the exchanges that are led away from a managed home.
type awayExchanges struct {
	count    int
	problems []admin.Problem
}

// findAwayExchanges makes one problem of the exchanges that have the same two brokers.
func findAwayExchanges(table *routetable.Snapshot, homes map[managedHome]bool) (found awayExchanges) {
	if len(homes) == 0 {
		return found
	}
	type brokers struct{ home, away string }
	links := pick.LinksOf(table)
	names := map[brokers][]string{}
	isAway := map[string]bool{}
	for r := range table.Routes() {
		if r.Mode == routetable.ModeMessage || survey.KindOfName(r.Pattern) != survey.Exchange {
			continue
		}
		for h := range homes {
			if away := hopAwayFrom(links, h, r.Pattern); away != "" {
				name := clip(survey.WithoutRoutingKey(r.Pattern))
				at := brokers{h.hop, away}
				names[at] = append(names[at], name)
				isAway[name] = true
			}
		}
	}
	found.count = len(isAway)
	byHops := func(a, b brokers) int { return cmp.Or(cmp.Compare(a.home, b.home), cmp.Compare(a.away, b.away)) }
	for _, at := range slices.SortedFunc(maps.Keys(names), byHops) {
		found.problems = append(found.problems, admin.Problem{
			Severity: admin.SeverityWarning, Type: "exchange", Name: admin.ListSome(names[at]), State: "split",
			Reason: fmt.Sprintf("new bindings go to the wrong broker: senders are led to %[2]s, but clients declare their bindings at %[1]s, "+
				"their home; to move those clients too: routectl retire %[1]s %[2]s", at.home, at.away),
		})
	}
	return found
}

// hopAwayFrom returns where the senders of an address are led. It returns "" if that may be a broker
// of the home, or if the home has left the management link's broker.
func hopAwayFrom(links pick.Links, h managedHome, address string) string {
	atHome := hopsOf(links.LeadHome(h.home, ""))
	led := hopsOf(links.Lead(pick.Link{Address: address, Name: address, Home: h.home, IsSender: true}))
	isAtHome := func(hop string) bool { return slices.Contains(atHome, hop) }
	if len(led) == 0 || !isAtHome(h.hop) || slices.ContainsFunc(led, isAtHome) {
		return ""
	}
	return led[0]
}

func hopsOf(lead pick.Lead) (hops []string) {
	for _, p := range lead.Places {
		hops = append(hops, survey.HopName(p.Hop))
	}
	return hops
}
