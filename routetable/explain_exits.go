package routetable

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/pattern"
)

// Exit is one way on which a copy may leave a table.
//
// It serves the router itself.
type Exit struct {
	// Pattern and Address are those of the last route, with its login masked.
	Pattern string `json:"pattern"`
	Address string `json:"address"`
	// After is the first route in the arrow form, if that has led to the last through other names.
	After string `json:"after,omitempty"`
	// Hop is the canonical text of the hop. It is route:NAME for a name that no route matches.
	Hop string `json:"hop"`
	// Name is the name under which the copy arrives at a host. It is empty if that is the name by
	// which the message was routed.
	Name string `json:"name,omitempty"`
	// ReplacesAddress reports whether Name also takes the place of the message's own address.
	ReplacesAddress bool `json:"replacesAddress,omitempty"`
	// Optional and Fallback report whether the first or the last route is such a route.
	Optional bool `json:"optional,omitempty"`
	Fallback bool `json:"fallback,omitempty"`
	// PicksOne reports whether the group of the first or the last route gives a message to only one route.
	PicksOne bool `json:"picksOne,omitempty"`
	// StandbyOf is the first hop of a failover, if the exit is a later, dialled hop of it, and no other route
	// leads there.
	StandbyOf string `json:"standbyOf,omitempty"`
	// Site is the name of a site, if the hop leads to its receivers. That site does not route the copy again.
	Site string `json:"site,omitempty"`
}

// Passage is what decides a message's fate at one router of its way, besides [Explanation.Echoes].
//
// It serves the router itself.
type Passage struct {
	// Unserved lists further hops that get no copy. Unlike an echo, such a hop leaves its standbys in use.
	Unserved []string
	// IsFromRouter reports that another router sends the message.
	IsFromRouter bool
	// IsBack reports that the message has left this router by a fallback before.
	IsBack bool
	// IsExcused reports that this copy does not count if it only leads back.
	IsExcused bool

	// ByFallback reports that only fallbacks lead to the required hops. The router sets it, and the fields below.
	ByFallback bool
	// Excuses lists the hops whose copies do not count if they only lead back.
	Excuses []string
	// LeadsBack reports that the copy is excused, and only leads back.
	LeadsBack bool
}

// IsFailover reports whether the group prefers its first route to each of the others.
//
// It serves the router itself.
func (g *Group) IsFailover() bool {
	if g.Pick == PickAll || len(g.Matches) < 2 {
		return false
	}
	return g.Pick == PickFirst || g.Matches[0].Route.Order != g.Matches[1].Route.Order
}

// Exits returns the ways on which the message may leave the table, without duplicates. Each of the
// given names, such as route:workers, counts as a hop and is not looked up.
//
// It serves the router itself.
func (x *Explanation) Exits(names []string) (exits []Exit) {
	listedAt := map[Exit]int{}
	add := func(e Exit) {
		key := Exit{Hop: e.Hop, Name: e.Name, Optional: e.Optional}
		if i, isListed := listedAt[key]; !isListed {
			listedAt[key] = len(exits)
			exits = append(exits, e)
		} else if exits[i].yieldsTo(e) {
			exits[i] = e
		}
	}
	follow := x.chooseUpTo(names, func(m Match) { add(exitOf(m.Route, m.Hop.Text)) })
	firstHops := map[uint64]string{} // by the Route.ID of a standby
	choose := func(g *Group) []Match {
		if g.IsFailover() && g.Matches[0].Hop != nil {
			for _, standby := range g.Matches[1:] {
				firstHops[standby.Route.ID] = g.Matches[0].Hop.Text
			}
		}
		return follow(g)
	}
	for _, c := range x.table.Resolve(nil, x.groups, choose, x.property) {
		e := exitOf(c.Route, "route:"+c.Name)
		if c.Hop != nil && c.Hop.IsDialled() {
			e.StandbyOf = firstHops[c.Route.ID]
		}
		if c.Outer.ID != c.Route.ID {
			e.After = routeText(c.Outer)
		}
		e.Optional = c.Optional
		e.Fallback = e.Fallback || c.Outer.Fallback
		e.PicksOne = e.PicksOne || c.Outer.Pick != PickAll
		switch {
		case c.End == EndEmpty && !strings.HasPrefix(c.Name, pattern.TopicPrefix):
			add(e)
		case c.End != EndHop:
		case c.Hop.Host != "" && !c.Hop.HasName && c.Depth > 0:
			e.Hop = c.Hop.Text
			for _, a := range x.Arrivals {
				if a.Hop == e.Hop {
					add(e.arrivingAs(a.Name, cmp.Or(x.Routed, x.Address)))
				}
			}
		default:
			e.Hop = c.Hop.Text
			e.Site = x.Sites[e.Hop]
			if c.Hop.Host != "" {
				e.Name = c.Hop.Name
			}
			add(e)
		}
	}
	return exits
}

// yieldsTo reports whether another route to the same hop describes their common copy better. A router excuses only
// the copy of default routes, and leaves out only that of standbys.
func (e Exit) yieldsTo(other Exit) bool {
	return (e.Pattern == "*" && other.Pattern != "*") || (e.StandbyOf != "" && other.StandbyOf == "")
}

func exitOf(r *Route, hop string) Exit {
	return Exit{
		Pattern: r.Pattern, Address: MaskUserinfo(r.Address), Hop: hop, Optional: r.Optional, Fallback: r.Fallback, PicksOne: r.Pick != PickAll,
	}
}

// arrivingAs returns the exit to a bare host with the name of its [Arrival]. routed is the name by which
// the message was routed.
func (e Exit) arrivingAs(name, routed string) Exit {
	if name != routed {
		e.Name = name
		e.ReplacesAddress = true
	}
	return e
}

// chooseUpTo returns a choice function for Snapshot.Resolve that follows all routes, except those to
// the given names. It passes these to reach.
func (x *Explanation) chooseUpTo(names []string, reach func(Match)) func(*Group) []Match {
	barriers := barred{cmp.Or(x.Routed, x.Address)}
	return func(g *Group) (followed []Match) {
		for _, m := range barriers.choose(g) {
			if m.Hop != nil && m.Hop.IsName() && slices.Contains(names, m.Hop.Text) {
				reach(m)
			} else {
				followed = append(followed, m)
			}
		}
		return followed
	}
}
