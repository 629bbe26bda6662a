package routetable

import (
	"cmp"
	"errors"
)

// A router plans every way that a message could take, and even a small table can have very many.
const (
	maxLookups      = 10_000    // the names behind one address
	maxNestedRoutes = 1_000_000 // the routes that those names have together
)

var (
	errTooManyNames  = errors.New("the address leads through too many names: the limit is 10,000 lookups")
	errTooManyRoutes = errors.New("the address leads through too many names: the limit is 1,000,000 routes behind them")
)

// CheckLookups returns an error if groups lead through more than 10,000 names, or if those names have
// more than 1,000,000 routes. A name counts once for each way that reaches it, also in a group that
// picks one route. Optional routes count only if withOptional is true.
//
// A message is rejected if its required routes fail the check. property is as for LookupInto.
func (s *Snapshot) CheckLookups(groups []Group, withOptional bool, property func(string) (string, bool)) error {
	c := lookupCount{snapshot: s, withOptional: withOptional, property: property}
	return c.add(groups, 0)
}

type lookupCount struct {
	snapshot     *Snapshot
	withOptional bool
	property     func(string) (string, bool)

	lookups, routes int
}

// add counts what lies behind groups, which were found depth names deep. It stops at a limit.
func (c *lookupCount) add(groups []Group, depth int) error {
	for i := range groups {
		g := &groups[i]
		for j := range g.Matches {
			m := &g.Matches[j]
			if m.Route.Optional && !c.withOptional {
				continue
			}
			if depth > 0 {
				c.routes++
			}
			if c.routes > maxNestedRoutes {
				return errTooManyRoutes
			}
			if m.Hop == nil || !m.Hop.IsName() {
				continue
			}
			if err := c.follow(cmp.Or(g.view, c.snapshot), m, depth); err != nil {
				return err
			}
		}
	}
	return nil
}

// follow counts the name of a match that was found in table, and what lies behind that name.
func (c *lookupCount) follow(table *Snapshot, m *Match, depth int) error {
	c.lookups++
	if c.lookups > maxLookups {
		return errTooManyNames
	}
	if depth == MaxDepth {
		return nil
	}
	return c.add(table.Behind(m.Route, m.Hop.LookupName()).Inner(nil, m.Hop, c.property), depth+1)
}
