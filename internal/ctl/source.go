package ctl

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

func sourceCommand(r *run) *cobra.Command {
	c := &cobra.Command{
		Use:   "source",
		Short: "pull messages from the queues of brokers",
		Args:  arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return usage("source: give add, list, delete or resume")
		},
	}
	c.AddCommand(sourceAddCommand(r), sourceListCommand(r), sourceDeleteCommand(r), sourceResumeCommand(r))
	return c
}

func sourceAddCommand(r *run) *cobra.Command {
	var to, selector, member string
	var capabilities []string
	var prefetch int
	var detachWhenIdle, carry, once bool
	c := &cobra.Command{
		Use:   "add NAME URL",
		Short: "start pulling from a queue",
		Args:  arguments(cobra.ExactArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			if to == "" && c.Flags().Changed("to") {
				return usage("source add: --to is empty: give a name, or leave the flag out to route by each message's to")
			}
			names := []any{}
			for _, name := range capabilities {
				names = append(names, strings.TrimSpace(name))
			}
			if prefetch < 0 {
				return usage("source add: --prefetch is negative: give a number of messages, or leave the flag out")
			}
			body := map[string]any{
				"name": argv[0], "url": argv[1], "to": to, "selector": selector, "capabilities": names, "member": member,
				"prefetch": uint64(prefetch), "detachWhenIdle": detachWhenIdle, "carry": carry,
			}
			if once && member != "" {
				return usage("source add: --once runs the source at the member that routectl talks to: leave out --member, and give that member's --url")
			}
			if once {
				ctx, stop := outlastTerminal(c.Context())
				defer stop()
				return r.pullOnce(ctx, body)
			}
			return r.editSource(c.Context(), "ADD-SOURCE", body)
		},
	}
	c.Flags().StringVar(&to, "to", "", "route the messages by this `NAME` (default: by each message's to)")
	c.Flags().StringVar(&selector, "selector", "", "ask the broker only for messages that match this JMS `SELECTOR`")
	c.Flags().StringVar(&member, "member", "", "in a cluster, run it only at the router with this `NAME` (default: at one member, and another takes over)")
	c.Flags().StringSliceVar(&capabilities, "capabilities", nil, "capabilities of the link's source: `NAMES` with commas, such as topic")
	c.Flags().IntVar(&prefetch, "prefetch", 0, "have at most `N` messages unsettled (default: as many as the receivers can take)")
	c.Flags().BoolVar(&detachWhenIdle, "detach-when-idle", false,
		"detach from the queue while --to has no receiver; this deletes an auto-delete queue")
	c.Flags().BoolVar(&carry, "carry", false, "carry the queue's messages to the broker that --to has moved to, as routectl move does")
	c.Flags().BoolVar(&once, "once", false, "wait until the queue has nothing more to give, and delete the source; exit with 1 if jobs are left")
	return c
}

func sourceListCommand(r *run) *cobra.Command {
	return r.viewCommand(&view{
		verb: "list", kind: "source", short: "list the sources, with state, counts and last error",
		columns: []viewColumn{
			{"NAME", "name", false}, {"STATE", "state", false}, {"URL", "url", false}, {"TO", "to", false},
			{"SELECTOR", "selector", true}, {"CAPABILITIES", "capabilities", true}, {"MEMBER", "member", false},
			{"RUNS-AT", "runsAt", false}, {"ORIGIN", "origin", true},
			{"PREFETCH", "prefetch", true}, {"DETACH-WHEN-IDLE", "detachWhenIdle", true}, {"CARRY", "carry", true},
			{"RECEIVED", "received", false}, {"ACCEPTED", "accepted", false}, {"DEAD-LETTERED", "deadLettered", false},
			{"HELD", "held", false}, {"SET-ASIDE", "setAside", false},
			{"IN-FLIGHT", "inFlight", true}, {"RETRIES", "retries", true}, {"EXPIRED", "expired", true},
			{"WAITING-FOR", "waitingFor", false}, {"LAST-ERROR-AT", "lastErrorAt", true}, {"LAST-ERROR", "lastError", false},
			{"SET-ASIDE-FOR", "setAsideFor", true}, {"WARNING", "warning", false},
		},
		sparse: []string{"member", "runsAt"},
	})
}

func sourceDeleteCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "stop pulling, and forget the source",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			return r.editSource(c.Context(), "DELETE-SOURCE", map[string]any{"name": argv[0]})
		},
	}
}

func sourceResumeCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "resume NAME",
		Short: "have a source try its refused messages, and the jobs that it has set aside, again",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			done, err := r.callOnce(c.Context(), call{operation: "RESUME-SOURCE", kind: "source", name: "main", body: map[string]any{"name": argv[0]}})
			if err != nil {
				return err
			}
			resumed := done["resumed"] == true
			result := " is not paused, and has set no job aside"
			if resumed {
				result = " tries again"
			}
			return r.print(map[string]any{"name": argv[0], "resumed": resumed}, func(p *printer) { p.line("source " + cell(argv[0]) + result) })
		},
	}
}

func (r *run) editSource(ctx context.Context, operation string, body map[string]any) error {
	done, err := r.callOnce(ctx, call{operation: operation, kind: "source", name: "main", body: body})
	if err != nil {
		return err
	}
	return r.printObjects(done, false)
}
