package dataplane_test

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// superviseWorker runs a worker for some time. It crashes at the jobs that are deadly, and is then started
// again after a second. The result is the number of its crashes.
func (s workScene) superviseWorker(span time.Duration, credit uint32, isDeadly func(job string) bool) (crashes int) {
	for end := time.Now().Add(span); time.Now().Before(end); pass(time.Second) {
		var isDead atomic.Bool
		h := s.far.recv("jobs", asQueue)
		h.conn.Do(func() {
			h.auto = func(a *arrival) {
				if isDead.Load() || isDeadly(a.text()) {
					isDead.Store(true)
					return
				}
				a.incoming.Settle(isAccepted)
				h.link.Grant(h.link.Credit() + 1)
			}
		})
		h.credit(credit)
		for !isDead.Load() && time.Now().Before(end) {
			pass(50 * time.Millisecond)
		}
		if isDead.Load() {
			crashes++
			h.cut()
		} else {
			h.close()
		}
	}
	return crashes
}

func isAnyOf(deadly ...string) func(string) bool {
	return func(job string) bool { return slices.Contains(deadly, job) }
}

func always(string) bool { return true }

func TestADeadlyJobDoesNotStopTheQueue(t *testing.T) {
	for name, c := range map[string]struct {
		credit   uint32
		prefetch int
		deadly   []string
		crashes  int
	}{
		"with a credit of 1":            {1, 0, []string{"0"}, 10},
		"with a large prefetch":         {100, 0, []string{"0"}, 10},
		"with a source's prefetch of 1": {1, 1, []string{"0"}, 10},
		"three in a row":                {10, 0, []string{"0", "1", "2"}, 30},
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			s.begin(numberedTexts("", 20)...)
			s.cluster[0].pull(dataplane.Source{URL: s.queue.url, To: "WORK", Prefetch: c.prefetch})
			crashes := s.superviseWorker(90*time.Second, c.credit, isAnyOf(c.deadly...))
			s.wantResult(20, len(c.deadly))
			if got := slices.Sorted(slices.Values(s.failed.texts())); !slices.Equal(got, c.deadly) {
				t.Errorf("the dead letters are %v, want %v", got, c.deadly)
			}
			if crashes != c.crashes {
				t.Errorf("the worker crashed %d times, want %d", crashes, c.crashes)
			}
		})
	}
}

func TestWorkersThatCrashAtEveryJobMakeNoDeadLetter(t *testing.T) {
	runWorkScenes(t, "and all is done afterwards", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 5)...)
		s.superviseWorker(2*time.Minute, 10, always)
		s.wantResult(0, 0)
		s.superviseWorker(10*time.Second, 10, isAnyOf())
		s.wantResult(5, 0)
	})
	runWorkScenes(t, "but for a deadly job among them", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 5)...)
		s.superviseWorker(2*time.Minute, 10, always)
		s.superviseWorker(time.Minute, 10, isAnyOf("0"))
		s.wantResult(5, 1)
	})
	runWorkScenes(t, "although a job that was begun before is still done", onePool, func(t *testing.T, s workScene) {
		busy := s.far.recv("jobs", asQueue)
		busy.credit(1)
		s.begin(numberedTexts("", 5)...)
		begun := busy.message(0)
		s.superviseWorker(2*time.Second, 1, always)
		busy.accept(begun)
		s.superviseWorker(2*time.Minute, 1, always)
		s.wantResult(1, 0)
	})
	runWorkScenes(t, "although such a job's worker then closes", onePool, func(t *testing.T, s workScene) {
		busy := s.far.recv("jobs", asQueue)
		busy.credit(1)
		s.begin(numberedTexts("", 5)...)
		begun := busy.message(0)
		s.superviseWorker(time.Second, 1, always)
		busy.accept(begun)
		busy.close()
		s.superviseWorker(2*time.Minute, 1, always)
		s.wantResult(1, 0)
	})
	runWorkScenes(t, "although one is mended before another", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 5)...)
		s.superviseWorker(2*time.Minute, 1, always)
		mended := s.far.recv("jobs", asQueue)
		mended.credit(1)
		mended.accept(mended.message(0))
		s.superviseWorker(8*time.Second, 1, always)
		mended.accepts()
		pass(10 * time.Second)
		s.wantResult(5, 0)
	})
	runWorkScenes(t, "although the outage returns", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 20)...)
		s.superviseWorker(35*time.Second, 1, always)
		left := 1
		s.superviseWorker(time.Minute, 1, func(string) bool {
			left--
			return left < 0
		})
		s.wantResult(1, 0)
	})
	runWorkScenes(t, "although another pool does the source's other jobs", onePool, func(t *testing.T, s workScene) {
		other := s.far.recv("other", asQueue).accepts()
		s.queue.put(text("jobs", "x"))
		s.cluster[0].pull(dataplane.Source{URL: s.queue.url})
		for range 5 {
			s.queue.put(text("other", "y"))
			s.superviseWorker(10*time.Second, 1, always)
		}
		s.wantResult(other.arrived(), 0)
	})
}

