package move

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

const home = "MAIN amqp://old link\n"

func newPipeline(t *testing.T) *world {
	w := newWorld(t, "app.in", "app.out")
	w.join("app.in", "app.out")
	return w
}

const pipelineEdits = "senders of app.in\nreceivers of app.in, senders of app.out\nreceivers of app.out\n"

func TestTheOrderOfEdits(t *testing.T) {
	for _, c := range []struct {
		name  string
		world func(*testing.T) *world
		want  string
	}{
		{"a transacted pipeline", newPipeline, pipelineEdits},
		{"a backlog holds up only its own queue", func(t *testing.T) *world {
			w := newWorld(t, "app.a", "app.b")
			w.count("app.a", 5)
			return w
		}, "senders of app.a, senders of app.b\nreceivers of app.b\n"},
		{"an exchange holds up every queue", func(t *testing.T) *world {
			w := newWorld(t, "app.a")
			w.use("/exchanges/shop", survey.Exchange)
			w.Patterns, w.stuck["senders of /exchanges/shop"] = []string{"*"}, true
			return w
		}, "senders of /exchanges/shop, senders of app.a\n"},
		{"the next queue of a pipeline waits until the listener has switched", func(t *testing.T) *world {
			w := newPipeline(t)
			w.stuck["receivers of app.in"] = true
			return w
		}, "senders of app.in\nreceivers of app.in, senders of app.out\n"},
	} {
		w := c.world(t)
		w.start()
		if got := w.settle(); got != c.want {
			t.Errorf("%s: got\n%swant\n%s", c.name, got, c.want)
		}
	}
}

func TestThePlanListsTheEditsOfAPipeline(t *testing.T) {
	if got, want := fmt.Sprint(newPipeline(t).plan().Edits()), "[{1 [app.in] []} {2 [app.out] [app.in]} {3 [] [app.out]}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheRoutesOfAFinishedMove(t *testing.T) {
	for _, c := range []struct{ name, table, pattern, url, address, want string }{
		{"a host keeps the name", "", "app.*", newHop, "app.a", home + "app.a amqp://new/app.a link queue\n"},
		{"a capture changes it", "", "app.*", "amqp://new//queues/$1", "app.a", home + "app.a amqp://new//queues/a link queue\n"},
		{"a login stays in the route", "", "app.*", "amqp://u:secret@new", "app.a", home + "app.a amqp://u:secret@new/app.a link queue\n"},
		{"special characters stay text", "", "app.*", newHop, "app.*$1", home + `app.\*$1 amqp://new/app.*$$1 link queue` + "\n"},
		{"the route of an earlier move is replaced", "app.a --> amqp://old/a ; mode=link", "app.a", newHop, "app.a", home + "app.a amqp://new/app.a link queue\n"},
		{"it stands before a wildcard", "match: first\napp.* --> amqp://old ; mode=link ; order=-3", "app.a", newHop, "app.a",
			"app.a amqp://new/app.a link queue\napp.* amqp://old link\n" + home},
		{"an exchange gets a wildcard", "/exchanges/* --> amqp://old ; mode=link", "/exchanges/shop", newHop, "/exchanges/shop",
			"/exchanges/shop/* amqp://new//exchanges/shop/$1 link\n/exchanges/* amqp://old link\n" + home},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			if c.table != "" {
				w.load(c.table + "\nMAIN --> amqp://old ; mode=link")
			}
			w.use(c.address, map[bool]survey.Kind{false: survey.Queue, true: survey.Exchange}[strings.HasPrefix(c.address, "/exchanges/")])
			w.Patterns, w.URL = []string{c.pattern}, c.url
			for range 8 { // Each step is taken by a fresh run, so the routes must say all.
				w.start()
				w.step()
				w.step()
			}
			w.wantStatus(c.address, Done, "")
			w.wantRoutes(c.want)
		})
	}
}

func TestAnExchangeWithoutARoutingKeyMovesToo(t *testing.T) {
	w := newWorld(t)
	w.use("/exchanges/fan", survey.Exchange).Keyless = true
	w.Patterns = []string{"/exchanges/fan/*"}
	w.start()
	w.settle()
	w.wantRoutes(home + "/exchanges/fan/* amqp://new//exchanges/fan/$1 link\n/exchanges/fan amqp://new//exchanges/fan link\n")
}

func TestAMoveGoesOnAfterTheRouterHasForgottenAll(t *testing.T) {
	w := newPipeline(t)
	w.count("app.in", 3)
	w.start()
	edits := w.settle()
	w.Since, w.Addresses = w.At, nil
	w.start()
	edits += w.settle()
	w.wantStatus("app.in", Empty, "a receiver")
	w.wantStatus("app.out", Check, `"app.in" to be empty`)
	w.count("app.in", 0)
	if edits += w.settle(); edits != pipelineEdits {
		t.Errorf("got\n%s", edits)
	}
	w.start()
	if !w.step().IsEmpty() || !w.run.IsOver() {
		t.Error("the finished move has steps left")
	}
}

