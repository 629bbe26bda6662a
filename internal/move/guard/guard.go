package guard

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// Guard is what a table records of moves and retirements.
type Guard struct {
	table *routetable.Snapshot
	marks []mark // one mark for each pattern, sorted
}

// Of returns the guard of a table, or nil if the table has nothing to guard. It decodes few routes,
// however large the table is.
func Of(table *routetable.Snapshot) *Guard {
	if !table.HasLinkRoutes() && !table.HasStandbyRoutes() {
		return nil
	}
	var marks []mark
	for _, word := range []string{"move", "retir"} { // Each note has one of these.
		routes, _ := table.Search(routetable.Search{Text: word}, 0, math.MaxInt)
		for _, r := range routes {
			if m, ok := readMark(r); ok && !m.isStandbyAgain(table) {
				marks = append(marks, m)
			}
		}
	}
	if len(marks) == 0 {
		return nil
	}
	// For each pattern, prefer an unfinished mark to a finished one, and moved senders to their
	// standby.
	slices.SortStableFunc(marks, func(a, b mark) int {
		return cmp.Or(cmp.Compare(a.route.Pattern, b.route.Pattern), cmp.Compare(a.state, b.state),
			cmp.Compare(rankOfMode[a.route.Mode], rankOfMode[b.route.Mode]))
	})
	return &Guard{table, slices.CompactFunc(marks, func(a, b mark) bool { return a.route.Pattern == b.route.Pattern })}
}

// isStandbyAgain reports whether a home has the broker again that it has retired, as after the way
// back from a standby. Its note then guards nothing.
func (m mark) isStandbyAgain(table *routetable.Snapshot) bool {
	return m.state == retired && slices.Contains(leadOf(table, m, "", false).brokers(), endpointOf(m.from.broker))
}

var rankOfMode = map[routetable.Mode]int{routetable.ModeLinkSenders: 0, routetable.ModeLinkStandby: 1, routetable.ModeLink: 2}

// IsUnderWay reports whether a move or a retirement has routes that it will change again. g may be nil.
func (g *Guard) IsUnderWay() bool {
	return g != nil && slices.ContainsFunc(g.marks, func(m mark) bool { return m.state.isUnderWay() })
}

// finding is a mark that a change undoes.
type finding struct {
	mark
	now, then lead     // both are empty if the address stays where it is
	carriers  []string // the names of the carriers that the change deletes
	returning []string // for a home, the patterns that the change leads to its retired broker
}

