package attempts

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// now is the time of each failure.
const now = time.Hour

var poolA = Pool{Name: "a"}

// play applies steps such as "fail 1 x10", "done 2", "crash 3" and "forget 1", and returns the first source's
// ledger. The pool is "a", unless a step ends in "at b". The jobs arrive in the order of their numbers, and a
// step that begins with "other" is of a second source.
func play(t *testing.T, steps string) *Ledger {
	pools := &Pools{}
	first, second := NewLedger(pools), NewLedger(pools)
	for step := range strings.SplitSeq(steps, ", ") {
		step, name, _ := strings.Cut(step, " at ")
		pool := Pool{Name: cmp.Or(name, "a")}
		l := first
		step, isOther := strings.CutPrefix(step, "other ")
		if isOther {
			l = second
		}
		var verb string
		var seq uint64
		times := 1
		if n, _ := fmt.Sscanf(step, "%s %d x%d", &verb, &seq, &times); n < 2 {
			t.Fatalf("bad step %q", step)
		}
		job := Job{ArrivedAt: time.Duration(seq), Seq: seq}
		for range times {
			map[string]func(){
				"fail":   func() { l.Fail(job, pool, false, now) },
				"die":    func() { l.Fail(job, pool, true, now) },
				"done":   func() { l.ForgetAt(seq, pool); pools.NoteDone(job, pool) },
				"crash":  func() { l.NoteCrash(job, pool) },
				"forget": func() { l.Forget(seq) },
				"aside":  func() { l.SetAside(seq) },
				"resume": func() { l.TakeUp(seq) },
				"clear":  l.Clear,
			}[verb]()
		}
	}
	return first
}

func TestWhenAJobIsSpent(t *testing.T) {
	for name, c := range map[string]struct {
		steps   string
		isSpent bool
		trouble Kind
	}{
		"ten failures at a pool that works":          {"fail 1, done 2, fail 1 x9", true, None},
		"nine are too few":                           {"fail 1, done 2, fail 1 x8", false, None},
		"a lone job waits for a later one":           {"fail 1 x99", false, LoneJob},
		"and then needs seven more":                  {"fail 1 x99, done 2, fail 1 x7", true, None},
		"and not six":                                {"fail 1 x99, done 2, fail 1 x6", false, None},
		"an earlier job is no proof":                 {"fail 1, done 0, fail 1 x99", false, LoneJob},
		"nor is one from before the first failure":   {"crash 1, done 2, fail 1 x99", false, LoneJob},
		"nor another pool's":                         {"fail 1, done 2 at b, fail 1 x99", false, LoneJob},
		"an outage":                                  {"fail 1 x99, fail 2 x99", false, Outage},
		"an outage that begins beside a bad job":     {"fail 1, done 2, fail 3 x5, fail 4 x5, fail 1 x99", false, Outage},
		"an outage that returns":                     {"fail 1 x9, fail 2 x9, fail 3 x9, done 2, fail 1 x99, fail 3", false, LoneJob},
		"an outage at another pool does not save it": {"fail 1, done 2, fail 3 at b, fail 1 x9", true, None},
		"a doubt ends with its job":                  {"fail 1, done 2, fail 3, forget 3, fail 1 x9", true, None},
		"or when its job is done":                    {"fail 1, fail 3, done 3, fail 1 x9", true, None},
		"each pool has its own count":                {"fail 1, fail 1 at b, done 2, done 2 at b, fail 1 x4, fail 1 x4 at b", false, None},
		"another source's job is proof":              {"fail 1, other done 2, fail 1 x9", true, None},
		"unless it is an earlier one":                {"fail 1, other done 0, fail 1 x99", false, LoneJob},
		"another source shows an outage":             {"fail 1, done 2, other fail 3, fail 1 x99", false, None},
		"until its link ends":                        {"fail 1, done 2, other fail 3, other clear 0, fail 1 x9", true, None},
		"a job that is set aside casts no doubt":     {"fail 1, done 2, fail 3, aside 3, fail 1 x9", true, None},
		"a resumed job has one more attempt":         {"fail 1, done 2, fail 1 x9, aside 1, resume 1", false, None},
		"a resumed job is spent at its next failure": {"fail 1, done 2, fail 1 x9, aside 1, resume 1, fail 1", true, None},
		"a crash alone is no failure":                {"fail 1, done 2, crash 1 x99", false, None},
	} {
		t.Run(name, func(t *testing.T) {
			l := play(t, c.steps)
			if got, trouble := l.IsSpent(1, poolA), l.Trouble(); got != c.isSpent || trouble.Kind != c.trouble {
				t.Errorf("got %t and %+v, want %t and %q", got, trouble, c.isSpent, c.trouble)
			}
		})
	}
}

