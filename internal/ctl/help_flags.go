package ctl

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// plainValue hides the method IsBoolFlag of a flag's value, for which pflag prints --NAME[=true|false].
type plainValue struct{ pflag.Value }

// showPlainFlags has the help of root, and of the commands below it, print a boolean flag as --NAME.
func showPlainFlags(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, argv []string) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainValue{f.Value}
			}
		})
		help(c, argv)
	})
}