// Check returns a *Refusal if after, the table that a change would make, undoes a move or a
// retirement. homes lists the homes of the router's listeners.
func (g *Guard) Check(after *routetable.Snapshot, homes []string) error {
	var found []finding
	deleted := g.deletedCarriers(after)
	for _, m := range g.marks {
		f := finding{mark: m, carriers: deleted.of(m)}
		f.now, f.then = g.compareLeads(m, after, homes)
		if m.state == retired {
			f.returning = g.findReturning(m, after, homes)
		}
		isEdited := m.state.isUnderWay() && !slices.Equal(linesUnderWay(g.table, m), linesUnderWay(after, m))
		if isEdited || len(f.now.places)+len(f.carriers)+len(f.returning) > 0 {
			found = append(found, f)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return g.refuse(found, after)
}

// findReturning returns the patterns of after that lead an address back to the broker that a home has
// retired. A retirement deletes the routes of moves, so the note of the home must guard their addresses too.
func (g *Guard) findReturning(home mark, after *routetable.Snapshot, homes []string) (patterns []string) {
	old, err := routetable.ParseHop(home.from.broker)
	if err != nil {
		return nil
	}
	isAtOld := func(l lead) bool { return slices.Contains(l.brokers(), endpointOf(home.from.broker)) }
	routes, _ := after.Search(routetable.Search{Text: old.Host}, 0, math.MaxInt)
	for _, r := range routes {
		isGuarded := func(other mark) bool { return other.route.Pattern == r.Pattern }
		if endpointOf(brokerOf(r.Address)) != endpointOf(home.from.broker) || slices.ContainsFunc(g.marks, isGuarded) {
			continue
		}
		m := mark{route: r, state: moved}
		var ok bool
		m.name, m.wildcard, ok = CutWildcard(m.route.Pattern)
		if !ok {
			m.name = r.Pattern // A pattern with wildcards matches its own text.
			m.wildcard = ""
		}
		if now, then := g.compareLeads(m, after, homes); isAtOld(then) && !isAtOld(now) {
			patterns = append(patterns, r.Pattern)
		}
	}
	return dedup.List(patterns)
}

// compareLeads looks a mark's address up before and after the change, and returns the first pair of
// results whose brokers differ. Links that have no route now are ignored, since they have nothing
// to lose. A router whose home is in a table file starts in that state.
func (g *Guard) compareLeads(m mark, after *routetable.Snapshot, homes []string) (now, then lead) {
	for _, home := range append(slices.Clip(homes), "") {
		for _, isSender := range []bool{false, true} {
			now = leadOf(g.table, m, home, isSender)
			then = leadOf(after, m, home, isSender)
			// A listener without a home may be meant for other addresses, or for management alone.
			isExcused := home == "" && len(homes) > 0 && then.pattern == ""
			if len(now.places) > 0 && !isExcused && !slices.Equal(now.brokers(), then.brokers()) {
				return now, then
			}
		}
	}
	return lead{}, lead{}
}

// place is an address at a broker.
type place struct {
	broker string // a URL without a path, whose login is masked
	node   string // the address's name at the broker, if it differs
}

// placeOf returns where a hop has a mark's address.
func placeOf(hop *routetable.Hop, node string, m mark) place {
	p := place{brokerOf(hop.Text), strings.TrimSuffix(node, m.wildcard)}
	if p.node == m.name {
		p.node = ""
	}
	return p
}

// endpointOf returns the broker of a URL, whatever its login and its path.
func endpointOf(url string) string {
	at, _ := pick.ParseEndpoint(url)
	return cmp.Or(at.Endpoint, url)
}

// lead is the result of looking a link up in a table.
type lead struct {
	pattern string  // the pattern of the matching link routes; empty if none match
	places  []place // the preferred one first
}

func (l lead) brokers() (all []string) {
	for _, p := range l.places {
		if broker := endpointOf(p.broker); !slices.Contains(all, broker) {
			all = append(all, broker)
		}
	}
	return all
}

// leadOf looks a mark's address up. It ignores drains, so that a drain can be rolled back.
func leadOf(table *routetable.Snapshot, m mark, home string, isSender bool) lead {
	links := pick.Links{Snapshot: table}
	found := links.Lead(pick.Link{Address: m.sample(), Name: m.sample(), Home: home, IsSender: isSender})
	if m.state == retired {
		found = links.LeadHome(m.name, "")
	}
	if _, claim := table.LookupLink(m.sample(), isSender); claim == routetable.ClaimMessages && m.state != retired {
		return leadOfMessages(table, m)
	}
	l := lead{pattern: found.Group.Pattern}
	for _, p := range found.Places {
		l.places = append(l.places, placeOf(p.Hop, p.Address, m))
	}
	if len(found.Places) > 1 && found.Places[0].Route.Pick != routetable.PickFirst {
		slices.SortFunc(l.places, func(a, b place) int { return cmp.Compare(endpointOf(a.broker), endpointOf(b.broker)) })
	}
	return l
}

// leadOfMessages returns the brokers to which message routes send a mark's address.
func leadOfMessages(table *routetable.Snapshot, m mark) (l lead) {
	for _, group := range table.LookupUncached(nil, m.sample(), nil) {
		for _, x := range group.Matches {
			if x.Hop == nil || x.Route.Optional || !routetable.Configured(x.Route.Origin) {
				continue
			}
			l.pattern = group.Pattern
			if _, isBroker := pick.EndpointOf(x.Hop); isBroker {
				l.places = append(l.places, placeOf(x.Hop, x.Hop.Name, m))
			}
		}
	}
	return l
}

// linesUnderWay returns the routes of a mark's pattern that a running move or retirement has made, sorted.
func linesUnderWay(table *routetable.Snapshot, m mark) []string {
	lines := linesOf(table, m.route.Pattern, func(r *routetable.Route) bool {
		other, ok := readMark(r)
		return ok && other.state.isUnderWay()
	})
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}

// linesOf returns the configured routes of a pattern that pass the filter, as lines of a table file
// with masked logins.
func linesOf(table *routetable.Snapshot, pattern string, takes func(*routetable.Route) bool) []string {
	var f routetable.File
	routes, _ := table.RowsOf(pattern, math.MaxInt)
	for _, r := range routes {
		if routetable.Configured(r.Origin) && takes(r) {
			f.Routes = append(f.Routes, *r)
		}
	}
	f.Mask()
	var text strings.Builder
	f.WriteRows(&text) // A Builder does not fail.
	return slices.Collect(strings.Lines(text.String()))
}

// carriers indexes the names of carriers.
type carriers struct {
	byAddress map[string][]string
	byBroker  map[string][]string // keyed by the broker that the carriers read from
}

// SourcePrefix precedes the name of a source in the name of its object in the table.
const SourcePrefix = "source/"

func (g *Guard) deletedCarriers(after *routetable.Snapshot) carriers {
	deleted := carriers{map[string][]string{}, map[string][]string{}}
	objects := g.table.Objects()
	for _, object := range slices.Sorted(maps.Keys(objects)) {
		name, isSource := strings.CutPrefix(object, SourcePrefix)
		if !isSource || after.Objects()[object] != "" {
			continue
		}
		var source struct {
			URL, To string
			Carry   bool
		}
		if json.Unmarshal([]byte(objects[object]), &source) != nil || !source.Carry {
			continue
		}
		broker := endpointOf(source.URL)
		deleted.byBroker[broker] = append(deleted.byBroker[broker], name)
		deleted.byAddress[source.To] = append(deleted.byAddress[source.To], name)
		if whole, _, isPart := strings.Cut(source.To, "::"); isPart {
			deleted.byAddress[whole] = append(deleted.byAddress[whole], name)
		}
	}
	return deleted
}

// of returns the carriers of an address or, for a home, the carriers that empty its old broker.
func (c carriers) of(m mark) []string {
	if m.state == retired {
		return c.byBroker[endpointOf(m.from.broker)]
	}
	return c.byAddress[m.name]
}