func TestWhatKeepsTheReceiversAtTheOldBroker(t *testing.T) {
	for _, c := range []struct {
		name     string
		arrange  func(*world)
		step     Step
		waitsFor string
	}{
		{"a member that does not answer", func(w *world) { w.Members = append(w.Members, survey.Member{Name: "c"}) }, Senders, `"c"`},
		{"a member with an older table", func(w *world) { w.Members = append(w.Members, survey.Member{Name: "c", Answered: true}) }, Senders, `"c" to get the changed routes`},
		{"a sender", func(w *world) { w.stuck["senders of app.a"] = true }, Senders, "senders to leave"},
		{"a sender's transaction", func(w *world) {
			w.of("app.a").Senders = append(w.of("app.a").Senders, survey.End{Hop: oldHop, OpenTransactions: 1})
		}, Senders, "open transaction"},
		{"a sender's message", func(w *world) {
			w.of("app.a").Senders = append(w.of("app.a").Senders, survey.End{Hop: oldHop, Unsettled: 1})
		}, Senders, "unsettled"},
		{"a receiver's message", func(w *world) { w.of("app.a").Receivers[0].Unsettled = 1 }, Empty, "settle"},
		{"a scheduled message", func(w *world) {
			w.Facts.Backlogs["app.a"] = survey.HopBacklog{Backlog: new(uint64(1)), Scheduled: new(uint64(1))}
		}, Empty, "scheduled"},
		{"a broker that has ceased to count", func(w *world) { w.Facts.Backlogs["app.a"] = survey.HopBacklog{Reason: "down"} }, Empty, "to count the queue's messages: down"},
		{"a link that the new broker has come to refuse", func(w *world) {
			w.of("app.a").Receivers[0].Holdup = survey.Holdup{Preparing: 1, Refusal: "no such user"}
		}, Empty, "no such user"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, "app.a")
			w.Force = true
			w.start()
			w.step()
			w.step()
			c.arrange(w)
			if edits := w.settle(); edits != "" {
				t.Errorf("got the edits %s", edits)
			}
			w.wantStatus("app.a", c.step, c.waitsFor)
			if got := UnderWay(w.Report, w.table.Snapshot()); len(got) != 1 || got[0].Step != c.step {
				t.Errorf("an observer sees %+v", got)
			}
		})
	}
}

func TestOneCountOfZeroIsNotEnough(t *testing.T) {
	w := newWorld(t, "app.a")
	w.start()
	w.step()
	w.step()
	for i := range uint64(6) {
		w.count("app.a", i%2)
		w.step()
	}
	w.wantStatus("app.a", Empty, "")
}

func TestWithoutACountTheReceiversMustBeQuiet(t *testing.T) {
	w := newWorld(t, "app.a")
	w.Force, w.Facts.Backlogs["app.a"] = true, survey.HopBacklog{Reason: "no login"}
	w.start()
	for i := range uint64(20) {
		w.of("app.a").Receivers[0].Messages = i / 5
		w.step()
	}
	w.wantStatus("app.a", Empty, "no message for 5s")
	w.settle()
	w.wantStatus("app.a", Done, "")
}

func TestARefusedLinkTakesTheCheckBack(t *testing.T) {
	w := newWorld(t, "app.a", "app.b")
	w.start()
	w.of("app.b").Receivers[0].Preparing = 1
	if edits := w.settle(); edits != "" {
		t.Errorf("before the check has ended: %s", edits)
	}
	w.of("app.b").Receivers[0].Refusal = "amqp:not-found"
	f := w.step().Failure
	if f == nil || !strings.Contains(f.Refusals[0].Problem, "amqp:not-found") || !slices.Contains(f.Created, "app.a") {
		t.Errorf("got %+v", f)
	}
	w.wantRoutes(home)
}

func TestAMessageThatArrivesLateIsReported(t *testing.T) {
	w := newWorld(t, "app.a", "app.b")
	w.stuck["receivers of app.a"] = true
	w.start()
	w.settle()
	w.count("app.a", 2)
	clear(w.stuck)
	for range 2 { // The second run finds it too.
		w.settle()
		got := w.run.Leftovers()
		if !w.run.IsOver() {
			t.Fatal("the run goes on, want it over")
		}
		if len(got) != 1 || got[0].IsAccepted {
			t.Fatalf("the leftovers are %+v, want one that is not accepted", got)
		}
		if want := "To fetch them: routectl source add rest-app-a amqp://old/app.a --to app.a --capabilities queue"; got[0].Advice != want {
			t.Fatalf("the advice is %q, want %q", got[0].Advice, want)
		}
		w.start()
	}
	w.count("app.a", 0)
	w.settle()
	w.wantStatus("app.a", Done, "")
}

