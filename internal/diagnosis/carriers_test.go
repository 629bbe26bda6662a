package diagnosis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

func carriers(n int, state, member string) (all []admin.Entity) {
	for i := range n {
		all = append(all, admin.Entity{
			"name": fmt.Sprint("carry-", member, i), "url": fmt.Sprint("amqp://old:1/q", i), "carry": true, "state": state, "member": member, "lastError": "refused",
			"findings": admin.FindingsAttribute(problem.Finding{Error: "refused"}),
		})
	}
	return all
}

func TestABrokerThatIsStoppedUnderItsCarriersIsOneProblem(t *testing.T) {
	away := problem.Problem{Severity: problem.SeverityError, Type: "hop", Name: "amqp://old:1", State: "away", Reason: "no answer"}
	for _, c := range []struct {
		name    string
		sources []admin.Entity
		others  []problem.Problem
		want    string
	}{
		{"only carriers use it", carriers(900, "reconnecting", ""), nil, "hop amqp://old:1: no connection; last error: refused; it has carriers (carry-0 and 899 more): start the broker, or"},
		{"a route uses it too", carriers(1, "reconnecting", ""), []problem.Problem{away}, "hop amqp://old:1: no answer; it has carriers (carry-0): start"},
		{"another carrier is connected", append(carriers(1, "reconnecting", "a"), carriers(1, "detached", "b")...), nil, "source carry-a0: it has no link to its queue; last error: refused"},
	} {
		got := foldWithCarriers(append(c.others, judgeAll("source", c.sources, judgeSource)...), c.sources)
		if len(got) != 1 || !strings.HasPrefix(got[0].Type+" "+got[0].Name+": "+got[0].Statement()+": "+got[0].Advice, c.want) {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestCarriersAreAProblemWhileTheirMemberIsDown(t *testing.T) {
	members := []admin.Entity{{"name": "up", "state": "ok"}, {"name": "down", "state": "unreachable"}}
	sources := append(carriers(2, "elsewhere", "up"), admin.Entity{"name": "in", "state": "elsewhere", "member": "down", "carry": false})
	if got := orphanedCarriers(sources, members); len(got) != 0 {
		t.Errorf("got %+v", got)
	}
	sources = append(append(sources, carriers(3, "elsewhere", "down")...), carriers(1, "elsewhere", "removed")...)
	got := orphanedCarriers(sources, members)
	if len(got) != 2 {
		t.Fatalf("the problems are %+v, want 2", got)
	}
	if got[0].Name != "carry-down0 and 2 more" || got[1].Name != "carry-removed0" {
		t.Errorf(`the problems are named %q and %q, want "carry-down0 and 2 more" and "carry-removed0"`, got[0].Name, got[1].Name)
	}
	if !strings.Contains(got[0].Text(), "routectl move") {
		t.Errorf("the first problem says %q, want it to name routectl move", got[0].Text())
	}
}
