package move

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// retiring is a world whose old broker is being retired. Its carriers run, and take a message a second.
type retiring struct {
	*world
	asked   RetireRequest
	counts  map[string]survey.HopBacklog // by the broker's address; others have 0
	clients survey.Clients
	stalled bool // the carriers take nothing
	steps   []Step
	most    int // carriers at once

	onLook       func() // is called before each look; may be nil
	probeRefusal string // is the answer to each probe
}

func newRetiring(t *testing.T, product survey.Product) *retiring {
	w := newWorld(t).withUsers(product)
	w.Files = map[string]string{}
	w.list()
	return &retiring{world: w, asked: RetireRequest{Request: w.Request, Old: oldHop}, counts: map[string]survey.HopBacklog{}}
}

func (w *retiring) plan() *Retirement {
	w.Table, w.Survey = w.table.Snapshot(), w.Report
	clear(w.Facts.Backlogs)
	for _, n := range NewRetirement(w.asked, w.Facts).Questions().Backlogs {
		address, _ := survey.CutQueue(n.Address)
		b, isKnown := w.counts[address]
		if !isKnown && w.Features[oldHop].Product != survey.Classic {
			b.Backlog = new(uint64)
		}
		b.Hop = oldHop
		w.Facts.Backlogs[n.Name] = b
	}
	return NewRetirement(w.asked, w.Facts)
}

// name gives the request a list of queues.
func (w *retiring) name(queues ...string) {
	w.asked.List = &QueueList{}
	for _, name := range queues {
		w.asked.List.Queues = append(w.asked.List.Queues, NamedQueue{Name: name})
	}
}

func (w *retiring) fill(address string, count, scheduled uint64) {
	w.counts[address] = survey.HopBacklog{Backlog: &count, Scheduled: &scheduled}
}

// retire runs until the end, and returns its error.
func (w *retiring) retire() error {
	w.t.Helper()
	run := w.plan().Start()
	w.verdicts = run.NextFacts(w.Facts).verdicts
	defer func() { w.verdicts = nil }()
	for range 200 {
		if w.onLook != nil {
			w.onLook()
		}
		w.follow()
		for i, q := range w.Listings[oldHop].Queues {
			if receivers := w.of(q.Name).Receivers; len(receivers) > 0 {
				w.Listings[oldHop].Queues[i].Consumers = survey.EndAt(receivers, oldHop).Links
			}
		}
		w.At = w.At.Add(time.Second)
		if closing := run.Closing(w.At); closing == survey.CloseAll {
			w.clients.Count = 0
		}
		c, err := run.Advance(w.plan(), w.table.Revision(), w.clients, w.At)
		w.steps = slices.Compact(append(w.steps, run.Status().Step))
		if err != nil || run.IsOver() {
			return err
		}
		if _, err := w.table.Apply(c.Ops...); err != nil && len(c.Ops) > 0 {
			w.t.Fatal(err)
		}
		if len(c.Probes) > 0 {
			run.NoteProbes(c.Probes, map[survey.Trial]survey.Refusal{c.Probes[0]: {Reason: w.probeRefusal}})
		}
		if c.Failure != nil {
			return errors.New(c.Failure.Refusals[0].Problem)
		}
		w.Sources = slices.DeleteFunc(append(w.Sources, c.Add...), func(s Source) bool { return slices.Contains(c.Delete, s.Name) })
		w.most = max(w.most, len(w.Sources))
		w.carry()
	}
	return fmt.Errorf("it does not end: %+v", run.Status())
}

func (w *retiring) carry() {
	for i := range w.Sources {
		s := &w.Sources[i]
		s.IsRunning = true
		if b := w.counts[s.Place().Address]; !w.stalled && b.Backlog != nil && *b.Backlog > *b.Scheduled {
			*b.Backlog--
			s.Received++
		}
	}
}

