package ctl

import (
	"context"
	"fmt"
	"sort"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// statusFirst are the attributes that a status shows first. The counters follow, sorted by name.
var statusFirst = [...]string{"name", "nodeId", "version", "uptime", "revision", "generation", "rows", "health", "messagesIn", "messagesOut"}

func statusCommand(r *run) *cobra.Command {
	var isLocal bool
	var sinceText string
	c := &cobra.Command{
		Use:   "status",
		Short: "show the problems of the router or its cluster, then its name, table revision and counters",
		Args:  arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			since, err := admin.ParsePeriod(sinceText)
			if c.Flags().Changed("since") && (err != nil || since <= 0) {
				return usage("--since %q: give a positive time with its unit, such as 30m, 12h or 2d", sinceText)
			}
			return r.status(c.Context(), isLocal, since)
		},
	}
	c.Flags().BoolVar(&isLocal, "local", false, "in a cluster, show only this member's problems, and ask no other")
	c.Flags().StringVar(&sinceText, "since", "", "also list the problems that have ended within this `duration`, such as 12h or 2d")
	return c
}

func (r *run) status(ctx context.Context, isLocal bool, since time.Duration) error {
	m, err := r.caller(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	a, err := m.call(ctx, call{
		operation:  "QUERY",
		name:       "self",
		kind:       "org.amqp.management",
		properties: map[string]any{"entityType": "router"},
	})
	if err != nil {
		return err
	}
	entity, err := firstEntity(a.body)
	if err != nil {
		return err
	}
	problems, hasProblems := gatherProblems(ctx, m, isLocal)
	if hasProblems {
		entity["problems"] = len(problems.Own)
		entity["health"] = problem.HealthOf(problems.Own)
		entity["currentProblems"] = problems.Own
	}
	if problems.Cluster != nil {
		entity["clusterProblems"] = problems.Cluster
	}
	var ended problem.EndedProblems
	if since > 0 {
		if ended, err = gatherEndedProblems(ctx, m, isLocal, since); err != nil {
			return err
		}
		entity["endedProblems"] = ended.Problems
		entity["recordGaps"] = ended.Gaps
	}
	return r.print(entity, func(p *printer) {
		if hasProblems {
			drawProblems(p, problems.Widest())
			entity["health"] = problems.Health()
		} else {
			p.line("problems unknown: the router has not listed them")
		}
		if since > 0 {
			drawEndedProblems(p, ended)
		}
		shown := map[string]bool{
			"identity": true, "type": true, "started": true, "problems": true,
			"currentProblems": true, "clusterProblems": true, "endedProblems": true, "recordGaps": true,
		}
		var names []string
		for _, name := range statusFirst {
			if entity[name] != nil {
				shown[name] = true
				names = append(names, name)
			}
		}
		rest := len(names)
		for name := range entity {
			if !shown[name] {
				names = append(names, name)
			}
		}
		sort.Strings(names[rest:])
		zero := 0
		for i, name := range names {
			if n, ok := whole(entity[name]); ok && n == 0 && i >= rest && !p.wide {
				zero++
				continue
			}
			p.columns(statusLabel(name), fmt.Sprint(entity[name]))
		}
		if zero > 0 {
			p.line(fmt.Sprintf("and %s at 0, which -o wide shows", plural(zero, "counter")))
		}
	})
}

// statusLabel returns the word for an attribute in the text of a status.
func statusLabel(attribute string) string {
	if attribute == "rows" {
		return "routes"
	}
	return attribute
}

// firstEntity makes a map of the first row of a QUERY's answer.
func firstEntity(body any) (map[string]any, error) {
	x, _ := plain(body).(map[string]any)
	names, _ := x["attributeNames"].([]any)
	rows, _ := x["results"].([]any)
	if len(rows) == 0 {
		return nil, failure("status: the router returned no status")
	}
	row, _ := rows[0].([]any)
	if len(row) != len(names) {
		return nil, failure("status: the answer of the router is malformed")
	}
	entity := map[string]any{}
	for i, name := range names {
		if s, ok := name.(string); ok && row[i] != nil {
			entity[s] = row[i]
		}
	}
	return entity, nil
}
