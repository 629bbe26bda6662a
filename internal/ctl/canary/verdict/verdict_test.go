package verdict

import (
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

var rules = Rules{Hold: time.Minute, Copies: 100, MaxFailed: 0.01, AnswerWithin: 30 * time.Second}

type (
	route  = admin.CanaryRoute
	member = admin.CanaryMember
)

// answered returns a route that has failed some of its copies, and accepted the others.
func answered(failed, of uint64) route {
	return route{Made: of, Accepted: of - failed, Failed: failed, Rejected: failed, LastError: "rejected"}
}

func released(copies uint64, r route) route {
	r.Made += copies
	r.Released = copies
	return r
}

func hung(seconds time.Duration) route {
	r := answered(0, 500)
	r.Unanswered = seconds * time.Second
	return r
}

func one(oldRoute, newRoute route, paused ...string) []member {
	return []member{{Name: "a", Old: oldRoute, New: newRoute, Paused: paused}}
}

func at(seconds int64, members []member) Reading {
	return Reading{At: time.Unix(seconds, 0), Members: members}
}

func TestJudge(t *testing.T) {
	good := answered(0, 2000)
	down := route{DownReason: "no receiver"}
	modifying := route{Accepted: 70, Failed: 10, LastError: "modified"}
	releasing := route{Accepted: 100, Released: 100}
	three := []member{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	beside := func(b, c member) []member {
		b.Name = "b"
		c.Name = "c"
		return append(one(good, answered(0, 40)), b, c)
	}
	for _, c := range []struct {
		name             string
		first, last      []member
		seconds, downFor int64
		isSecondTry      bool
		want             Kind
		reason           string
	}{
		{name: "time and copies pass", seconds: 60, last: one(good, answered(0, 100)), want: Pass},
		{name: "copies alone do not", seconds: 59, last: one(good, good), want: Collect},
		{name: "time alone does not", seconds: 600, last: one(good, answered(0, 99)), want: Collect},
		{name: "earlier copies do not count", seconds: 60, first: one(good, good), last: one(good, answered(0, 2099)), want: Collect},
		{name: "released copies are no answers and no failures", seconds: 60,
			last: one(good, route{Made: 500, Released: 500}), want: Collect},
		{name: "pre-settled copies are no evidence", seconds: 60,
			last: one(good, route{Made: 500, PreSettled: 500}), want: Wait, reason: "pre-settled"},

		{name: "failures take back at once", last: one(answered(0, 121), answered(24, 40)), want: TakeBack, reason: "60% failed; last error: rejected"},
		{name: "three failures are enough", last: one(answered(0, 57), answered(3, 3)), want: TakeBack},
		{name: "two are not", last: one(good, answered(2, 2)), want: Collect},
		{name: "an excess at the limit passes", seconds: 60, last: one(answered(0, 90_000), answered(50, 5000)), want: Pass},
		{name: "an excess above it does not", last: one(answered(0, 90_000), answered(60, 5000)), want: TakeBack, reason: "1.2% failed"},
		{name: "a shared fault passes", seconds: 60, last: one(answered(400, 2000), answered(24, 100)), want: Pass},
		{name: "a suspicious excess prolongs the step", seconds: 60, last: one(answered(0, 100), answered(8, 100)), want: Wait, reason: "chance"},
		{name: "a silent old route excuses nothing", seconds: 60, last: one(route{}, answered(100, 100)), want: Wait},
		{name: "nor does one that is down", last: one(down, answered(50, 100)), want: TakeBack},
		{name: "nor one that hangs", last: one(route{Unanswered: time.Minute}, answered(50, 100)), want: TakeBack},
		{name: "an outage of both is no evidence", seconds: 60, last: one(answered(900, 900), answered(100, 100)), want: Wait, reason: "accepts nothing"},

		{name: "a restart's lost copies are excused", last: one(good, modifying), want: Excuse},
		{name: "but only once", isSecondTry: true, last: one(good, modifying), want: TakeBack, reason: "last error: modified"},
		{name: "so are its released copies", seconds: 60, last: one(good, releasing), want: Excuse},
		{name: "a version that keeps releasing does not pass", seconds: 60, isSecondTry: true, last: one(good, releasing), want: Wait, reason: "releases"},
		{name: "releases have the limit of failures", seconds: 60, isSecondTry: true, last: one(good, released(6, answered(0, 494))), want: Wait, reason: "releases"},
		{name: "copies that the router took back need no excuse", seconds: 60, last: one(good, route{Caused: releasing.Caused, Recalled: 100}), want: Pass},
		{name: "releases at that limit pass", seconds: 60, isSecondTry: true, last: one(good, released(5, answered(0, 495))), want: Pass},
		{name: "a restart's releases are excused beside a shared fault", seconds: 60, last: one(answered(40, 2000), released(9, answered(2, 100))), want: Excuse},
		{name: "unless the old one does so too", seconds: 60, last: one(releasing, releasing), want: Pass},

		{name: "a slow copy has its time", last: one(good, hung(29)), want: Collect},
		{name: "a hung copy takes back, although later ones are answered", last: one(hung(1), hung(30)), want: TakeBack, reason: "unanswered for 30s"},
		{name: "if both hang, the step waits", seconds: 60, last: one(hung(29), hung(30)), want: Wait, reason: "no better"},
		{name: "so it does beside an old route that is down", last: one(down, hung(30)), want: Wait},
		{name: "a hung old route holds nothing up", seconds: 60, last: one(hung(99), good), want: Pass},

		{name: "a restart of the worker waits", downFor: 9, last: one(good, down), want: Wait, reason: "no receiver"},
		{name: "ten seconds down take back", downFor: 10, last: one(good, down), want: TakeBack, reason: "down for 10s"},

		{name: "one refusal that pauses takes back", last: one(answered(0, 3), answered(1, 1), "jobs"), want: TakeBack, reason: "source jobs"},
		{name: "so it does after a rare failure of the old route", last: one(answered(1, 2000), answered(1, 1), "jobs"), want: TakeBack},
		{name: "a pause by the old route waits", seconds: 60, last: one(answered(1, 2000), good, "jobs"), want: Wait, reason: "source jobs"},
		{name: "a pause by both waits", last: one(answered(9, 9), answered(1, 1), "jobs"), want: Wait},
		{name: "an earlier pause by the new route takes back",
			first: one(good, answered(1, 9), "jobs"), last: one(good, answered(1, 9), "jobs"), want: TakeBack},
		{name: "an earlier pause by the old route waits",
			first: one(answered(1, 1), route{}, "jobs"), last: one(answered(1, 1), answered(1, 1), "jobs"), want: Wait},

		{name: "the members add up", seconds: 60, first: three, last: beside(member{New: answered(0, 30)}, member{New: answered(0, 30)}), want: Pass},
		{name: "any member may have the hung copy", first: three, last: beside(member{}, member{New: hung(30)}), want: TakeBack},
		{name: "a silent member is named", seconds: 60, first: three,
			last: beside(member{New: good}, member{Absence: admin.AbsenceSilent}), want: Wait, reason: "c is silent"},
		{name: "so is one that was shut down", seconds: 60, first: three,
			last: beside(member{New: good}, member{Absence: admin.AbsenceShutDown}), want: Wait, reason: "c was shut down"},
		{name: "so is an older one", seconds: 60, first: three,
			last: beside(member{Absence: admin.AbsenceOlder}, member{New: good}), want: Wait, reason: "b runs an older release"},
		{name: "a silent member does not save a bad version", first: three,
			last: beside(member{New: answered(30, 30)}, member{Absence: admin.AbsenceSilent}), want: TakeBack},
		{name: "a restart begins the step again", first: three, last: beside(member{Process: "new"}, member{}), want: Again, reason: "b has restarted"},
		{name: "so do counters that fall", first: one(good, good), last: one(good, answered(0, 5)), want: Again},
		{name: "so does a member without a first reading", last: beside(member{}, member{}), want: Again},
	} {
		if c.first == nil {
			c.first = one(route{}, route{})
		}
		last := at(c.seconds, c.last)
		last.DownFor = time.Duration(c.downFor) * time.Second
		first := at(0, c.first)
		first.IsSecondTry = c.isSecondTry
		if v := Judge(rules, first, last); v.Kind != c.want || !strings.Contains(v.Reason, c.reason) {
			t.Errorf("%s: got %s (%s), want %s (%s)", c.name, v.Kind, v.Reason, c.want, c.reason)
		}
	}
}

func TestAStepWaitsOnlyForItsOwnCopies(t *testing.T) {
	for age, want := range map[time.Duration]bool{0: true, 5: true, 6: false} {
		if got := HasAnswered(at(60, nil), at(65, one(hung(99), hung(age)))); got != want {
			t.Errorf("with a copy of %d s: got %v", age, got)
		}
	}
}

func TestAMessageThatHasWaitedElsewhereIsNotHung(t *testing.T) {
	r := at(0, one(route{}, route{})).Next(time.Unix(1, 0), one(route{}, hung(600))).Next(time.Unix(3, 0), one(route{}, hung(602)))
	if _, newRoute := r.Routes(); newRoute.Unanswered != 3*time.Second {
		t.Errorf("it is unanswered for %v", newRoute.Unanswered)
	}
}

func TestOnlyAnUnbrokenOutageCounts(t *testing.T) {
	var r Reading
	for i, reason := range []string{"down", "down", "", "down", "down", "down"} {
		r = r.Next(time.Unix(int64(i), 0), one(route{}, route{DownReason: reason}))
	}
	if r.DownFor != 2*time.Second {
		t.Errorf("it is down for %v", r.DownFor)
	}
}

func TestChanceAgreesWithExactFractions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	choose := func(n, k uint64) *big.Int { return new(big.Int).Binomial(int64(n), int64(k)) }
	for range 200 {
		x := Counts{Accepted: random.Uint64N(60), Failed: random.Uint64N(20)}
		baseline := Counts{Accepted: random.Uint64N(200), Failed: random.Uint64N(20)}
		want := 1.0
		if failed := x.Failed + baseline.Failed; x.FailedShare() > baseline.FailedShare() {
			ways := new(big.Int)
			for k := x.Failed; k <= failed; k++ {
				ways.Add(ways, new(big.Int).Mul(choose(x.Answered(), k), choose(baseline.Answered(), failed-k)))
			}
			want, _ = new(big.Rat).SetFrac(ways, choose(x.Answered()+baseline.Answered(), failed)).Float64()
		}
		if got := chanceOf(x, baseline); math.Abs(got-want) > want*1e-6 {
			t.Errorf("%v beside %v: got %g, want %g", x, baseline, got, want)
		}
	}
}

// Each step is judged sixty times, at 100 messages a second of which a fifth fail.
func TestASharedFaultIsHardlyEverTakenBack(t *testing.T) {
	const steps = 300
	random := rand.New(rand.NewPCG(3, 4))
	add := func(r *route, copies int) {
		for range copies {
			if random.IntN(5) == 0 {
				r.Failed++
				r.Rejected++
			} else {
				r.Accepted++
			}
		}
	}
	takenBack := 0
	for range steps {
		var oldRoute, newRoute route
		for second := range int64(60) {
			add(&oldRoute, 75)
			add(&newRoute, 25)
			if Judge(rules, at(0, one(route{}, route{})), at(second, one(oldRoute, newRoute))).Kind == TakeBack {
				takenBack++
				break
			}
		}
	}
	if takenBack > steps/100 {
		t.Errorf("%d of %d steps were taken back", takenBack, steps)
	}
}
