package cluster

import (
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestAStoppingMemberExplainsItsMissingLinks(t *testing.T) {
	missing := func(to string) Warning { return Warning{problem.Finding{Reason: "no link", Error: "to b; or c"}, to} }
	a, b := Report{Name: "a"}, Report{Name: "b", Routing: &Routing{IsStopping: true}}
	a.setWarnings([]Warning{missing("b"), missing("c")})
	b.setWarnings([]Warning{missing("a")})
	reports := []Report{a, b}
	explainStopping(reports)
	if !slices.Equal(reports[0].Warnings, []Warning{missing("c")}) || reports[0].Warning != "no link: to b; or c" {
		t.Errorf("got %+v, want only the link to c", reports[0])
	}
	if reports[1].State != StateStopping || reports[1].Warning != "" {
		t.Errorf("got %+v, want the state stopping and no warning", reports[1])
	}
}
