package attempts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// now is the time of each failure.
const now = time.Hour

// play applies steps such as "fail 1 x10", "done 2", "crash 3" and "forget 1". The pool is "a", unless a step
// ends in "at b".
func play(t *testing.T, steps string) *Ledger {
	l := &Ledger{}
	for step := range strings.SplitSeq(steps, ", ") {
		step, pool, isElsewhere := strings.Cut(step, " at ")
		if !isElsewhere {
			pool = "a"
		}
		var verb string
		var job uint64
		times := 1
		if n, _ := fmt.Sscanf(step, "%s %d x%d", &verb, &job, &times); n < 2 {
			t.Fatalf("bad step %q", step)
		}
		for range times {
			map[string]func(){
				"fail":   func() { l.Fail(job, pool, false, now) },
				"die":    func() { l.Fail(job, pool, true, now) },
				"done":   func() { l.NoteDone(job, pool) },
				"crash":  func() { l.NoteCrash(job, pool) },
				"forget": func() { l.Forget(job) },
			}[verb]()
		}
	}
	return l
}

func TestWhenAJobIsSpent(t *testing.T) {
	for name, c := range map[string]struct {
		steps   string
		isSpent bool
		trouble Kind
	}{
		"ten failures at a pool that works":          {"fail 1, done 2, fail 1 x9", true, BadJobs},
		"nine are too few":                           {"fail 1, done 2, fail 1 x8", false, None},
		"a lone job waits for a later one":           {"fail 1 x99", false, LoneJob},
		"and then needs seven more":                  {"fail 1 x99, done 2, fail 1 x7", true, BadJobs},
		"and not six":                                {"fail 1 x99, done 2, fail 1 x6", false, None},
		"an earlier job is no proof":                 {"fail 1, done 0, fail 1 x99", false, LoneJob},
		"nor is one from before the first failure":   {"crash 1, done 2, fail 1 x99", false, LoneJob},
		"nor another pool's":                         {"fail 1, done 2 at b, fail 1 x99", false, LoneJob},
		"an outage":                                  {"fail 1 x99, fail 2 x99", false, Outage},
		"an outage that begins beside a bad job":     {"fail 1, done 2, fail 3 x5, fail 4 x5, fail 1 x99", false, Outage},
		"an outage that returns":                     {"fail 1 x9, fail 2 x9, fail 3 x9, done 2, fail 1 x99, fail 3", false, LoneJob},
		"an outage at another pool does not save it": {"fail 1, done 2, fail 3 at b, fail 1 x9", true, BadJobs},
		"a doubt ends with its job":                  {"fail 1, done 2, fail 3, forget 3, fail 1 x9", true, BadJobs},
		"or when its job is done":                    {"fail 1, fail 3, done 3, fail 1 x9", true, BadJobs},
		"each pool has its own count":                {"fail 1, fail 1 at b, done 2, done 2 at b, fail 1 x4, fail 1 x4 at b", false, None},
		"a crash alone is no failure":                {"fail 1, done 2, crash 1 x99", false, None},
	} {
		t.Run(name, func(t *testing.T) {
			l := play(t, c.steps)
			if got, trouble := l.IsSpent(1, "a"), l.Trouble(); got != c.isSpent || trouble.Kind != c.trouble {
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
	if got := play(t, "fail 1 x3, fail 1 x3 at b, fail 2 x2").CountPassing(); got != 1 {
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
	var l Ledger
	for job := range uint64(jobs) {
		for range 3 {
			l.Fail(job, "a", false, now)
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
	l.NoteDone(0, "a")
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
