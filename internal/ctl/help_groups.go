package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// rootHelp is the template of routectl --help. Unlike cobra's own, it has the commands first.
const rootHelp = `routectl: {{.Short}}

Usage:
  routectl [flags] [command]
{{range $group := .Groups}}
{{.Title}}
{{range $.Commands}}{{if and (eq .GroupID $group.ID) (not .Hidden)}}  {{rpad .Name .NamePadding}} {{.Short}}
{{end}}{{end}}{{end}}
Flags:
{{.LocalFlags.FlagUsages}}
{{.Long}}

Examples:
{{.Example}}

Use "routectl COMMAND --help" for more information about a command.
`

// groupCommands has routectl --help list the commands by task. A command that no group names is
// listed in the last.
func groupCommands(root *cobra.Command) {
	const other = "other"
	groups := []struct{ id, title, commands string }{
		{"routes", "Routes:", "add clear delete explain list load replace source store"},
		{"move", "Move to another broker:", "move retire survey"},
		{"observe", "Observe a router:", "connections hops links peers status top trace unrouted watch"},
		{"messages", "Send and receive:", "recv send"},
		{"edit", "More ways to change routes:", "apply canary delete-pattern insert replace-all set split"},
		{"files", "History and checks:", "diff history lint rollback test undo"},
		{"operate", "Operate a router:", "backup cluster drain log-level restore state undrain user"},
		{"systems", "Other systems:", "component relay rule"},
		{other, "Other commands:", ""},
	}
	for _, c := range root.Commands() {
		c.GroupID = other
	}
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		names := strings.Fields(g.commands)
		for _, c := range root.Commands() {
			if slices.Contains(names, c.Name()) {
				c.GroupID = g.id
			}
		}
	}
	root.SetHelpCommandGroupID(other)
}
