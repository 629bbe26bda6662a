package diagnosis

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

var midnight = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// recorder plays a member's record on a clock of its own.
type recorder struct {
	*testing.T
	record *record
	now    time.Time
	log    strings.Builder
}

func newRecorder(t *testing.T) *recorder {
	return &recorder{T: t, record: newRecord(midnight.Add(-time.Minute)), now: midnight}
}

// have lets the router have some problems for a time.
func (r *recorder) have(seconds int, problems ...problem.Problem) {
	for end := r.now.Add(time.Duration(seconds) * time.Second); r.now.Before(end); r.now = r.now.Add(recordEvery) {
		r.record.note(r.now, causesAt(r.T, r.now, r.record.openSince(), problems))
		r.record.advance(r.now, slog.New(slog.NewTextHandler(&r.log, nil)))
	}
}

func (r *recorder) wantLogged(began, ended int) {
	r.Helper()
	if log := r.log.String(); strings.Count(log, "problem began") != began || strings.Count(log, "problem ended") != ended {
		r.Errorf("want %d beginnings and %d ends, got\n%s", began, ended, log)
	}
}

func endedAt(from time.Time, members ...*recorder) problem.EndedProblems {
	var answers []admin.MemberAnswer[memberRecord]
	for i, r := range members {
		answers = append(answers, admin.MemberAnswer[memberRecord]{Member: string(rune('a' + i)), Answer: r.record.read()})
	}
	return joinRecords(answers, from)
}

func wantEnded(want string, members ...*recorder) {
	members[0].Helper()
	var lines []string
	for _, p := range endedAt(midnight, members...).Problems {
		lines = append(lines, fmt.Sprint(p.Name, " ", p.Members, " ", p.Since.Sub(midnight).Seconds(), "-", p.Ended.Sub(midnight).Seconds()))
	}
	if got := strings.Join(lines, "; "); got != want {
		members[0].Errorf("got %q, want %q", got, want)
	}
}

func stalledOn(connection int) problem.Problem {
	p := asError(warning(problem.TypeReceiver, fmt.Sprint("svc, on connection ", connection), "stalled"))
	p.Awaits.Name = "svc"
	return p
}

func TestAProblemThatReturnsWithinAMinuteIsTheSame(t *testing.T) {
	r := newRecorder(t)
	r.have(10, stalledOn(1))
	r.have(55)
	wantEnded("svc, on connection 1 [a] 0-10", r)
	r.have(10, stalledOn(2))
	wantEnded("", r)
	r.wantLogged(1, 0)
	r.have(70)
	r.wantLogged(1, 1)
	r.have(5, stalledOn(3))
	r.have(70)
	r.wantLogged(2, 2)
	wantEnded("svc, on connection 3 [a] 145-150; svc, on connection 2 [a] 0-75", r)
}

func TestTheEffectsOfAFaultGetNoEntryOfTheirOwn(t *testing.T) {
	totals := warning(problem.TypeMessages, nameOfOutcomes, "failing")
	a, b, c := newRecorder(t), newRecorder(t), newRecorder(t)
	a.have(10, totals)
	a.have(20, totals, stalledOn(1))
	a.have(30, totals)
	a.have(70)
	a.wantLogged(1, 1)
	b.have(40, routeWarning("pay", "route:svc", "degraded"))
	c.have(60, totals)
	c.have(5)
	wantEnded("", a, b, c)
	b.have(5)
	wantEnded("svc, on connection 1 [a b] 0-40", a, b, c)
}

func manyWarnings(kind string, from, to int) (all []problem.Problem) {
	for i := from; i < to; i++ {
		all = append(all, warning(kind, fmt.Sprint("device.", i), "stalled"))
	}
	return all
}

func TestOneOutageTakesFewLinesAndDisplacesNothing(t *testing.T) {
	for _, kind := range []string{problem.TypeUnrouted, problem.TypeReceiver, problem.TypeHop, problem.TypeSource, problem.TypePeer} {
		r := newRecorder(t)
		r.have(5, warning(problem.TypeFile, "routes.yaml", "drifted"))
		r.have(120, manyWarnings(kind, 0, 300)...)
		r.have(70)
		r.wantLogged(1+maxLogged, 1+maxLogged)
		if log := r.log.String(); strings.Count(log, LogOmitted) != 1 || !strings.Contains(log, "type="+kind+" count=295") {
			t.Errorf("want one line that counts 295 of the type %s, got\n%s", kind, log)
		}
		got := endedAt(midnight, r)
		if len(got.Problems) != 1+maxPast || got.Problems[maxPast].Type != problem.TypeFile || len(got.Gaps) != 1 {
			t.Errorf("%s: got %+v", kind, got)
		}
	}
}

