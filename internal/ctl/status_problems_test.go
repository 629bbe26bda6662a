package ctl

import (
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/problemlines"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestAProblemsLineIsBriefAndItsAdviceStandsBelow(t *testing.T) {
	const when = "; since 2026-03-01 02:10:05Z\n"
	const subject = "route pay --> route:svc (down) at a, b: "
	long := strings.TrimSpace(strings.Repeat("word ", 15))
	for name, c := range map[string]struct {
		problem.Problem
		want string
	}{
		"advice has lines of its own": {
			problem.Problem{Reason: "no receiver", Advice: "run this:\nroutectl list"},
			subject + "no receiver" + when + "  run this:\n  routectl list\n",
		},
		"others are named on the line if they fit": {
			problem.Problem{Reason: "no receiver", Also: "source in (waiting)"},
			subject + "no receiver; also source in (waiting)" + when,
		},
		"the clauses that do not fit stand before the advice": {
			problem.Problem{Reason: long, Details: []string{"12 messages failed", "so did 3 more"}, Advice: "add receivers"},
			subject + long + "; 12 messages failed" + when + "  - so did 3 more\n  add receivers\n",
		},
		"an error's text does not count": {
			problem.Problem{Reason: "it fails", Error: long + " " + long},
			subject + "it fails; last error: " + long + " " + long + when,
		},
		"an error's line breaks are escaped": {
			problem.Problem{Reason: "it fails", Error: "bad; \n  run \"this\""},
			subject + `it fails; last error: bad; \n  run \"this\"` + when,
		},
		"a summary's example may not fit": {
			problem.Problem{Summary: "svc has no receiver; 9 names affected", Reason: long},
			"svc has no receiver; 9 names affected" + when + "  - e.g. " + subject + long + "\n",
		},
	} {
		x := problem.ClusterProblem{Problem: c.Problem, Members: []string{"a", "b"}}
		x.Severity = problem.SeverityWarning
		x.Type = problem.TypeRoute
		x.Name = "pay --> route:svc"
		x.State = problem.StateDown
		x.Since = time.Date(2026, 3, 1, 2, 10, 5, 0, time.UTC)
		var out strings.Builder
		r := &run{env: Env{Stdout: &out}}
		if err := r.print(nil, func(p *printer) { drawProblems(p, []problem.ClusterProblem{x}) }); err != nil {
			t.Fatal(err)
		}
		if want := "warning: " + c.want + "\n"; out.String() != want {
			t.Errorf("%s: got\n%swant\n%s", name, &out, want)
		}
		problemlines.CheckStatus(t, out.String())
	}
}

func TestAPeriodMayBeGivenInDays(t *testing.T) {
	for text, want := range map[string]time.Duration{"1d": 24 * time.Hour, "30d": 720 * time.Hour, "90m": 90 * time.Minute, "d": 0, "-1d": 0, "1h2d": 0, "99999999d": 0} {
		if got, err := admin.ParsePeriod(text); (err != nil) != (want == 0) || (err == nil && got != want) {
			t.Errorf("%s: got %v and %v, want %v", text, got, err, want)
		}
	}
}
