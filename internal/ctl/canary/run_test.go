package canary

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

var (
	operator = admin.Caller{Role: access.RoleOperator}
	errAway  = errors.New("the router is away")
)

// world is a real management endpoint whose routes each get ten copies a second, on a simulated clock.
type world struct {
	admin.RouteObserver
	admin.RouteView
	admin.TrafficSource

	t     *testing.T
	core  *admin.Core
	began time.Time

	steps  []float64
	copies uint64

	at         map[int]func() // what happens before the first reading after so many seconds
	beforeEdit func()
	process    string
	isBad      bool // the new route fails from now on
	hangsSince time.Time
	newBacklog time.Duration // the age of the new route's oldest copy, unless it hangs
	isAway     bool
	losesReply bool
	absent     admin.Absence
	counts     map[uint64]admin.Caused

	lines []string
}

// node is the world as an admin.CanaryNode, whose Failures differs from that of a RouteView.
type node struct{ *world }

func (node) Failures(uint64) (rejected, recalled uint64) { return 0, 0 }

func newWorld(t *testing.T, routes ...string) *world {
	table := routetable.New()
	w := &world{t: t, core: admin.New(table, admin.Options{}), began: time.Now(), counts: map[uint64]admin.Caused{}}
	w.steps = []float64{0.5, 25, 50}
	w.copies = 100
	managed := admin.NodeOf(w.core)
	managed.Observer = w
	managed.Traffic = w
	managed.Canary = node{w}
	admin.SetNode(w.core, managed)
	w.load(append(routes, "old --> amqp://a", "new --> amqp://b")...)
	return w
}

