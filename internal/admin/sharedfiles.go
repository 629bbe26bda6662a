package admin

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// In a cluster, each member has its own watched files, and no edit of the shared table reaches
// their routes. An edit that is meant to replace such a route would add a second route instead.

// checkFileRoutes refuses an edit of the shared table that a watched file of this router would defeat.
func (c *Core) checkFileRoutes(cmd Command) error {
	if !c.isShared(cmd) {
		return nil
	}
	commands := []Command{cmd}
	if apply, ok := cmd.(Apply); ok {
		commands = apply.Commands
	}
	for _, x := range commands {
		r := c.fileRouteReplacedBy(x, commands)
		if r == nil {
			continue
		}
		remedy := "change it in that file"
		if _, ok := x.(Split); ok {
			remedy = "set the shares in that file"
		}
		return refuse(StatusConflict, "the pattern has a route from %s, which is local to this router: %s", fileOf(r), remedy)
	}
	return nil
}

// fileRouteReplacedBy returns a route of a watched file that cmd would replace outside a cluster,
// or nil. batch is the commands of the same change.
func (c *Core) fileRouteReplacedBy(cmd Command, batch []Command) *routetable.Route {
	var replaced []*routetable.Route
	switch x := cmd.(type) {
	case Split:
		replaced = slices.DeleteFunc(c.configuredRoutes(x.Pattern), func(r *routetable.Route) bool { return !isRequired(r) })
	case ReplaceAll:
		replaced = c.configuredRoutes(x.Pattern)
	case Replace:
		routes := c.configuredRoutes(x.Route.Pattern)
		replaced = routes[:min(len(routes), 1)]
	case DeletePattern:
		replaced = c.configuredRoutes(x.Pattern)
	case Delete:
		replaced = slices.DeleteFunc(c.configuredRoutes(x.Pattern), func(r *routetable.Route) bool {
			return addressKey(r.Address) != addressKey(x.Address)
		})
	}
	i := slices.IndexFunc(replaced, func(r *routetable.Route) bool { return fileOf(r) != "" })
	if i < 0 {
		return nil
	}
	switch cmd.(type) {
	case Delete, DeletePattern:
		if !addsPattern(batch, replaced[i].Pattern) { // A delete alone creates no duplicate.
			return nil
		}
	}
	return replaced[i]
}

func (c *Core) configuredRoutes(pattern string) []*routetable.Route {
	return configuredRoutesOf(c.table.Snapshot(), pattern, maxPatternRoutes)
}

// addsPattern reports whether one of the commands adds a route with the pattern.
func addsPattern(commands []Command, pattern string) bool {
	return slices.ContainsFunc(commands, func(cmd Command) bool {
		switch x := cmd.(type) {
		case Add:
			return x.Route.Pattern == pattern
		case Insert:
			return x.Route.Pattern == pattern
		}
		return false
	})
}

// fileOf returns the name of the watched file to which a route belongs, or "".
func fileOf(r *routetable.Route) string {
	if name, ok := strings.CutPrefix(r.Origin, "file:"); ok {
		return name
	}
	return ""
}
