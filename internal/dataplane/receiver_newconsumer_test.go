package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// releaseAll releases the messages that have arrived, as a worker does when it stops.
func (h *manualClient) releaseAll(detaches bool) {
	h.conn.Do(func() {
		for _, a := range h.came {
			a.incoming.Settle(isReleased)
		}
		if detaches {
			h.link.Detach(nil)
		}
	})
}

func TestReleasedJobsGoToAWorkerThatAttachedLater(t *testing.T) {
	for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {1, 2}} {
		for _, detaches := range []bool{false, true} {
			runSimulated(t, fmt.Sprint(at, detaches), func(t *testing.T) {
				c := startCluster(t, 3, dataplane.Options{DeliveryTimeout: 3 * time.Second}, "work --> route:jobs", "work --> route:audit")
				audit := c[2].accepting("audit")
				failed := c[0].withDeadLetter()
				old := c[at[0]].recv("jobs", asQueue)
				old.credit(20)
				pass(time.Second)
				s := c[0].send("work")
				sent := s.putAll(20)
				pass(5 * time.Second) // The delivery timeout does not bound the time in a prefetch.
				next := shiftWorker{credit: 1, each: 50 * time.Millisecond}.attach(c[at[1]])
				pass(10 * time.Millisecond)
				old.releaseAll(detaches)
				s.wantAccepted(sent...)
				if next.arrived() != 20 || audit.arrived() != 20 || failed.arrived() != 0 {
					t.Errorf("the new worker got %d, the audit %d, and the dead letter %d", next.arrived(), audit.arrived(), failed.arrived())
				}
			})
		}
	}
}

func TestNewWorkersShareWhatTwoOldOnesReleaseInTurn(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{DeliveryTimeout: 3 * time.Second})
		attach := func(n int) (workers []*manualClient) {
			for range n {
				w := r.recv("jobs", asQueue)
				w.credit(100)
				workers = append(workers, w)
			}
			return workers
		}
		old := attach(2)
		r.send("jobs").putAll(30)
		pass(time.Second)
		next := attach(3)
		for _, w := range old {
			w.releaseAll(true)
			pass(5 * time.Second)
		}
		// While an old worker is attached, the worker after it gets its turns too.
		shares := []int{next[0].arrived(), next[1].arrived(), next[2].arrived()}
		if shares[0]+shares[1]+shares[2] != 30 || slices.Min(shares) < 5 {
			t.Errorf("the new workers got %v of 30 jobs", shares)
		}
	})
}

func TestAReleasedJobIsOfferedToEachWorkerOnce(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		old := r.recv("jobs", asQueue)
		old.credit(10)
		s := r.send("jobs")
		job := s.put(body("", 1), false)
		old.message(0)
		workers := []*manualClient{old, r.recv("jobs", asQueue), r.recv("jobs", asQueue)}
		for _, w := range workers {
			w.answerWith(isReleased)
			w.credit(10)
		}
		subscriber := r.accepting("jobs")
		old.releaseAll(false)
		if got := s.outcome(job); got != "released" || subscriber.arrived() != 0 {
			t.Errorf("the job is %s, and a later subscriber got it %d times", got, subscriber.arrived())
		}
		for i, w := range workers {
			if w.arrived() != 1 {
				t.Errorf("worker %d got the job %d times", i, w.arrived())
			}
		}
	})
}

func TestWorkersThatKeepRestartingDoNotPassAJobAroundForEver(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := r.recv("jobs", asQueue)
		worker.credit(1)
		s := r.send("jobs")
		job := s.put(body("", 1), false)
		pass(time.Second)
		for restarts := 0; worker.arrived() > 0; restarts++ {
			if restarts > 3 {
				t.Fatal("the job has gone to a fourth new worker")
			}
			next := r.recv("jobs", asQueue)
			next.credit(1)
			worker.releaseAll(true)
			worker = next
			pass(time.Second)
		}
		if got := s.outcome(job); got != "released" {
			t.Errorf("the job is %s", got)
		}
	})
}

func TestAJobThatTwoPoolsReleaseStaysSafeToSendAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{}, "work --> route:bills", "work --> route:parcels")
		attach := func() []*manualClient {
			workers := []*manualClient{r.recv("bills", asQueue), r.recv("parcels", asQueue)}
			for _, w := range workers {
				w.credit(10)
			}
			pass(time.Second)
			return workers
		}
		old := attach()
		s := r.send("work")
		job := s.put(body("", 1), false)
		pass(time.Second)
		next := attach()
		for _, w := range old {
			w.releaseAll(false)
			pass(time.Second)
		}
		if arrived := next[0].arrived() + next[1].arrived(); arrived != 0 {
			t.Fatalf("%d of the two new workers got the job", arrived)
		}
		if got := s.outcome(job); got != "released" {
			t.Errorf("the job is %s", got)
		}
	})
}

func TestALaterWorkerTakesTheBacklogOfAVeryLargePool(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		for range 1100 {
			r.recv("jobs", asQueue)
		}
		s := r.send("jobs")
		sent := s.putAll(20)
		pass(2 * time.Second)
		shiftWorker{credit: 1, each: 50 * time.Millisecond}.attach(r)
		pass(10 * time.Second)
		s.wantAccepted(sent...)
	})
}
