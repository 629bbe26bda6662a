package linkroute

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// Preview says what a change of the table does to passed links.
type Preview struct {
	Links    int      // number of links that would still have to move
	Warnings []string // what the change breaks
}

// Preview compares how the tables before and after an edit route the surveyed addresses and the
// attached links. The caller holds no lock.
func (r *Router) Preview(edit admin.LinkEdit) Preview {
	p := &preview{
		router: r, before: viewOf(edit.Before), after: viewOf(edit.After),
		ofClients: map[string]bool{}, probable: map[string]Broker{}, probed: map[string]survey.Features{},
	}
	r.eachClient(func(c *Client) {
		if c.phase == open {
			p.addClient(c)
		}
	})
	var warnings []string
	if edit.Survey != nil {
		warnings = append(edit.Survey.Warnings(p), r.warnOfUnmatched(edit.Patterns, edit.Survey)...)
		warnings = append(warnings, p.warnOfCopies(edit)...)
	}
	return Preview{Links: p.links, Warnings: append(warnings, slices.Sorted(maps.Keys(p.ofClients))...)}
}

// ClaimsOf returns a function that works like Claims, but on the given table.
func (r *Router) ClaimsOf(table *routetable.Snapshot) func(Naming, *wire.Attach) bool {
	return viewOf(table).claims
}

// preview implements survey.Edit.
type preview struct {
	router        *Router
	before, after *view

	links     int
	ofClients map[string]bool // warnings that depend on a client rather than an address

	probable map[string]Broker          // brokers that may be probed, keyed by name
	probed   map[string]survey.Features // probe results, keyed by broker name
}

// MoveOf returns how the edit moves a link that is now at hop. It does not consider any client's
// rights.
func (p *preview) MoveOf(w survey.Way, isSender bool, hop string) survey.Move {
	l := w.Link(isSender)
	from := placement{destination: destination{place: place{address: w.Name}, broker: Broker{Name: hop}}}
	group := p.destinationsOf(p.before, l)
	if len(group) > 0 {
		from = placeAt(group, max(0, slices.IndexFunc(group, func(d destination) bool { return d.broker.Name == hop })))
	}
	to := from.destination
	all := p.destinationsOf(p.after, l)
	if _, stays := from.within(all); !stays && len(all) > 0 {
		to = all[0]
	}
	isDrained := from.broker.Hop != nil && p.after.Drains.CoversTarget(from.broker.Hop, from.address)
	return survey.Move{
		From: from.surveyed(), To: to.surveyed(), IsDrainInGroup: isDrained && indexOf(group, to.place) >= 0,
		StandbyBefore: standbyOf(p.before, l), StandbyAfter: standbyOf(p.after, l),
	}
}

// standbyOf returns the place of the first standby route, or the zero value.
func standbyOf(v *view, l pick.Link) survey.Place {
	if places := v.LeadStandby(l).Places; len(places) > 0 {
		return survey.PlaceOf(places[0])
	}
	return survey.Place{}
}

func (d *destination) surveyed() survey.Place {
	return survey.Place{Hop: d.broker.Name, Address: d.address}
}

// destinationsOf returns the destinations of a link in the table v, independent of any client.
func (p *preview) destinationsOf(v *view, l pick.Link) []destination {
	lead := v.Lead(l)
	if lead.Way == pick.ByMessageRoutes || lead.Way == pick.ByRenamedMessageRoutes {
		return []destination{self(l.Name)}
	}
	// Use a throwaway cursor, so that a dry run creates no route counters.
	all := p.router.choiceAmong(&lead, func(*routetable.Route) *pick.Cursor { return new(pick.Cursor) }, nil).all
	for _, d := range all {
		if !d.route.DynamicHost { // Otherwise clients could choose which hosts an edit probes.
			p.probable[d.broker.Name] = d.broker
		}
	}
	return all
}

// maxProbes bounds the brokers that one edit connects to.
const maxProbes = 4

// FeaturesAt returns a broker's features. It probes the broker if no client has connected to it and
// the address does not identify the product.
func (p *preview) FeaturesAt(at survey.Place) survey.Features {
	if at.Hop == self("").broker.Name {
		return survey.Features{Lacks: survey.Transactions}
	}
	if f, isKnown := p.router.knownFeatures(at); isKnown {
		return f
	}
	b, isProbable := p.probable[at.Hop]
	if _, isProbed := p.probed[at.Hop]; isProbable && !isProbed && len(p.probed) < maxProbes {
		p.probed[at.Hop] = p.router.probeFeatures(&b, probeTimeout)
	}
	return p.probed[at.Hop]
}

// AddHome records the name of a listener's home. A home's route is not expected to match any
// address.
func (r *Router) AddHome(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.homes = append(r.homes, name)
}