func TestForceLeavesABacklogThatNobodyTakes(t *testing.T) {
	w := newWorld(t, "app.a")
	w.Force, w.of("app.a").Receivers[0].Links = true, 0
	w.count("app.a", 7)
	w.start()
	w.settle()
	w.wantStatus("app.a", Done, "")
	if got := w.run.Leftovers(); len(got) != 1 || !got[0].IsAccepted || got[0].Count != 7 {
		t.Errorf("got %+v", got)
	}
}

func TestAnotherOperatorsEditStopsTheMove(t *testing.T) {
	w := newWorld(t, "app.a")
	w.count("app.a", 1)
	w.start()
	w.settle()
	w.table.Add("other", "null")
	w.step()
	w.table.Set("app.a", "amqp://new/app.a", routetable.WithMode(routetable.ModeLink))
	if _, err := w.run.Advance(Look{Table: w.table.Snapshot(), Survey: w.Report}); err == nil || !strings.Contains(err.Error(), `"app.a"`) {
		t.Errorf("got %v, want an error with %q", err, `"app.a"`)
	}
}

func TestAnUnfinishedMoveGoesBack(t *testing.T) {
	w := newPipeline(t)
	w.use("app.done", survey.Queue)
	w.count("app.in", 3)
	w.start()
	w.settle()
	if got, want := fmt.Sprint(w.run.Waiting(), w.run.CommandsToGoBack()), "[app.in] [routectl move 'app.*' amqp://old --force]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	w.URL, w.Force = oldHop, true
	w.count("app.in", 9) // at the new broker now
	w.start()
	w.settle()
	w.wantRoutes(home + "app.in amqp://old/app.in link queue\napp.done amqp://old/app.done link queue\n")
	if got := w.run.Leftovers(); len(got) != 1 || !strings.Contains(got[0].Advice, "amqp://new/app.in") {
		t.Errorf("got %+v", got)
	}
}

func TestATopicWhosePublishersHaveMovedCannotTurnBack(t *testing.T) {
	w := newWorld(t)
	w.use("app.news", survey.Topic)
	w.count("app.news", 3)
	w.start()
	w.settle()
	w.URL = oldHop
	if got := w.plan().Obstacles(); len(got) != 1 || got[0].Forceable || !strings.Contains(got[0].Remedy, "routectl move app.news amqp://new/app.news") {
		t.Errorf("got %+v", got)
	}
}

func TestPublishersWaitForSubscribersThatMayLackAStandby(t *testing.T) {
	for waitsFor, arrange := range map[string]func(*world){
		`subscriber "audit"`: func(w *world) {
			w.of("app.news").Subscriptions = []survey.Subscription{{Name: "audit", Hop: oldHop}}
		},
		"has watched its clients for 1m0s": func(w *world) { w.Since = w.At },
	} {
		w := newWorld(t)
		w.use("app.news", survey.Topic)
		w.start()
		w.step()
		arrange(w)
		w.settle()
		w.wantStatus("app.news", Check, waitsFor)
	}
}

func TestEditsAreBatched(t *testing.T) {
	w := newWorld(t)
	for i := range 300 {
		w.use(fmt.Sprint("app.", i), survey.Queue)
	}
	before := w.table.Revision()
	w.start()
	w.settle()
	if edits := w.table.Revision() - before; !w.run.IsOver() || edits != 4 {
		t.Errorf("the move has made %d edits", edits)
	}
}

func BenchmarkPlan10000(b *testing.B) {
	w := newWorld(&testing.T{})
	for i := range 10_000 {
		w.use(fmt.Sprint("app.", i), survey.Queue)
	}
	for b.Loop() {
		p := w.plan()
		p.Obstacles()
		p.Edits()
	}
}

func TestAnEditWhoseAnswerWasLostIsFoundLater(t *testing.T) {
	w := newWorld(t, "app.a", "app.b")
	w.start()
	both, first := &Change{stages: map[*Address]stage{}}, &Change{stages: map[*Address]stage{}}
	w.run.addStandbys(both)
	a := w.run.Addresses[0]
	first.add(a, checking, a.opsFor(w.run.Table, routetable.ModeLinkStandby))
	unanswered := []*Change{first, both, first}
	if made := w.run.FindMade(unanswered, w.table.Snapshot()); made != nil {
		t.Fatalf("before any edit: got %+v", made)
	}
	if _, err := w.table.Apply(both.Ops...); err != nil {
		t.Fatal(err)
	}
	if made := w.run.FindMade(unanswered, w.table.Snapshot()); made != both {
		t.Errorf("got %+v, want %+v", made, both)
	}
}
