package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

func wantEndedStates(r *recorder, want string) {
	r.Helper()
	var lines []string
	for _, p := range endedAt(midnight, r).Problems {
		lines = append(lines, fmt.Sprint(p.State, " ", p.Since.Sub(midnight).Seconds(), "-", p.Ended.Sub(midnight).Seconds()))
	}
	if got := strings.Join(lines, "; "); got != want {
		r.Errorf("got %q, want %q", got, want)
	}
}

func TestAProblemEndsWhenItsCauseDoesAnotherKindOfHarm(t *testing.T) {
	rejects := routeWarning("pay", "route:svc", "degraded")
	fails := asError(routeWarning("pay", "route:svc", "failing"))
	down := routeWarning("pay", "route:svc", "down")
	paused := asError(warning(problem.TypeSource, "jobs", "paused"))
	paused.Awaits.Name = "svc"
	waiting := warning(problem.TypeSource, "jobs", "waiting")
	waiting.Awaits.Name = "svc"
	refused := asError(warning(problem.TypeSource, "jobs", "refused"))
	orphaned := asError(warning(problem.TypeSource, "jobs", "down"))
	type phase struct {
		seconds  int
		problems []problem.Problem
	}
	for want, phases := range map[string][]phase{
		"down 900-975; degraded 0-900":    {{900, []problem.Problem{rejects}}, {75, []problem.Problem{rejects, down}}},
		"failing 900-975; degraded 0-900": {{900, []problem.Problem{rejects}}, {75, []problem.Problem{fails}}},
		"down 900-975; failing 0-900":     {{900, []problem.Problem{fails}}, {75, []problem.Problem{down}}},
		"waiting 900-975; paused 0-900":   {{900, []problem.Problem{paused}}, {75, []problem.Problem{waiting}}},
		"down 900-975; refused 0-900":     {{900, []problem.Problem{refused}}, {75, []problem.Problem{orphaned}}},
		"degraded 70-975; down 0-70":      {{75, []problem.Problem{down}}, {900, []problem.Problem{rejects}}},
		// One outage shows as a share of failures at first, and again while those age.
		"down 0-130": {{10, []problem.Problem{rejects}}, {75, []problem.Problem{down}}, {45, []problem.Problem{rejects}}},
	} {
		r := newRecorder(t)
		for _, x := range phases {
			r.have(x.seconds, x.problems...)
		}
		r.have(70)
		wantEndedStates(r, want)
		entries := strings.Count(want, ";") + 1
		r.wantLogged(entries, entries)
	}
}

func TestAnOutageSpeaksBeforeTheRejectionsThatCameBefore(t *testing.T) {
	r := newRecorder(t)
	rejects := routeWarning("pay", "route:svc", "degraded")
	r.have(900, rejects)
	causes := r.record.note(r.now, causesAt(t, r.now, r.record.openSince(), []problem.Problem{rejects, warning(problem.TypeUnrouted, "svc", "waiting")}))
	if line := causes[0].line(); len(causes) != 1 || line.State != "waiting" || !line.Since.Equal(r.now) {
		t.Errorf("got %+v of %d causes, want one that waits since %v", line, len(causes), r.now)
	}
}

func TestInAClusterADrainIsAnErrorSinceMessagesFail(t *testing.T) {
	drained := warning(problem.TypeHop, "amqp://broker:7001", "drained")
	drained.Since = midnight
	down := asError(routeWarning("pay", "amqp://broker:7001", "down"))
	down.Since = midnight.Add(time.Hour)
	now := down.Since.Add(time.Minute)
	causes := causesAt(t, now, nil, []problem.Problem{drained, down})
	new(sightings).note(now, causes)
	if line := causes[0].line(); len(causes) != 1 || !line.Since.Equal(down.Since) {
		t.Errorf("got %+v of %d causes, want one since %v", line, len(causes), down.Since)
	}
}
