package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func drawProblems(p *printer, problems []problem.ClusterProblem) {
	if len(problems) == 0 {
		p.line("no problems")
	}
	for _, x := range problem.LinesOf(problems) {
		drawProblem(p, x.Severity, x, "since "+admin.TimeText(x.Since))
	}
	for _, x := range problems {
		if x.Omitted > 0 {
			p.line(cell(fmt.Sprintf("and %d more of the type %s, left out here", x.Omitted, x.Type)))
		}
	}
	p.line("")
}

func drawEndedProblems(p *printer, ended problem.EndedProblems) {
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

// clause is a part of a problem's line.
type clause struct {
	text    string
	failure string // the error that follows it, which does not count toward maxWords
}

// drawProblem prints a problem's line. The clauses that do not fit stand below it, each after a mark, and
// then the advice. Only the advice has no mark, so no text of a client or a peer can pass for it.
func drawProblem(p *printer, label string, x problem.ClusterProblem, when string) {
	var line, below []string
	words := len(strings.Fields(label + " " + when))
	for i, c := range clausesOf(x) {
		words += len(strings.Fields(c.text))
		text := cell(c.text)
		if c.failure != "" {
			words += len(strings.Fields(problem.ErrorLabel))
			text += "; " + problem.ErrorLabel + " " + cell(c.failure)
		}
		if i == 0 || words <= maxWords {
			line = append(line, text)
		} else {
			below = append(below, "- "+text)
		}
	}
	p.line(label + ": " + strings.Join(line, "; ") + "; " + when)
	for advice := range strings.Lines(x.Advice) {
		below = append(below, cell(strings.TrimSuffix(advice, "\n")))
	}
	for _, text := range below {
		p.line("  " + text)
	}
}

func clausesOf(x problem.ClusterProblem) (all []clause) {
	subject := fmt.Sprintf("%s %s (%s)", x.Type, x.Name, problem.StateWord(x.Type, x.State))
	if x.Members != nil && x.Type != problem.TypeMember {
		subject += " at " + problem.ListSome(x.Members)
	}
	if x.Summary != "" {
		all = append(all, clause{text: x.Summary})
		subject = "e.g. " + subject
	}
	all = append(all, clause{subject + ": " + x.Reason, x.Error})
	for _, text := range x.FurtherClauses() {
		all = append(all, clause{text: text})
	}
	if x.Also != "" {
		all = append(all, clause{text: "also " + x.Also})
	}
	return all
}

// callForReport decodes the report with which the router answers an operation.
func callForReport(ctx context.Context, m caller, operation string, arguments map[string]any, report any) error {
	a, err := m.call(ctx, call{operation: operation, kind: "table", body: arguments})
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(stringOf(a.body, "report")), report)
}

func gatherEndedProblems(ctx context.Context, m caller, isLocal bool, period time.Duration) (ended problem.EndedProblems, err error) {
	if err := callForReport(ctx, m, "ENDED-PROBLEMS", map[string]any{"local": isLocal, "since": period.String()}, &ended); err != nil {
		return ended, fmt.Errorf("status --since: %w", err)
	}
	return ended, nil
}

// gatherProblems returns what is wrong now. ok is false if the router has not listed its problems.
func gatherProblems(ctx context.Context, m caller, isLocal bool) (problems problem.Report, ok bool) {
	err := callForReport(ctx, m, "PROBLEMS", map[string]any{"local": isLocal}, &problems)
	return problems, err == nil
}
