package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// withWorkersAt runs a test with one router, and with two members of which the second has the workers.
func withWorkersAt(t *testing.T, routes []string, test func(t *testing.T, near, far *router, drain func(bool))) {
	for name, size := range map[string]int{"one router": 1, "two members": 2} {
		runSimulated(t, name, func(t *testing.T) {
			c := startCluster(t, size, dataplane.Options{})
			for _, r := range c {
				r.mergeLines(routes...)
			}
			test(t, c[0], c[size-1], func(isDrained bool) {
				pass(time.Second)
				for _, r := range c {
					r.setDrain("route:workers", isDrained)
				}
				pass(time.Second)
			})
		})
	}
}

func TestASourcesFanOutWaitsForADrainedName(t *testing.T) {
	for name, kind := range map[string]attachOption{"competing": asQueue, "copying": func(*engine.AttachOptions) {}} {
		t.Run(name, func(t *testing.T) {
			withWorkersAt(t, []string{"WORK --> route:workers", "WORK --> route:billing"}, func(t *testing.T, near, far *router, drain func(bool)) {
				letters := near.withDeadLetter()
				billing := near.accepting("billing")
				first := far.recv("workers", kind)
				first.credit(1)
				pass(time.Second)
				b := startQueueBroker(t, numberedTexts("", 50)...)
				near.pull(dataplane.Source{URL: b.url, To: "WORK"})
				job := first.message(0)
				drain(true)
				pulled := billing.arrived()
				first.accept(job)
				first.credit(100)
				pass(longWait)
				near.awaitSource("waiting", "route:workers is drained")
				if first.arrived() != 1 || billing.arrived() != pulled || pulled == 50 {
					t.Fatalf("the worker has %d jobs, and billing %d after %d", first.arrived(), billing.arrived(), pulled)
				}
				first.close()
				second := far.recv("workers", kind).accepts()
				pass(longWait)
				if n := second.arrived(); n != 0 {
					t.Fatalf("a new worker has got %d jobs", n)
				}
				drain(false)
				pass(time.Minute)
				near.awaitAccepted(b, 50)
				if second.arrived() != 49 || billing.arrived() != 50 || letters.arrived() != 0 {
					t.Errorf("the worker has %d jobs, billing %d, and %d are dead letters", second.arrived(), billing.arrived(), letters.arrived())
				}
			})
		})
	}
}

func TestASplitAvoidsADrainedName(t *testing.T) {
	withWorkersAt(t, []string{"WORK --> route:workers ; pick=first", "WORK --> route:canary ; pick=first"}, func(t *testing.T, near, far *router, drain func(bool)) {
		workers := far.recv("workers", asQueue).accepts()
		canary := near.accepting("canary")
		drain(true)
		s := near.send("WORK")
		s.wantAcceptedAtOnce(s.putNumbers(10, false)...)
		canary.wantEachOnce(10)
		drain(false)
		s.wantAcceptedAtOnce(s.putNumbers(3, false)...)
		workers.wantEachOnce(3)
	})
}

func TestTheBacklogOfADrainedPoolGoesToTheOtherName(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "WORK --> route:workers ; pick=first", "WORK --> route:canary ; pick=first")
		r.recv("workers", asQueue)
		r.recv("workers", asQueue)
		canary := r.accepting("canary")
		s := r.send("WORK")
		sent := s.putNumbers(6, false)
		pass(time.Second)
		r.setDrain("route:workers", true)
		pass(time.Second)
		s.wantOutcomes(sent, "accepted:6")
		canary.wantEachOnce(6)
	})
}

func TestADrainedReceiverDoesNotCountAsWorking(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := r.recv("workers", asQueue)
		worker.credit(1)
		s := r.send("workers")
		sent := s.putNumbers(3, false)
		pass(2 * time.Minute) // The backlog waits, since the worker holds a job.
		r.setDrain("route:workers", true)
		worker.credit(10)
		pass(20 * time.Second)
		r.awaitHop("route:workers", "draining", 3)
		s.wantOutcomes(sent, "")
		if slices.ContainsFunc(r.node.Links(), func(l dataplane.Link) bool { return l.Stalled+l.Paused > 0 }) {
			t.Error("the receiver is reported as stalled")
		}
		pass(20 * time.Second)
		s.wantOutcomes(sent[1:], "released:2")
		worker.accept(worker.message(0))
		r.awaitHop("route:workers", "drained", 0)
	})
}

func TestAShovelWaitsForTheEndOfADrain(t *testing.T) {
	withWorkersAt(t, []string{"WORK --> route:workers"}, func(t *testing.T, near, far *router, drain func(bool)) {
		worker := far.recv("workers", asQueue).accepts()
		drain(true)
		s := near.shovel("WORK")
		sent := s.putNumbers(10, false)
		pass(longWait)
		s.wantOutcomes(sent, "")
		worker.wantEachOnce(0)
		drain(false)
		s.wantOutcomes(sent, "accepted:10")
		worker.wantEachOnce(10)
	})
}

func TestATapOfADrainedNameGoesOnWatching(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := r.accepting("workers")
		tap := r.recv("workers", withCapability(wire.Symbol("fingerpost:tap"))).accepts()
		r.setDrain("route:workers", true)
		r.send("workers").putNumbers(1, false)
		pass(time.Second)
		tap.wantEachOnce(1)
		worker.wantEachOnce(0)
	})
}

func TestASourcesWaitingJobsLeaveADrainedNameOfASplit(t *testing.T) {
	split := []string{"WORK --> route:workers ; pick=any ; balance=round-robin", "WORK --> route:other ; pick=any ; balance=round-robin"}
	withWorkersAt(t, split, func(t *testing.T, near, far *router, drain func(bool)) {
		far.recv("workers", asQueue).credit(1)
		far.recv("other", asQueue).accepts()
		pass(time.Second)
		queue := startQueueBroker(t, numberedTexts("", 50)...)
		near.pull(dataplane.Source{URL: queue.url, To: "WORK"})
		pass(500 * time.Millisecond)
		drain(true)
		pass(3 * time.Second)
		if got := queue.state().accepted; got != 49 {
			t.Errorf("%d jobs are done, want all but the one that the paused worker holds", got)
		}
	})
}

func TestJobsThatWaitAtADrainedNameDoNotDelayAStop(t *testing.T) {
	withWorkersAt(t, []string{"WORK --> route:workers"}, func(t *testing.T, near, far *router, drain func(bool)) {
		far.recv("workers", asQueue)
		pass(time.Second)
		near.pull(dataplane.Source{URL: startQueueBroker(t, numberedTexts("", 50)...).url, To: "WORK"})
		pass(time.Second)
		drain(true)
		began := time.Now()
		if near.stop(time.Minute); time.Since(began) > 10*time.Second {
			t.Errorf("the stop took %v", time.Since(began))
		}
	})
}

func TestADeadlyJobLetsOthersPassBesideADrainedName(t *testing.T) {
	split := []string{"WORK --> route:jobs ; pick=any", "WORK --> route:workers ; pick=any"}
	runWorkScenes(t, "of a split", split, func(t *testing.T, s workScene) {
		s.far.recv("workers", asQueue).credit(1)
		for _, r := range s.cluster {
			r.setDrain("route:workers", true)
		}
		s.begin(numberedTexts("", 5)...)
		if crashes := s.superviseWorker(time.Minute, 1, isAnyOf("0")); crashes != 10 {
			t.Errorf("the worker crashed %d times, want 10", crashes)
		}
		s.wantResult(5, 1)
	})
}
