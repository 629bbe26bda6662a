package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func clusterCommand(r *run) *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "show and repair the cluster that the router is a member of",
		Args:  arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return usage("cluster: give status, remove, join or reseed")
		},
	}
	c.AddCommand(clusterStatusCommand(r), clusterRemoveCommand(r), clusterJoinCommand(r), clusterReseedCommand(r))
	return c
}

func clusterStatusCommand(r *run) *cobra.Command {
	v := &view{columns: []viewColumn{
		{"NAME", "name", false}, {"STATE", "state", false}, {"REVISION", "revision", false}, {"CHECKSUM", "checksum", false}, {"LAG", "lag", false},
		{"ADVERTISE", "advertise", false}, {"APPLIED", "applied", true}, {"REPLICAS", "replicas", true}, {"NODE-ID", "nodeId", true},
		{"CONNECTED", "connected", false}, {"LOG-SURVIVES", "logSurvives", false}, {"CHUNKS-SURVIVE", "chunksSurvive", false},
	}}
	return &cobra.Command{
		Use: "status", Short: "list the members, with the state, revision, checksum and connections of each", Args: arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			members, err := r.queryOnce(c.Context(), "member")
			if err != nil {
				return explainNoCluster(err, admin.StatusNotFound)
			}
			return r.print(members, func(p *printer) {
				v.draw(p, members)
				for _, e := range members {
					if reason := e.text("reason"); reason != "" {
						p.line(e.text("name") + ": " + oneLine(reason))
					}
					if warning := e.text("warning"); warning != "" {
						p.line(e.text("name") + ": warning: " + cell(oneLine(warning)))
					}
				}
			})
		},
	}
}

// reportedCell shows a number or a list of names, which a silent or older member does not report.
func reportedCell(value any) string {
	list, isList := value.([]any)
	switch {
	case value == nil:
		return "-"
	case !isList:
		return fmt.Sprint(value)
	case len(list) == 0:
		return "none"
	}
	names := make([]string, len(list))
	for i, name := range list {
		names[i] = fmt.Sprint(name)
	}
	return strings.Join(names, ",")
}

// explainNoCluster rewords the answer of a router that has no entity type member. status is what such a
// router answers to the request.
func explainNoCluster(err error, status int) error {
	if hasStatus(err, status) {
		return failure("the router is in no cluster: its configuration has no cluster.name")
	}
	return err
}

func clusterRemoveCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Short: "take a member out of the cluster", Args: arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			return r.operateCluster(c.Context(), "REMOVE", map[string]any{"member": argv[0]}, "%s is removed from cluster %s")
		},
	}
}

func clusterJoinCommand(r *run) *cobra.Command {
	var discard bool
	c := &cobra.Command{
		Use: "join", Short: "make a router that was refused or removed a member", Args: arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			return r.operateCluster(c.Context(), "JOIN", map[string]any{"force": discard}, "%s is a member of cluster %s")
		},
	}
	c.Flags().BoolVar(&discard, "discard-table", false,
		"replace the router's own table by the cluster's, after saving it in the state directory")
	return c
}

func clusterReseedCommand(r *run) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "reseed", Short: "restore the cluster's log from this router's table", Args: arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			return r.operateCluster(c.Context(), "RESEED", map[string]any{"force": force}, "%s has reseeded the log of cluster %s")
		},
	}
	c.Flags().BoolVar(&force, "force", false,
		"reseed even if that drops edits or changes of members that another router has applied, or neither the log nor all members answer")
	return c
}

// operateCluster calls an operation of the type member. format takes the member's name and the cluster's.
func (r *run) operateCluster(ctx context.Context, operation string, arguments map[string]any, format string) error {
	m, err := r.caller(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	a, err := (&remote{caller: m}).do(ctx, call{operation: operation, kind: "member", body: arguments})
	if err != nil {
		return explainNoCluster(err, admin.StatusNotImplemented)
	}
	body, _ := plain(a.body).(map[string]any)
	result := entity(body)
	return r.print(result, func(p *printer) {
		if warning := result.text("warning"); warning != "" {
			p.line("warning: " + oneLine(warning))
		}
		p.line(fmt.Sprintf(format, cell(result.text("member")), cell(result.text("cluster"))) + " (revision " + result.text("revision") + ")")
	})
}
