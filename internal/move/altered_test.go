package move

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/move/survey"
)

// listed returns the first queue of the old broker's list, so that a test can change it.
func (w *world) listed() *survey.ListedQueue { return &w.Listings[oldHop].Queues[0] }

// target has the new Artemis list some queues and diverts.
func (w *world) target(diverts []survey.Divert, queues ...survey.ListedQueue) {
	for i := range queues {
		queues[i].Address = cmp.Or(queues[i].Address, queues[i].Name)
	}
	w.Targets = map[string]survey.Listing{newHop: {IsComplete: true, Queues: queues, Diverts: diverts}}
}

func blockingNames(obstacles []Obstacle) string {
	var names []string
	for _, o := range Blocking(obstacles, obstacles) {
		names = append(names, cmp.Or(o.Name, "(firm)"))
	}
	return strings.Join(names, " ")
}

// harms are the estates in which a carrier of app.a would do harm at Artemis, or seem to.
var harms = []struct {
	name    string
	arrange func(*world)
	reason  string // empty if there is no harm
}{
	{"an old last-value queue", func(w *world) { w.listed().IsLastValue = true }, "last-value"},
	{"an old ring", func(w *world) { w.listed().IsRing = true }, "ring"},
	{"a new last-value queue", func(w *world) { w.target(nil, survey.ListedQueue{Name: "app.a", IsLastValue: true}) }, "last-value"},
	{"a new ring", func(w *world) { w.target(nil, survey.ListedQueue{Name: "app.a", IsRing: true}) }, "ring"},
	{"a filter of dead letters", func(w *world) {
		w.listed().Filter = "_AMQ_ORIG_ADDRESS='ord'"
		w.target(nil, survey.ListedQueue{Name: "app.a", Filter: w.listed().Filter})
	}, "_AMQ_ORIG_"},
	{"a new filter", func(w *world) { w.target(nil, survey.ListedQueue{Name: "app.a", Filter: "n > 1"}) }, "filter"},
	{"the same filter", func(w *world) {
		w.listed().Filter = "n > 1"
		w.target(nil, survey.ListedQueue{Name: "app.a", Filter: "n > 1"})
	}, ""},
	{"a copying divert", func(w *world) { w.target([]survey.Divert{{Address: "app.a", Forwarding: "audit"}}) }, "divert"},
	{"a copying divert with a wildcard", func(w *world) { w.target([]survey.Divert{{Address: "app.#", Forwarding: "audit"}}) }, "divert"},
	{"an exclusive divert", func(w *world) { w.target([]survey.Divert{{Address: "app.a", Forwarding: "b", IsExclusive: true}}) }, ""},
	{"a second anycast queue", func(w *world) {
		w.target(nil, survey.ListedQueue{Name: "app.a"}, survey.ListedQueue{Name: "b", Address: "app.a"})
	}, "another anycast queue"},
	{"a plain queue", func(w *world) { w.target(nil, survey.ListedQueue{Name: "app.a"}) }, ""},
}

func TestAMoveCarriesNoQueueThatCarryingWouldAlter(t *testing.T) {
	for _, c := range harms {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, "app.a").withUsers(survey.Artemis)
			w.list("app.a app.a 1")
			c.arrange(w)
			p := w.plan()
			if c.reason == "" {
				if len(p.Obstacles()) > 0 || !p.Addresses[0].IsCarried() {
					t.Errorf("got %+v", p.Obstacles())
				}
				return
			}
			if got := p.Obstacles(); blockingNames(got) != Altered || !strings.Contains(got[0].Problem, c.reason) || p.Addresses[0].IsCarried() {
				t.Fatalf("got %+v", got)
			}

			w.Leave = []string{"app.*"}
			w.start()
			w.step()
			w.Leave = nil // The run is resumed without its flags.
			w.start()
			w.settle()
			w.wantCarriers("")
			if !w.run.IsOver() {
				t.Errorf("it does not end: %+v", w.run.Statuses())
			}
		})
	}
}

