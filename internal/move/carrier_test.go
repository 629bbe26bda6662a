package move

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// withUsers gives both hops a user, so that queues get carriers.
func (w *world) withUsers(product survey.Product) *world {
	for _, hop := range []string{oldHop, newHop} {
		w.Features[hop] = survey.Features{Product: product, HasUser: true, KeepsVirtualHost: true}
	}
	return w
}

// list has the old broker list queues, each as "ADDRESS QUEUE CONSUMERS", and "topic" or "transient"
// after it.
func (w *world) list(queues ...string) {
	l := survey.Listing{IsComplete: w.Features[oldHop].Product == survey.Artemis, Kinds: map[string]survey.Kind{}}
	for _, text := range queues {
		q := survey.ListedQueue{IsSubscription: strings.HasSuffix(text, " topic"), IsTransient: strings.HasSuffix(text, " transient")}
		fmt.Sscan(text, &q.Address, &q.Name, &q.Consumers)
		l.Queues = append(l.Queues, q)
		l.Kinds[q.Address] = map[bool]survey.Kind{false: survey.Queue, true: survey.Topic}[q.IsSubscription]
	}
	w.Listings[oldHop] = l
}

func (w *world) sendTo(name string, kind survey.Kind)      { w.use(name, kind).Receivers = nil }
func (w *world) receiveFrom(name string, kind survey.Kind) { w.use(name, kind).Senders = nil }

func (w *world) wantCarriers(want string) {
	w.t.Helper()
	var got []string
	for _, s := range w.Sources {
		got = append(got, strings.TrimSpace(fmt.Sprint(s.URL, " ", s.To, " ", s.Member)))
	}
	slices.Sort(got)
	if strings.Join(got, "; ") != want {
		w.t.Errorf("the carriers are %q, want %s", got, want)
	}
}

func TestWhenTheReceiversOfACarriedQueueLeave(t *testing.T) {
	receivers := func(w *world) *survey.End { return &w.of("app.a").Receivers[0] }
	for _, c := range []struct {
		name  string
		tick  func(w *world, second uint64)
		after int // seconds in the step empty; -1 is never
	}{
		{"nobody takes the last message", func(*world, uint64) {}, 5},
		{"the broker gives no count", func(w *world, _ uint64) { w.Facts.Backlogs["app.a"] = survey.HopBacklog{} }, 5},
		{"the receivers hold the last messages", func(w *world, _ uint64) { receivers(w).Unsettled = 3 }, 5},
		{"the receivers have no credit", func(w *world, _ uint64) { receivers(w).WithoutCredit = 1 }, -1},
		{"the receivers poll", func(w *world, i uint64) { receivers(w).Demand = survey.Demand{WithoutCredit: 1, Polls: i} }, 5},
		{"others keep filling the queue", func(w *world, i uint64) { receivers(w).Messages = i }, 10},
		{"there is no receiver", func(w *world, _ uint64) { receivers(w).Links = 0 }, 0},
		{"there is only a browser", func(w *world, _ uint64) { receivers(w).Browsers = 1 }, 0},
		{"no sender has moved", func(w *world, _ uint64) { w.of("app.a").Senders = nil }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, "app.a").withUsers(survey.Classic)
			w.count("app.a", 10)
			c.tick(w, 0)
			w.start()
			w.step()
			w.step()
			after := -1
			for i := 0; i < 20 && after < 0; i++ {
				c.tick(w, uint64(i))
				if len(w.step().Ops) > 0 {
					after = i
				}
			}
			if after != c.after {
				t.Errorf("they have left after %d s, want %d", after, c.after)
			}
		})
	}
}

func TestACarrierStandsUntilTheMoveIsTakenBack(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	w.Member = "a"
	w.count("app.a", 1)
	w.start()
	w.settle()
	w.wantStatus("app.a", Done, "")
	w.wantCarriers("amqp://old/app.a app.a a")
	if left := w.run.Leftovers(); len(left) > 0 {
		t.Errorf("got %+v", left)
	}

	w.Member, w.Members = "b", []survey.Member{{Name: "b", Answered: true}, {Name: "a"}}
	w.start()
	w.settle()
	w.wantCarriers("amqp://old/app.a app.a b")

	w.URL, w.Members = oldHop, w.Members[:1]
	w.start()
	w.settle()
	w.wantCarriers("amqp://new/app.a app.a b")
}

