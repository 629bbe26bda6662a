package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// A summary tells a change of one pattern in the roles of its routes:
//
//	canary 5% → 25%, stable 95% → 75%
//	B is now active, A standby
//	green added as a copy
//	green gets all messages, blue removed
//
// The roles are those that the table gives while all hops are up.

// These bound the summaries of one change.
const (
	maxSummaries     = 100 // patterns, in a dry run
	maxSummaryParts  = 6   // routes that one summary names
	maxSummaryRoutes = 100 // routes of one pattern; a larger one gets no summary
)

type summary struct{ pattern, text string }

func summaryMaps(list []summary) []any {
	maps := []any{}
	for _, s := range list {
		maps = append(maps, map[string]any{"pattern": clip(s.pattern), "text": s.text})
	}
	return maps
}

// summariesOf returns the summaries of the first patterns that a change concerns, up to most. It may be
// given a pattern several times.
func (c *Core) summariesOf(before, after *routetable.Snapshot, patterns []string, most int) (list []summary) {
	for i, pattern := range patterns {
		if len(list) == most {
			break
		}
		if slices.Index(patterns, pattern) < i {
			continue
		}
		if text := c.summaryOf(before, after, pattern); text != "" {
			list = append(list, summary{strings.Clone(pattern), text})
		}
	}
	return list
}

// routeChange is a route before and after a change. The route is nil on a side that lacks it.
type routeChange struct {
	old, new         *routetable.Route
	oldRole, newRole pick.Role
	isSole           bool // the new route has no condition, and is the only required one of its pattern
}

// summaryOf returns "" if the pattern's routes are the same, or too many.
func (c *Core) summaryOf(before, after *routetable.Snapshot, pattern string) string {
	_, wasSmall := before.RowsOf(pattern, maxSummaryRoutes)
	_, isSmall := after.RowsOf(pattern, maxSummaryRoutes)
	if !wasSmall || !isSmall {
		return ""
	}
	changes, isReordered := pairRoutes(before, after, pattern)
	labelOf := labelsFor(changes)
	var order []string
	for _, x := range changes {
		if x.new != nil {
			order = append(order, labelOf(x))
		}
	}
	// The routes that gain most come first.
	slices.SortStableFunc(changes, func(a, b routeChange) int {
		return cmp.Compare(b.newRole.Share-b.oldRole.Share, a.newRole.Share-a.oldRole.Share)
	})
	var parts []string
	hasVerb := false
	for _, x := range changes {
		text, isRole := x.describe()
		if columns := x.describeColumns(); columns != "" && text != "" {
			text += " and " + columns
		} else if columns != "" {
			text = columns
		}
		if x.old == nil && c.isUnusable(x.new) {
			text = "added, but its address is unusable"
		}
		if isRole && !hasVerb {
			text = "is now " + text
			hasVerb = true
		}
		if text != "" {
			parts = append(parts, labelOf(x)+" "+text)
		}
	}
	if len(parts) == 0 && isReordered {
		return "the order is now " + joinSome(order)
	}
	return joinSome(parts)
}

// isUnusable reports whether the router ignores a route, or will never dial its hop.
func (c *Core) isUnusable(r *routetable.Route) bool {
	hop := pick.WrittenMatch(r).Hop
	return pick.IsIgnored(r) || (hop != nil && c.node().RefusesLogin(hop))
}

// pairRoutes returns the configured routes of a pattern in their new order, and then the removed ones.
func pairRoutes(before, after *routetable.Snapshot, pattern string) (changes []routeChange, isReordered bool) {
	oldRoles := pick.WrittenRoles(before, pattern)
	newRoles := pick.WrittenRoles(after, pattern)
	unpaired := configuredRoutesOf(before, pattern, maxSummaryRoutes)
	required := requiredRoutesOf(after, pattern)
	for _, r := range configuredRoutesOf(after, pattern, maxSummaryRoutes) {
		c := routeChange{new: r, newRole: newRoles[r.ID]}
		c.isSole = len(required) == 1 && required[0].ID == r.ID && r.Selector == "" && r.When == ""
		if i := slices.IndexFunc(unpaired, sameRouteAs(r)); i >= 0 {
			c.old = unpaired[i]
			c.oldRole = oldRoles[c.old.ID]
			unpaired = slices.Delete(unpaired, i, i+1)
			isReordered = isReordered || i > 0
		}
		changes = append(changes, c)
	}
	for _, r := range unpaired {
		changes = append(changes, routeChange{old: r, oldRole: oldRoles[r.ID]})
	}
	return changes, isReordered
}

