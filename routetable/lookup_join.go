package routetable

import (
	"slices"
	"strings"
)

// A site of a hub has a fallback route to the hub for each entry of join.names, and may have learned a
// route to the hub for a name that has receivers here. The hub sends a message back to those receivers,
// so they must not get it directly as well. The first line that applies decides:
//
//	the name has                          its messages go to
//	a configured route to the hub         the configured routes
//	another required, configured route    the configured routes and the receivers
//	a learned route that picks any        one of the workers, or the hub
//	another learned route                 the hub
//	receivers other than taps             the receivers
//	none of these                         the hub, and not to the site's own fallbacks

// The origins of a site's routes to its hub.
const (
	// OriginJoin is the origin of the routes that follow from the hub's answers.
	OriginJoin = "join"
	// OriginJoinDefault is the origin of the routes that list the shared names.
	OriginJoinDefault = "join:default"
)

// IsOfJoin reports whether the join has added the route, which then leads to the hub.
//
// It serves the router itself.
func (r *Route) IsOfJoin() bool { return r.Origin == OriginJoin || r.Origin == OriginJoinDefault }

func (r *Route) listsNames() bool { return r.Fallback && r.Origin == OriginJoinDefault }

// isReceivers reports whether the route leads to receivers that are attached here or at a member.
func (r *Route) isReceivers() bool {
	return strings.HasPrefix(r.Origin, "link:") || strings.HasPrefix(r.Origin, OriginMember)
}

// listedName describes the routes that apply to a name which a site shares.
type listedName struct {
	entries []*Route // those of OriginJoinDefault

	hasOwnRoute bool // a required, configured route applies
	needsHub    bool // the receivers get the name's messages only through the hub
	competes    bool // the hub stands in for the workers here
}

// findListedName describes the routes that apply to addr. ok is false if the name is not shared.
func (s *Snapshot) findListedName(addr string, routes []*Route) (x listedName, ok bool) {
	for _, r := range routes {
		if r.listsNames() && r.takesAsTopic(addr) {
			x.entries = append(x.entries, r)
		}
	}
	if len(x.entries) == 0 {
		return x, false
	}
	var copiesAtHub, hasRouteToHub, hasSubscriber, hasTaker bool
	for _, r := range routes {
		switch {
		case r.Origin == OriginJoin:
			x.competes = x.competes || r.Pick != PickAll
			copiesAtHub = copiesAtHub || r.Pick == PickAll
		case r.isReceivers():
			hasSubscriber = hasSubscriber || (r.Pick == PickAll && x.announces(r))
			hasTaker = hasTaker || (!r.Optional && x.announces(r))
		case Configured(r.Origin) && !r.Fallback && r.Mode == ModeMessage && r.takesAsTopic(addr):
			x.hasOwnRoute = x.hasOwnRoute || !r.Optional
			hasRouteToHub = hasRouteToHub || s.leadsToHub(r, addr, x.entries[0].compiled.match[0].Hop)
		}
	}
	x.needsHub = hasRouteToHub || (!x.hasOwnRoute && (copiesAtHub || !hasTaker || (x.competes && hasSubscriber)))
	return x, true
}

// leadsToHub reports whether a route brings the messages of addr to the hub under that same name.
func (s *Snapshot) leadsToHub(r *Route, addr string, hub *Hop) bool {
	draft := draftGroup{pattern: r.compiled.pattern, matches: r.compiled.match[:]}
	hop := s.expandAll(&draft, addr)[0].Hop
	return hop != nil && hop.IsDialled() && hop.HasServerOf(hub) && (!hop.HasName || hop.Name == addr)
}

// announces reports whether the site attaches the receivers of a route at the hub.
func (x *listedName) announces(r *Route) bool {
	includes := func(entry *Route) bool { return entry.compiled.pattern.Includes(r.compiled.pattern) }
	return !strings.HasPrefix(r.Origin, OriginMember) && slices.ContainsFunc(x.entries, includes)
}

// whyUnused says why a route gets none of the name's messages, or returns "" if it takes part.
func (x *listedName) whyUnused(r *Route) string {
	switch {
	case r.IsOfJoin() && x.hasOwnRoute:
		return "a required route of this site comes before the hub"
	case r.IsOfJoin():
	case r.isReceivers() && x.announces(r):
		if x.needsHub {
			return "the receiver gets the message by way of the hub"
		}
	case strings.HasPrefix(r.Origin, OriginMember) && !r.Optional:
		return "each member joins the hub by itself"
	case r.isReceivers() && !r.Optional:
		return "no entry of join.names covers the receiver's whole pattern"
	case r.Fallback && !r.Optional && r.Mode == ModeMessage:
		return "fallback: a name in join.names goes to the hub first"
	}
	return ""
}

// withJoin removes from routes, which apply to addr, those that the table at the top of this file leaves out.
func (s *Snapshot) withJoin(addr string, routes []*Route) []*Route {
	x, ok := s.findListedName(addr, routes)
	if !ok {
		return routes
	}
	return slices.DeleteFunc(slices.Clone(routes), func(r *Route) bool { return x.whyUnused(r) != "" })
}

// explainJoin gives the reasons of withJoin to the routes that it has left out.
func (s *Snapshot) explainJoin(explained []Explained, addr string, property func(string) (string, bool)) {
	property = forName(addr, property)
	applies := func(r *Route) bool {
		return r.compiled.when == nil || (property != nil && r.compiled.when.Match(property))
	}
	var routes []*Route
	for _, e := range explained {
		if applies(e.Route) {
			routes = append(routes, e.Route)
		}
	}
	x, ok := s.findListedName(addr, routes)
	for i := 0; ok && i < len(explained); i++ {
		if why := x.whyUnused(explained[i].Route); why != "" && applies(explained[i].Route) {
			explained[i].Why = why
			explained[i].JoinEffect = x.effectOn(explained[i].Route)
		}
	}
}
