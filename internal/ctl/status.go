package ctl

import (
	"context"
	"fmt"
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// statusFirst are the attributes that a status shows first. The counters follow, sorted by name.
var statusFirst = [...]string{"name", "nodeId", "version", "uptime", "revision", "generation", "rows", "health", "messagesIn", "messagesOut"}

func statusCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "show the router's problems, then its name, table revision and counters",
		Args:  arguments(cobra.NoArgs),
		RunE:  func(c *cobra.Command, _ []string) error { return r.status(c.Context()) },
	}
}

func (r *run) status(ctx context.Context) error {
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
	problems, hasProblems := queryProblems(ctx, m)
	if hasProblems { // The name "problems" is taken by a counter.
		entity["health"] = admin.HealthOf(problems)
		entity["currentProblems"] = problems
	}
	return r.print(entity, func(p *printer) {
		if hasProblems {
			drawProblems(p, problems)
		}
		shown := map[string]bool{"identity": true, "type": true, "started": true, "currentProblems": true}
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
			p.columns(name, fmt.Sprint(entity[name]))
		}
		if zero > 0 {
			p.line(fmt.Sprintf("and %s at 0, which -o wide shows", plural(zero, "counter")))
		}
	})
}

func drawProblems(p *printer, problems []admin.Problem) {
	if len(problems) == 0 {
		p.line("no problems")
	}
	for _, x := range problems {
		lines := []string{x.Reason}
		if x.Type == admin.TypeFile { // Its refusal may have routes and commands to paste.
			lines = strings.Split(x.Reason, "\n")
		}
		p.line(cell(fmt.Sprintf("%s: %s %s (%s): %s", x.Severity, x.Type, x.Name, x.State, lines[0])))
		for _, line := range lines[1:] {
			p.line("  " + cell(line))
		}
	}
	p.line("")
}

// queryProblems returns what is wrong now. An older or an embedded router lists no problems.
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
