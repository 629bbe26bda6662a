package ctl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func logLevelCommand(r *run) *cobra.Command {
	levels := []string{"debug", "info", "warn", "error"}
	return &cobra.Command{
		Use:       "log-level [LEVEL]",
		Short:     "show or change the router's log level",
		Args:      arguments(cobra.MaximumNArgs(1)),
		ValidArgs: levels,
		RunE: func(c *cobra.Command, argv []string) error {
			q := call{operation: "READ", kind: "log", name: "log"}
			if len(argv) > 0 {
				if !slices.Contains(levels, strings.ToLower(argv[0])) {
					return usage("log-level %q: one of %s", argv[0], strings.Join(levels, ", "))
				}
				q.operation = "SET-LEVEL"
				q.body = map[string]any{"level": argv[0]}
			}
			log, err := r.callOnce(c.Context(), q)
			if err != nil {
				return err
			}
			return r.print(map[string]string{"level": log.text("level"), "format": log.text("format")}, func(p *printer) { p.line(log.text("level")) })
		},
	}
}
