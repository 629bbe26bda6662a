package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/routetable"
)

// checkTable returns the warnings about the homes, followed by those of Node.CheckTable.
func (c *Core) checkTable(table *routetable.Snapshot) (warnings []string) {
	for _, p := range HomeProblems(c, table) {
		warnings = append(warnings, p.Text())
	}
	// The search for routes of moves reads the whole table, so most edits skip it.
	if homes := c.homeNames(); slices.ContainsFunc(homes, func(home string) bool { return guard.HasStandby(table, home) }) {
		for _, w := range guard.MissingStandbys(table, homes) {
			warnings = append(warnings, guard.WholeText(w))
		}
	}
	return append(warnings, c.node().CheckTable(table)...)
}

// addNewWarnings adds to an answer the warnings that hold after a change, and did not before.
func (c *Core) addNewWarnings(a answer, before, after *routetable.Snapshot) {
	if before == after {
		return
	}
	body := a.body.(map[string]any)
	old := c.checkTable(before)
	for _, text := range append(c.checkTable(after), c.warnOfLostPrefixes(before, after)...) {
		if !slices.Contains(old, text) {
			all, _ := body["warnings"].([]any)
			body["warnings"] = append(all, validText(text))
		}
	}
}
