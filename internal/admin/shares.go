package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/pick"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// tableView is a table as a dry run looks at it.
type tableView struct {
	*routetable.Snapshot
	drains pick.Drains
	roles  *pick.Roles // as they would be with this table, and the present state of the hops
}

func (c *Core) viewOf(s *routetable.Snapshot) tableView {
	return tableView{s, pick.DrainsOf(s), c.standingsIn(s).roles}
}

func (v tableView) isDrained(address string) bool {
	h, ok := pick.ParseDrained(address)
	return ok && v.drains.Covers(h)
}

// member is a route of a group, and whether it takes nothing.
type member struct {
	route  *routetable.Route
	isDown bool
}

// isWeighted reports whether a group shares its messages by weight. Its first route decides.
func isWeighted(group []member) bool {
	first := group[0].route
	hasWeight := func(m member) bool { return m.route.Weight != 0 }
	isWeightedHash := hashesMessages(first) && slices.ContainsFunc(group, hasWeight)
	return first.Pick == routetable.PickAny && (first.Balance == routetable.Weighted || isWeightedHash)
}

// sharesOf returns the part of a group's messages that each member gets, from 0 to 1.
// Members that are not weighted count as equals.
func sharesOf(group []member) []float64 {
	var g routetable.Group
	for _, m := range group {
		g.Pick = m.route.Pick
		g.Balance = group[0].route.Balance
		g.Matches = append(g.Matches, routetable.Match{Route: m.route})
	}
	return pick.Shares(&g, func(i int) bool { return !group[i].isDown })
}

// routeShare is the part of a pattern's messages that goes to an address.
type routeShare struct {
	address string
	share   float64
}

// patternShares returns the shares of the required routes of a pattern, and whether any is by weight.
// The fallback routes count if there are no others. These are the shares that the operator has set, so
// they reflect drains, but no outages.
func (v tableView) patternShares(pattern string) (list []routeShare, weighted bool) {
	routes, _ := v.RowsOf(pattern, maxRerouted)
	if name, ok := routepattern.LiteralOf(pattern); ok {
		for _, g := range v.LookupUncached(nil, name, nil) {
			if g.HasStandIns() {
				routes = slices.DeleteFunc(routes, func(r *routetable.Route) bool { return routetable.Learned(r.Origin) })
			}
		}
	}
	return routeShares(routes, v.isDrained)
}

// routeShares is patternShares for the routes of a pattern.
func routeShares(routes []*routetable.Route, isDrained func(address string) bool) (list []routeShare, weighted bool) {
	hasRegular := slices.ContainsFunc(routes, isRequired)
	for _, rule := range []routetable.Pick{routetable.PickAll, routetable.PickAny, routetable.PickFirst} {
		var group []member
		for _, r := range routes {
			if r.Pick == rule && !r.Optional && r.Fallback != hasRegular {
				group = append(group, member{r, isDrained(r.Address)})
			}
		}
		for i, share := range sharesOf(group) {
			list = append(list, routeShare{group[i].route.Address, share})
			weighted = weighted || isWeighted(group)
		}
	}
	return list, weighted
}

// changedShares lists pattern, address, before and after, in percent, for each weighted pattern whose
// shares a change alters. It needs no recent message. Like the diff, it covers the first routes, and
// isCut reports whether it may lack some.
func changedShares(before, after tableView, l routetable.ChangeLists) (rows []any, isCut bool) {
	seen := map[string]bool{}
	for _, routes := range []routetable.RouteList{l.Updated, l.Added, l.Removed} {
		n := 0
		for r := range routes.All() {
			n++
			if n > maxPreviewRows || len(rows) > maxChangeRows {
				isCut = true
				break
			}
			if !seen[r.Pattern] {
				seen[r.Pattern] = true
				rows = appendShares(rows, r.Pattern, before, after)
			}
		}
	}
	return rows[:min(len(rows), maxChangeRows)], isCut || len(rows) > maxChangeRows
}

func appendShares(rows []any, pattern string, before, after tableView) []any {
	was, wasWeighted := before.patternShares(pattern)
	will, willBeWeighted := after.patternShares(pattern)
	if (!wasWeighted && !willBeWeighted) || slices.Equal(was, will) {
		return rows
	}
	byAddress := map[string]map[string]any{}
	put := func(side string, list []routeShare) {
		for _, x := range list {
			row := byAddress[addressKey(x.address)]
			if row == nil {
				row = map[string]any{
					"pattern": clip(pattern),
					"address": clip(routetable.MaskUserinfo(x.address)),
					"before":  0.0,
					"after":   0.0,
				}
				byAddress[addressKey(x.address)] = row
				rows = append(rows, row)
			}
			row[side] = pick.Percent(x.share)
		}
	}
	put("before", was)
	put("after", will)
	return rows
}

// clip bounds a text that only people read, so that a hundred of them fit an answer.
func clip(text string) string {
	const most = 500
	if len(text) > most {
		return validText(text[:most]) + "…"
	}
	return validText(text)
}
