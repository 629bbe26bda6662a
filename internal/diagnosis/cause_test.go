package diagnosis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

func warning(kind, name, state string) problem.Problem {
	return problem.Problem{Severity: problem.SeverityWarning, Type: kind, Name: name, State: state}
}

func routeWarning(pattern, address, state string) problem.Problem {
	p := problem.OfRoute(pattern, address)
	p.Severity = problem.SeverityWarning
	p.State = state
	return p
}

func asError(p problem.Problem) problem.Problem {
	p.Severity = problem.SeverityError
	return p
}

// causesIn groups problems by a table that has their configured routes.
func causesIn(t *testing.T, problems ...problem.Problem) []*cause {
	return causesAt(t, midnight, nil, problems)
}

func causesAt(t *testing.T, now time.Time, openSince map[string]time.Time, problems []problem.Problem) []*cause {
	table := routetable.New()
	for _, p := range problems {
		if p.Type == problem.TypeRoute && !isOfReceivers(p) {
			if _, err := table.Add(p.Pattern, p.Address); err != nil {
				t.Fatal(err)
			}
		}
	}
	return causesOf(now, table.Snapshot(), problem.Report{Own: problems}.Widest(), openSince)
}

func TestOneCauseIsOneLine(t *testing.T) {
	waiting := warning(problem.TypeSource, "jobs", string(problem.SourceWaiting))
	waiting.Awaits.Name = "a"
	for name, c := range map[string]struct {
		problems []problem.Problem
		want     string
		entries  int
	}{
		"a chain of names, a source and the totals": {
			[]problem.Problem{warning(problem.TypeMessages, nameOfOutcomes, "failing"), waiting, routeWarning("a", "route:b", "down"), routeWarning("b", "route:svc", "down")},
			"warning a --> route:b", 4,
		},
		"the totals do not speak for an unrouted name": {
			[]problem.Problem{warning(problem.TypeMessages, nameOfOutcomes, "failing"), warning(problem.TypeUnrouted, "x", "unrouted")},
			"warning x", 2,
		},
		"a route and its receivers get one warning": {
			[]problem.Problem{routeWarning("svc", "link:1", "degraded"), warning(problem.TypeReceiver, "svc", "degraded"), routeWarning("a", "route:svc", "degraded")},
			"warning a --> route:svc", 1,
		},
		"so does a route with captures": {
			[]problem.Problem{routeWarning("w.eu", "link:1", "degraded"), routeWarning("a.*", "route:w.$1", "degraded"), warning(problem.TypeUnrouted, "x", "unrouted")},
			"warning a.* --> route:w.$1; warning x", 2,
		},
		"failing outranks degraded": {
			[]problem.Problem{routeWarning("a", "route:svc", "degraded"), asError(routeWarning("svc", "link:1", "failing"))},
			"error svc --> link:1", 1,
		},
		"an outlier speaks, with the worst severity": {
			[]problem.Problem{asError(routeWarning("svc", "link:1", "failing")), routeWarning("a", "route:svc", "outlier")},
			"error a --> route:svc", 2,
		},
		"another name's route to the same place keeps its entry": {
			[]problem.Problem{routeWarning("b", "route:svc", "degraded"), routeWarning("a", "route:svc", "outlier")},
			"warning a --> route:svc", 2,
		},
		"two queues of a working broker are two causes": {
			[]problem.Problem{routeWarning("a", "amqp://h:1/a", "degraded"), routeWarning("b", "amqp://h:1/b", "degraded")},
			"warning a --> amqp://h:1/a; warning b --> amqp://h:1/b", 2,
		},
		"also if the hop has a warning about one of them": {
			[]problem.Problem{warning(problem.TypeHop, "amqp://h:1", "connected"), routeWarning("a", "amqp://h:1/a", "degraded"), routeWarning("b", "amqp://h:1/b", "down")},
			"warning a --> amqp://h:1/a; warning b --> amqp://h:1/b; warning amqp://h:1", 3,
		},
		"totals that two causes explain get no line": {
			[]problem.Problem{warning(problem.TypeMessages, nameOfOutcomes, "failing"), routeWarning("a", "route:x", "down"), routeWarning("b", "route:y", "down")},
			"warning a --> route:x; warning b --> route:y", 3,
		},
		"receivers go with their member": {
			[]problem.Problem{asError(routeWarning("svc", "link:b/1", "failing")), asError(warning(problem.TypeMember, "b", "unreachable"))},
			"error b", 2,
		},
		"the queues of a broker that is down are one": {
			[]problem.Problem{routeWarning("a", "amqp://h:1/a", "down"), routeWarning("b", "amqp://h:1/b", "down"), asError(warning(problem.TypeHop, "amqp://h:1", "away"))},
			"error amqp://h:1", 3,
		},
	} {
		list := worstOf(causesIn(t, c.problems...), maxOfType, nil)
		var lines []string
		for _, p := range problem.LinesOf(list) {
			lines = append(lines, p.Severity+" "+p.Name)
		}
		if got := strings.Join(lines, "; "); got != c.want || len(list) != c.entries {
			t.Errorf("%s: got %q of %d entries, want %q of %d", name, got, len(list), c.want, c.entries)
		}
	}
}

func TestTheOrderOfProblemsDoesNotChooseTheHeadline(t *testing.T) {
	outlier := routeWarning("a", "route:svc", "outlier")
	failing := asError(routeWarning("svc", "link:1", "failing"))
	down := routeWarning("b", "route:svc", "down")
	for _, problems := range [][]problem.Problem{
		{outlier, failing, down}, {outlier, down, failing}, {failing, outlier, down},
		{failing, down, outlier}, {down, outlier, failing}, {down, failing, outlier},
	} {
		causes := causesIn(t, problems...)
		if len(causes) != 1 {
			t.Fatalf("got %d causes, want one", len(causes))
		}
		if got := causes[0].problems[0].State; got != "failing" {
			t.Errorf("for %s, %s and %s the headline is %s, want failing", problems[0].State, problems[1].State, problems[2].State, got)
		}
	}
}

func TestRepeatsHideNoOtherCause(t *testing.T) {
	var problems []problem.Problem
	for i := range 30 {
		problems = append(problems, routeWarning(fmt.Sprint("n", i), "route:svc", "down"))
	}
	list := worstOf(causesIn(t, append(problems, routeWarning("pay", "route:green", "down"))...), maxOfType, nil)
	lines := problem.LinesOf(list)
	if len(list) != maxOfType {
		t.Errorf("the list has %d entries, want %d", len(list), maxOfType)
	}
	if len(lines) != 2 || lines[0].Summary != "svc has no receiver; 30 names affected" || lines[1].Pattern != "pay" {
		t.Errorf(`the lines are %+v, want "svc has no receiver; 30 names affected" and one for pay`, lines)
	}
}

func TestACutListCountsTheCausesThatItLeavesOut(t *testing.T) {
	var problems []problem.Problem
	for i := range 50 {
		problems = append(problems, routeWarning(fmt.Sprint("n", i), fmt.Sprint("route:svc", i/2), "down"))
	}
	list := worstOf(causesIn(t, problems...), maxOfType, map[string]uint64{problem.TypeRoute: 100})
	if lines := problem.LinesOf(list); len(lines) != maxOfType || lines[maxOfType-1].Omitted != 105 {
		t.Errorf("got %+v", lines)
	}
}