func TestAJobPassesFromItsThirdFailureAndGoesAloneFromItsSecondCrash(t *testing.T) {
	l := play(t, "fail 1 x2, crash 1, fail 2 x3, crash 3 x2")
	got := [...]bool{l.LetsOthersPass(1), l.GoesAlone(1), l.LetsOthersPass(2), l.GoesAlone(2), l.LetsOthersPass(3), l.GoesAlone(3)}
	if want := [...]bool{false, false, true, false, false, true}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for job := range uint64(4) {
		l.Forget(job)
	}
	if !l.IsEmpty() {
		t.Error("the ledger remembers a job that has left")
	}
}

func TestAJobThatFailsAtTwoPoolsLetsOneOtherPass(t *testing.T) {
	if got := play(t, "fail 1 x3, fail 1 x3 at b, fail 2 x2").Summary().Passing; got != 1 {
		t.Errorf("got %d, want 1", got)
	}
}

func TestHowLongAJobWaits(t *testing.T) {
	outage := "fail 1 x3"
	for job := range 199 {
		outage += fmt.Sprint(", fail ", 2+job)
	}
	for steps, want := range map[string]time.Duration{
		"fail 1 x2": 0, "fail 1 x3": now + time.Second, "fail 1 x10": now + 5*time.Second,
		"die 1 x3, done 2":          now + time.Second,
		"die 1 x3, done 2, fail 3":  now + 5*time.Second,
		"fail 1 x3, done 2, fail 3": now + time.Second,
		"die 1 x3, fail 3":          now + time.Second,
	} {
		l := play(t, steps)
		if got := l.Wait(1, now); got != want || l.Wait(1, max(want, now)) != 0 {
			t.Errorf("%.20s: it waits until %v, want %v and no longer", steps, got, want)
		}
		if again := l.Wait(1, 2*now); want != 0 && again != 2*now+time.Second {
			t.Errorf("%.20s: before a much later routing it waits until %v, want a second", steps, again)
		}
	}
	if got := play(t, outage).Summary().ProbeEvery(); got != 5*time.Second {
		t.Errorf("a full source takes a job every %v, want 5s", got)
	}
}

func TestJobsInDoubtTakeTurnsUntilOneIsDone(t *testing.T) {
	const jobs = 1000
	l := NewLedger(&Pools{})
	for job := range uint64(jobs) {
		for range 3 {
			l.Fail(Job{Seq: job}, poolA, false, now)
		}
	}
	countDue := func(from uint64, at time.Duration) (n uint64) {
		for job := from; job < jobs; job++ {
			if l.Wait(job, at) == 0 {
				n++
			}
		}
		return n
	}
	countDue(0, now)
	tried := countDue(0, now+2*time.Second)
	l.pools.NoteDone(Job{}, poolA)
	if rest := countDue(tried, now+2*time.Second); tried != 21 || rest != jobs-tried {
		t.Errorf("%d jobs go in the first second, and %d after a success, want 21 and all others", tried, rest)
	}
}

func TestTheJobThatFailedLastGoesLast(t *testing.T) {
	l := play(t, "fail 2 x3, fail 1 x3")
	l.Wait(1, now)
	l.CancelWait(1)
	l.Wait(1, 2*now)
	l.Wait(2, 2*now)
	due := 2*now + time.Second + waitPerDoubt
	if got := [...]bool{l.Wait(1, due) == 0, l.Wait(2, due) == 0, l.Wait(1, due) == 0}; got != [...]bool{false, true, true} {
		t.Errorf("the jobs 1, 2 and 1 may go: %v, want false, true and true", got)
	}
}