func TestARetirementLeavesOnlyTheNewHome(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.use("orders", survey.Queue)
	w.list("orders orders 1", "monthly monthly 0", "idle idle 0")
	w.fill("monthly", 3, 0)
	w.clients.Count = 1
	if err := w.retire(); err != nil || *w.counts["monthly"].Backlog > 0 || w.most != 1 {
		t.Fatalf("got %v, with %d carriers", err, w.most)
	}
	if got := fmt.Sprint(w.steps); got != "[check home reconnect carry done]" {
		t.Errorf("the steps are %s", got)
	}
	w.wantRoutes("MAIN amqp://new link\n")
	w.wantCarriers("")
	if note := w.table.Snapshot().Find("MAIN", "amqp://new", "").Note; note != "retired amqp://old" {
		t.Errorf("the home has the note %q", note)
	}
}

func TestTheNewBrokerTakesTheOldOnesPlaceInAGroupOfHomes(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.load("MAIN --> amqp://old ; mode=link ; pick=first\nMAIN --> amqp://spare ; mode=link ; pick=first\nMAIN --> amqp://new ; mode=link ; pick=first")
	if err := w.retire(); err != nil {
		t.Fatal(err)
	}
	w.wantRoutes("MAIN amqp://new link\nMAIN amqp://spare link\n")
}

func TestTheHomeKeepsItsPlaceInTheTable(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.load("match: first\nMAIN --> amqp://old ; mode=link\nM* --> amqp://other/$0 ; mode=link")
	if err := w.retire(); err != nil {
		t.Fatal(err)
	}
	w.wantRoutes("MAIN amqp://new link\nM* amqp://other/$0 link\n")
}

func TestARetirementWarnsThatALeftQueueLosesItsConsumers(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.use("prices", survey.Queue)
	w.list("prices prices 1")
	w.asked.Leave = []string{"prices"}
	if got := strings.Join(w.plan().Warnings(), "\n"); !strings.Contains(got, "prices: its consumers follow the home") || strings.Contains(got, "order") {
		t.Errorf("got %s", got)
	}
}

