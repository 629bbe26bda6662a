package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	maxComparedRoutes = 2 * maxShares // the routes of a pattern, receivers included, that a warning reads
	maxComparedChange = 1000          // a change of more routes gets no such warnings
)

// EditWarnings returns what a command has probably done by mistake to the groups of its patterns, and
// under which names its copies arrive. after is the table with the change ch. It does not repeat the
// change's own warnings.
func EditWarnings(cmd Command, ch routetable.Change, after *routetable.Snapshot) (texts []string) {
	commands := []Command{cmd}
	if batch, ok := cmd.(Apply); ok {
		commands = batch.Commands
	}
	l := ch.Lists()
	if max(len(commands), l.Added.Len()+l.Updated.Len()+l.Removed.Len()) > maxComparedChange {
		return nil
	}
	add := func(warnings []routetable.Warning) {
		for _, w := range warnings {
			if text := w.String(); !slices.Contains(texts, text) && len(texts) < maxChangeRows {
				texts = append(texts, text)
			}
		}
	}
	for _, list := range []routetable.RouteList{l.Added, l.Updated} {
		for r := range list.All() {
			add(warnOfArrivals(r, after))
		}
	}
	for _, cmd := range commands {
		pattern, checks := checksOf(cmd)
		routes := configuredRoutesOf(after, pattern, maxComparedRoutes)
		if len(checks) == 0 || len(routes) == 0 {
			continue
		}
		e := patternEdit{old: routesBefore(l, pattern, routes), routes: routes, given: ch.Warnings}
		for _, check := range checks {
			add(check(e))
		}
	}
	return texts
}

// editWarnings is EditWarnings, with the warnings that depend on the node's receivers and hops.
func (c *Core) editWarnings(cmd Command, ch routetable.Change, before, after *routetable.Snapshot) []string {
	texts := EditWarnings(cmd, ch, after)
	l := ch.Lists()
	texts = append(texts, c.node().WarnOfEdit(before, after, patternsToPredict(l))...)
	if c.node().Observer == nil || l.Added.Len()+l.Updated.Len() > maxComparedChange {
		return texts
	}
	var edited []*routetable.Route
	for _, list := range []routetable.RouteList{l.Added, l.Updated} {
		for r := range list.All() {
			edited = append(edited, new(*r))
		}
	}
	warnings := c.node().Observer.WarnOfAbsentWorkers(edited, after)
	for _, w := range warnings[:min(len(warnings), maxChangeRows)] {
		texts = append(texts, w.String())
	}
	return texts
}

// patternsToPredict returns the patterns of a change whose messages are worth a prediction, which reads every
// receiver on their way. Of a large change it takes the first routes, and then one for each further host,
// since the routes to a host mostly share their fate.
func patternsToPredict(l routetable.ChangeLists) (patterns []string) {
	for _, routes := range []routetable.RouteList{l.Added, l.Updated, l.Removed} {
		hosts := map[string]bool{}
		taken := 0
		for r := range routes.All() {
			_, rest, _ := strings.Cut(r.Address, "://")
			host, _, _ := strings.Cut(rest, "/")
			if taken < maxComparedChange || (!hosts[host] && taken < 2*maxComparedChange) {
				hosts[host] = true
				taken++
				patterns = append(patterns, r.Pattern)
			}
		}
	}
	return patterns
}

// patternEdit is what a change has done to the configured routes of one pattern.
type patternEdit struct {
	old    []*routetable.Route  // sorted only by the column order
	routes []*routetable.Route  // in table order; not empty
	given  []routetable.Warning // the table's own warnings
}

type editCheck func(patternEdit) []routetable.Warning

// checksOf returns the pattern that a command edits, and the checks that apply to it.
func checksOf(cmd Command) (pattern string, checks []editCheck) {
	switch cmd := cmd.(type) {
	case Add:
		return cmd.Route.Pattern, []editCheck{warnOfFanOut}
	case Insert:
		return cmd.Route.Pattern, []editCheck{warnOfFanOut}
	case Set:
		return cmd.Route.Pattern, []editCheck{warnOfFanOut}
	case Replace:
		return cmd.Route.Pattern, []editCheck{warnOfFanOut, warnOfDoubledShares}
	case ReplaceAll:
		return cmd.Pattern, []editCheck{warnOfFanOut, warnOfDoubledShares}
	case Split:
		return cmd.Pattern, []editCheck{warnOfDroppedColumns}
	}
	return "", nil
}

