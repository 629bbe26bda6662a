package guard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// Refusal is the error of a change that undoes a move. Its first line names the addresses. In the
// others, table lines and commands are indented by two spaces. It has no password, since it ends up
// in logs and in the status.
type Refusal struct {
	Reason string // the first line
	Advice string // the others

	Commands []string // the lines of Advice that are commands, without their indent
}

func (r *Refusal) Error() string { return r.Reason + "\n" + r.Advice }

// These bound a refusal, since one move may have thousands of addresses.
const (
	maxNamed = 10  // addresses named in the first line
	maxTold  = 100 // addresses shown with their table lines and commands
)

func (g *Guard) refuse(found []finding, after *routetable.Snapshot) *Refusal {
	slices.SortStableFunc(found, func(a, b finding) int { return cmp.Compare(b.state, a.state) }) // Homes come first.
	untold := max(0, len(found)-maxTold)
	found = found[:len(found)-untold]
	var names, reasons, lines, deletions []string
	for _, f := range found {
		names = append(names, strconv.Quote(f.name))
		reasons = append(reasons, f.reason()+"\n")
		lines = append(lines, g.missingLines(f, after)...)
		for _, name := range f.carriers {
			deletions = append(deletions, Command("source", "delete", name)+"\n")
		}
	}
	names = dedup.List(names)
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more+untold))
	}
	reason := fmt.Sprintf("only a move undoes a move, so nothing was changed: this would undo the move of %s", strings.Join(names, ", "))
	text := strings.Join(dedup.List(reasons), "")
	if untold > 0 {
		text += fmt.Sprintf("%d more are not shown: routectl store writes all their lines.\n", untold)
	}
	text += section("To keep the move, the file needs these lines, in place of its own for their patterns:", lines)
	back := g.commandsToGoBack(found)
	commands := strings.FieldsFunc(strings.Join(slices.Concat(back, deletions), ""), func(r rune) bool { return r == '\n' })
	text += section("To go back:", back)
	text += section("To delete a carrier whose old queue is empty:", deletions)
	if strings.Contains(text, "***@") {
		text += "Write the login in place of ***.\n"
	}
	return &Refusal{reason, strings.TrimSuffix(text, "\n"), commands}
}

func section(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return title + "\n  " + strings.Join(dedup.List(lines), "  ")
}

func (f finding) reason() string {
	var parts []string
	if f.state.isUnderWay() {
		parts = append(parts, "is still being moved from "+f.from.broker)
	}
	now := strings.Join(f.now.brokers(), " and ")
	then := cmp.Or(strings.Join(f.then.brokers(), " and "), "no broker")
	switch {
	case now == "":
	case f.then.pattern == "":
		parts = append(parts, fmt.Sprintf("is at %s, and would have no route", now))
	default:
		parts = append(parts, fmt.Sprintf("is at %s, and the pattern %q would lead it to %s", now, f.then.pattern, then))
	}
	if len(f.carriers) > 0 {
		parts = append(parts, "would lose its carrier")
	}
	if len(f.returning) > 0 {
		parts = append(parts, fmt.Sprintf("has retired %s, and the routes of %q would lead there: remove them, "+
			"or first load the file without them and without the home's note", f.from.broker, f.returning[:min(len(f.returning), maxNamed)]))
	}
	if now == "" && len(f.carriers)+len(f.returning) == 0 {
		parts = append(parts, "would not keep the routes of that move")
	}
	return fmt.Sprintf("%q %s.", f.name, strings.Join(parts, "; it "))
}

// missingLines returns the address's current routes, for each pattern whose routes would change.
func (g *Guard) missingLines(f finding, after *routetable.Snapshot) (lines []string) {
	all := func(*routetable.Route) bool { return true }
	for _, pattern := range []string{f.route.Pattern, f.now.pattern} {
		if now := linesOf(g.table, pattern, all); !slices.Equal(now, linesOf(after, pattern, all)) {
			lines = append(lines, now...)
		}
	}
	return lines
}

