package api

import (
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
)

func TestAConnectedHopIsAProblemIfItIsBlockedOrHasAReason(t *testing.T) {
	for _, c := range []struct {
		blocked bool
		reason  string
		want    problem
	}{
		{false, "", problem{State: "connected"}},
		{false, "a link is refused", problem{Severity: severityWarning, State: "connected", Reason: "a link is refused"}},
		{true, "no credit", problem{Severity: severityError, State: "blocked", Reason: "no credit"}},
	} {
		if got := judgeHop(admin.Entity{"state": "connected", "blocked": c.blocked, "reason": c.reason}); got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}

func TestATopicWithoutSubscribersIsUnroutedButNoProblem(t *testing.T) {
	r := newRouter(t)
	r.want(201, "POST routes", `{"pattern": "news", "address": "topic:news"}`)
	for _, address := range []string{"topic:news", "news", "nowhere"} {
		r.want(200, "POST messages", `{"address": "`+address+`"}`)
		r.want(200, "GET unrouted", "").has(`"address":"` + address + `"`)
	}
	r.want(200, "GET problems", "").has("nowhere").lacks("news")
}