// routesBefore returns the configured routes that a pattern had before a change, given those after it.
// An earlier snapshot would not do: a member of a cluster may not yet have had the edit before this one.
func routesBefore(l routetable.ChangeLists, pattern string, routes []*routetable.Route) []*routetable.Route {
	isOwn := func(p, origin string) bool { return p == pattern && routetable.Configured(origin) }
	old := slices.Clone(routes)
	for _, list := range []routetable.RouteList{l.Added, l.Updated} {
		for r := range list.Where(isOwn) {
			old = slices.DeleteFunc(old, sameRouteAs(r))
		}
	}
	for _, list := range []routetable.RouteList{l.Before, l.Removed} {
		for r := range list.Where(isOwn) {
			old = append(old, new(*r))
		}
	}
	slices.SortStableFunc(old, func(a, b *routetable.Route) int { return cmp.Compare(a.Order, b.Order) })
	return old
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
	if scheme, ok := address.ReservedScheme(like.Pattern); ok && !address.IsPubSub(scheme) {
		return n // Such a name uses only one group.
	}
	for _, r := range routes {
		takesThem := (r.When == "" && r.Selector == "") || (r.When == like.When && r.Selector == like.Selector)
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
func warnOfFanOut(e patternEdit) []routetable.Warning {
	chooses := func(r *routetable.Route) bool { return r.Pick != routetable.PickAll }
	isTold := func(w routetable.Warning) bool { return w.Pattern == e.routes[0].Pattern && w.IsLonePick() }
	if !slices.ContainsFunc(e.old, chooses) || slices.ContainsFunc(e.given, isTold) {
		return nil
	}
	for _, r := range slices.Backward(e.routes) { // A new route is usually the last.
		was := countPicks(e.old, r)
		name, rule := was.group()
		if name == "" || r.Pick == rule || r.Optional {
			continue
		}
		if copies := countPicks(e.routes, r).copies(); copies > was.copies() {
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

// warnOfArrivals says under which name the bare hosts behind a route get their copies, since the table
// cannot tell whether a name stands for a site. A wildcard is shown as it is.
func warnOfArrivals(r *routetable.Route, after *routetable.Snapshot) (warnings []routetable.Warning) {
	if scheme, _ := address.ReservedScheme(r.Address); !address.TraitsOf(scheme).Name {
		return nil
	}
	name, _ := pattern.LiteralOf(r.Pattern)
	for _, a := range after.Arrivals(cmp.Or(name, r.Pattern), nil) {
		if a.Outer.ID == r.ID {
			warnings = append(warnings, warningOf(r, "its copy arrives at %s as %q: for another name, write that in the route to this host", a.Hop, a.Name))
		}
	}
	return warnings
}

// warnOfDoubledShares warns of each route that stays, and gets at least twice its share of the messages.
func warnOfDoubledShares(e patternEdit) (warnings []routetable.Warning) {
	const rounding = 1e-12
	noDrain := func(string) bool { return false }
	was, _ := routeShares(e.old, noDrain)
	now, _ := routeShares(e.routes, noDrain)
	shares := map[string]float64{}
	for _, x := range was {
		shares[addressKey(x.address)] = x.share
	}
	for _, x := range now {
		if old := shares[addressKey(x.address)]; old > 0 && x.share+rounding >= 2*old {
			warnings = append(warnings, routetable.Warning{Pattern: e.routes[0].Pattern, Address: x.address, What: fmt.Sprintf(
				"its share of the messages rises from %s to %s: to set the shares, use routectl split",
				pick.PercentText(old), pick.PercentText(x.share))})
		}
	}
	return warnings
}

// warnOfDroppedColumns warns of the columns that a split takes from a route which stays, and of those
// of a removed route which its successors lack.
func warnOfDroppedColumns(e patternEdit) (warnings []routetable.Warning) {
	required := slices.DeleteFunc(slices.Clone(e.routes), func(r *routetable.Route) bool { return !isRequired(r) })
	for _, r := range e.old {
		heirs := required
		if at := slices.IndexFunc(e.routes, sameRouteAs(r)); at >= 0 {
			heirs = e.routes[at : at+1]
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
