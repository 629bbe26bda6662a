package move

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// routeAddress returns the destination of the address's route with the given pattern.
func (a *Address) routeAddress(pattern string) string {
	return a.url + strings.Replace(a.wildcardOf(pattern), "*", "$1", 1)
}

// opsFor returns the ops that give an address its routes of one mode. A route of mode link replaces
// the address's link routes of all modes. The other modes replace only routes of the same mode.
func (a *Address) opsFor(table *routetable.Snapshot, mode routetable.Mode) (ops []routetable.Op) {
	for _, pattern := range a.patterns {
		for _, r := range linkRoutesOf(table, pattern) {
			if mode == routetable.ModeLink || r.Mode == mode {
				ops = append(ops, deletionOf(r))
			}
		}
		ops = append(ops, routetable.Op{Verb: routetable.VerbAdd, Route: a.newRoute(table, pattern, mode)})
	}
	return ops
}

func deletionOf(r *routetable.Route) routetable.Op {
	op := routetable.Op{Verb: routetable.VerbDelete, Route: routetable.NewRoute(r.Pattern, r.Address)}
	op.Route.Mode = r.Mode
	return op
}

func (a *Address) newRoute(table *routetable.Snapshot, pattern string, mode routetable.Mode) routetable.Route {
	r := routetable.NewRoute(pattern, a.routeAddress(pattern))
	r.Mode = mode
	r.Note = a.note()
	if kind := a.routeCapability(); kind == survey.Queue || kind == survey.Topic {
		r.Capabilities = string(kind)
	}
	// In match mode first, a route applies only if it precedes the competing routes. It cannot be
	// inserted before them if they come from a member's table file, so it gets a lower order.
	if competitors := competitorsOf(table, a.sampleFor(pattern), pattern, mode); len(competitors.Matches) > 0 {
		r.Order = competitors.Matches[0].Route.Order - 1
	}
	// Messages from sources and other systems follow the senders' link route, and use these
	// columns.
	if g, claim := table.LookupLink(a.sampleFor(pattern), true); claim == routetable.ClaimLink {
		former := g.Matches[0].Route
		r.Timeout = former.Timeout
		r.Retry = former.Retry
		r.DeadLetter = former.DeadLetter
		r.Durability = former.Durability
	}
	return r
}

// competitorsOf returns the first routes of another pattern that compete with a route for an address.
func competitorsOf(table *routetable.Snapshot, address, pattern string, mode routetable.Mode) routetable.Group {
	isOther := func(other string) bool { return other != pattern }
	if mode == routetable.ModeLinkStandby {
		return table.LookupStandby(address, isOther)
	}
	g, _ := table.LookupLinkAmong(address, true, isOther)
	return g
}

// replacesRoutes reports whether the move would replace a link route that no move has made.
func (p *Plan) replacesRoutes() bool {
	isForeign := func(r *routetable.Route) bool {
		return !strings.HasPrefix(r.Note, notePrefix) && !strings.HasPrefix(r.Note, finishedPrefix)
	}
	return slices.ContainsFunc(p.Addresses, func(a *Address) bool {
		return len(a.patterns) > 0 && slices.ContainsFunc(linkRoutesOf(p.Table, a.patterns[0]), isForeign)
	})
}

// opsToWithdraw returns the ops that delete an address's standby routes.
func (a *Address) opsToWithdraw(table *routetable.Snapshot) (ops []routetable.Op) {
	for _, pattern := range a.patterns {
		for _, r := range linkRoutesOf(table, pattern) {
			if r.Mode == routetable.ModeLinkStandby {
				ops = append(ops, deletionOf(r))
			}
		}
	}
	return ops
}

// opsToFinish returns the ops that replace the note of an address's link routes.
func (a *Address) opsToFinish(table *routetable.Snapshot) (ops []routetable.Op) {
	for _, pattern := range a.patterns {
		for _, r := range linkRoutesOf(table, pattern) {
			if r.Mode == routetable.ModeLink && strings.HasPrefix(r.Note, notePrefix) {
				op := routetable.Op{Verb: routetable.VerbSet, Route: routetable.NewRoute(r.Pattern, r.Address)}
				op.Route.Note = finishedPrefix + a.From.Hop
				ops = append(ops, op)
			}
		}
	}
	return ops
}

// describeRoutes returns a text that changes whenever one of the address's link routes does.
func (a *Address) describeRoutes(table *routetable.Snapshot) string {
	var text strings.Builder
	for _, pattern := range a.patterns {
		for _, r := range linkRoutesOf(table, pattern) {
			fmt.Fprintln(&text, pattern, routetable.MaskUserinfo(r.Address), routetable.FormatColumns(r))
		}
	}
	return text.String()
}
