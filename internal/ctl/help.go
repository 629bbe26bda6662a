package ctl

import (
	_ "embed" // for help.txt
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
)

//go:embed help.txt
var helpText string

// helpSections returns the sections of help.txt, keyed by the command's path.
var helpSections = sync.OnceValue(func() map[string]string {
	text := strings.Replace(helpText, "KINDS", strings.Join(objects.Kinds(), ", "), 1)
	sections := map[string]string{}
	for _, section := range strings.Split(text, "\n== ")[1:] {
		path, body, _ := strings.Cut(section, "\n")
		sections[path] = strings.TrimSpace(body)
	}
	return sections
})

// Command returns routectl's tree of commands, for generating documentation. Use Run to run one.
func Command() *cobra.Command { return new(run).root() }

// addLongHelp gives c, and the commands below it, their sections of help.txt.
func addLongHelp(c *cobra.Command) {
	if section, ok := helpSections()[c.CommandPath()]; ok {
		c.Long, c.Example, _ = strings.Cut(section, "\n\nExamples:\n")
	}
	for _, sub := range c.Commands() {
		addLongHelp(sub)
	}
}