// waitOf returns how long after its failure a job may go, if its source asks whenever it is told to.
func waitOf(l *Ledger, job uint64) time.Duration {
	at := now
	for until := l.Wait(job, at); until != 0; until = l.Wait(job, at) {
		at = max(until, at+time.Millisecond)
	}
	return at - now
}

func TestACrashThatProvesNothingDoublesTheWait(t *testing.T) {
	for steps, want := range map[string]time.Duration{
		"die 1 x9":                 time.Second,
		"die 1 x10":                10 * time.Second,
		"die 1 x11":                20 * time.Second,
		"die 1 x14":                160 * time.Second,
		"die 1 x99":                5 * time.Minute,
		"fail 1 x99":               5 * time.Second,
		"die 1 x99, fail 1":        5 * time.Second,
		"die 1 x99, done 0":        5 * time.Second,
		"die 1 x99, other done 2":  5 * time.Second,
		"die 1 x99, done 2 at b":   5 * time.Minute,
		"die 1 x99, done 0, die 1": 5 * time.Minute,

		"die 1, done 2, die 3, die 1 x10":           20 * time.Second,
		"die 1, done 2, die 3, die 1 x10, forget 3": 5 * time.Second,
	} {
		if got := waitOf(play(t, steps), 1); got != want {
			t.Errorf("%s: it waits for %v, want %v", steps, got, want)
		}
	}
	l := play(t, "die 1 x99, fail 2 x3")
	l.Wait(1, now)
	if got := waitOf(l, 2); got != time.Second {
		t.Errorf("the job behind such a one waits for %v, want a second", got)
	}
}

// recount finds the totals by reading the whole ledger.
func recount(l *Ledger) (s Summary) {
	for _, r := range l.jobs {
		if r.isAside {
			s.Aside++
			continue
		}
		most := 0
		for _, e := range r.entries {
			most = max(most, e.failures)
			if e.failures > 0 && !e.isPassed {
				s.InDoubt++
			} else if e.failures >= passAfter {
				s.Bad++
			}
		}
		s.Passing += min(most/passAfter, 1)
		s.Stuck += min(most/Limit, 1)
	}
	return s
}

func TestTheTotalsFollowAnySteps(t *testing.T) {
	verbs := []string{"fail", "fail", "die", "die", "done", "crash", "forget", "aside", "resume"}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var steps []string
		for range 40 {
			steps = append(steps, fmt.Sprintf("%s%s %d x%d at %c",
				[]string{"", "", "other "}[random.IntN(3)], verbs[random.IntN(len(verbs))], random.IntN(6), 1+random.IntN(6), "aab"[random.IntN(3)]))
		}
		l := play(t, strings.Join(steps, ", ")+", other clear 0")
		for job := range l.jobs {
			l.Wait(job, now)
		}
		if got, want := l.Summary(), recount(l); got != want {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, want)
		}
		l.Clear()
		if l.totals != (Summary{}) || l.doubtFailures != 0 || !l.pools.IsEmpty() {
			t.Fatalf("seed %d: an empty ledger has %+v, %d failures and the pools %v", seed, l.totals, l.doubtFailures, l.pools.byKey)
		}
	}
}

// BenchmarkOutage reports the cost of one job, which must not grow with their number.
func BenchmarkOutage(b *testing.B) {
	for _, jobs := range []uint64{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(jobs), func(b *testing.B) {
			for b.Loop() {
				l := NewLedger(&Pools{})
				for job := range jobs {
					for range passAfter {
						l.Fail(Job{Seq: job}, poolA, false, now)
						l.Trouble()
					}
					l.Wait(job, now)
				}
				for job := range jobs {
					l.Wait(job, 2*now)
					l.ForgetAt(job, poolA)
					l.pools.NoteDone(Job{Seq: job}, poolA)
					l.Summary()
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(jobs), "ns/job")
		})
	}
}
