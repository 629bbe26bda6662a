package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxComparedRoutes bounds the routes of a pattern, receivers included, that a warning reads.
const maxComparedRoutes = 2 * maxShares

// EditWarnings compares the table before and after a command, and returns what the command has
// probably done by mistake. given are the table's own warnings, which it does not repeat.
func EditWarnings(cmd Command, before, after *routetable.Snapshot, given []routetable.Warning) (texts []string) {
	commands := []Command{cmd}
	if batch, ok := cmd.(Apply); ok {
		commands = batch.Commands
	}
	for _, cmd := range commands {
		for _, w := range warnOfEdit(cmd, before, after, given) {
			if text := w.String(); !slices.Contains(texts, text) && len(texts) < maxChangeRows {
				texts = append(texts, text)
			}
		}
	}
	return texts
}

func warnOfEdit(cmd Command, before, after *routetable.Snapshot, given []routetable.Warning) []routetable.Warning {
	fanOut := func(pattern string) []routetable.Warning {
		isTold := func(w routetable.Warning) bool {
			return w.Pattern == pattern && strings.Contains(w.What, "get every message")
		}
		if slices.ContainsFunc(given, isTold) {
			return nil
		}
		return warnOfFanOut(pattern, before, after)
	}
	switch cmd := cmd.(type) {
	case Add:
		return fanOut(cmd.Route.Pattern)
	case Insert:
		return fanOut(cmd.Route.Pattern)
	case Set:
		return fanOut(cmd.Route.Pattern)
	case Replace:
		return append(fanOut(cmd.Route.Pattern), warnOfDoubledShares(cmd.Route.Pattern, before, after)...)
	case ReplaceAll:
		return append(fanOut(cmd.Pattern), warnOfDoubledShares(cmd.Pattern, before, after)...)
	case Split:
		return warnOfDroppedColumns(cmd.Pattern, before, after)
	}
	return nil
}

func warningOf(r *routetable.Route, format string, values ...any) routetable.Warning {
	return routetable.Warning{Pattern: r.Pattern, Address: r.Address, What: fmt.Sprintf(format, values...)}
}

// configuredRoutesOf returns the configured routes of a pattern, or nil if it has more than most routes.
func configuredRoutesOf(s *routetable.Snapshot, pattern string, most int) []*routetable.Route {
	routes, _ := s.RowsOf(pattern, most)
	return slices.DeleteFunc(routes, func(r *routetable.Route) bool { return !routetable.Configured(r.Origin) })
}

// sameRouteAs returns a test for the route that an edit of r's pattern would take for r.
func sameRouteAs(r *routetable.Route) func(*routetable.Route) bool {
	key := addressKey(r.Address)
	isStandby := r.Mode == routetable.ModeLinkStandby
	return func(o *routetable.Route) bool {
		return addressKey(o.Address) == key && (o.Mode == routetable.ModeLinkStandby) == isStandby
	}
}

// pickCounts is the number of routes with each pick, among the routes that take the same messages.
type pickCounts struct{ all, any, first int }

// countPicks counts the required message routes that take every message which like takes.
func countPicks(routes []*routetable.Route, like *routetable.Route) (n pickCounts) {
	if scheme, ok := routetable.ReservedScheme(like.Pattern); ok && !routetable.IsPubSub(scheme) {
		return n // Such a name uses only one group.
	}
	for _, r := range routes {
		takesThem := r.Predicate() == nil || (r.When == like.When && r.Selector == like.Selector)
		switch {
		case !takesThem || r.Optional || r.Fallback != like.Fallback || r.Mode != routetable.ModeMessage:
		case r.Pick == routetable.PickAny:
			n.any++
		case r.Pick == routetable.PickFirst:
			n.first++
		default:
			n.all++
		}
	}
	return n
}

// copies returns how many copies a message gets.
func (n pickCounts) copies() int { return n.all + min(n.any, 1) + min(n.first, 1) }

// group names the group that chooses among several routes, and its pick. name is "" if there is none.
func (n pickCounts) group() (name string, rule routetable.Pick) {
	switch {
	case n.first > 1:
		return "failover", routetable.PickFirst
	case n.any > 1:
		return "split", routetable.PickAny
	}
	return "", routetable.PickAll
}

