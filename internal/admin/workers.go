package admin

import (
	"github.com/fingerpost/fingerpost/routetable"
)

// Workers is what the node knows of the competing consumers that are attached to it, or to another member.
type Workers interface {
	// NamesUnder returns the names with competing consumers that some patterns may match.
	NamesUnder(patterns []string) []string
	// CheckEdit refuses an edit that gives the jobs of one of those names to a copying route.
	CheckEdit(names []string, before, after *routetable.Snapshot) error
}

// editedPatterns returns the patterns whose routes a command edits one by one. It returns none for a
// load, a rollback, an undo, or a step of a canary or a move. A whole table must load whoever is
// attached, and a way back must stay open.
func editedPatterns(cmd Command) (patterns []string) {
	switch cmd := cmd.(type) {
	case Add:
		return []string{cmd.Route.Pattern}
	case Insert:
		return []string{cmd.Route.Pattern}
	case Set:
		return []string{cmd.Route.Pattern}
	case Replace:
		return []string{cmd.Route.Pattern}
	case ReplaceAll:
		return []string{cmd.Pattern}
	case Split:
		return []string{cmd.Pattern}
	case Delete:
		return []string{cmd.Pattern}
	case DeletePattern:
		return []string{cmd.Pattern}
	case Apply:
		if step := (routetable.Revision{Command: cmd.Words}); isStepOfCanary(step) || isStepOfMove(step) {
			return nil
		}
		for _, x := range cmd.Commands {
			patterns = append(patterns, editedPatterns(x)...)
		}
	}
	return patterns
}

// namesOfWorkers returns the names with competing consumers whose routes a command may edit.
func (c *Core) namesOfWorkers(cmd Command) []string {
	patterns := editedPatterns(cmd)
	if len(patterns) == 0 || c.node().Workers == nil {
		return nil
	}
	return c.node().Workers.NamesUnder(patterns)
}

// checkWorkers refuses the ops of a command for the table s if they give the jobs of attached
// competing consumers to a copying route.
func (c *Core) checkWorkers(cmd Command, s *routetable.Snapshot, ops []routetable.Op) error {
	names := c.namesOfWorkers(cmd)
	if len(names) == 0 {
		return nil
	}
	before := s
	if c.isShared(cmd) { // The consumers and the table files have routes only in this router's table.
		before = c.table.Snapshot()
	}
	after, err := c.rehearse(cmd, s, ops)
	if err != nil {
		return nil // The table gives its own refusal.
	}
	return c.node().Workers.CheckEdit(names, before, after)
}
