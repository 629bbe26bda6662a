package routetable

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// A method, a relay topic or a component uses only one group. The age of its routes must not decide
// between the operator and the clients, because a restart changes it. So at equal order a configured
// route outranks a learned one, and the outranked learned routes stand in for it.

// usesOneGroup reports whether the route's pattern matches names that use only one group.
func (r *Route) usesOneGroup() bool {
	return address.ModeOf(strings.TrimPrefix(r.Pattern, pattern.GlobPrefix)) == address.FirstGroup
}

// compareRanks replaces compareRoutes for names that use only one group.
func compareRanks(a, b *Route) int {
	switch {
	case a.Order != b.Order || Learned(a.Origin) == Learned(b.Origin):
		return compareRoutes(a, b)
	case Learned(a.Origin):
		return 1
	}
	return -1
}

// firstGroup is restrict for the mode FirstGroup. It gives a configured winner its stand-ins. The
// drafts must have been made from routes in the order of compareRanks.
func firstGroup(drafts []draftGroup) []draftGroup {
	isStandIn := func(r *Route) bool { return !r.Optional && Learned(r.Origin) }
	isOwn := func(r *Route) bool { return !r.Optional && !Learned(r.Origin) }
	own := bestDraft(drafts, isOwn)
	if own == nil {
		return restrict(drafts, address.FirstGroup)
	}
	standIns := bestDraft(drafts, isStandIn)
	drafts = restrict(drafts, address.FirstGroup)
	if standIns == nil || standIns.first().Order < own.first().Order {
		return drafts
	}
	isNull := func(m Match) bool { return m.Hop != nil && m.Hop.Scheme == NullAddress }
	if !slices.ContainsFunc(own.matches, isNull) { // null is never down.
		own.standIns = standIns
	}
	kept := drafts[:0]
	for _, c := range drafts {
		if optional := c.only(func(r *Route) bool { return r.Optional }); optional != nil {
			kept = append(kept, *optional)
		}
	}
	return append(kept, *own)
}

// bestDraft returns the routes of a kind from the draft in which that kind comes first, or nil.
func bestDraft(drafts []draftGroup, is func(*Route) bool) (best *draftGroup) {
	for i := range drafts {
		if c := drafts[i].only(is); c != nil && (best == nil || c.first().before(best.first())) {
			best = c
		}
	}
	return best
}

// only returns a draft with the routes of a kind, or nil if there are none.
func (c *draftGroup) only(is func(*Route) bool) *draftGroup {
	var matches []Match
	for _, m := range c.matches {
		if is(m.Route) {
			matches = append(matches, m)
		}
	}
	if matches == nil {
		return nil
	}
	return &draftGroup{pattern: c.pattern, matches: matches, template: c.template}
}

// HasStandIns reports whether the group joins configured routes and the learned routes that stand in
// for them. Its Pick is then PickFirst, and applies to its two [Group.Parts].
//
// It serves the router itself.
func (g *Group) HasStandIns() bool { return g.hasStandIns }

// Parts returns the configured routes of a group that has stand-ins, and then the stand-ins. Each part
// has its own pick and balance. The second is used while the first leads to nobody who is connected.
//
// It serves the router itself.
func (g *Group) Parts() [2]Group {
	at := slices.IndexFunc(g.Matches, func(m Match) bool { return Learned(m.Route.Origin) })
	if !g.hasStandIns || at <= 0 {
		return [2]Group{*g}
	}
	return [2]Group{newGroup(g.Matches[:at:at], g.Number, g.view), newGroup(g.Matches[at:], g.Number, g.view)}
}