func TestARetirementStopsAtMessagesThatItCannotCarryNow(t *testing.T) {
	for name, isScheduled := range map[string]bool{"scheduled": true, "stuck": false} {
		w := newRetiring(t, survey.Artemis)
		w.list("later later 0")
		w.fill("later", 2, 1)
		w.stalled = !isScheduled
		remains, _ := errors.AsType[*Remains](w.retire())
		if remains == nil || strings.Contains(remains.Queues[0].Reason, "scheduled") != isScheduled || remains.Queues[0].Address != "later" {
			t.Fatalf("%s: got %+v", name, remains)
		}
		w.wantCarriers("amqp://old/later later")

		w.stalled = false
		*w.counts["later"].Scheduled = 0
		if obstacles := w.plan().Obstacles(); len(obstacles) > 0 {
			t.Errorf("%s: got %+v", name, obstacles)
		}
		if err := w.retire(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		w.wantRoutes("MAIN amqp://new link\n")
	}
}

func TestCarriersOfEmptyQueuesMakeWayForOthers(t *testing.T) {
	w := newRetiring(t, survey.Classic)
	w.Sources = slices.Repeat([]Source{{IsStored: true}}, MaxSources-2)
	w.name("a", "b", "c", "d", "e")
	if err := w.retire(); err != nil || w.most != MaxSources {
		t.Errorf("got %v, with %d sources", err, w.most)
	}
}

func TestARefusedLinkTakesARetirementBack(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.use("orders", survey.Queue).Receivers[0].Holdup = survey.Holdup{Preparing: 1, Refusal: "amqp:not-found"}
	if err := w.retire(); err == nil || !strings.Contains(err.Error(), "not-found") {
		t.Errorf("got %v, want an error with %q", err, "not-found")
	}
	w.wantRoutes(home)
}

func TestTheObstaclesOfARetirement(t *testing.T) {
	const firm = "(firm)"
	movedTopic := func(w *retiring) {
		w.load("MAIN --> amqp://old ; mode=link\nev --> amqp://new/ev ; mode=link")
		w.list("ev billing.audit 0 topic")
	}
	otherProtocols := func(w *retiring) {
		w.OtherProtocols = map[string]survey.Relayed{oldHop: {Connections: 1}}
		w.list("q q 1")
	}
	for _, c := range []struct {
		name    string
		product survey.Product
		arrange func(*retiring)
		want    string
	}{
		{"a transaction with a temporary address", survey.Artemis, func(w *retiring) {
			w.use("q", survey.Queue)
			w.use("(temporary at amqp://old)", survey.Temporary)
			w.join("q", "(temporary at amqp://old)")
			w.list("q q 1")
		}, ""},
		{"a move is under way", survey.Artemis, func(w *retiring) {
			w.table.Add("q", "amqp://new/q", routetable.WithMode(routetable.ModeLinkStandby), routetable.WithNote(`move {"from":"amqp://old","kind":"queue"}`))
		}, firm},
		{"a member does not answer", survey.Artemis, func(w *retiring) { w.Members = append(w.Members, survey.Member{Name: "c"}) }, firm},
		{"another route", survey.Artemis, func(w *retiring) { w.table.Add("jobs/*", "amqp://u:p@old/$1") }, firm},
		{"another source", survey.Artemis, func(w *retiring) { w.Sources = []Source{{Name: "s", URL: "amqp://old/q", IsStored: true}} }, firm},
		{"the new hop has no user", survey.Artemis, func(w *retiring) { w.list("q q 0"); w.fill("q", 1, 0); w.Features[newHop] = survey.Features{} }, NoCarrier},
		{"a stream", survey.RabbitMQ, func(w *retiring) { w.name(); w.use("/queues/s", survey.Stream) }, NoCarrier},
		{"delays without a count", survey.Classic, func(w *retiring) { w.name(); w.use("q", survey.Queue).Uses = survey.Delays }, NoCarrier},
		{"a misspelt broker", survey.Artemis, func(w *retiring) { w.Features[oldHop] = survey.Features{IsUnlisted: true} }, firm},
		{"an absent subscriber", survey.Artemis, func(w *retiring) { w.sendTo("ev", survey.Topic); w.list("ev billing.audit 0 topic") }, Topics},
		{"a subscription", survey.Artemis, func(w *retiring) { w.list("ev billing.audit 0 topic") }, Topics},
		{"an empty one of a moved topic", survey.Artemis, movedTopic, ""},
		{"a full one of a moved topic", survey.Artemis, func(w *retiring) { movedTopic(w); w.fill("ev", 1, 0) }, Topics},
		{"no list", survey.RabbitMQ, func(*retiring) {}, Unlisted},
		{"an exchange", survey.RabbitMQ, func(w *retiring) { w.name(); w.use("/exchanges/x", survey.Exchange) }, Bindings},
		{"a virtual topic", survey.Classic, func(w *retiring) { w.name(); w.sendTo("VirtualTopic.v", survey.Topic) }, Bindings},
		{"a young survey", survey.Artemis, func(w *retiring) { w.Since = noon }, Young},
		{"a consumer that bypasses the router", survey.Artemis, func(w *retiring) { w.list("q q 1") }, Outsiders},
		{"a consumer of another protocol", survey.Artemis, otherProtocols, ""},
		{"which would miss the new virtual host", survey.Artemis, func(w *retiring) {
			otherProtocols(w)
			w.Features[newHop] = survey.Features{HasUser: true, VirtualHost: "vhost:green"}
		}, Outsiders},
	} {
		w := newRetiring(t, c.product)
		c.arrange(w)
		var got []string
		for _, o := range w.plan().Obstacles() {
			got = append(got, cmp.Or(o.Name, firm))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %+v", c.name, w.plan().Obstacles())
		}
	}
}

func TestAnOldBrokerThatNothingNamesIsAskedOnlyIfItIsListed(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	for old, want := range map[string]bool{oldHop: false, "amqp://misspelt": true} {
		w.asked.Old = old
		clear(w.Features)
		if got := w.plan().Questions().Features[0]; got.Hop != old || got.IsNoted != want {
			t.Errorf("%s: the question is %+v", old, got)
		}
	}
}