func (w *world) load(routes ...string) {
	f, err := routetable.ParseFile("t.routes", []byte(strings.Join(routes, "\n")))
	if err == nil {
		_, err = w.core.Do(operator, admin.Load{File: f, Mode: routetable.LoadMerge})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) table() string {
	var lines []string
	for r := range w.core.Table().Snapshot().Routes() {
		line := r.Pattern + " --> " + r.Address
		for _, column := range routetable.FormatColumns(r) {
			line += " ; " + column.Key + "=" + column.Value
		}
		if r.Pattern == "pay" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

func (w *world) Observe(*routetable.Snapshot) admin.RouteView { return w }
func (w *world) Roles() *pick.Roles                           { return pick.NewRoles(w.core.Table().Snapshot(), nil) }
func (w *world) RouteTraffic(uint64) admin.Traffic            { return admin.Traffic{LastError: "rejected"} }
func (w *world) Process() string                              { return w.process }
func (w *world) PausedSources(uint64) []string                { return nil }
func (w *world) Probe(*routetable.Hop) error                  { return nil }

func (w *world) WarnOfAbsentWorkers([]*routetable.Route, *routetable.Snapshot) []routetable.Warning {
	return nil
}

func (w *world) Unanswered(id uint64) time.Duration {
	switch {
	case w.core.Table().Snapshot().Row(id).Address != "route:new":
		return 0
	case w.hangsSince.IsZero():
		return w.newBacklog
	}
	return time.Since(w.hangsSince)
}

func (w *world) Caused(r *routetable.Route) admin.Caused {
	c := w.counts[r.ID]
	c.Made += 10
	if w.isBad && r.Address == "route:new" {
		c.Failed += 10
	} else {
		c.Accepted += 10
	}
	w.counts[r.ID] = c
	return c
}

func (w *world) Read(wantsPlan bool) (admin.CanaryReading, error) {
	for seconds, happen := range w.at {
		if time.Since(w.began) >= time.Duration(seconds)*time.Second {
			delete(w.at, seconds)
			happen()
		}
	}
	if w.isAway {
		return admin.CanaryReading{}, errAway
	}
	body, err := admin.Call(w.core, operator, admin.Request{
		Operation: "CANARY", Arguments: map[string]any{"pattern": "pay", "address": "route:new", "plan": wantsPlan},
	})
	var readings []admin.CanaryReading
	if err == nil {
		err = json.Unmarshal([]byte(body.(map[string]any)["answers"].(string)), &readings)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	readings[0].Members = append(readings[0].Members, admin.CanaryMember{Name: "b", Absence: w.absent})
	return readings[0], nil
}

func (w *world) Edit(ops []Op, ifRevision uint64, command string) (uint64, error) {
	if happen := w.beforeEdit; happen != nil {
		w.beforeEdit = nil
		happen()
	}
	var list []any
	for _, op := range ops {
		op.Arguments["operation"] = op.Operation
		list = append(list, op.Arguments)
	}
	_, err := admin.Call(w.core, operator, admin.Request{
		Operation: "APPLY", Arguments: map[string]any{"ops": list, "ifRevision": ifRevision, "command": command},
	})
	if _, isStale := errors.AsType[*routetable.ConflictError](err); isStale {
		return 0, ErrStale
	}
	if err == nil && w.losesReply {
		return 0, errAway
	}
	return w.core.Table().Revision(), err
}

func (w *world) IsTransient(err error) bool { return err == errAway }
func (w *world) Event(e Event)              { w.lines = append(w.lines, e.Text) }
func (w *world) Progress(string)            {}
func (w *world) Away(error)                 {}

func (w *world) run(ctx context.Context, check func(context.Context) error) (*Run, error) {
	r, plan, err := Begin(Options{
		Name: "pay", Address: "route:new", Steps: w.steps, Timeout: 5 * time.Minute, Check: check, Router: w, Output: w,
		Hold: 20 * time.Second, Copies: w.copies, MaxFailed: 0.01, AnswerWithin: 30 * time.Second,
	})
	if err != nil || len(plan.Refusals) > 0 {
		w.t.Fatal(err, plan.Refusals)
	}
	return r, r.Finish(ctx)
}

func TestRuns(t *testing.T) {
	const (
		before   = "pay --> route:old ; pick=first ; timeout=5s"
		promoted = "pay --> route:new ; pick=first ; timeout=5s"
		at25     = "pay --> route:old ; pick=any ; balance=weighted ; weight=75 ; timeout=5s\n" +
			"pay --> route:new ; pick=any ; balance=weighted ; weight=25 ; timeout=5s"
	)
	var interrupt context.CancelFunc
	for _, c := range []struct {
		name  string
		at    map[int]func(*world) // the steps end at 20, 40 and 60 s
		check func(context.Context) error
		want  error
		table string
		line  string
	}{
		{name: "a good version is promoted", table: promoted, line: "25%  revision 3   210 copies, 0 failed (route:old: 0 of 210)"},
		{name: "a bad one is taken back", at: map[int]func(*world){30: func(w *world) { w.isBad = true }},
			want: ErrTakenBack, table: before, line: "taken back (revision 4): "},
		{name: "one restart of its worker is excused", table: promoted, line: "25%  the step begins again: a worker may have restarted",
			at: map[int]func(*world){30: func(w *world) { w.isBad = true }, 31: func(w *world) { w.isBad = false }}},
		{name: "a copy that hangs late in the last step is waited for", at: map[int]func(*world){59: func(w *world) { w.hangsSince = time.Now() }},
			want: ErrTakenBack, table: before, line: "unanswered for 30s"},
		{name: "an interrupt takes back", at: map[int]func(*world){30: func(*world) { interrupt() }},
			want: ErrTakenBack, table: before, line: "): interrupted"},
		{name: "a check that passes promotes", check: func(context.Context) error { return nil }, table: promoted},
		{name: "one that fails takes back", check: func(context.Context) error { return errors.New("exit status 7") },
			want: ErrTakenBack, table: before, line: "the check has failed: exit status 7"},
		{name: "one that hangs times out", check: func(ctx context.Context) error { <-ctx.Done(); return nil },
			want: ErrTakenBack, table: before, line: "timed out after 5m0s: the check is still running"},
		{name: "a silent member stops the advance", at: map[int]func(*world){30: func(w *world) { w.absent = admin.AbsenceSilent }},
			want: ErrTakenBack, table: before, line: "25%  waiting: the member b is silent"},
		{name: "the first step waits for it too", table: promoted, line: " 0%  waiting: the member b is silent",
			at: map[int]func(*world){0: func(w *world) { w.absent = admin.AbsenceSilent }, 30: func(w *world) { w.absent = "" }}},
		{name: "a restart begins the step again", table: promoted, line: "25%  the step begins again: the router has restarted",
			at: map[int]func(*world){30: func(w *world) { w.isAway = true }, 80: func(w *world) { w.isAway, w.process = false, "second" }}},
		{name: "after a minute without the router the split stands", at: map[int]func(*world){30: func(w *world) { w.isAway = true }},
			want: errAway, table: at25},
		{name: "an edit whose answer is lost is recognised", at: map[int]func(*world){0: func(w *world) { w.losesReply = true }}, table: promoted},
		{name: "so is such a taking back", at: map[int]func(*world){30: func(w *world) { w.losesReply, w.isBad = true, true }},
			want: ErrTakenBack, table: before},
		{name: "an edit of another name does not disturb", table: promoted,
			at: map[int]func(*world){30: func(w *world) { w.beforeEdit = func() { w.load("other --> null") } }}},
		{name: "an edit of the name stops it, also just before a step", want: ErrEdited, table: at25 + "\npay --> amqp://c ; optional=true",
			at: map[int]func(*world){30: func(w *world) { w.beforeEdit = func() { w.load("pay --> amqp://c ; optional") } }}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, before)
				w.at = map[int]func(){}
				for seconds, happen := range c.at {
					w.at[seconds] = func() { happen(w) }
				}
				var ctx context.Context
				ctx, interrupt = context.WithCancel(t.Context())
				defer interrupt()
				_, err := w.run(ctx, c.check)
				if out := strings.Join(w.lines, "\n"); !errors.Is(err, c.want) || w.table() != c.table || !strings.Contains(out, c.line) {
					t.Errorf("got %v, want %v and %q\n%s\n%s", err, c.want, c.line, out, w.table())
				}
			})
		})
	}
}