// These limit the search for patterns that match no address, because each search may read the whole
// survey.
const (
	maxUnmatched = 10
	maxSearches  = 200
)

// warnOfUnmatched returns warnings for the patterns that match no surveyed address. It returns none
// if the survey is empty.
func (r *Router) warnOfUnmatched(patterns []string, report *survey.Report) (warnings []string) {
	if len(patterns) == 0 || len(report.Addresses) == 0 {
		return nil
	}
	names := report.Spellings()
	r.mu.Lock()
	for _, home := range r.homes {
		names[home] = true
	}
	r.mu.Unlock()
	patterns = slices.DeleteFunc(slices.Compact(slices.Clone(patterns)), func(pattern string) bool {
		return names[pattern] || report.HasExchangeOf(pattern) || pick.IsManagement(pattern)
	})
	for _, pattern := range patterns[:min(len(patterns), maxSearches)] {
		if len(warnings) == maxUnmatched || matchesAny(pattern, names) {
			continue
		}
		text := fmt.Sprintf("the link route %q matches no address in the survey", clip(pattern))
		if near := report.Near(pattern); near != "" {
			text += fmt.Sprintf(": clients use %q", near)
		}
		warnings = append(warnings, text)
	}
	return warnings
}

func matchesAny(pattern string, names map[string]bool) bool {
	matches, err := routepattern.CompileMatch(pattern)
	for name := range names {
		if err == nil && matches(name) {
			return true
		}
	}
	return false
}

func (p *preview) warn(format string, a ...any) { p.ofClients[fmt.Sprintf(format, a...)] = true }

func (p *preview) addClient(c *Client) {
	inOrder := func(ch choice) []destination { return ch.all }
	homeBefore := c.homeIn(p.before, inOrder)
	homeAfter := c.homeIn(p.after, inOrder)
	hasToken := map[string]bool{} // keyed by Broker.Key
	for l := range c.allLinks() {
		if l.far != nil && l.address == cbsAddress {
			hasToken[l.far.key] = true
		}
	}
	for l := range c.allLinks() {
		if l.far == nil || l.isClosing() {
			continue
		}
		p.warnOfSendList(l)
		from := l.destinationIn(p.before, &homeBefore)
		to := l.destinationIn(p.after, &homeAfter)
		if to.problem != nil && from.problem == nil {
			p.warn("%s would stay at %s: %s", l.describeKind(), to.broker.Name, to.problem.Description)
		}
		moves := to.place != from.place && to.place != l.far.place
		if moves || (l.isAnonymous() && l.isDivertedBy(p.after)) {
			p.links++
		}
		if from.key == to.key || to.problem != nil {
			continue
		}
		if warning := to.broker.VirtualHostWarning(); warning != "" && c.namesVirtualHost() {
			p.warn("%s", warning)
		}
		if hasToken[from.key] && !hasToken[to.key] {
			p.warn("$cbs tokens do not move: clients have put theirs at %s, so %s may refuse their links", from.broker.Name, to.broker.Name)
		}
	}
}

// prospect is the destination that a link would have under some table. If the link cannot go where
// the table routes it, problem says why.
type prospect struct {
	*destination
	problem *wire.Error
}

func (l *link) destinationIn(v *view, h *home) prospect {
	if p, isDue := l.standbyIn(v, h); isDue {
		return prospect{destination: &p.destination}
	}
	if l.staysAtBroker() {
		return prospect{destination: &l.far.destination}
	}
	ch, err := l.client.choiceFor(v, h, &l.subject)
	if _, stays := l.far.within(ch.all); stays || err != nil {
		return prospect{&l.far.destination, err}
	}
	return prospect{destination: &ch.all[0]}
}

// isLeftBehind reports whether the link must stay at its broker although the table v routes its
// address elsewhere.
func (l *link) isLeftBehind(v *view, h *home) bool {
	if _, isDue := l.standbyIn(v, h); isDue || !l.staysAtBroker() {
		return false
	}
	ch, err := l.client.choiceFor(v, h, &l.subject)
	_, stays := l.far.within(ch.all)
	return err == nil && !stays
}

func (l *link) describeKind() string {
	if l.isAnonymous() {
		return "anonymous senders"
	}
	return fmt.Sprintf("links of %q", clip(l.address))
}

// isDivertedBy reports whether a table would send some of an anonymous sender's recent addresses
// elsewhere.
func (l *link) isDivertedBy(v *view) bool {
	c := l.client
	for address := range l.anonymous.targets {
		s := c.Naming().subjectFor(address, true)
		before, _ := c.choiceFor(c.view, &c.home, &s)
		after, _ := c.choiceFor(v, &c.home, &s)
		if !slices.EqualFunc(before.all, after.all, func(a, b destination) bool { return a.place == b.place }) {
			return true
		}
	}
	return false
}
