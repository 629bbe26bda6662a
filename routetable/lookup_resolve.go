package routetable

import (
	"cmp"
	"slices"
	"time"
)

// MaxDepth is the largest number of nested names that a lookup follows.
const MaxDepth = 8

// maxCandidates limits the candidates of one Resolve, in case names fan out repeatedly.
const maxCandidates = 100_000

// End says how the search for a candidate ended.
//
// It serves the router itself.
type End uint8

// The values of End.
const (
	// EndHop means that the search reached a hop.
	EndHop End = iota
	// EndEmpty means that no route matches the candidate's Name. The message is unrouted, except
	// that a message to a topic: name is accepted and counted.
	EndEmpty
	// EndTooDeep means that names are nested more than MaxDepth deep, or that a name leads back to
	// itself. The message is rejected with fingerpost:loop.
	EndTooDeep
	// EndProblem means that the route's expanded address is not usable. The route is treated as
	// absent.
	EndProblem
)

// Candidate is one destination of a lookup, after nested names have been resolved.
//
// It serves the router itself.
type Candidate struct {
	// Hop is the destination. It is set only for EndHop.
	Hop *Hop
	// Route is the route that leads to the hop, or to the name at which the search ended.
	Route *Route
	// Outer is the route of the first lookup through which the candidate was reached. It equals
	// Route if no name lies between them.
	Outer *Route
	// Name is the name under which Route was found, and is empty at the first lookup. For EndEmpty
	// and EndTooDeep, it is the name that could not be resolved.
	Name string
	// Group is the index of Outer's group in the groups of the first lookup.
	Group int
	// Depth is the number of names between Outer and the candidate. For EndEmpty and EndTooDeep, it
	// includes Name.
	Depth int

	// Optional, Timeout and Retry come from Route, unless an outer route on the way overrides them.
	Optional bool
	Timeout  time.Duration // 0 means the router's default
	Retry    int           // -1 if no route sets it

	// Problem says why the address is not usable. It is set only for EndProblem.
	Problem string
	// End says how the search ended.
	End End
}

// Inner appends to dst the groups that a name hop leads to.
//
// It serves the router itself.
func (s *Snapshot) Inner(dst []Group, h *Hop, property func(string) (string, bool)) []Group {
	return s.LookupInto(dst, h.LookupName(), property)
}

// Resolve appends to dst the candidates that groups lead to, in order. A hop is appended as it is.
// A name is looked up again, up to MaxDepth names deep.
//
// choose selects the matches of a group to follow, at every depth. If it is nil, all matches are
// followed, which gives every candidate that the table allows. A route that leads to a name always
// counts as available, so a router first picks among the routes and then looks up the picked name.
//
// An outer route overrides the inner routes. An optional route makes everything that it leads to
// optional, and its timeout and retry apply if it sets them. A name is not followed twice with the
// same overrides. Spent routes are skipped: see [Snapshot.Behind].
//
// It serves the router itself.
func (s *Snapshot) Resolve(dst []Candidate, groups []Group, choose func(*Group) []Match, property func(string) (string, bool)) []Candidate {
	r := resolver{snapshot: s, choose: choose, property: property, dst: dst, limit: len(dst) + maxCandidates}
	for i := range groups {
		r.index = i
		r.group(&groups[i], nil, "", 0)
	}
	return r.dst
}

type resolver struct {
	snapshot *Snapshot
	choose   func(*Group) []Match
	property func(string) (string, bool)
	dst      []Candidate
	limit    int
	index    int
	lookups  int
	path     [MaxDepth]nameInView // the names that led to the current lookup
	seen     map[followed]int     // the depth at which each name was followed

	address  string // the name of the first lookup; empty unless arrivals are wanted
	arrivals []Arrival
}

// nameInView is a name, and the table or the view in which it is looked up.
type nameInView struct {
	name string
	view *Snapshot
}

// followed identifies a name that was looked up, together with the outer routes' overrides.
type followed struct {
	nameInView
	optional bool
	timeout  time.Duration
	retry    int
}

// group follows the matches of g, which was found under name at depth. outer holds the overrides of
// the outer routes, and is nil at the first lookup.
func (r *resolver) group(g *Group, outer *Candidate, name string, depth int) {
	matches := g.Matches
	if r.choose != nil {
		matches = r.choose(g)
	}
	for i := range matches {
		m := &matches[i]
		if len(r.dst) >= r.limit {
			return
		}
		c := Candidate{
			Hop: m.Hop, Route: m.Route, Outer: m.Route, Name: name, Group: r.index, Depth: depth,
			Optional: m.Route.Optional, Timeout: m.Route.Timeout, Retry: m.Route.Retry, Problem: m.Problem,
		}
		if outer != nil {
			c.Outer = outer.Outer
			c.Optional = c.Optional || outer.Optional
			if outer.Timeout != 0 {
				c.Timeout = outer.Timeout
			}
			if outer.Retry >= 0 {
				c.Retry = outer.Retry
			}
		}
		switch {
		case m.Hop == nil:
			c.End = EndProblem
		case m.Hop.IsName():
			r.follow(&c, cmp.Or(g.view, r.snapshot), depth)
			continue
		case depth > 0 && r.address != "":
			r.noteArrival(&c)
		}
		r.dst = append(r.dst, c)
	}
}

// follow looks up c's hop, which is a name. c's route was found in table.
func (r *resolver) follow(c *Candidate, table *Snapshot, depth int) {
	h := c.Hop
	c.Hop = nil
	c.Name = h.LookupName()
	c.Depth = depth + 1
	next := nameInView{c.Name, table.Behind(c.Route, c.Name)}
	if depth == MaxDepth || slices.Contains(r.path[:depth], next) {
		c.End = EndTooDeep
		r.dst = append(r.dst, *c)
		return
	}
	key := followed{next, c.Optional, c.Timeout, c.Retry}
	if at, ok := r.seen[key]; (ok && at <= depth) || r.lookups >= r.limit {
		return
	}
	if r.seen == nil {
		r.seen = map[followed]int{}
	}
	r.seen[key] = depth
	r.lookups++
	groups := next.view.Inner(nil, h, r.property)
	if len(groups) == 0 {
		c.End = EndEmpty
		r.dst = append(r.dst, *c)
		return
	}
	r.path[depth] = next
	for i := range groups {
		r.group(&groups[i], c, next.name, depth+1)
	}
}
