package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// groupCommands has routectl --help list the commands by task, the everyday ones first. A command
// that no group names is listed in the last.
func groupCommands(root *cobra.Command) {
	const other = "other"
	groups := []struct{ id, title, commands string }{
		{"everyday", "Everyday commands:", "add delete explain list move recv retire send set split status"},
		{"edit", "More ways to change routes:", "apply clear delete-pattern insert replace replace-all"},
		{"files", "Table files and history:", "diff history lint load rollback store test"},
		{"observe", "Observe a router:", "connections hops links peers survey top trace unrouted watch"},
		{"operate", "Operate a router:", "backup cluster drain log-level restore source state undrain user"},
		{"protocols", "Other protocols:", "component relay rule"},
		{other, "Other commands:", ""},
	}
	for _, c := range root.Commands() {
		c.GroupID = other
	}
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(g.commands), c.Name()) {
				c.GroupID = g.id
			}
		}
	}
	root.SetHelpCommandGroupID(other)
}
