package admin

import (
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// TableCheck returns a warning for each way in which a table does not fit the router's configuration.
type TableCheck func(*routetable.Snapshot) []string

// SetTableCheck has edits and their dry runs answer with the warnings that they bring about.
func SetTableCheck(c *Core, check TableCheck) { c.tableCheck.Store(&check) }

// addNewWarnings adds to an answer the warnings of the TableCheck that hold after a change, and did not before.
func (c *Core) addNewWarnings(a answer, before, after *routetable.Snapshot) {
	check := c.tableCheck.Load()
	if check == nil || before == after {
		return
	}
	body, old := a.body.(map[string]any), (*check)(before)
	for _, text := range (*check)(after) {
		if !slices.Contains(old, text) {
			all, _ := body["warnings"].([]any)
			body["warnings"] = append(all, validText(text))
		}
	}
}