func TestAnUnfinishedMoveOfACarriedQueueGoesBackWithoutForce(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	w.count("app.a", 3)
	w.of("app.a").Receivers[0].WithoutCredit = 1
	w.start()
	w.settle()
	if got := fmt.Sprint(w.run.CommandsToGoBack()); got != "[routectl move 'app.*' amqp://old]" {
		t.Errorf("got %s, want %q", got, "[routectl move 'app.*' amqp://old]")
	}
	w.URL = oldHop
	w.start()
	w.settle()
	w.wantCarriers("amqp://new/app.a app.a")
}

// These notes are stored data of the releases 0.3.0 and 0.4.0.
func TestAMoveThatAReleaseBeganGoesOn(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	const note = `move {"from":"amqp://old","node":"a","kind":"queue","joined":[{"receives":["app.b"],"sends":["app.a"]}]}`
	for _, mode := range []routetable.Mode{routetable.ModeLinkStandby, routetable.ModeLinkSenders} {
		w.table.Add("app.a", "amqp://new/app.a", routetable.WithMode(mode), routetable.WithNote(note))
	}
	w.table.Add("app.b", "amqp://new/app.b", routetable.WithMode(routetable.ModeLink), routetable.WithNote("moved from amqp://old"), routetable.WithCapabilities("queue"))
	w.start()
	w.settle()
	w.wantStatus("app.a", Done, "")
	w.wantStatus("app.b", Done, "")
	w.wantCarriers("amqp://old/a app.a")
}

func TestOnlyCarriedQueuesGoOnWithoutASilentMember(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	w.use("app.news", survey.Topic)
	w.start()
	w.Members = append(w.Members, survey.Member{Name: "c"})
	for range 9 {
		w.step()
	}
	w.wantStatus("app.a", Check, `"c"`)
	w.settle()
	w.wantStatus("app.a", Done, "")
	w.wantStatus("app.news", Check, `"c"`)
}

func TestAConnectionThatHoldsMessagesIsNamedAfterHalfAMinute(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	e := &w.of("app.a").Receivers[0]
	e.Unsettled, e.Holders, w.stuck["receivers of app.a"] = 3, []survey.Holder{{Connection: 7}}, true
	w.start()
	w.settle()
	if got := w.run.Holdups(); len(got) > 0 {
		t.Errorf("too early: %+v", got)
	}
	w.settle()
	if got := w.run.Holdups(); len(got) != 1 || got[0].CommandToClose() != "routectl connections --close 7" {
		t.Errorf("got %+v", got)
	}
}

func TestWhyAQueueHasNoCarrier(t *testing.T) {
	for want, arrange := range map[string]func(*world){
		"--no-carry":             func(w *world) { w.NoCarry = true },
		"amqp://new has no user": func(w *world) { delete(w.Features, newHop) },
		"edit list":              func(w *world) { w.IsScoped = true },
		"virtual host":           func(w *world) { w.of("app.a").Senders[0].VirtualHost = "vhost:t1" },
		"900 sources": func(w *world) {
			w.Sources = slices.Repeat([]Source{{IsStored: true}}, MaxSources-1)
			w.count("app.b", 1)
		},
		"may not read there (link detached: amqp:unauthorized-access: app.a)": func(w *world) {
			w.Refusals = map[survey.Trial]survey.Refusal{w.plan().Trials()[0]: {Reason: "link detached: amqp:unauthorized-access: app.a"}}
		},
	} {
		w := newWorld(t, "app.a", "app.b").withUsers(survey.Classic)
		arrange(w)
		if a := w.plan().Addresses[0]; a.IsCarried() || !strings.Contains(a.NoCarrier, want) {
			t.Errorf("got %q, want %q", a.NoCarrier, want)
		}
	}
}

func TestForceDoesNotAcceptWhatOnlyTheCheckShows(t *testing.T) {
	w := newWorld(t, "app.a").withUsers(survey.Classic)
	w.Force, w.Facts.Backlogs["app.a"] = true, survey.HopBacklog{}
	shown := w.plan().Obstacles()
	w.Refusals = map[survey.Trial]survey.Refusal{w.plan().Trials()[1]: {Reason: "no"}}
	if got := Blocking(w.plan().Obstacles(), shown); len(got) != 1 || got[0].Name != NoCount {
		t.Errorf("got %+v", got)
	}
	w.Accept = []string{NoCount}
	if got := Blocking(w.plan().Obstacles(), shown); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}

func TestAMoveCountsOnlyItsOwnCarriers(t *testing.T) {
	p := &Plan{Addresses: []*Address{{Name: "app.a"}}}
	p.Sources = []Source{{Name: "a", To: "app.a", IsCarrier: true, IsStored: true}, {Name: "b", To: "other", IsCarrier: true, IsStored: true}}
	if got := len(p.CarriedQueues()); got != 1 {
		t.Errorf("got %d carriers", got)
	}
}