func TestAnAcceptedHarmIsCarriedAndNotObjectedToAgain(t *testing.T) {
	w := newRetiring(t, survey.Artemis)
	w.use("app.a", survey.Queue)
	w.list("app.a app.a 1")
	w.listed().IsRing = true
	w.Accept = []string{Altered}
	w.start()
	w.settle()
	w.wantCarriers("amqp://old/app.a app.a")
	w.fill("app.a", 2, 0)
	if got := w.plan().Obstacles(); len(got) > 0 || len(w.plan().Questions().Targets) > 0 {
		t.Errorf("retire has the obstacles %+v", got)
	}

	w.Accept = nil
	w.Leave = []string{"app.a"}
	w.start()
	w.settle()
	w.wantCarriers("")
}

func TestARetirementObjectsOnlyToAnAlteredQueueThatHasWork(t *testing.T) {
	for _, c := range harms {
		w := newRetiring(t, survey.Artemis)
		w.list("app.a app.a 0")
		c.arrange(w.world)
		if got := w.plan().Obstacles(); len(got) > 0 {
			t.Errorf("%s, empty: got %+v", c.name, got)
		}
		w.fill("app.a", 1, 0)
		if got := blockingNames(w.plan().Obstacles()); (got == Altered) != (c.reason != "") {
			t.Errorf("%s, filled: got %q", c.name, got)
		}
	}
}

