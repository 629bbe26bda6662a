package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// statusFirst are the attributes that a status shows first. The counters follow, sorted by name.
var statusFirst = [...]string{"name", "nodeId", "version", "uptime", "revision", "generation", "rows", "health", "messagesIn", "messagesOut"}

func statusCommand(r *run) *cobra.Command {
	var isLocal bool
	c := &cobra.Command{
		Use:   "status",
		Short: "show the problems of the router or its cluster, then its name, table revision and counters",
		Args:  arguments(cobra.NoArgs),
		RunE:  func(c *cobra.Command, _ []string) error { return r.status(c.Context(), isLocal) },
	}
	c.Flags().BoolVar(&isLocal, "local", false, "in a cluster, show only this member's problems, and ask no other")
	return c
}

func (r *run) status(ctx context.Context, isLocal bool) error {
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
	if hasProblems { // The name "problems" is taken by a counter.
		entity["health"] = admin.HealthOf(problems.Own)
		entity["currentProblems"] = problems.Own
	}
	if problems.Cluster != nil {
		entity["clusterProblems"] = problems.Cluster
	}
	return r.print(entity, func(p *printer) {
		if hasProblems {
			drawProblems(p, problems.Widest())
			entity["health"] = problems.Health()
		}
		shown := map[string]bool{"identity": true, "type": true, "started": true, "currentProblems": true, "clusterProblems": true}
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

func drawProblems(p *printer, problems []admin.ClusterProblem) {
	if len(problems) == 0 {
		p.line("no problems")
	}
	for _, x := range problems {
		lines := []string{x.Reason}
		if x.Type == admin.TypeFile { // Its refusal may have routes and commands to paste.
			lines = strings.Split(x.Reason, "\n")
		}
		where := ""
		if x.Members != nil && x.Type != admin.TypeMember {
			where = " at " + strings.Join(x.Members, ", ")
		}
		p.line(cell(fmt.Sprintf("%s: %s %s (%s)%s: %s", x.Severity, x.Type, x.Name, admin.StateWord(x.Type, x.State), where, lines[0])))
		for _, line := range lines[1:] {
			p.line("  " + cell(line))
		}
	}
	p.line("")
}

// gatherProblems returns what is wrong now. A router that lacks PROBLEMS lists only its own.
func gatherProblems(ctx context.Context, m caller, isLocal bool) (problems admin.ProblemReport, ok bool) {
	a, err := m.call(ctx, call{operation: "PROBLEMS", kind: "table", body: map[string]any{"local": isLocal}})
	body, _ := plain(a.body).(map[string]any)
	report, _ := body["report"].(string)
	if err == nil && json.Unmarshal([]byte(report), &problems) == nil {
		return problems, true
	}
	problems.Own, ok = queryProblems(ctx, m)
	return problems, ok
}

// queryProblems returns the router's own problems. An older or an embedded router lists none.
func queryProblems(ctx context.Context, m caller) (all []admin.Problem, ok bool) {
	entities, err := queryEntities(ctx, m, "problem")
	all = []admin.Problem{}
	for _, e := range entities {
		all = append(all, admin.ProblemOf(admin.Entity(e)))
	}
	return all, err == nil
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
