package admin

import (
	"fmt"
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// AddHome records the home of a listener, which gets the links that have no route of their own.
func AddHome(c *Core, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if name != "" && !slices.Contains(c.homes, name) {
		c.homes = append(c.homes, name)
	}
}

func (c *Core) homeNames() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.homes
}

// Home is the home of one or more listeners.
type Home struct {
	Name    string `json:"name"`
	Pattern string `json:"pattern"` // the pattern of the home's link routes; empty if it has none
}

// Homes returns the homes of the listeners, with their patterns in a table. The result is not nil.
func Homes(c *Core, table *routetable.Snapshot) []Home {
	all := []Home{}
	for _, name := range c.homeNames() {
		g, _ := table.LookupLink(name, false)
		all = append(all, Home{name, g.Pattern})
	}
	return all
}

// warnOfLostPrefixes returns a warning for each home whose note records the prefixes of ActiveMQ
// Classic before a change, and not after it. A file that was edited by hand easily lacks the note.
func (c *Core) warnOfLostPrefixes(before, after *routetable.Snapshot) (warnings []string) {
	for _, name := range c.homeNames() {
		if guard.HomeHasPrefixes(before, name) && !guard.HomeHasPrefixes(after, name) {
			warnings = append(warnings, fmt.Sprintf("the home %s loses the note %q: JMS clients that have run since ActiveMQ Classic "+
				"was retired will use queues named queue://NAME, so keep the note until they have restarted", name, guard.PrefixesClause))
		}
	}
	return warnings
}

// HomeProblems returns a problem for each home that has no link route in a table.
func HomeProblems(c *Core, table *routetable.Snapshot) (all []problem.Problem) {
	for _, h := range Homes(c, table) {
		if h.Pattern != "" {
			continue
		}
		pattern, _ := routetable.QuotePattern(h.Name)
		all = append(all, problem.Problem{
			Severity: problem.SeverityError, Type: problem.TypeHome, Name: h.Name, State: "unrouted",
			Reason: fmt.Sprintf("with no link route for the home %s, its listener refuses every new client", h.Name),
			Advice: "add one with " + guard.Command("add", pattern, "amqp://BROKER", "--mode", "link"),
		})
	}
	return all
}