func TestTheNewBrokerIsAskedOnlyWhereCarriersAreMade(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*world)
		isAsked bool
	}{
		"a carrier":   {func(*world) {}, true},
		"--no-carry":  {func(w *world) { w.NoCarry = true }, false},
		"--leave":     {func(w *world) { w.Leave = []string{"*"} }, false},
		"no user":     {func(w *world) { w.Features[oldHop] = survey.Features{} }, false},
		"not Artemis": {func(w *world) { w.Features[newHop] = survey.Features{Product: survey.Classic, HasUser: true} }, false},
	} {
		w := newWorld(t, "app.a").withUsers(survey.Artemis)
		w.list("app.a app.a 1")
		c.arrange(w)
		if got := w.plan().Questions().Targets; (len(got) > 0) != c.isAsked {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestWhatAMoveSaysOfArtemis(t *testing.T) {
	divert := []survey.Divert{{Name: "d", Address: "app.a", Forwarding: "b", IsExclusive: true}}
	withDivert := func(w *world) {
		l := w.Listings[oldHop]
		l.Diverts = divert
		w.Listings[oldHop] = l
	}
	for _, c := range []struct {
		name               string
		arrange            func(*world)
		obstacles, warning string
	}{
		{"nothing", func(*world) {}, "", ""},
		{"a divert at the old broker only", withDivert, "", `only amqp://old has the divert "d"`},
		{"a divert at both", func(w *world) { withDivert(w); w.target(divert) }, "", ""},
		{"the old list fails", func(w *world) { w.Listings[oldHop] = survey.Listing{Reason: "NPE"} }, Unlisted, "cannot"},
		{"the new list fails", func(w *world) { w.Targets[newHop] = survey.Listing{Reason: "NPE"} }, Unlisted, ""},
		{"the new queue has another address", func(w *world) { w.target(nil, survey.ListedQueue{Name: "app.a", Address: "x"}) }, "(firm)", ""},
		{"a queue and a subscription", func(w *world) {
			w.list("app.a app.a 1", "app.a audit 0 topic")
			delete(w.Listings[oldHop].Kinds, "app.a")
		}, "(firm)", ""},
		{"--leave matches nothing", func(w *world) { w.Leave = []string{"app.b"} }, "", `--leave "app.b" matches no queue`},
		{"a left queue's consumer bypasses the router", func(w *world) { w.Leave = []string{"app.a"}; w.listed().Consumers = 2 }, "", ""},
		{"a backlog has no receiver", func(w *world) {
			w.of("app.a").Receivers = nil
			w.listed().Consumers = 0
			w.count("app.a", 3)
		}, "", "app.a: order is not kept"},
	} {
		w := newWorld(t, "app.a").withUsers(survey.Artemis)
		w.list("app.a app.a 1")
		w.target(nil)
		c.arrange(w)
		p := w.plan()
		warnings := strings.Join(p.Warnings(), "\n")
		if blockingNames(p.Obstacles()) != c.obstacles || !strings.Contains(warnings, c.warning) || (c.warning == "") != (warnings == "") {
			t.Errorf("%s: got %+v and %q", c.name, p.Obstacles(), warnings)
		}
	}
}

func TestTheWayBackCountsTheStandbysOfItsReceivers(t *testing.T) {
	for step, withoutCredit := range map[Step]int{Empty: 1, Receivers: 0} {
		w := newWorld(t, "app.a").withUsers(survey.Artemis)
		w.list("app.a app.a 1")
		w.count("app.a", 5)
		w.of("app.a").Receivers[0].WithoutCredit = withoutCredit
		w.stuck["receivers of app.a"] = true
		w.start()
		w.settle()
		w.wantStatus("app.a", step, "")
		w.URL = oldHop
		w.Listings[newHop] = w.Listings[oldHop]
		if got := w.plan().Obstacles(); len(got) > 0 {
			t.Errorf("in the step %s: got %+v", step, got)
		}
	}
}

// newRabbit returns a RabbitMQ with the queue "my wait", which has a TTL, and dead-letters without a key.
func newRabbit(t *testing.T) *retiring {
	w := newRetiring(t, survey.RabbitMQ)
	w.Listings[oldHop] = survey.Listing{Queues: []survey.ListedQueue{{Name: waitQueue, Address: waitQueue, HasTTL: true, DeadLettersByOwnKey: true}}}
	w.name("my wait")
	w.fill(waitQueue, 3, 0)
	return w
}

const waitQueue = "/queues/my%20wait"

func TestWhichQueuesOfRabbitMQAreLeft(t *testing.T) {
	for _, c := range []struct {
		name      string
		arrange   func(*retiring)
		left      Leaving
		obstacles string
	}{
		{"a delay queue", func(*retiring) {}, Delay, ""},
		{"which --leave names", func(w *retiring) { w.asked.Leave = []string{"*"} }, Delay, ""},
		{"it has a key", func(w *retiring) { w.listed().DeadLettersByOwnKey = false }, "", ""},
		{"it has no TTL", func(w *retiring) { w.listed().HasTTL = false }, Left, Altered},
		{"which is accepted", func(w *retiring) { w.listed().HasTTL = false; w.asked.Accept = []string{Altered} }, "", ""},
		{"or forced", func(w *retiring) { w.listed().HasTTL = false; w.asked.Force = true }, "", ""},
		{"but --force accepts no idle queue", func(w *retiring) { w.listed().HasTTL = false; w.asked.Force = true; w.fill(waitQueue, 0, 0) }, Left, ""},
		{"it is named by its bare name", func(w *retiring) { w.listed().HasTTL = false; w.asked.Leave = []string{"my wait"} }, Left, ""},
		{"it has a consumer", func(w *retiring) { w.listed().Consumers = 1 }, Left, Altered},
		{"it has had a receiver", func(w *retiring) { w.use(waitQueue, survey.Queue).Receivers[0].Links = 0 }, Left, Altered},
		{"it has a carrier", func(w *retiring) {
			w.Sources = []Source{{Name: "c", URL: oldHop + "/" + waitQueue, To: waitQueue, IsCarrier: true, IsStored: true}}
		}, "", ""},
		{"a client has used another protocol", func(w *retiring) {
			w.listed().DeadLettersByOwnKey = false
			w.OtherProtocols = map[string]survey.Relayed{oldHop: {}}
		}, Left, Altered},
		{"a stream is never left", func(w *retiring) { w.listed().IsStream = true; w.asked.Leave = []string{"*"} }, "", NoCarrier},
		{"a left queue has no count", func(w *retiring) { w.counts[waitQueue] = survey.HopBacklog{} }, Delay, NoCarrier},
	} {
		w := newRabbit(t)
		c.arrange(w)
		x := w.plan()
		a := x.Queues[0]
		if a.Left != c.left {
			t.Errorf("%s: the queue is left as %q, want %q", c.name, a.Left, c.left)
		}
		if a.Left != "" && a.IsCarried() {
			t.Errorf("%s: the queue is both left and carried, want only left", c.name)
		}
		if blockingNames(x.Obstacles()) != c.obstacles {
			t.Errorf("%s: the obstacles are %+v, want %q", c.name, x.Obstacles(), c.obstacles)
		}
	}
}

func TestAMoveDoesNotWaitForADelayQueue(t *testing.T) {
	w := newRabbit(t).world
	w.sendTo(waitQueue, survey.Queue)
	w.count(waitQueue, 3)
	w.Patterns = []string{"/queues/*"}
	w.start()
	w.settle()
	if !w.run.IsOver() || len(w.run.Leftovers()) > 0 {
		t.Errorf("got %+v", w.run.Statuses())
	}
	w.wantCarriers("")
}

func TestARetirementWaitsForALeftQueueWhileItShrinks(t *testing.T) {
	w := newRabbit(t)
	w.asked.Accept = []string{NoCarrier} // That is no reason to skip a queue that has a count.
	remains, _ := errors.AsType[*Remains](w.retire())
	if remains == nil || remains.Queues[0].Address != waitQueue || w.most > 0 {
		t.Fatalf("got %+v, with %d carriers", remains, w.most)
	}
	looks := 0
	w.onLook = func() {
		if looks++; looks%25 == 0 {
			*w.counts[waitQueue].Backlog--
		}
	}
	if err := w.retire(); err != nil || looks < 75 {
		t.Errorf("got %v after %d looks", err, looks)
	}
}

func TestAQueueIsJudgedBeforeItsConsumersAreClosed(t *testing.T) {
	w := newRabbit(t)
	w.asked.Accept = []string{Altered, Outsiders}
	w.listed().Consumers = 1
	w.onLook = func() { w.listed().Consumers = 0 }
	if err := w.retire(); err != nil || w.most != 1 {
		t.Errorf("got %v, with %d carriers", err, w.most)
	}
}

func TestARetirementEndsOnlyIfNobodyMayHoldMessages(t *testing.T) {
	for _, c := range []struct {
		name    string
		arrange func(*retiring)
		trouble string
	}{
		{"a consumer stays", func(w *retiring) { w.listed().Consumers = 1 }, "has a consumer"},
		{"which is accepted", func(w *retiring) { w.listed().Consumers = 1; w.asked.Accept = []string{Outsiders} }, ""},
		{"a deleted carrier is counted for a moment", func(w *retiring) {
			var counted []int
			w.onLook = func() {
				counted = append(counted, len(w.Sources))
				w.listed().Consumers = slices.Max(counted[max(0, len(counted)-3):])
			}
		}, ""},
		{"a quorum queue answers", func(w *retiring) { w.listed().IsQuorum = true }, ""},
		{"a quorum queue hangs", func(w *retiring) { w.listed().IsQuorum = true; w.probeRefusal = "late" }, "late"},
	} {
		w := newRabbit(t)
		w.listed().DeadLettersByOwnKey = false
		c.arrange(w)
		err := w.retire()
		remains, _ := errors.AsType[*Remains](err)
		if (err == nil) != (c.trouble == "") {
			t.Errorf("%s: the retirement returns %v, want the trouble %q", c.name, err, c.trouble)
		}
		if err != nil && (remains == nil || !strings.Contains(remains.Queues[0].Reason, c.trouble)) {
			t.Errorf("%s: the retirement returns %v, %+v, want a queue that remains for %q", c.name, err, remains, c.trouble)
		}
		w.wantCarriers("")
	}
}

func TestQueuesThatWaitForACarrierAreNotStuck(t *testing.T) {
	const queues = 2 * maxAdded
	w := newRetiring(t, survey.Artemis)
	w.Sources = slices.Repeat([]Source{{IsStored: true}}, MaxSources-maxAdded-10)
	var list []string
	for i := range queues {
		name := fmt.Sprint("q", i)
		list = append(list, name+" "+name+" 0")
		w.fill(name, 1, 0)
	}
	w.list(list...)
	w.onLook = func() { w.At = w.At.Add(2 * stuckAfter) } // Each edit takes long.
	if err := w.retire(); err != nil || w.most != MaxSources {
		t.Errorf("got %v, with %d carriers", err, w.most)
	}
}

func TestARetirementNamesTheOtherUsesOfItsBroker(t *testing.T) {
	w := newRabbit(t)
	if uses := w.plan().OtherUses(); len(uses) > 0 {
		t.Errorf("got %q", uses)
	}
	w.Features[oldHop] = survey.Features{Product: survey.RabbitMQ, Server: "r:5672", Neighbours: []string{"amqp://t1"}}
	w.Features[newHop] = survey.Features{Product: survey.RabbitMQ, Server: "r:5672"}
	w.OtherProtocols = map[string]survey.Relayed{"amqp://t1": {}}
	if uses := w.plan().OtherUses(); len(uses) != 2 || !strings.HasSuffix(uses[0], "amqp://t1, amqp://new") {
		t.Errorf("got %q", uses)
	}
}
