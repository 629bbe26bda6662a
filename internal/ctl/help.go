package ctl

import (
	_ "embed" // for help.txt
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
)

//go:embed help.txt
var helpText string

// Command returns routectl's tree of commands, for generating documentation. Use Run to run one.
func Command() *cobra.Command { return new(run).root() }

// addLongHelp gives c, and the commands below it, their sections of help.txt.
func addLongHelp(c *cobra.Command) {
	if _, section, ok := strings.Cut(helpText, "\n== "+c.CommandPath()+"\n"); ok {
		section, _, _ = strings.Cut(section, "\n== ")
		section = strings.Replace(section, "KINDS", strings.Join(objects.Kinds(), ", "), 1)
		c.Long, c.Example, _ = strings.Cut(strings.TrimSpace(section), "\n\nExamples:\n")
	}
	for _, sub := range c.Commands() {
		addLongHelp(sub)
	}
}