// The source pulls 15 jobs ahead for each route in the first second. From then on, the slow version sets the pace.
func TestAnOnlyStepWaitsForASlowVersionBehindASmallWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "pay --> route:old ; pick=first")
		w.steps = []float64{50}
		w.at = map[int]func(){1: func() {
			w.newBacklog = 1500 * time.Millisecond
			for id, c := range w.counts {
				c.Accepted -= 10 // The world has counted these at the reading that followed the edit at once.
				c.Made += 15 - 10
				if w.core.Table().Snapshot().Row(id).Address == "route:old" {
					c.Accepted += 15
				}
				w.counts[id] = c
			}
		}}
		_, err := w.run(t.Context(), nil)
		if out := strings.Join(w.lines, "\n"); !errors.Is(err, ErrTakenBack) || !strings.Contains(out, "does not keep up") {
			t.Errorf("the run has ended with %v, want it taken back since the new route does not keep up:\n%s", err, out)
		}
	})
}

// A burst arrives in the first second. The new version takes 2.5 s for each job, but does many at a time.
func TestAnOnlyStepPromotesAVersionWithLongJobsAfterABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "pay --> route:old ; pick=first")
		w.steps = []float64{50}
		correctAnswers := func(atOld, atNew int) {
			for id, c := range w.counts {
				change := atNew
				if w.core.Table().Snapshot().Row(id).Address == "route:old" {
					change = atOld
				}
				c.Accepted += uint64(change)
				w.counts[id] = c
			}
		}
		w.at = map[int]func(){
			1: func() { // The old version has answered 30 jobs, and the new one none.
				w.newBacklog = 500 * time.Millisecond
				correctAnswers(10, -20)
			},
			2: func() { // Neither has answered more.
				w.newBacklog = 1500 * time.Millisecond
				correctAnswers(-10, -10)
			},
			3: func() { w.newBacklog = 2500 * time.Millisecond },
			4: func() { correctAnswers(0, 30) },
		}
		if _, err := w.run(t.Context(), nil); err != nil {
			t.Errorf("the run has ended with %v, want the new route promoted:\n%s", err, strings.Join(w.lines, "\n"))
		}
	})
}

// The second run has only the table and its history.
func TestASecondRunGoesOnAndRestoresEveryColumn(t *testing.T) {
	for _, routes := range [][]string{
		{"pay --> route:old"},
		{"pay --> route:old ; pick=first ; order=3 ; retry=2 ; dead-letter=dlq ; note=ours"},
		{"pay --> route:old ; pick=any ; balance=round-robin"},
		{"pay --> route:old ; pick=any ; balance=weighted ; weight=7"},
		{"pay --> route:old ; pick=any ; balance=hash ; hash-key=customer"},
		{"pay --> amqp://tap ; optional", "pay --> route:old ; pick=first", "pay --> amqp://spare ; fallback"},
		{"pay --> route:new ; optional ; timeout=1s", "pay --> route:old ; pick=any ; balance=hash ; hash-key=customer"},
		{"pay --> route:old ; pick=first", "pay --> route:new ; pick=first ; order=2 ; fallback"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, routes...)
			before := w.table()
			w.at = map[int]func(){30: func() { w.isAway = true }}
			r, err := w.run(t.Context(), nil)
			if want := []string{"split", "pay", "route:old=100"}; !errors.Is(err, errAway) || !slices.Equal(r.WayBack(), want) {
				t.Fatalf("%s: got %v, and the way back %q", routes, err, r.WayBack())
			}
			if strings.Contains(before, "hash") && strings.Count(w.table(), "hash-key=customer") != 2 {
				t.Errorf("the group has lost its keys:\n%s", w.table())
			}
			w.load("other --> null")
			w.isAway = false
			w.isBad = true
			w.lines = nil
			if _, err := w.run(t.Context(), nil); err != ErrTakenBack || w.table() != before || !strings.HasPrefix(w.lines[0], "25%") {
				t.Errorf("got %v after %q, and\n%s\nwant\n%s", err, w.lines, w.table(), before)
			}
		})
	}
}