// warnOfFanOut warns if the messages of a failover or a split get more copies than before.
func warnOfFanOut(pattern string, before, after *routetable.Snapshot) []routetable.Warning {
	old := configuredRoutesOf(before, pattern, maxComparedRoutes)
	if !slices.ContainsFunc(old, func(r *routetable.Route) bool { return r.Pick != routetable.PickAll }) {
		return nil
	}
	routes := configuredRoutesOf(after, pattern, maxComparedRoutes)
	for _, r := range slices.Backward(routes) { // A new route is usually the last.
		was := countPicks(old, r)
		name, rule := was.group()
		if name == "" || r.Pick == rule || r.Optional {
			continue
		}
		if copies := countPicks(routes, r).copies(); copies > was.copies() {
			return []routetable.Warning{warningOf(r,
				"the %s is now a fan-out, and every message that this route takes goes to %d routes: for a %[1]s, give each route --pick %[3]s",
				name, copies, rule)}
		}
	}
	return nil
}

// MixedPicks returns a warning for each pattern whose failover or split has required routes beside
// it. That may be intended, so it is advice, which does not fail a check.
func MixedPicks(s *routetable.Snapshot) (advice []routetable.Warning) {
	seen := map[string]bool{}
	for r := range s.Routes() {
		if r.Pick == routetable.PickAll || seen[r.Pattern] || !routetable.Configured(r.Origin) {
			continue
		}
		seen[r.Pattern] = true
		routes := configuredRoutesOf(s, r.Pattern, maxComparedRoutes)
		for _, o := range routes {
			n := countPicks(routes, o)
			if name, rule := n.group(); name != "" && o.Pick != rule && !o.Optional && n.copies() > 1 {
				advice = append(advice, warningOf(o,
					"it is outside the pattern's %s, and both get every message that it takes: to join them, give it pick %s", name, rule))
				break
			}
		}
	}
	return advice
}

// warnOfDoubledShares warns of each route that stays, and gets at least twice its share of the messages.
func warnOfDoubledShares(pattern string, before, after *routetable.Snapshot) (warnings []routetable.Warning) {
	const rounding = 1e-12
	noDrain := func(string) bool { return false }
	was, _ := tableView{before, noDrain}.patternShares(pattern)
	if len(was) < 2 {
		return nil
	}
	now, _ := tableView{after, noDrain}.patternShares(pattern)
	shares := map[string]float64{}
	for _, x := range was {
		shares[addressKey(x.address)] = x.share
	}
	for _, x := range now {
		if old := shares[addressKey(x.address)]; old > 0 && x.share+rounding >= 2*old {
			warnings = append(warnings, routetable.Warning{Pattern: pattern, Address: x.address, What: fmt.Sprintf(
				"its share of the messages rises from %s to %s: to set the shares, use routectl split",
				pick.PercentText(old), pick.PercentText(x.share))})
		}
	}
	return warnings
}

// warnOfDroppedColumns warns of the columns that a split takes from a route which stays, and of those
// of a removed route which its successors lack. A canary that is taken back has no successor.
func warnOfDroppedColumns(pattern string, before, after *routetable.Snapshot) (warnings []routetable.Warning) {
	old := configuredRoutesOf(before, pattern, maxComparedRoutes)
	routes := configuredRoutesOf(after, pattern, maxComparedRoutes)
	required := slices.DeleteFunc(slices.Clone(routes), func(r *routetable.Route) bool { return !isRequired(r) })
	hasNew := slices.ContainsFunc(routes, func(r *routetable.Route) bool { return !slices.ContainsFunc(old, sameRouteAs(r)) })
	for i, r := range old {
		heirs := required
		if at := slices.IndexFunc(routes, sameRouteAs(r)); at >= 0 {
			heirs = routes[at : at+1]
		} else if !hasNew && i != slices.IndexFunc(old, isRequired) {
			continue
		}
		if lost := lostColumns(r, heirs); len(lost) > 0 {
			warnings = append(warnings, warningOf(r, "the split drops its %s: routectl undo takes the split back", strings.Join(lost, ", ")))
		}
	}
	return warnings
}

// lostColumns returns the columns of r that none of the heirs has. It leaves out the shares, which a
// split is meant to set, and the columns that describe only r's own address.
func lostColumns(r *routetable.Route, heirs []*routetable.Route) (lost []string) {
	for _, kv := range routetable.FormatColumns(r) {
		isShare := kv.Key == "balance" || kv.Key == "weight" || (kv.Key == "pick" && r.Pick == routetable.PickAny)
		isOwn := kv.Key == "note" || kv.Key == "name" || kv.Key == "dynamic-host"
		has := func(o *routetable.Route) bool { return slices.Contains(routetable.FormatColumns(o), kv) }
		if !isShare && !isOwn && !slices.ContainsFunc(heirs, has) {
			lost = append(lost, kv.Key+"="+kv.Value)
		}
	}
	return lost
}
