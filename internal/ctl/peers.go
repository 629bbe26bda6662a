package ctl

import (
	"fmt"

	"github.com/spf13/cobra"
)

func peersCommand(r *run) *cobra.Command {
	c := r.viewCommand(&view{
		verb: "peers", kind: "peer", short: "list neighbouring routers and Rembus components",
		columns: []viewColumn{
			{"NAME", "name", false}, {"CLASS", "class", false}, {"HOP", "hop", false}, {"STATE", "state", false}, {"REMOTE", "remote", false},
			{"WAITING", "waiting", false}, {"USER", "user", false}, {"VERSION", "version", false}, {"NAMES", "names", false},
			{"SINCE", "since", false}, {"NODE-ID", "nodeId", true},
		},
		sparse: []string{"user", "version", "names", "since"},
	})
	c.AddCommand(peersForgetCommand(r))
	return c
}

func peersForgetCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "forget NAME",
		Short: "discard the messages that wait for an unreachable router",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			result, err := r.callOnce(c.Context(), call{
				operation: "FORGET",
				kind:      "peer",
				name:      "peer",
				body:      map[string]any{"name": argv[0]},
			})
			if err != nil {
				return err
			}
			return r.print(result, func(p *printer) {
				p.line(fmt.Sprintf("router %q forgotten; messages discarded: %s", argv[0], result.text("discarded")))
			})
		},
	}
}
