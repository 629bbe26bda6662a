package diagnosis

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// linesOfJoin returns the beginning of each line that status would print for some problems.
func linesOfJoin(all []problem.Problem) (lines []string) {
	for _, c := range causesOf(time.Now(), routetable.New().Snapshot(), problem.Report{Own: all}.Widest(), nil) {
		p := c.line()
		lines = append(lines, fmt.Sprintf("%s: %s %s (%s) %s", p.Severity, p.Type, p.Name, p.State, p.Error))
	}
	return lines
}

func TestAnOutageOfTheHubIsOneProblem(t *testing.T) {
	const hop = "amqp://hub:5681"
	route := problem.OfRoute("A", hop)
	route.Severity = problem.SeverityWarning
	route.State = problem.StateDown
	down := problem.Problem{Severity: problem.SeverityError, Type: problem.TypeHop, Name: hop, State: "away", Error: "reset"}
	for _, c := range []struct {
		name  string
		hub   dataplane.HubState
		found []problem.Problem
		want  []string
	}{
		{"a joined site has none", dataplane.HubState{IsJoined: true}, nil, nil},
		{"the hub is a hop while the site waits", dataplane.HubState{}, []problem.Problem{route, down},
			[]string{"error: hop " + hop + " (away) reset"}},
		{"a site that is alone gives the hop's error", dataplane.HubState{IsAlone: true}, []problem.Problem{route, down},
			[]string{"error: hub " + hop + " (alone) reset"}},
		{"a refusal outranks the end of its connection", dataplane.HubState{IsAlone: true, Refusal: "no"}, []problem.Problem{down},
			[]string{"error: hub " + hop + " (refused) no"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.hub.Hop = hop
			if got := linesOfJoin(withHub(c.found, c.hub)); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestASiteIsAProblemUntilItReturns(t *testing.T) {
	at := time.Now()
	lost := dataplane.SiteState{Name: "west", IsLost: true, Since: at}
	later := dataplane.SiteState{Name: "west", Since: at.Add(time.Second)}
	refused := problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeSite, Name: "west", State: problem.StateRefused, Since: at}
	for _, c := range []struct {
		name  string
		found []problem.Problem
		sites []dataplane.SiteState
		want  []string
	}{
		{"an awaited site is a warning", nil, []dataplane.SiteState{{Name: "west", IsLost: true, IsAwaited: true}},
			[]string{"warning: site west (lost) "}},
		{"it then becomes an error", nil, []dataplane.SiteState{lost}, []string{"error: site west (lost) "}},
		{"it may return with another node id", nil, []dataplane.SiteState{lost, later}, nil},
		{"an older site of that name is another one", nil, []dataplane.SiteState{{Name: "west", Since: at.Add(-time.Hour)}, lost},
			[]string{"error: site west (lost) "}},
		{"a refusal ends when the site has joined", []problem.Problem{refused}, []dataplane.SiteState{later}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := linesOfJoin(withSites(c.found, c.sites)); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