func TestOnlyAWorkersCrashIsBlamed(t *testing.T) {
	for name, c := range map[string]struct {
		options []attachOption
		leave   func(*manualClient)
	}{
		"not an orderly close":     {[]attachOption{asQueue}, (*manualClient).close},
		"not a receiver of copies": {nil, (*manualClient).cut},
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			s.begin(numberedTexts("", 30)...)
			for range 15 {
				h := s.far.recv("jobs", c.options...)
				h.credit(2)
				h.accept(h.message(1))
				pass(time.Second)
				c.leave(h)
				pass(6 * time.Second)
			}
			s.wantResult(15, 0)
			if got := s.cluster[0].source().WaitingFor; strings.Contains(got, "crash") {
				t.Errorf("the source waits for %q, want no word of crashes", got)
			}
		})
	}
}

// answerBy makes a receiver answer each message at once, and give its credit back.
func (h *manualClient) answerBy(credit uint32, answer func(job string) *wire.State) *manualClient {
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			a.incoming.Settle(answer(a.text()))
			h.link.Grant(h.link.Credit() + 1)
		}
	})
	h.credit(credit)
	return h
}

func failing(how *wire.State, isBad func(job string) bool) func(string) *wire.State {
	return func(job string) *wire.State {
		if isBad(job) {
			return how
		}
		return isAccepted
	}
}

// isPutBack is what Proton's Python client answers for a release.
var isPutBack = &wire.State{Kind: wire.Modified}

var failedAnswers = map[string]*wire.State{"modified": isModified, "released": isReleased, "modified without flags": isPutBack}

func (s workScene) wantWaitingFor(want string) {
	s.queue.t.Helper()
	if got := s.cluster[0].source().WaitingFor; !strings.Contains(got, want) || (want == "") != (got == "") {
		s.queue.t.Errorf("the source waits for %q, want %q", got, want)
	}
}

func TestAnOutageMakesNoDeadLetter(t *testing.T) {
	for name, answer := range failedAnswers {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			var isMended atomic.Bool
			worker := s.far.recv("jobs", asQueue).answerBy(10, failing(answer, func(string) bool { return !isMended.Load() }))
			s.begin(numberedTexts("", 300)...)
			pass(time.Minute)
			s.wantResult(0, 0)
			s.wantWaitingFor("jobs have met")
			before := worker.arrived()
			pass(time.Minute)
			if attempts, taken := worker.arrived()-before, s.queue.state().unsettled; attempts > 60*25 || taken > 140 {
				t.Errorf("%d attempts in a minute, of %d jobs", attempts, taken)
			}
			isMended.Store(true)
			pass(10 * time.Second)
			s.wantResult(300, 0)
			s.wantWaitingFor("")
		})
	}
}

func TestBadJobsDoNotStopTheQueue(t *testing.T) {
	const bad = 110 // more than a source holds
	isBad := func(job string) bool { n, _ := strconv.Atoi(job); return n < bad }
	runWorkScenes(t, "but become dead letters", onePool, func(t *testing.T, s workScene) {
		s.far.recv("jobs", asQueue).answerBy(10, failing(isModified, isBad))
		s.begin(numberedTexts("", 200)...)
		pass(2 * time.Minute)
		s.wantResult(200, bad)
	})
	runWorkScenes(t, "even without a dead letter", onePool, func(t *testing.T, s workScene) {
		s.cluster[0].setDeadLetter("")
		s.far.recv("jobs", asQueue).answerBy(10, failing(isModified, isBad))
		s.begin(numberedTexts("", 200)...)
		pass(2 * time.Minute)
		s.wantResult(200-bad, 0)
		s.wantAside(bad, "answered modified")
	})
}

