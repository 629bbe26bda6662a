package forwarder_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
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
		"with a credit of 1":            {1, 0, []string{"0"}, 11},
		"with a large prefetch":         {100, 0, []string{"0"}, 11},
		"with a source's prefetch of 1": {1, 1, []string{"0"}, 11},
		"three in a row":                {10, 0, []string{"0", "1", "2"}, 63}, // The first thirty look like an outage.
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			s.begin(numberedTexts("", 20)...)
			s.cluster[0].pull(forwarder.Source{URL: s.queue.url, To: "WORK", Prefetch: c.prefetch})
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
		s.cluster[0].pull(forwarder.Source{URL: s.queue.url})
		for range 5 {
			s.queue.put(text("other", "y"))
			s.superviseWorker(10*time.Second, 1, always)
		}
		s.wantResult(other.arrived(), 0)
	})
}

func TestWithoutADeadLetterADeadlyJobWaitsForAMendedWorker(t *testing.T) {
	runWorkScenes(t, "and the source says so", onePool, func(t *testing.T, s workScene) {
		s.cluster[0].setDeadLetter("")
		s.begin(numberedTexts("", 20)...)
		s.superviseWorker(time.Minute, 1, isAnyOf("0"))
		s.wantResult(19, 0)
		if got := s.cluster[0].source(); !strings.Contains(got.WaitingFor, "crashes") || got.Warning != "" {
			t.Errorf("the source waits for %q and warns of %q, want the crashes and no warning", got.WaitingFor, got.Warning)
		}
		s.superviseWorker(3*time.Second, 1, isAnyOf())
		s.wantResult(20, 0)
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
