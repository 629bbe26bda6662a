package linkroute

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// RabbitMQ's clients declare bindings over a management link, which stays at the home. A binding
// that is declared there receives nothing if the exchange's senders are routed to another broker.

// managedHome pairs a home with a broker at which a client of that home has a management link.
type managedHome struct{ home, hop string }

func (l *link) addManagedHome(homes map[managedHome]bool) {
	if l.address == "/management" && l.far != nil && l.far.destination.isHome {
		homes[managedHome{l.client.home.name, l.far.destination.broker.Name}] = true
	}
}

// awayExchanges describes the exchanges whose senders are routed away from a managedHome.
type awayExchanges struct {
	count    int
	problems []problem.Problem
}

// findAwayExchanges finds the exchanges whose senders are routed away from one of homes. It reports
// one problem for each pair of brokers.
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
		found.problems = append(found.problems, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeExchange, State: "split",
			Reason: fmt.Sprintf("new bindings go to the wrong broker; senders are led to %s, but clients declare them at %s", at.away, at.home),
			Advice: "to move those clients too: routectl retire " + shellword.Join(at.home, at.away),
		}.NamedAfter(names[at]))
	}
	return found
}

// hopAwayFrom returns the hop to which the senders of an address are routed. It returns "" if they
// may be routed to one of the home's brokers, or if the management link's broker no longer belongs
// to the home.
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