func TestALoneFailingJobWaitsForTheNext(t *testing.T) {
	for name, answer := range failedAnswers {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			s.far.recv("jobs", asQueue).answerBy(10, failing(answer, isAnyOf("bad")))
			s.begin(text("", "good"), text("", "bad"))
			pass(longWait)
			s.wantResult(1, 0)
			s.wantWaitingFor("one job has met")
			s.queue.put(text("", "next"))
			pass(45 * time.Second)
			s.wantResult(3, 1)
		})
	}
}

func TestAJobThatIsPutBackKeepsItsDeliveryCount(t *testing.T) {
	runWorkScenes(t, "and is no dead letter", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 20)...)
		for left := 20; left > 0; left-- {
			h := s.far.recv("jobs", asQueue)
			h.credit(uint32(left))
			if header := h.message(left - 1).message.Header; header != nil && header.DeliveryCount != 0 {
				t.Fatalf("got the delivery count %d, want 0", header.DeliveryCount)
			}
			h.accept(h.message(0))
			for i := 1; i < left; i++ {
				h.answer(h.message(i), isPutBack)
			}
			h.close()
			pass(6 * time.Second)
		}
		s.wantResult(20, 0)
	})
}

// The worker works through its prefetch before it writes any answer, as Proton does.
func TestADeadlyJobIsFoundBehindUnsentAnswers(t *testing.T) {
	runWorkScenes(t, "in a dozen crashes", onePool, func(t *testing.T, s workScene) {
		s.begin(numberedTexts("", 61)...)
		crashes := 0
		h := s.far.recv("jobs", asQueue)
		h.credit(10)
		for answered, end := 0, time.Now().Add(time.Minute); time.Now().Before(end); pass(50 * time.Millisecond) {
			batch := h.texts()[answered:]
			if slices.Contains(batch, "6") {
				crashes++
				h.cut()
				pass(time.Second)
				h, answered = s.far.recv("jobs", asQueue), 0
				h.credit(10)
				continue
			}
			for range batch {
				h.accept(h.message(answered))
				h.conn.Do(func() { h.link.Grant(h.link.Credit() + 1) })
				answered++
			}
		}
		s.wantResult(61, 1)
		if got := s.failed.texts(); crashes != 12 || !slices.Equal(got, []string{"6"}) {
			t.Errorf("%d crashes, and the dead letters %v", crashes, got)
		}
	})
}

func TestWhenJobsGoOutAlone(t *testing.T) {
	crash := func(s workScene, times int) *manualClient {
		s.begin(numberedTexts("", 10)...)
		for range times {
			h := s.far.recv("jobs", asQueue)
			h.credit(10)
			h.message(9)
			h.cut()
			pass(time.Second)
		}
		h := s.far.recv("jobs", asQueue)
		h.credit(10)
		pass(time.Second)
		return h
	}
	runWorkScenes(t, "not after one crash", onePool, func(t *testing.T, s workScene) {
		crash(s, 1).wantNumbers(t, 0, 10)
	})
	runWorkScenes(t, "after two, until a worker has answered nothing for a minute", onePool, func(t *testing.T, s workScene) {
		h := crash(s, 2)
		h.accept(h.message(0))
		pass(55 * time.Second)
		h.wantNumbers(t, 0, 2)
		pass(10 * time.Second)
		h.wantNumbers(t, 0, 10)
	})
}

func TestWorkersWithALargePrefetchRecoverFromAnOutageAtOnce(t *testing.T) {
	runWorkScenes(t, "within seconds", onePool, func(t *testing.T, s workScene) {
		var isMended atomic.Bool
		s.far.recv("jobs", asQueue).answerBy(1000, failing(isModified, func(string) bool { return !isMended.Load() }))
		s.begin(numberedTexts("", 1200)...)
		pass(2 * time.Second)
		isMended.Store(true)
		pass(4 * time.Second)
		s.wantResult(1200, 0)
	})
}
