package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func drawProblems(p *printer, problems []admin.ClusterProblem) {
	if len(problems) == 0 {
		p.line("no problems")
	}
	for _, x := range admin.LinesOf(problems) {
		when := ""
		if !x.Since.IsZero() { // An older router does not say.
			when = "since " + admin.TimeText(x.Since)
		}
		drawProblem(p, x.Severity, x, when)
	}
	for _, x := range problems {
		if x.Omitted > 0 {
			p.line(cell(fmt.Sprintf("and %d more of the type %s, left out here", x.Omitted, x.Type)))
		}
	}
	p.line("")
}

func drawEndedProblems(p *printer, ended admin.EndedProblems) {
	if len(ended.Problems) == 0 {
		p.line("nothing has ended in that time")
	}
	for _, x := range ended.Problems {
		when := fmt.Sprintf("from %s for %v", admin.TimeText(x.Since), x.Ended.Sub(x.Since))
		drawProblem(p, "ended", x.ClusterProblem, when)
	}
	for _, gap := range ended.Gaps {
		p.line("note: " + cell(gap))
	}
	p.line("")
}

// maxWords bounds a problem's line, apart from the text of an error.
const maxWords = 30

// drawProblem prints a problem's line. The clauses that do not fit, and then the advice, stand below it.
func drawProblem(p *printer, label string, x admin.ClusterProblem, when string) {
	subject := fmt.Sprintf("%s %s (%s)", x.Type, x.Name, admin.StateWord(x.Type, x.State))
	if x.Members != nil && x.Type != admin.TypeMember {
		subject += " at " + admin.ListSome(x.Members)
	}
	text := subject + ": " + x.Reason
	if x.Summary != "" {
		text = x.Summary + "; e.g. " + text
	}
	if x.Also != "" {
		text += "; also " + x.Also
	}
	clauses := strings.Split(text, "; ")
	words := len(strings.Fields(label + " " + when))
	fitting := slices.IndexFunc(clauses, func(clause string) bool {
		withoutError, _, _ := strings.Cut(strings.Replace(clause, subject+":", subject, 1), ": ")
		words += len(strings.Fields(withoutError))
		return words > maxWords && clause != clauses[0]
	})
	below := x.Advice
	if fitting > 0 {
		text = strings.Join(clauses[:fitting], "; ")
		below = strings.Join(clauses[fitting:], "; ") + "\n" + below
	}
	p.line(cell(strings.TrimSuffix(label+": "+text+"; "+when, "; ")))
	for line := range strings.Lines(below) {
		p.line("  " + cell(strings.TrimSuffix(line, "\n")))
	}
}

// callForReport decodes the report with which the router answers an operation.
func callForReport(ctx context.Context, m caller, operation string, arguments map[string]any, report any) error {
	a, err := m.call(ctx, call{operation: operation, kind: "table", body: arguments})
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(stringOf(a.body, "report")), report)
}

func gatherEndedProblems(ctx context.Context, m caller, isLocal bool, period time.Duration) (ended admin.EndedProblems, err error) {
	if err := callForReport(ctx, m, "ENDED-PROBLEMS", map[string]any{"local": isLocal, "since": period.String()}, &ended); err != nil {
		return ended, fmt.Errorf("status --since, which needs a router of 0.10.0 or later: %w", err)
	}
	return ended, nil
}

// gatherProblems returns what is wrong now. A router that lacks PROBLEMS lists only its own.
func gatherProblems(ctx context.Context, m caller, isLocal bool) (problems admin.ProblemReport, ok bool) {
	if callForReport(ctx, m, "PROBLEMS", map[string]any{"local": isLocal}, &problems) == nil {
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
