package diagnosis

import (
	"reflect"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func TestTheHealthOfAHopDecidesItsProblem(t *testing.T) {
	failing := admin.Traffic{Failing: true}
	for _, c := range []struct {
		name string
		hop  dataplane.HopState
		want problem.Problem
	}{
		{"a connected hop is well", dataplane.HopState{State: "connected"},
			problem.Problem{State: "connected"}},
		{"a reason is a warning", dataplane.HopState{State: "connected", Reason: "a link is refused"},
			problem.Problem{Severity: problem.SeverityWarning, State: "connected", Reason: "a link is refused"}},
		{"a blockage counts before failures", dataplane.HopState{State: "connected", Blocked: true, Traffic: failing, Reason: "no credit"},
			problem.Problem{Severity: problem.SeverityError, State: "blocked", Reason: "no credit"}},
		{"an idle hop can be failing", dataplane.HopState{State: "idle", Traffic: failing, Reason: "rejected"},
			problem.Problem{Severity: problem.SeverityError, State: "failing", Reason: "rejected"}},
		{"an outage counts before failures", dataplane.HopState{State: "away", Traffic: failing},
			problem.Problem{Severity: problem.SeverityError, State: "away", Reason: "the router is connecting"}},
		{"passed links go on during a drain", dataplane.HopState{State: "draining", PassedLinks: 1},
			problem.Problem{Severity: problem.SeverityWarning, State: "draining", Reason: "an operator has drained it, but passed links that have " +
				"not moved still use it", Advice: "give them another link route, or close their clients with routectl drain --close"}},
		{"a drain is a warning", dataplane.HopState{State: "drained", Traffic: failing},
			problem.Problem{Severity: problem.SeverityWarning, State: "drained", Reason: "an operator has drained it, so it gets no new messages"}},
	} {
		c.want.Type = "hop"
		if got := describeHop(&c.hop, problem.Finding{Reason: c.hop.Reason}); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
