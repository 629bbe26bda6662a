package pick

import (
	"math"
	"slices"
	"strconv"

	"github.com/fingerpost/fingerpost/internal/route/address"
	routepattern "github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// RoleKind says what a route does for its name.
type RoleKind string

// The kinds of role.
const (
	RoleCopy     RoleKind = "copy"     // The route gets every message, as the other routes of its group do.
	RoleShare    RoleKind = "share"    // The route gets a part of the messages.
	RoleActive   RoleKind = "active"   // The route gets the messages or links while its hop is up.
	RoleStandby  RoleKind = "standby"  // The route gets them if the routes before it are down.
	RoleFallback RoleKind = "fallback" // The route gets what no other route matches.
	RoleOptional RoleKind = "optional" // The route's copies do not affect the sender.
	RoleViaHub   RoleKind = "via hub"  // The route's receiver gets the messages that the site's hub sends back.
	RoleDown     RoleKind = "down"     // The route's hop takes nothing now.
)

// The reasons why a route is down.
const (
	DownDrained     = "drained"
	DownUnreachable = "unreachable"
	DownNotTaking   = "not taking messages"
	DownNoReceiver  = "no receiver"
	DownSiteLost    = "its site is lost"
	DownUnusable    = "unusable address" // the router ignores the route, or will never dial its hop
)

// DownText returns a reason why a route is down as people read it. "Unreachable" would read as a second
// state.
func DownText(reason string) string {
	if reason == DownUnreachable {
		return "no connection"
	}
	return reason
}

// Role is what a route does for its name now. The zero Role is that of a route which takes no part.
type Role struct {
	Kind       RoleKind
	Share      float64 // the part of its group's messages that the route gets, from 0 to 1
	DownReason string  // set if Kind is RoleDown
}

// String returns the role as operators read it: its kind, or a share such as 95%.
func (r Role) String() string {
	if r.Kind == RoleShare {
		return PercentText(r.Share)
	}
	return string(r.Kind)
}

// Percent returns a share in percent, precise enough that only 0 and 1 become 0 and 100.
func Percent(share float64) float64 {
	scale := 100.0
	if min(share, 1-share) < 0.001 {
		scale = 1e6
	}
	return math.Round(share*100*scale) / scale
}

// PercentText is Percent with its sign.
func PercentText(share float64) string {
	return strconv.FormatFloat(Percent(share), 'f', -1, 64) + "%"
}

// Shares returns the part of a group's messages that each of its routes gets, given which are up. It
// describes [Group.Choose]. The balances least-busy and round-robin count as equal shares.
func Shares(g *routetable.Group, up func(member int) bool) []float64 {
	shares := make([]float64, len(g.Matches))
	var lead *routetable.Route // the first route that is up
	total := 0.0
	for i, m := range g.Matches {
		isInLeadingTier := lead == nil || (g.Pick == routetable.PickAny && m.Route.Order == lead.Order)
		if !(All(g) || isInLeadingTier) || !up(i) {
			continue
		}
		if lead == nil {
			lead = m.Route
		}
		shares[i] = 1
		hashesByWeight := g.Balance == routetable.Hash && m.Route.Mode == routetable.ModeMessage // see NewForLinks
		if g.Pick == routetable.PickAny && (g.Balance == routetable.Weighted || hashesByWeight) {
			shares[i] = float64(max(m.Route.Weight, 1))
		}
		total += shares[i]
	}
	if !All(g) {
		for i := range shares {
			shares[i] /= max(total, 1)
		}
	}
	return shares
}

// Roles finds the roles of a table's routes; no other code does. It remembers its answers, so use
// it for one listing, and from one goroutine.
type Roles struct {
	// Consumers returns how many competing consumers a route stands for, as a route to another member of a
	// cluster can. If it is nil, each route counts as one.
	Consumers func(*routetable.Route) int

	table *routetable.Snapshot
	down  func(*routetable.Group, *routetable.Match) string

	reasons map[uint64]string // the results of downReason, by Route.ID
	roles   map[uint64]Role   // the routes of the patterns that Of has seen

	// Many routes may lead to one name, and a pool has many routes. So each name is looked at once.
	isServed    map[string]bool    // the results of leadsStraightToAHopThatIsUp
	nameReasons map[nameUse]string // the results of down for names

	outer, inner []routetable.Group // reused for the lookups of a route's own name, and of the next
}

// nameUse is the address of a route that leads to a name, and whether that route is optional.
type nameUse struct {
	address    string
	isOptional bool
}

// NewRoles returns the roles in a table. down says why a match of a group takes nothing now, or
// returns "" if it is up. If down is nil, only the table is known, and every hop counts as up unless it
// is drained.
func NewRoles(table *routetable.Snapshot, down func(*routetable.Group, *routetable.Match) string) *Roles {
	if down == nil {
		down = DrainsOf(table).downReason
	}
	return &Roles{
		table: table, down: down,
		reasons: map[uint64]string{}, roles: map[uint64]Role{}, isServed: map[string]bool{}, nameReasons: map[nameUse]string{},
	}
}

// Of returns the role of a route among the routes of its pattern. A route with a predicate has the
// role that it has for the messages which satisfy that predicate.
func (x *Roles) Of(r *routetable.Route) Role {
	if role, isKnown := x.roles[r.ID]; isKnown {
		return role
	}
	if g := x.soleGroup(r); g != nil {
		return roleOf(g, r, x.findDownReason(g, &g.Matches[0]), 1)
	}
	x.addPattern(r.Pattern)
	return x.roles[r.ID]
}

// soleGroup returns the group of a route that alone serves a plain name, and otherwise nil. Most routes
// of a large table are such, and their roles need no comparison. The result is valid until the next call.
func (x *Roles) soleGroup(r *routetable.Route) *routetable.Group {
	name, isLiteral := routepattern.LiteralOf(r.Pattern)
	if !isLiteral || r.Pick != routetable.PickAll || r.Predicate() != nil || r.HasCaptures() {
		return nil
	}
	x.outer = x.table.LookupUncached(x.outer[:0], name, nil)
	if len(x.outer) != 1 || len(x.outer[0].Matches) != 1 || x.outer[0].Matches[0].Route.ID != r.ID {
		return nil
	}
	return &x.outer[0]
}

func (x *Roles) addPattern(pattern string) {
	groups := GroupsOf(x.table, pattern)
	for _, g := range groups {
		for i, role := range x.ofGroup(&g.Group) {
			if r := g.Matches[i].Route; g.Owns(r) {
				x.roles[r.ID] = role
			}
		}
	}
	if name, isLiteral := routepattern.LiteralOf(pattern); isLiteral {
		x.applyLookup(name, groups)
	}
	x.applyJoin(groups)
}

// applyJoin corrects the roles of the routes that a site's join leaves out of the lookup.
func (x *Roles) applyJoin(groups []PatternGroup) {
	var routes []*routetable.Route
	for _, g := range groups {
		for _, m := range g.Matches {
			if g.Owns(m.Route) {
				routes = append(routes, m.Route)
			}
		}
	}
	for id, effect := range x.table.JoinEffects(routes) {
		if effect == routetable.JoinViaHub {
			x.roles[id] = roleViaHub(x.reasons[id])
		} else {
			x.roles[id] = Role{Kind: RoleShare}
		}
	}
}

// roleViaHub returns the role of a receiver that gets its messages by way of the hub.
func roleViaHub(downReason string) Role {
	if downReason != "" {
		return Role{Kind: RoleDown, DownReason: downReason}
	}
	return Role{Kind: RoleViaHub}
}

// applyLookup corrects the roles of a name's routes where other routes outrank them.
func (x *Roles) applyLookup(name string, groups []PatternGroup) {
	isUsed := map[uint64]bool{}
	for _, g := range x.table.LookupUncached(nil, name, nil) {
		for _, m := range g.Matches {
			isUsed[m.Route.ID] = true
		}
		if g.HasStandIns() && g.Pattern == groups[0].Pattern {
			x.addGroup(x.roles, &g)
		}
	}
	for _, g := range groups {
		for _, m := range g.Matches {
			r := m.Route
			if r.Mode == routetable.ModeMessage && !r.Fallback && r.Predicate() == nil && !isUsed[r.ID] && !IsIgnored(r) {
				x.roles[r.ID] = Role{Kind: RoleShare}
			}
		}
	}
}

// OfExplanation returns the role of each match of an explanation, for the message that it explains.
func (x *Roles) OfExplanation(e *routetable.Explanation) []Role {
	_, groups, _ := e.Lookup()
	used := x.OfLookup(groups)
	roles := make([]Role, len(e.Matches))
	for i, m := range e.Matches {
		switch {
		case m.Problem != "":
		case m.Used:
			roles[i] = used[m.Route.ID]
		case m.JoinEffect == routetable.JoinViaHub:
			own := routetable.Group{Pattern: m.Pattern, Pick: m.Pick, Matches: []routetable.Match{WrittenMatch(m.Route)}}
			roles[i] = roleViaHub(x.downReason(&own, &own.Matches[0]))
		case m.JoinEffect == routetable.JoinLeavesOut:
		case m.Fallback || m.Mode == routetable.ModeLinkStandby:
			roles[i] = x.Of(m.Route)
		}
	}
	return roles
}

// OfLookup returns the roles of the matches of a lookup, by Route.ID.
func (x *Roles) OfLookup(groups []routetable.Group) map[uint64]Role {
	roles := map[uint64]Role{}
	for i := range groups {
		x.addGroup(roles, &groups[i])
	}
	return roles
}

// addGroup adds the roles of a group that a lookup has returned.
func (x *Roles) addGroup(roles map[uint64]Role, g *routetable.Group) {
	isServed := false // by the configured routes, so that their stand-ins get nothing
	for _, part := range g.Parts() {
		part.Matches = slices.DeleteFunc(slices.Clone(part.Matches), func(m routetable.Match) bool { return m.Hop == nil })
		found := x.ofGroup(&part)
		for i, role := range found {
			if isServed && role.Kind != RoleDown {
				role = Role{Kind: RoleStandby}
			}
			roles[part.Matches[i].Route.ID] = role
		}
		isServed = slices.ContainsFunc(found, func(r Role) bool { return r.Share > 0 })
	}
}

func (x *Roles) ofGroup(g *routetable.Group) []Role {
	roles := make([]Role, len(g.Matches))
	for i := range roles {
		roles[i].DownReason = x.downReason(g, &g.Matches[i])
	}
	shares := Shares(g, func(i int) bool { return roles[i].DownReason == "" })
	if x.Consumers != nil && g.Pick == routetable.PickAny {
		x.weighByConsumers(g, shares)
	}
	for i, share := range shares {
		roles[i] = roleOf(g, g.Matches[i].Route, roles[i].DownReason, share)
	}
	return roles
}

func (x *Roles) weighByConsumers(g *routetable.Group, shares []float64) {
	total := 0.0
	hasPool := false
	for i := range shares {
		consumers := x.Consumers(g.Matches[i].Route)
		hasPool = hasPool || (consumers > 1 && shares[i] > 0)
		shares[i] *= float64(consumers)
		total += shares[i]
	}
	for i := 0; hasPool && i < len(shares); i++ { // Otherwise this would only add rounding errors.
		shares[i] /= total
	}
}

// roleOf returns the role of a route of g, given why it is down or else its share.
func roleOf(g *routetable.Group, r *routetable.Route, downReason string, share float64) Role {
	switch {
	case downReason != "":
		return Role{Kind: RoleDown, DownReason: downReason}
	case share == 0 || r.Mode == routetable.ModeLinkStandby:
		return Role{Kind: RoleStandby}
	case r.Optional:
		return Role{Kind: RoleOptional, Share: share}
	case r.Fallback:
		return Role{Kind: RoleFallback, Share: share}
	case g.Pick == routetable.PickAny:
		return Role{Kind: RoleShare, Share: share}
	case g.Pick == routetable.PickFirst || r.Mode != routetable.ModeMessage:
		return Role{Kind: RoleActive, Share: share}
	}
	return Role{Kind: RoleCopy, Share: share}
}

// IsIgnored reports whether a table accepts the route's address, but no lookup uses it, as with the scheme http.
func IsIgnored(r *routetable.Route) bool {
	parsed, err := address.Parse(r.Address)
	return err == nil && parsed.Problem != "" && !r.DynamicHost
}

// downReason is findDownReason for a route that may be in several groups.
func (x *Roles) downReason(g *routetable.Group, m *routetable.Match) string {
	reason, isKnown := x.reasons[m.Route.ID]
	if !isKnown || (m.Hop != nil && m.Route.HasCaptures()) { // With captures, each name has a hop of its own.
		reason = x.findDownReason(g, m)
		x.reasons[m.Route.ID] = reason
	}
	return reason
}

// findDownReason says why a route of g is down, or returns "". An address that depends on the message
// counts as up.
func (x *Roles) findDownReason(g *routetable.Group, m *routetable.Match) string {
	switch {
	case m.Hop == nil && IsIgnored(m.Route):
		return DownUnusable
	case m.Hop == nil:
		return ""
	case m.Hop.Scheme != "route": // An adapter answers for the names of its scheme.
		return x.down(g, m)
	case x.leadsStraightToAHopThatIsUp(m.Hop.LookupName()):
		return ""
	case x.table.Behind(m.Route, m.Hop.LookupName()) != x.table: // The answer depends on the route.
		return x.down(g, m)
	}
	use := nameUse{m.Hop.Text, m.Route.Optional}
	reason, isKnown := x.nameReasons[use]
	if !isKnown {
		reason = x.down(g, m)
		x.nameReasons[use] = reason
	}
	return reason
}

// leadsStraightToAHopThatIsUp answers for the usual route to a name with one lookup, at a fraction of the
// cost of following all its routes. It needs no view of the table, since a route to a hop is never spent.
func (x *Roles) leadsStraightToAHopThatIsUp(name string) bool {
	if isServed, isKnown := x.isServed[name]; isKnown {
		return isServed
	}
	x.inner = x.table.LookupUncached(x.inner[:0], name, nil)
	isServed := slices.ContainsFunc(x.inner, func(g routetable.Group) bool {
		return slices.ContainsFunc(g.Matches, func(m routetable.Match) bool {
			return m.Hop != nil && !m.Hop.IsName() && !m.Route.Optional && x.down(&g, &m) == ""
		})
	})
	x.isServed[name] = isServed
	return isServed
}