func TestAnOutageThatSpreadsTakesFewLinesAMinute(t *testing.T) {
	r := newRecorder(t)
	for n := 10; n <= 120; n += 10 {
		r.have(5, manyWarnings(problem.TypeReceiver, 0, n)...)
	}
	r.wantLogged(maxLogged, 0)
	r.have(120, manyWarnings(problem.TypeReceiver, 0, 120)...)
	r.wantLogged(2*maxLogged, 0)
	if log := r.log.String(); !strings.Contains(log, "count=5\n") || !strings.Contains(log, "count=105\n") {
		t.Errorf("want counts of 5 and 105, got\n%s", log)
	}
	r.have(5, manyWarnings(problem.TypeReceiver, 0, 121)...)
	r.wantLogged(2*maxLogged+1, 0) // The lasting ones do not keep a later one out of the log.
}

func TestARecordSaysWhatItLacks(t *testing.T) {
	r := newRecorder(t)
	if got := endedAt(midnight.Add(-time.Hour), r).Gaps; len(got) != 1 || !strings.Contains(got[0], "a started at 2026-02-28 23:59:00Z") {
		t.Errorf("got %q", got)
	}
	for i := range maxPast + 1 {
		r.have(5, warning(problem.TypeFile, fmt.Sprint(i), "drifted"))
	}
	r.have(5)
	if got := endedAt(midnight, r); len(got.Problems) != maxPast || len(got.Gaps) != 1 || !strings.Contains(got.Gaps[0], "lacks some that ended up to 2026-03-01 00:00:05Z") {
		t.Errorf("got %d problems, and %q", len(got.Problems), got.Gaps)
	}
}

func TestTheLogHasNoQuotationOfTheConfiguration(t *testing.T) {
	r := newRecorder(t)
	p := warning(problem.TypeConfiguration, "router.yaml", "refused")
	p.Reason = `unknown key "hunter2"`
	r.have(5, p)
	if log := r.log.String(); strings.Contains(log, "hunter2") || !strings.Contains(log, "unknown key") {
		t.Errorf("got %s", log)
	}
}

func TestAMemberThatJoinsPromptlyLeavesNoEntry(t *testing.T) {
	r := newRecorder(t)
	lacksLink := warning(problem.TypeMember, "b", string(memberWarning))
	r.have(10, lacksLink)
	r.have(10)
	r.wantLogged(0, 0)
	r.have(20, lacksLink)
	r.have(5)
	wantEnded("b [a] 20-40", r)
}

func TestAMemberThatWasFrozenDoesNotBlameTheOthers(t *testing.T) {
	r := newRecorder(t)
	unreachable := asError(warning(problem.TypeMember, "b", "unreachable"))
	r.have(20)
	r.now = r.now.Add(time.Minute)
	r.have(5, unreachable)
	r.have(15)
	r.have(5, unreachable)
	r.have(5)
	wantEnded("b [a] 100-105", r)
}

func TestALastingProblemHidesNoLaterOne(t *testing.T) {
	r := newRecorder(t)
	totals := warning(problem.TypeMessages, nameOfOutcomes, "failing")
	lacksQueue := warning(problem.TypeHop, "amqp://h:1", "connected")
	r.have(30, totals)
	r.have(70, totals, lacksQueue)
	r.have(40, totals, asError(warning(problem.TypeHop, "amqp://h:1", "away")))
	r.have(70, totals, lacksQueue)
	r.wantLogged(3, 1)
	wantEnded("amqp://h:1 [a] 100-140", r)
}

func TestTheTotalsDoNotOutlastTheirCause(t *testing.T) {
	totals := warning(problem.TypeMessages, nameOfOutcomes, "failing")
	r := newRecorder(t)
	listed := func() int {
		return len(r.record.note(r.now, causesAt(t, r.now, r.record.openSince(), []problem.Problem{totals})))
	}
	r.have(40, totals, stalledOn(1), asError(warning(problem.TypeHop, "amqp://h:1", "away")))
	r.have(30, totals)
	if listed() != 0 {
		t.Error("the totals are listed after the repair")
	}
	r.have(40, totals)
	if listed() != 1 {
		t.Error("the totals are not listed, although messages still fail a minute after the repair")
	}
}

func TestAnEndedProblemHasNoAdvice(t *testing.T) {
	r := newRecorder(t)
	p := stalledOn(1)
	p.Advice = "add receivers"
	r.have(10, p)
	r.have(5)
	if got := endedAt(midnight, r).Problems; len(got) != 1 || got[0].Advice != "" {
		t.Errorf("got %+v", got)
	}
}
