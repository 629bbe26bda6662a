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
		isSynonym := slices.Contains(strings.Fields(synonymsOf(sub.Name())), word)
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

// synonymsOf returns what other tools call a command.
func synonymsOf(command string) string {
	switch command {
	case "add":
		return "create new"
	case "delete", "remove":
		return "del delete remove rm"
	case "list":
		return "get ls route routes show table"
	case "load":
		return "import"
	case "move":
		return "migrate mv"
	case "recv":
		return "consume receive subscribe"
	case "rollback", "undo":
		return "revert"
	case "send":
		return "publish"
	case "set":
		return "edit update"
	case "status":
		return "health info problems"
	case "store":
		return "dump export save"
	case "survey":
		return "addresses queues"
	}
	return ""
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
