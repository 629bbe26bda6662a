package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
	"github.com/fingerpost/fingerpost/routetable"
)

// canaryStage is a router in this process.
type canaryStage struct {
	t    *testing.T
	core *admin.Core
	host string
}

func newCanaryStage(t *testing.T, routes ...string) canaryStage {
	core, host := startRouter(t)
	f, err := routetable.ParseFile("t.routes", []byte(strings.Join(routes, "\n")))
	if err == nil {
		_, err = core.Table().LoadFile(f, routetable.LoadMerge)
	}
	if err != nil {
		t.Fatal(err)
	}
	return canaryStage{t, core, host}
}

func (s canaryStage) run(argv ...string) (stdout, stderr string, status int) {
	var out, errs bytes.Buffer
	env := Env{Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }}
	status = Run(s.t.Context(), append([]string{"--url", s.host}, argv...), env)
	return out.String(), errs.String(), status
}

func (s canaryStage) session() *amqp.Session {
	conn, err := amqp.Dial(s.t.Context(), "amqp://"+s.host, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	session, err := conn.NewSession(s.t.Context(), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	return session
}

// work attaches a worker, which accepts all messages but the first few, and never answers those.
func (s canaryStage) work(name string, ignores int) {
	receiver, err := s.session().NewReceiver(s.t.Context(), name, &amqp.ReceiverOptions{Credit: 100})
	if err != nil {
		s.t.Fatal(err)
	}
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() {
		for n := 0; ; n++ {
			m, err := receiver.Receive(s.t.Context(), nil)
			if err != nil {
				return
			}
			if n >= ignores {
				receiver.AcceptMessage(context.Background(), m)
			}
		}
	})
}

// feed sends to pay until the test ends.
func (s canaryStage) feed() {
	sender, err := s.session().NewSender(s.t.Context(), "pay", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() {
		for pauseFor(s.t.Context(), 20*time.Millisecond) == nil {
			sender.SendWithReceipt(s.t.Context(), amqp.NewMessage([]byte("job")), nil)
		}
	})
}

func TestCanaryRefusesWhatItCannotJudge(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:old", "passed --> amqp://127.0.0.1:1 ; mode=link", "void --> null", "heard --> route:old",
		"both --> route:old ; pick=first", "both --> route:new ; pick=first", "mirrored --> route:old ; optional",
		"shadowed --> route:old ; dead-letter=dlq", "shadowed --> route:new ; optional",
		"glob:{eu,us}.pay --> route:new", "done --> route:new", "dialled --> amqp://127.0.0.1:1/pay")
	filed := routetable.NewRoute("filed", "route:old")
	filed.Origin = "file:a.routes"
	if _, err := s.core.Table().Apply(routetable.Op{Verb: routetable.VerbAdd, Route: filed}); err != nil {
		t.Fatal(err)
	}
	s.work("new", 0)
	s.work("heard", 0)
	revision := s.core.Table().Revision()
	for _, c := range []struct {
		line   string
		status int
		want   string
	}{
		{"passed route:new", 1, "use routectl move"},
		{"unknown route:new", 1, "no required route"},
		{"mirrored route:new", 1, "no required route"},
		{"shadowed route:new", 1, "differs from the old one in dead-letter=dlq"},
		{"both route:new", 1, "2 required routes"},
		{"heard route:new", 1, "a receiver is attached to the name itself"},
		{"filed route:new", 1, "watched file a.routes"},
		{"pay null", 1, "null discards"},
		{"void route:new", 1, "null discards"},
		{"pay bogus://x", 1, "leads nowhere"},
		{"pay topic:news", 1, "another system's address"},
		{"pay route:absent --dry-run", 1, "route:absent is down (no receiver)"},
		{"pay amqp://" + ports.Reserve(t) + "/pay", 1, "is down"},
		{"pay route:new --url amqp://viewer:secret@" + s.host, 1, "needs role operator"},
		{"pay route:new --copies 0", 2, "give --check too"},
		{"pay route:new --steps 25,5", 2, "rising shares"},
		{"pay route:new --steps 0,5", 2, "rising shares"},
		{"pay route:new --steps 100", 2, "rising shares"},
		{"pay route:new --max-failed NaN", 2, "give a percentage"},
		{"pay route:new --timeout 0s", 2, "above 0"},
		{"pay route:new --dry-run", 0, "weight=5"},
		{"pay amqp://" + s.host + "/new --dry-run", 0, "with --check"},
		{"glob:{eu,us}.pay route:absent --hold 1s --copies 0 --check true", 1, "route:absent is down"},
		{"pay route:new --hold 30m --timeout 15m --dry-run", 0, "no step can be held"},
		{"done route:new", 0, "warning: nothing was judged"},
		{"done route:new --check true", 0, "route:new gets 100% of done"},
		{"done route:new --check false", 1, "the check has failed"},
		{"pay route:old", 1, "route:old is down (no receiver)"},
		{"dialled amqp://127.0.0.1:1/pay", 1, "is down"},
	} {
		out, errs, status := s.run(append([]string{"canary"}, strings.Fields(c.line)...)...)
		if status != c.status || !strings.Contains(out+errs, c.want) {
			t.Errorf("%s: got status %d, want %d and %q:\n%s%s", c.line, status, c.status, c.want, out, errs)
		}
		if strings.Contains(out, "promoted") {
			t.Errorf("%s: want nothing promoted:\n%s", c.line, out)
		}
		if s.core.Table().Revision() != revision {
			t.Errorf("%s: the table is at revision %d, want %d", c.line, s.core.Table().Revision(), revision)
		}
	}
}

