package dataplane_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// asLetters makes dead letters of another source from some jobs.
func asLetters(jobs ...*wire.Message) []*wire.Message {
	for _, m := range jobs {
		m.MessageAnnotations = wire.Map{{Key: wire.Symbol("x-opt-dead-letter-reason"), Value: "rejected"}}
	}
	return jobs
}

func (s workScene) wantAside(count int, reason string) {
	s.queue.t.Helper()
	if got := s.cluster[0].source(); got.SetAside != count || !strings.Contains(got.SetAsideFor, reason) {
		s.queue.t.Errorf("the source has set %d jobs aside for %q, want %d for %q", got.SetAside, got.SetAsideFor, count, reason)
	}
}

func (r *router) awaitAside() {
	r.t.Helper()
	r.until("a job is set aside", func() bool { return r.source().SetAside == 1 })
}

func (s workScene) resume() {
	s.queue.t.Helper()
	if !s.cluster[0].node.ResumeSource("in") {
		s.queue.t.Error("the source had nothing to resume")
	}
}

func (s workScene) wantCrashes(span time.Duration, want int, deadly ...string) {
	s.queue.t.Helper()
	if got := s.superviseWorker(span, 1, isAnyOf(deadly...)); got != want {
		s.queue.t.Errorf("the worker crashed %d times in %v, want %d", got, span, want)
	}
}

func TestADeadlyJobWithoutADeadLetterIsSetAside(t *testing.T) {
	for name, begin := range map[string]func(workScene){
		"none is set": func(s workScene) {
			s.cluster[0].setDeadLetter("")
			s.begin(numberedTexts("", 20)...)
		},
		"it is one already": func(s workScene) { s.begin(asLetters(numberedTexts("", 20)...)...) },
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			begin(s)
			s.wantCrashes(time.Minute, 10, "0")
			s.wantResult(19, 0)
			s.setRoutes("route:jobs", "null")
			s.wantCrashes(6*time.Minute, 0, "0")
			s.wantAside(1, "its worker has crashed")

			s.resume()
			s.wantCrashes(time.Minute, 1, "0")
			s.wantAside(1, "its worker has crashed")
			s.resume()
			s.wantCrashes(10*time.Second, 0)
			s.wantResult(20, 0)
			s.wantAside(0, "")
		})
	}
}

func TestAJobThatIsSetAsideTakesALaterDeadLetter(t *testing.T) {
	runWorkScenes(t, "at its next failure", onePool, func(t *testing.T, s workScene) {
		s.cluster[0].setDeadLetter("NOWHERE")
		s.begin(numberedTexts("", 20)...)
		s.wantCrashes(4*time.Minute, 10, "0")
		s.wantResult(19, 0)
		s.wantAside(1, `the dead letter "NOWHERE" has not taken it`)
		s.cluster[0].mergeLines("NOWHERE --> null")
		s.wantCrashes(2*time.Minute, 1, "0")
		s.wantResult(20, 0)
		s.wantAside(0, "")
	})
}

func TestALetterThatIsRejectedAgainIsSetAside(t *testing.T) {
	for name, prefetch := range map[string]int{"and the others pass": 0, "also with a prefetch of 1": 1} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			const bad = 150 // more than a source holds
			var isMended atomic.Bool
			isBad := func(job string) bool { return job == "bad" && !isMended.Load() }
			worker := s.far.recv("jobs", asQueue).answerBy(10, failing(isRejected, isBad))
			for range bad {
				s.queue.put(asLetters(text("", "bad"))...)
			}
			s.queue.put(asLetters(numberedTexts("", 30)...)...)
			s.awaitAgreement()
			s.cluster[0].pull(dataplane.Source{URL: s.queue.url, To: "WORK", Prefetch: prefetch})
			pass(time.Minute)
			s.wantResult(30, 0)
			s.wantAside(bad, "a dead letter was rejected again")
			if state := s.cluster[0].source().State; state != "running" || worker.arrived() != bad+30 {
				t.Errorf("the source is %s after %d attempts, want running after %d", state, worker.arrived(), bad+30)
			}
			isMended.Store(true)
			s.resume()
			pass(5 * time.Second)
			s.wantResult(bad+30, 0)
		})
	}
}

func TestAJobThatIsSetAsideStillExpires(t *testing.T) {
	runWorkScenes(t, "and leaves its queue", onePool, func(t *testing.T, s workScene) {
		s.far.recv("jobs", asQueue).answerBy(10, failing(isRejected, always))
		job := text("", "bad")
		job.Header = &wire.Header{TTL: 60_000, HasTTL: true}
		s.begin(asLetters(job)...)
		pass(50 * time.Second)
		s.wantAside(1, "rejected again")
		pass(20 * time.Second)
		if got := s.cluster[0].source(); got.SetAside != 0 || got.Held != 0 || got.Expired != 1 {
			t.Errorf("got %+v, want one job expired and none held", got)
		}
	})
}

func TestASourceThatIsFullOfJobsSetAsideSaysSo(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b, r := startQueueBroker(t), start(t, dataplane.Options{LinkCredit: 8})
		b.put(asLetters(numberedTexts("", 20)...)...)
		r.answering("NAME", isRejected)
		r.pull(dataplane.Source{URL: b.url, To: "NAME"})
		r.awaitSource("waiting", "all are set aside")
	})
}

func TestAnySendersJobShowsThatAPoolWorks(t *testing.T) {
	for name, prepare := range map[string]func(workScene) (put func()){
		"a second source's": func(s workScene) func() {
			other := startQueueBroker(s.queue.t)
			both := []dataplane.Source{s.cluster[0].source().Source, {Name: "other", URL: other.url, To: "jobs"}}
			if err := s.cluster[0].node.SetSources(both); err != nil {
				s.queue.t.Fatal(err)
			}
			return func() { other.put(text("", "good")) }
		},
		"a client's": func(s workScene) func() {
			sender := s.cluster[0].send("WORK")
			return func() { sender.put(text("", "good"), false) }
		},
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			s.begin(asLetters(text("", "deadly"))...)
			put := prepare(s)
			crashes := 0
			for range 30 {
				put()
				crashes += s.superviseWorker(4*time.Second, 1, isAnyOf("deadly"))
			}
			s.wantAside(1, "its worker has crashed")
			if crashes > 13 {
				t.Errorf("the worker crashed %d times, want at most 13", crashes)
			}
		})
	}
}

func TestADeadlyJobAtTheEndOfItsQueueDoublesItsWait(t *testing.T) {
	runWorkScenes(t, "until the pool does a job", onePool, func(t *testing.T, s workScene) {
		s.begin(text("", "deadly"))
		s.wantCrashes(10*time.Minute, 15, "deadly")
		s.wantResult(0, 0)
		s.queue.put(text("", "next"))
		s.wantCrashes(time.Minute, 7, "deadly")
		s.wantResult(2, 1)
	})
}

func TestAJobStaysAsideWhenItsBrokerSendsItAgain(t *testing.T) {
	runWorkScenes(t, "but its twin gets an attempt", onePool, func(t *testing.T, s workScene) {
		s.begin(asLetters(numberedTexts("", 20)...)...)
		s.wantCrashes(time.Minute, 10, "0")
		for range 2 {
			s.queue.disconnect()
			s.wantCrashes(time.Minute, 0, "0")
			s.wantAside(1, "its worker has crashed")
		}
		s.queue.put(asLetters(numberedTexts("", 1)...)...)
		s.wantCrashes(10*time.Second, 0)
		s.wantResult(20, 0)
		s.resume()
		s.wantCrashes(10*time.Second, 0)
		s.wantResult(21, 0)
	})
}
