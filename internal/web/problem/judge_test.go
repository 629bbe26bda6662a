package problem

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestAConnectedHopIsAProblemIfItIsBlockedOrHasAReason(t *testing.T) {
	for _, c := range []struct {
		blocked bool
		reason  string
		want    admin.Problem
	}{
		{false, "", admin.Problem{State: "connected"}},
		{false, "a link is refused", admin.Problem{Severity: admin.SeverityWarning, State: "connected", Reason: "a link is refused"}},
		{true, "no credit", admin.Problem{Severity: admin.SeverityError, State: "blocked", Reason: "no credit"}},
	} {
		if got := judgeHop(admin.Entity{"state": "connected", "blocked": c.blocked, "reason": c.reason}); got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}

func TestASourceThatAnotherMemberRunsIsNoProblem(t *testing.T) {
	if got := judgeSource(admin.Entity{"state": "elsewhere"}); got.Severity != "" {
		t.Errorf("got %+v", got)
	}
}

func TestAFailingHopIsAnError(t *testing.T) {
	got := judgeHop(admin.Entity{"state": "connected", "failing": true, "reason": "rejected"})
	if want := (admin.Problem{Severity: admin.SeverityError, State: "failing", Reason: "rejected"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
