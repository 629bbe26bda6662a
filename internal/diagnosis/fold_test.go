package diagnosis

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestOneCauseMakesOneProblem(t *testing.T) {
	member := func(name, state, reason string) problem.Problem {
		return problem.Problem{Type: "member", Name: name, State: state, Reason: reason}
	}
	for _, c := range []struct {
		name        string
		fold        func([]problem.Problem) []problem.Problem
		all         []problem.Problem
		want        []string
		firstReason string
	}{
		{"a dead member", foldMembers, []problem.Problem{member("a", "warning", "x"), member("b", "warning", "y"), member("c", "unreachable", "silent")}, []string{"c"}, "silent"},
		{"two dead members", foldMembers, []problem.Problem{member("a", "no-quorum", ""), member("b", "unreachable", ""), member("c", "unreachable", "")}, []string{"b", "c"}, "no majority"},
		{"two members that were shut down", foldMembers, []problem.Problem{member("a", "no-quorum", ""), member("b", "shut-down", ""), member("c", "shut-down", "")}, []string{"b", "c"}, "no majority"},
		{"a warning that all share", foldMembers, []problem.Problem{member("a", "warning", "x"), member("b", "warning", "x"), member("c", "warning", "y")}, []string{"a", "c"}, "x"},
		{"a dead member beside a diverged one", foldMembers, []problem.Problem{member("a", "diverged", ""), member("b", "unreachable", "")}, []string{"a", "b"}, ""},
		{"a broker that is down", foldOutages, []problem.Problem{
			{Type: "hop", Name: "old", State: "away"}, {Type: "hop", Name: "old", State: "unreachable", Reason: "clients wait"},
			{Type: "source", Name: "in", State: "reconnecting", Needs: "old"}, {Type: "source", Name: "other", State: "refused", Needs: "new"},
		}, []string{"old", "other"}, "clients wait; because of it, source in is reconnecting"},
	} {
		got := c.fold(c.all)
		var names []string
		for _, p := range got {
			names = append(names, p.Name)
		}
		if !slices.Equal(names, c.want) || !strings.Contains(got[0].Statement(), c.firstReason) {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestARouteThatIsSkippedAndDownIsOneProblem(t *testing.T) {
	down := []problem.Problem{{Name: "a", State: problem.StateDown, Reason: "it is down"}, {Name: "b", State: problem.StateDown}}
	missed := []problem.Problem{{Name: "a", State: problem.StateSkipped, Reason: "it has missed 3"}}
	want := []problem.Problem{{Name: "a", State: problem.StateDown, Reason: "it has missed 3"}, down[1]}
	if got := foldMissed(down, missed); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}