// commandsToGoBack returns the commands in the order in which they can run. The first finish any
// move or retirement that cannot be reversed halfway. The next move the addresses back, and the
// last move the homes back.
func (g *Guard) commandsToGoBack(found []finding) []string {
	var finishes, retirements []string
	var moves moves
	for _, f := range found {
		at := brokerOf(f.route.Address)
		switch f.state {
		case moved:
			moves.add(f.mark, f.goal())
		case moving:
			// A topic's subscribers would lose what their standbys have collected.
			if f.isTopic && f.route.Mode == routetable.ModeLinkSenders {
				finishes = append(finishes, Command("move", f.route.Pattern, routetable.MaskUserinfo(f.route.Address))+"\n")
			}
			moves.add(f.mark, f.from)
		case retiring, retired:
			to := f.goal().broker
			if unfinished := g.unfinishedRetirementTo(at); unfinished != "" {
				finishes = append(finishes, Command("retire", unfinished, at)+"\n")
			}
			if endpointOf(at) != endpointOf(to) { // The home may have been led back by hand.
				retirements = append(retirements, Command("retire", at, to)+"\n")
			}
		}
	}
	// A retirement is refused while a moved address is at its broker.
	for _, m := range g.marks {
		isLeft := func(f finding) bool { return f.state != moved && f.state != moving && isAtOneBroker(f.route, m.route) }
		if len(retirements) > 0 && m.state == moved && len(moves.names) < maxTold {
			if i := slices.IndexFunc(found, isLeft); i >= 0 {
				moves.add(m, place{broker: found[i].goal().broker})
			}
		}
	}
	return slices.Concat(finishes, moves.commands(), retirements)
}

// goal returns where the change would take an address, or else where its note says that it was.
func (f finding) goal() place {
	for _, p := range f.then.places {
		if f.state != retiring && !slices.Contains(f.now.brokers(), endpointOf(p.broker)) {
			return p
		}
	}
	return f.from
}

// unfinishedRetirementTo returns the old broker of a retirement that still has routes to a broker, or "".
func (g *Guard) unfinishedRetirementTo(broker string) string {
	for _, m := range g.marks {
		if m.state == retiring && brokerOf(m.route.Address) == broker {
			return m.from.broker
		}
	}
	return ""
}

// brokerOf returns a route's address without its path, and with a masked login.
func brokerOf(address string) string {
	scheme, rest, _ := strings.Cut(routetable.MaskUserinfo(address), "://")
	authority, _, _ := strings.Cut(rest, "/")
	return scheme + "://" + authority
}

func isAtOneBroker(a, b *routetable.Route) bool {
	return endpointOf(brokerOf(a.Address)) == endpointOf(brokerOf(b.Address))
}

// moves groups addresses by their destination, so that the addresses of one transaction move
// together.
type moves struct {
	names    map[string]bool
	patterns map[string][]string // keyed by URL
	isHalf   map[string]bool     // keyed by URL; true if only the senders of an address have moved
}

func (x *moves) add(m mark, to place) {
	if x.names == nil {
		*x = moves{map[string]bool{}, map[string][]string{}, map[string]bool{}}
	}
	if x.names[m.name] || endpointOf(to.broker) == endpointOf(brokerOf(m.route.Address)) {
		return
	}
	x.names[m.name] = true
	url := to.broker
	if to.node != "" {
		url += "/" + strings.ReplaceAll(to.node, "$", "$$")
	}
	x.patterns[url] = append(x.patterns[url], strings.TrimSuffix(m.route.Pattern, m.wildcard))
	x.isHalf[url] = x.isHalf[url] || (m.route.Mode == routetable.ModeLinkSenders && !m.isTopic)
}

func (x *moves) commands() (all []string) {
	for _, url := range slices.Sorted(maps.Keys(x.patterns)) {
		words := slices.Concat([]string{"move"}, x.patterns[url], []string{url})
		if x.isHalf[url] { // No receiver has been at the new broker. The move carries what waits there, or says how to fetch it.
			words = append(words, "--accept", "no-receiver")
		}
		all = append(all, Command(words...)+"\n")
	}
	return all
}

// Command returns a routectl command that can be pasted into a POSIX shell.
func Command(words ...string) string {
	return shellword.Join(append([]string{"routectl"}, words...)...)
}
