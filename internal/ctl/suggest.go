package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// unknownCommand returns the error for a word that is no command below c.
func unknownCommand(c *cobra.Command, word string) error {
	prefix := ""
	if c.HasParent() {
		prefix = c.Name() + ": "
	}
	if names := suggestCommands(c, strings.ToLower(word)); len(names) > 0 {
		return usage("%sunknown command %q: did you mean %s? %s --help lists all",
			prefix, word, strings.Join(names, " or "), c.CommandPath())
	}
	return usage("%sunknown command %q: %s --help lists them", prefix, word, c.CommandPath())
}

// suggestCommands returns the commands below c that a word may mean. Synonyms take precedence over
// similar spellings, since "remove" is spelled more like move than like delete.
func suggestCommands(c *cobra.Command, word string) (names []string) {
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }
	for _, sub := range c.Commands() {
		isSynonym := slices.Contains(strings.Fields(synonyms[sub.Name()]), word)
		if sub.IsAvailableCommand() && (isSynonym || letters(sub.Name()) == letters(word)) {
			names = append(names, sub.Name())
		}
	}
	if len(names) > 0 || word == "" {
		return names
	}
	// Two edits could turn a short word into any other.
	c.SuggestionsMinimumDistance = min(2, len(word)/3)
	return c.SuggestionsFor(word)
}

// synonyms has what other tools call each command.
var synonyms = map[string]string{
	"add":      "create new",
	"delete":   "del delete remove rm",
	"list":     "get ls route routes show table",
	"load":     "import",
	"move":     "migrate mv",
	"recv":     "consume receive subscribe",
	"remove":   "del delete remove rm",
	"rollback": "revert",
	"send":     "publish",
	"set":      "edit update",
	"status":   "health info problems",
	"store":    "dump export save",
	"survey":   "addresses queues",
	"undo":     "revert",
}

// siblingText returns a hint for an editing command that was given the n arguments of a related one.
func siblingText(c *cobra.Command, n int) string {
	switch name := c.Name(); {
	case (c.Use == "delete PATTERN ADDRESS" || name == "clear") && n == 1:
		return " (delete-pattern PATTERN deletes all routes of a pattern)"
	case name == "delete-pattern" && n == 2:
		return " (delete PATTERN ADDRESS deletes one route)"
	case name == "replace" && n > 2:
		return " (replace-all takes several addresses)"
	}
	return ""
}