// describe returns what has become of the route's role, or "" if nothing has. If isRole is set, the text
// is only the route's new role, and needs a verb.
func (c routeChange) describe() (text string, isRole bool) {
	switch role := c.newRole; {
	case c.new == nil:
		return "removed", false
	case c.isSole && role.Kind == pick.RoleCopy && (c.old == nil || c.oldRole.Kind != pick.RoleCopy):
		return "gets all messages", false
	case c.old == nil && role.Kind == pick.RoleShare:
		return "added with " + role.String(), false
	case c.old == nil:
		return "added as " + rolePhrase(role), false
	case role.String() == c.oldRole.String():
		return "", false
	case role.Kind == pick.RoleShare && c.oldRole.Kind != pick.RoleOptional && c.oldRole.Kind != pick.RoleFallback:
		return pick.PercentText(c.oldRole.Share) + " → " + role.String(), false
	case role.Kind == pick.RoleShare:
		return c.oldRole.String() + " → " + role.String(), false
	default:
		return rolePhrase(role), true
	}
}

func rolePhrase(role pick.Role) string {
	if role.Kind == pick.RoleCopy {
		return "a copy"
	}
	return role.String()
}

// describeColumns names the columns that differ. Those that only serve to give a role are left out.
func (c routeChange) describeColumns() string {
	if c.old == nil || c.new == nil {
		return ""
	}
	ofRole := []string{"pick", "weight", "order"}
	if c.newRole.String() != c.oldRole.String() {
		ofRole = append(ofRole, "balance", "optional", "fallback")
	}
	was := routetable.FormatColumns(c.old)
	is := routetable.FormatColumns(c.new)
	var names []string
	for _, column := range slices.Concat(was, is) {
		isSame := slices.Contains(was, column) && slices.Contains(is, column)
		if !isSame && !slices.Contains(ofRole, column.Key) && !slices.Contains(names, column.Key) {
			names = append(names, column.Key)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "changes its " + strings.Join(names, " and ")
}

// address returns the route's address without its login.
func (c routeChange) address() string { return routetable.MaskUserinfo(cmp.Or(c.new, c.old).Address) }

// target returns the part of a URL that follows its host, or "".
func (c routeChange) target() string {
	_, rest, _ := strings.Cut(c.address(), "://")
	_, target, _ := strings.Cut(rest, "/")
	return target
}

// labelsFor returns how a summary calls its routes: by their targets, if those alone tell them apart, and
// otherwise by their addresses without the usual schemes.
func labelsFor(changes []routeChange) func(routeChange) string {
	targets := map[string]bool{}
	for _, c := range changes {
		targets[c.target()] = true
	}
	if len(changes) > 1 && len(targets) == len(changes) && !targets[""] {
		return func(c routeChange) string { return clip(c.target()) }
	}
	return func(c routeChange) string {
		return clip(strings.TrimPrefix(strings.TrimPrefix(c.address(), "amqp://"), "route:"))
	}
}

func joinSome(parts []string) string {
	if more := len(parts) - maxSummaryParts; more > 0 {
		return fmt.Sprintf("%s, and %d more", strings.Join(parts[:maxSummaryParts], ", "), more)
	}
	return strings.Join(parts, ", ")
}

// changedPatterns returns the patterns of the first routes of a change.
func changedPatterns(l routetable.ChangeLists) (patterns []string) {
	for _, routes := range []routetable.RouteList{l.Added, l.Updated, l.Removed} {
		for r := range routes.All() {
			if len(patterns) == maxPreviewRows {
				return patterns
			}
			patterns = append(patterns, r.Pattern)
		}
	}
	return patterns
}
