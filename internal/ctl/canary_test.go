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
		"shadowed --> route:old ; dead-letter=dlq", "shadowed --> route:new ; optional")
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
		{"pay route:old", 0, "route:old gets 100% of pay"},
	} {
		out, errs, status := s.run(append([]string{"canary"}, strings.Fields(c.line)...)...)
		if status != c.status || !strings.Contains(out+errs, c.want) || s.core.Table().Revision() != revision {
			t.Errorf("%s: got %d at revision %d, want %d and %q:\n%s%s", c.line, status, s.core.Table().Revision(), c.status, c.want, out, errs)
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

func TestUndoWarnsThatItTakesBackOneStepOfACanary(t *testing.T) {
	t.Parallel()
	s := newCanaryStage(t, "pay --> route:old")
	s.work("old", 0)
	s.work("new", 0)
	s.feed()
	if out, errs, status := s.run("canary", "pay", "route:new", "--steps", "50", "--hold", "0s", "--copies", "3"); status != 0 {
		t.Fatalf("got %d:\n%s%s", status, out, errs)
	}
	if out, errs, _ := s.run("undo", "pay"); !strings.Contains(out+errs, "route:old gets 50% and route:new gets 50%") {
		t.Errorf("got\n%s%s", out, errs)
	}
}
