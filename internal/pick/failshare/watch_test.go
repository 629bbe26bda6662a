package failshare

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// counters holds the totals of routes as they are, and as they were before the latest step.
type counters struct{ present, earlier map[uint64]Counts }

func (c *counters) Suspects() (ids []uint64) {
	for id, x := range c.present {
		if x.Failed > c.earlier[id].Failed {
			ids = append(ids, id)
		}
	}
	return ids
}

func (c *counters) Read(id uint64) (present, earlier Counts) { return c.present[id], c.earlier[id] }

// scene is a group of routes that a Watch looks at.
type scene struct {
	table    *routetable.Table
	watch    Watch
	counters counters
	now      time.Time
	lastDown string // why the last route is down
}

func newScene(t *testing.T, routes int) *scene {
	s := &scene{table: routetable.New(), counters: counters{map[uint64]Counts{}, map[uint64]Counts{}}}
	for i := range routes {
		if _, err := s.table.Add("q", fmt.Sprint("amqp://h", routes-1-i), routetable.WithPick(routetable.PickAny)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *scene) routes() []*routetable.Route {
	all, _ := s.table.Snapshot().RowsOf("q", 1000)
	return all
}

// step lets time pass in which the routes have some copies, and returns the view after it.
func (s *scene) step(d time.Duration, copies ...Counts) *Look {
	s.now = s.now.Add(d)
	for i, r := range s.routes() {
		old := s.counters.present[r.ID]
		s.counters.earlier[r.ID] = old
		s.counters.present[r.ID] = Counts{Accepted: old.Accepted + copies[i].Accepted, Failed: old.Failed + copies[i].Failed, Faults: old.Faults + copies[i].Faults}
	}
	table := s.table.Snapshot()
	roles := pick.NewRoles(table, func(_ *routetable.Group, m *routetable.Match) string {
		if strings.HasSuffix(m.Route.Address, "//h0") {
			return s.lastDown
		}
		return ""
	})
	l := s.watch.Look(s.now, table, roles, &s.counters)
	l.Advance()
	return l
}

func TestWhichCopiesAWindowCovers(t *testing.T) {
	type step struct {
		after          time.Duration
		stable, canary Counts
	}
	const soon = 4 * time.Second
	good := Counts{Accepted: 100}
	bad := Counts{Accepted: 80, Failed: 20}
	few := Counts{Accepted: 10}
	for name, c := range map[string]struct {
		steps []step
		down  string
		want  Verdict
	}{
		"no window opens without a failure": {
			steps: []step{{soon, good, good}},
		},
		"a window begins just before the first failure": {
			steps: []step{{soon, good, good}, {soon, good, bad}},
			want:  Verdict{Own: bad, Competitors: good, IsOutlier: true},
		},
		"it includes the first few copies of a route": {
			steps: []step{{soon, good, few}, {soon, good, bad}},
			want:  Verdict{Own: Counts{Accepted: 90, Failed: 20}, Competitors: good, IsOutlier: true},
		},
		"a failure is still seen after one full period": {
			steps: []step{{soon, good, bad}, {soon, good, good}},
			want:  Verdict{Own: Counts{Accepted: 180, Failed: 20}, Competitors: Counts{Accepted: 200, Failed: 0}, IsOutlier: true},
		},
		"it is gone after two": {
			steps: []step{{soon, good, bad}, {soon, good, good}, {soon, good, good}},
			want:  Verdict{Own: good, Competitors: good},
		},
		"the window then closes": {
			steps: []step{{soon, good, bad}, {soon, good, good}, {soon, good, good}, {3 * soon, good, good}},
		},
		"a period lasts some seconds, however many copies it has": {
			steps: []step{{soon, good, bad}, {time.Second, good, good}, {time.Second, good, good}},
			want:  Verdict{Own: Counts{Accepted: 280, Failed: 20}, Competitors: Counts{Accepted: 300, Failed: 0}},
		},
		"a period waits for the route's copies": {
			steps: []step{{soon, good, bad}, {soon, good, few}, {soon, good, few}, {soon, good, few}},
			want:  Verdict{Own: Counts{Accepted: 110, Failed: 20}, Competitors: Counts{Accepted: 400, Failed: 0}, IsOutlier: true},
		},
		"a period waits for the competitors' copies": {
			steps: []step{{soon, few, bad}, {soon, few, good}, {soon, few, good}},
			want:  Verdict{Own: Counts{Accepted: 280, Failed: 20}, Competitors: Counts{Accepted: 30, Failed: 0}},
		},
		"no period lasts more than half an hour": {
			steps: []step{{soon, good, bad}, {longestPeriod, few, few}, {longestPeriod, few, few}},
			want:  Verdict{Own: few, Competitors: few},
		},
		"a fault of both sides makes no outlier": {
			steps: []step{{soon, bad, bad}},
			want:  Verdict{Own: bad, Competitors: bad},
		},
		"a route that has just lost its receiver is compared": {
			steps: []step{{soon, good, bad}},
			down:  pick.DownNoReceiver,
			want:  Verdict{Own: bad, Competitors: good, IsOutlier: true},
		},
		"one whose receiver stays away is not": {
			steps: []step{{soon, good, bad}, {soon, good, Counts{}}},
			down:  pick.DownNoReceiver,
			want:  Verdict{Own: bad},
		},
		"nor is one that cannot be reached": {
			steps: []step{{soon, good, bad}},
			down:  pick.DownUnreachable,
			want:  Verdict{Own: bad},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 2)
			s.lastDown = c.down
			var l *Look
			for _, x := range c.steps {
				l = s.step(x.after, x.stable, x.canary)
			}
			got := l.Judge(s.routes()[1])
			got.Route = nil
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
			if all := l.Outliers(); (len(all) == 1) != c.want.IsOutlier {
				t.Errorf("the outliers are %+v", all)
			}
		})
	}
}

// The members begin to fail at different times, so their windows have different readings.
func TestTheCompetitorsAreTheSumOfTheOtherMembers(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s := newScene(t, 20)
	for range 40 {
		copies := make([]Counts, 20)
		for i := range copies {
			copies[i] = Counts{Accepted: rng.Uint64N(60), Failed: rng.Uint64N(10) / 9}
		}
		l := s.step(4*time.Second, copies...)
		for _, r := range s.routes() {
			var want Counts
			w, isOpen := s.watch.windows[r.ID]
			for id, present := range s.counters.present {
				if isOpen && id != r.ID {
					want.Accepted += present.Accepted - w.older.of[id].Accepted
					want.Failed += present.Failed - w.older.of[id].Failed
				}
			}
			if got := l.Judge(r).Competitors; got != want {
				t.Fatalf("%s: got %+v, want %+v", r.Address, got, want)
			}
		}
	}
}

func TestAMessageOfAPassedQueueCountsOnce(t *testing.T) {
	for name, c := range map[string]Counts{
		"the consumer rejects a quarter": {Accepted: 100 + 75, Failed: 25, Received: 100},
		"the broker rejects a quarter":   {Accepted: 75 + 75, Failed: 25, Received: 75},
		"there is no sender":             {Accepted: 75, Failed: 25, Received: 100},
		"there is no consumer":           {Accepted: 75, Failed: 25},
	} {
		if got := c.Share(); got != 0.25 {
			t.Errorf("%s: the share is %v", name, got)
		}
	}
}