func TestCanaryPromotesAndPrintsAnObjectForEachLine(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:old ; retry=2")
	s.work("old", 0)
	s.work("new", 0)
	s.feed()
	out, errs, status := s.run("canary", "pay", "route:new", "--steps", "50", "--hold", "0s", "--copies", "3", "--check", "echo checked", "-o", "json")
	var events []string
	for line := range strings.Lines(out) {
		var e struct {
			Event  string
			Share  float64
			Copies int
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		events = append(events, fmt.Sprint(e.Event, " ", e.Share, e.Copies >= 3))
	}
	if got := strings.Join(events, ", "); status != 0 || got != "step 50 true, promoted 100 false" || !strings.HasPrefix(errs, "checked\nIf you keep") {
		t.Errorf("got %d:\n%s%s", status, out, errs)
	}
	if routes, _ := s.core.Table().Snapshot().RowsOf("pay", 9); len(routes) != 1 || routes[0].Address != "route:new" || routes[0].Retry != 2 {
		t.Errorf("the routes are %v", routes)
	}
	if history, _, _ := s.run("history"); !strings.Contains(history, "canary pay route:new # 50%") {
		t.Errorf("the history is\n%s", history)
	}
}

// The old route is idle, so that a slow machine cannot make it look hung too.
func TestCanaryFindsOneHungCopyAmongAnswers(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:old")
	s.work("old", 0)
	s.work("new", 1)
	s.feed()
	out, errs, status := s.run("canary", "pay", "route:new", "--steps", "99.999", "--hold", "10m", "--answer-within", "1s")
	if status != 1 || !strings.Contains(out, "taken back (revision 3): a copy has been unanswered for") {
		t.Errorf("got %d:\n%s%s", status, out, errs)
	}
}

func TestALongHoldRaisesTheDefaultTimeout(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:old")
	s.work("new", 0)
	if out, errs, status := s.run("canary", "pay", "route:new", "--hold", "30m", "--dry-run"); status != 0 || strings.Contains(errs, "--timeout") {
		t.Errorf("got %d:\n%s%s", status, out, errs)
	}
}

func TestListKnowsTheRoleOfAGlobWithoutAStar(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{"route:old": "copy", "route:gone": "down"} {
		s := newCanaryStage(t, "glob:{eu,us}.pay --> "+address)
		s.work("old", 0)
		if out, errs, _ := s.run("list", "glob:{eu,us}.pay"); !strings.Contains(out, want) || strings.Contains(out, "0%") {
			t.Errorf("want %q in\n%s%s", want, out, errs)
		}
	}
}

func TestTheHistoryTellsEachRolloutAndUndoTakesBackTheLast(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:v1 ; note=ours")
	for _, version := range []string{"v1", "v2", "v3"} {
		s.work(version, 0)
	}
	for _, c := range []struct{ address, check, command, summary string }{
		{"route:v2", "false", "# 0%, taken back", "taken back: v1 gets all messages"},
		{"route:v2", "true", "# 100%, promoted", "promoted: v2 gets all messages"},
		{"route:v3", "true", "# 100%, promoted", "promoted: v3 gets all messages"},
	} {
		s.run("canary", "pay", c.address, "--steps", "50", "--hold", "0s", "--copies", "0", "--check", c.check)
		if history, _, _ := s.run("history", "pay"); !strings.Contains(history, c.command+"\n  "+c.summary) {
			t.Errorf("want %q and %q in\n%s", c.command, c.summary, history)
		}
	}
	out, errs, _ := s.run("undo", "pay")
	routes, _ := s.core.Table().Snapshot().RowsOf("pay", 9)
	if len(routes) != 1 || routes[0].Address != "route:v2" || routes[0].Note != "ours" {
		t.Errorf(`after undo, the routes are %v, want only route:v2 with the note "ours"`, routes)
	}
	if strings.Contains(out+errs, "warning") {
		t.Errorf("undo warns, want no warning:\n%s%s", out, errs)
	}
}
