package problem

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestTheMembersProblemsAreJoined(t *testing.T) {
	type answer = admin.MemberAnswer[[]admin.Problem]
	of := func(member string, problems ...admin.Problem) answer { return answer{Member: member, Answer: problems} }
	problem := func(severity, kind, name, state string) admin.Problem {
		return admin.Problem{Severity: severity, Type: kind, Name: name, State: state}
	}
	route := func(severity, address, state string) admin.Problem {
		p := admin.RouteProblem("q", address)
		p.Severity = severity
		p.State = state
		return p
	}
	const bad, soft = admin.SeverityError, admin.SeverityWarning
	for name, c := range map[string]struct {
		answers []answer
		want    string
	}{
		"a hop stands once, at its worst": {
			[]answer{of("c", problem(bad, admin.TypeHop, "amqp://h", "away")), of("a", problem(soft, admin.TypeHop, "amqp://h", "standby-down"))},
			"amqp://h away [a c]",
		},
		"one member's two problems of a file stay two": {
			[]answer{of("a", problem(bad, admin.TypeFile, "t", "refused"), problem(soft, admin.TypeFile, "t", "drifted"))},
			"t refused [a]; t drifted [a]",
		},
		"a member's own outlier does not count": {[]answer{of("a", route(soft, "route:x", admin.StateOutlier))}, ""},
		"a member whose figures are late is named, and keeps its outlier": {
			[]answer{{Member: "b", Absence: absenceLate, Answer: []admin.Problem{route(soft, "route:x", admin.StateOutlier)}}},
			"q --> route:x outlier [b]; b silent [b]",
		},
		"a failing receiver is named by its own member": {
			[]answer{of("a", route(bad, "link:b/7", "failing")), of("c", problem(bad, admin.TypeHop, "member:b", "failing")), of("b", route(bad, "link:12", "failing"))},
			"q --> link:12 failing [b]",
		},
		"unless that member says nothing": {
			[]answer{of("a", route(bad, "link:b/7", "failing")), {Member: "b", Absence: admin.AbsenceOlder}},
			"q --> link:b/7 failing [a]; b older [b]",
		},
		"an unreachable member stands once": {
			[]answer{
				of("a", problem(bad, admin.TypeMember, "c", "unreachable")), of("b", problem(bad, admin.TypeHop, "member:c", "away")),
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
	var answers []admin.MemberAnswer[[]admin.Problem]
	for member, count := range map[string]string{"a": "45", "b": "451", "c": "450"} {
		p := admin.Problem{Severity: admin.SeverityWarning, Type: admin.TypeMessages, Name: "outcomes", Reason: "not accepted: " + count}
		answers = append(answers, admin.MemberAnswer[[]admin.Problem]{Member: member, Answer: []admin.Problem{p}})
	}
	if all := joinMembers(answers, nil); len(all) != 1 || all[0].Reason != "b reports not accepted: 451" {
		t.Errorf("got %+v", all)
	}
}