func TestAMirrorsEarlierCopiesAreNoEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "pay --> route:old", "pay --> route:new ; optional")
		mirror := w.core.Table().Snapshot().Find("pay", "route:new", routetable.OriginOperator)
		w.counts[mirror.ID] = admin.Caused{Made: 1000, Failed: 1000}
		if _, err := w.run(t.Context(), nil); err != nil || w.table() != "pay --> route:new" {
			t.Errorf("got %v after %q, and\n%s", err, w.lines, w.table())
		}
	})
}

func TestASplitWithoutAHistoryIsTakenBackToTheOldRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "pay --> route:old ; pick=any ; balance=weighted ; weight=9", "pay --> route:new ; pick=any ; weight=1")
		w.isBad = true
		if _, err := w.run(t.Context(), nil); err != ErrTakenBack || w.table() != "pay --> route:old" || !strings.HasPrefix(w.lines[0], "10%") {
			t.Errorf("got %v after %q, and\n%s", err, w.lines, w.table())
		}
	})
}

func TestAScopedOperatorStaysInItsScopeAndSeesNoLogin(t *testing.T) {
	w := newWorld(t, "pay --> amqp://ours/pay", "pay --> amqp://user:secret@audit ; optional", "other --> route:old")
	scope, err := routetable.NewScope([]string{"pay"}, []string{"amqp://ours/*"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		pattern, address string
		isAllowed        bool
	}{{"pay", "amqp://ours/new", true}, {"pay", "amqp://theirs/new", false}, {"other", "amqp://ours/new", false}} {
		body, err := admin.Call(w.core, admin.Caller{Role: access.RoleOperator, Scope: scope}, admin.Request{
			Operation: "CANARY", Arguments: map[string]any{"pattern": c.pattern, "address": c.address, "plan": true},
		})
		if (err == nil) != c.isAllowed || strings.Contains(fmt.Sprint(body, err), "secret") {
			t.Errorf("%v: got %v, %v", c, body, err)
		}
	}
}

func TestAStepOf100IsJudgedAlsoByASecondRun(t *testing.T) {
	for isBad, want := range map[bool]string{true: "pay --> route:old ; note=ours", false: "pay --> route:new ; note=ours"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "pay --> route:old ; note=ours")
			w.steps = []float64{50, 100}
			w.at = map[int]func(){30: func() { w.isAway = true }}
			if _, err := w.run(t.Context(), nil); !errors.Is(err, errAway) {
				t.Fatalf("got %v after %q", err, w.lines)
			}
			w.isAway = false
			w.isBad = isBad
			w.lines = nil
			if _, err := w.run(t.Context(), nil); (err != nil) != isBad || w.table() != want || !strings.HasPrefix(w.lines[0], "100%") {
				t.Errorf("got %v after %q, and\n%s", err, w.lines, w.table())
			}
		})
	}
}

// The new route gets 3,000 copies within the timeout.
func TestTooLittleTrafficIsToldOnceInTheFirstMinute(t *testing.T) {
	for copies, want := range map[uint64]int{2500: 0, 4000: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "pay --> route:old")
			w.steps = []float64{50}
			w.copies = copies
			ctx, cancel := context.WithTimeout(t.Context(), 59*time.Second)
			defer cancel()
			_, err := w.run(ctx, nil)
			if out := strings.Join(w.lines, "\n"); strings.Count(out, "this traffic gives only about 3,") != want {
				t.Errorf("%d copies: got %v after\n%s", copies, err, out)
			}
		})
	}
}

func TestUndoTakesAWholeRolloutBack(t *testing.T) {
	const before = "pay --> amqp://tap ; optional=true\npay --> route:old ; pick=first ; note=ours"
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, before)
		undo := func(want, warning string) {
			t.Helper()
			body, err := admin.Call(w.core, operator, admin.Request{Operation: "UNDO", Arguments: map[string]any{"pattern": "pay"}})
			if err != nil || w.table() != want || !strings.Contains(fmt.Sprint(body), warning) {
				t.Fatalf("got %v, %v and\n%s\nwant\n%s", body, err, w.table(), want)
			}
		}
		rollOut := func(want error) {
			t.Helper()
			w.isBad = want != nil
			if _, err := w.run(t.Context(), nil); err != want {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		rollOut(ErrTakenBack)
		undo(before, "taken back already")

		w.at = map[int]func(){30: func() { w.load("other --> null") }}
		rollOut(nil)
		promoted := w.table()
		undo(before, "")
		undo(promoted, "")

		if _, err := w.core.Do(operator, admin.Split{Pattern: "pay", Shares: []admin.Share{{Address: "route:old", Weight: 9}, {Address: "route:new", Weight: 1}}}); err != nil {
			t.Fatal(err)
		}
		split := w.table()
		rollOut(nil)
		undo(split, "nothing watches it")
	})
}
