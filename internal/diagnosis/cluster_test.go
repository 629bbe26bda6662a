package diagnosis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestTheMembersProblemsAreJoined(t *testing.T) {
	type answer = admin.MemberAnswer[[]problem.Problem]
	of := func(member string, problems ...problem.Problem) answer {
		return answer{Member: member, Answer: problems}
	}
	failing := func(severity, kind, name, state string) problem.Problem {
		return problem.Problem{Severity: severity, Type: kind, Name: name, State: state}
	}
	route := func(severity, address, state string) problem.Problem {
		p := problem.OfRoute("q", address)
		p.Severity = severity
		p.State = state
		return p
	}
	const bad, soft = problem.SeverityError, problem.SeverityWarning
	for name, c := range map[string]struct {
		answers []answer
		want    string
	}{
		"a hop stands once, at its worst": {
			[]answer{of("c", failing(bad, problem.TypeHop, "amqp://h", "away")), of("a", failing(soft, problem.TypeHop, "amqp://h", "standby-down"))},
			"amqp://h away [a c]",
		},
		"one member's two problems of a file stay two": {
			[]answer{of("a", failing(bad, problem.TypeFile, "t", "refused"), failing(soft, problem.TypeFile, "t", "drifted"))},
			"t refused [a]; t drifted [a]",
		},
		"a member's own outlier does not count": {[]answer{of("a", route(soft, "route:x", problem.StateOutlier))}, ""},
		"a member whose figures are late is named, and keeps its outlier": {
			[]answer{{Member: "b", Absence: absenceLate, Answer: []problem.Problem{route(soft, "route:x", problem.StateOutlier)}}},
			"q --> route:x outlier [b]; b silent [b]",
		},
		"a failing receiver is named by its own member": {
			[]answer{of("a", route(bad, "link:b/7", "failing")), of("c", failing(bad, problem.TypeHop, "member:b", "failing")), of("b", route(bad, "link:12", "failing"))},
			"q --> link:12 failing [b]",
		},
		"unless that member says nothing": {
			[]answer{of("a", route(bad, "link:b/7", "failing")), {Member: "b", Absence: admin.AbsenceOlder}},
			"q --> link:b/7 failing [a]; b older [b]",
		},
		"an unreachable member stands once": {
			[]answer{
				of("a", failing(bad, problem.TypeMember, "c", "unreachable")), of("b", failing(bad, problem.TypeHop, "member:c", "away")),
				{Member: "c", Absence: admin.AbsenceSilent},
			},
			"c unreachable [c]",
		},
	} {
		var got []string
		for _, p := range joinMembers(c.answers, nil) {
			got = append(got, fmt.Sprint(p.Name, " ", p.State, " ", p.Members))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAJoinedProblemSaysWhoseCountItHas(t *testing.T) {
	var answers []admin.MemberAnswer[[]problem.Problem]
	for member, count := range map[string]string{"a": "45", "b": "451", "c": "450"} {
		p := problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeMessages, Name: "outcomes", Reason: "not accepted: " + count}
		answers = append(answers, admin.MemberAnswer[[]problem.Problem]{Member: member, Answer: []problem.Problem{p}})
	}
	if all := joinMembers(answers, nil); len(all) != 1 || all[0].Reason != "b reports not accepted: 451" {
		t.Errorf("got %+v", all)
	}
}
