package dataplane_test

import (
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestAStopUnderSteadyTrafficConfirmsWhatItHasDelivered(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := &steadyWorker{manualClient: r.recv("q")}
		s := r.send("q")
		sent := []*dispatch{s.put(text("q", "job"), false)}
		pass(time.Second)
		began := time.Now()
		took := make(chan time.Duration, 1)
		go func() {
			r.stop(10 * time.Second)
			took <- time.Since(began)
		}()
		for len(took) == 0 {
			for range 8 - len(sent) + s.countAnswered(sent) {
				if x := s.try(text("q", "job"), false); x != nil {
					sent = append(sent, x)
				}
			}
			worker.step(100 * time.Millisecond)
		}
		if d := <-took; d < 5*time.Second || d > 7*time.Second {
			t.Errorf("the stop took %v, want a little more than half of the grace", d)
		}
		if confirmed := s.countAnswered(sent); confirmed != worker.arrived() {
			t.Errorf("%d messages were delivered, and %d have an outcome", worker.arrived(), confirmed)
		}
	})
}

// The worker has separate connections for receiving and sending, and a sender goes on adding jobs.
func TestAtAStopAWorkerThatSendsOnFinishesItsBacklog(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		results := r.answering("results", isAccepted)
		worker, onward, s := r.recv("q"), r.send("results"), r.send("q")
		var backlog []*dispatch
		for range 70 {
			backlog = append(backlog, s.put(text("q", "job"), false))
		}
		pass(0)
		stopped := make(chan struct{})
		go func() {
			r.stop(10 * time.Second)
			close(stopped)
		}()
		for done := range 80 {
			if done%6 == 0 {
				s.try(text("q", "later job"), false)
			}
			worker.credit(1)
			pass(100 * time.Millisecond)
			if worker.arrived() == done {
				break
			}
			onward.wantAcceptedAtOnce(onward.put(text("results", "result"), false))
			worker.accept(worker.message(done))
		}
		<-stopped
		s.wantAccepted(backlog...)
		if worker.arrived() != 79 || results.arrived() != 79 {
			t.Errorf("%d jobs gave %d results, want the backlog and the 9 jobs of the first 5 s", worker.arrived(), results.arrived())
		}
	})
}

// The message that nobody settles keeps the stop in its second step.
func TestAStopBesideAStuckHopRoutesNothingThatCannotFinish(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		r.recv("stuck")
		r.send("stuck").put(text("stuck", "never taken"), false)
		worker, s := r.recv("q"), r.send("q")
		worker.credit(100)
		pass(0)
		stopped := make(chan struct{})
		go func() {
			r.stop(10 * time.Second)
			close(stopped)
		}()
		var sent []*dispatch
		for step := range 49 { // Each job takes 2.4 s.
			sent = append(sent, s.put(text("q", "job"), false))
			pass(200 * time.Millisecond)
			if done := step - 11; done >= 0 && done < worker.arrived() {
				worker.accept(worker.message(done))
			}
		}
		<-stopped
		if confirmed := s.countAnswered(sent); confirmed != worker.arrived() || confirmed == 0 {
			t.Errorf("%d messages were delivered, and %d have an outcome", worker.arrived(), confirmed)
		}
	})
}
