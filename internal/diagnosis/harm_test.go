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

func TestWhatHasEndedIsNeverChanged(t *testing.T) {
	crashed := asError(warning(problem.TypeMember, "b", "unreachable"))
	stopped := asError(warning(problem.TypeMember, "b", "shut-down"))
	drained := warning(problem.TypeHop, "route:svc", "drained")
	rejects := routeWarning("pay", "route:svc", "degraded")
	down := routeWarning("pay", "route:svc", "down")
	queueFails := asError(warning(problem.TypeHop, "amqp://broker:7001", "blocked"))
	brokerAway := asError(warning(problem.TypeHop, "amqp://broker:7001", "away"))
	brokerFailed := asError(warning(problem.TypeHop, "amqp://broker:7001", "failed"))
	type phase struct {
		seconds int
		problem problem.Problem
	}
	for want, phases := range map[string][]phase{
		"shut-down 125-365; unreachable 0-95": {{95, crashed}, {seconds: 30}, {240, stopped}},
		"shut-down 95-335; unreachable 0-95":  {{95, crashed}, {240, stopped}},
		"unreachable 50-70; shut-down 0-20":   {{20, stopped}, {seconds: 30}, {20, crashed}},
		"shut-down 50-70; shut-down 0-20":     {{20, stopped}, {seconds: 30}, {20, stopped}},
		"drained 50-70; drained 0-20":         {{20, drained}, {seconds: 30}, {20, drained}},
		"drained 100-120; degraded 0-100":     {{100, rejects}, {20, drained}},
		"degraded 50-70; down 0-20":           {{20, down}, {seconds: 30}, {20, rejects}},
		"stalled 70-90; down 0-70":            {{20, down}, {seconds: 30}, {20, down}, {20, stalledOn(1)}},
		"away 10-30; blocked 0-5":             {{5, queueFails}, {seconds: 5}, {20, brokerAway}},
		// A fault that returns as it was joins its entry.
		"unreachable 0-70": {{20, crashed}, {seconds: 30}, {20, crashed}},
		"failed 0-70":      {{20, brokerAway}, {seconds: 30}, {20, brokerFailed}},
	} {
		r := newRecorder(t)
		for _, x := range phases {
			if x.problem.Type == "" {
				r.have(x.seconds)
			} else {
				r.have(x.seconds, x.problem)
			}
		}
		r.have(70)
		wantEndedStates(r, want)
		entries := strings.Count(want, ";") + 1
		r.wantLogged(entries, entries)
	}
}

func TestTheMembersViewsOfACrashAndAShutdownStayTwoEntries(t *testing.T) {
	a, c := newRecorder(t), newRecorder(t)
	c.have(5)
	for _, r := range []*recorder{a, c} {
		r.have(95, asError(warning(problem.TypeMember, "x", "unreachable")))
		r.have(40, asError(warning(problem.TypeMember, "x", "shut-down")))
		r.have(5)
	}
	wantEnded("x [a b] 95-140; x [a b] 0-100", a, c)
}

func TestASecondDrainHasItsOwnTime(t *testing.T) {
	drained := warning(problem.TypeHop, "route:svc", "drained")
	r := newRecorder(t)
	var seen sightings
	for range 2 {
		causes := r.record.note(r.now, causesAt(t, r.now, r.record.openSince(), []problem.Problem{drained}))
		own := causes[0].line().Since
		seen.note(r.now, causes)
		if inCluster := causes[0].line().Since; !own.Equal(r.now) || !inCluster.Equal(r.now) {
			t.Errorf("got since %v, and %v in a cluster, want %v", own, inCluster, r.now)
		}
		r.have(10, drained)
		r.have(30)
	}
}

func TestTheHeadlineDoesNotDependOnTheOrderOfTheViews(t *testing.T) {
	var views []*episode
	for _, p := range []problem.Problem{
		routeWarning("pay", "route:svc", "outlier"), routeWarning("pay", "route:svc", "down"), asError(routeWarning("pay", "route:svc", "failing")),
	} {
		views = append(views, newEpisode(causesAt(t, midnight, nil, []problem.Problem{p})[0], midnight))
	}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		joined := *views[order[0]]
		joined.merge(*views[order[1]])
		joined.merge(*views[order[2]])
		if joined.Line.State != "down" {
			t.Errorf("in the order %v: got %s, want down", order, joined.Line.State)
		}
	}
}
