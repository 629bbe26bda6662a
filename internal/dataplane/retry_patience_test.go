package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// runLayouts runs a test whose senders attach at near, and whose receivers of "jobs" attach at far.
func runLayouts(t *testing.T, name string, test func(t *testing.T, near, far *router)) {
	runSimulated(t, name+"/one router", func(t *testing.T) {
		r := start(t, dataplane.Options{})
		test(t, r, r)
	})
	runSimulated(t, name+"/a second router", func(t *testing.T) {
		far := start(t, dataplane.Options{})
		test(t, start(t, dataplane.Options{}, "jobs --> "+far.url+"/jobs"), far)
	})
	runSimulated(t, name+"/three members", func(t *testing.T) {
		c := startCluster(t, 3, dataplane.Options{})
		test(t, c[0], c[1])
	})
}

func (h *manualClient) putNumbers(n int, settled bool) (sent []*dispatch) {
	for i := range n {
		sent = append(sent, h.put(text("", fmt.Sprint(i)), settled))
	}
	return sent
}

// countOutcomes counts the outcomes that have come so far.
func (h *manualClient) countOutcomes(sent []*dispatch) map[string]int {
	count := map[string]int{}
	h.conn.Do(func() {
		for _, x := range sent {
			if x.answers > 0 {
				count[x.String()]++
			}
		}
	})
	return count
}

func (h *manualClient) wantOutcomes(sent []*dispatch, want string) {
	h.t.Helper()
	if got := fmt.Sprint(h.countOutcomes(sent)); got != "map["+want+"]" {
		h.t.Errorf("got the outcomes %s, want %s", got, want)
	}
}

func TestASlowWorkerKeepsItsBacklog(t *testing.T) {
	for _, settled := range []bool{false, true} {
		runLayouts(t, fmt.Sprint("settled ", settled), func(t *testing.T, near, far *router) {
			worker := far.recv("jobs", asQueue)
			pass(time.Second)
			s := near.send("jobs")
			sent := s.putNumbers(50, settled)
			for i := range sent {
				worker.credit(1)
				pass(12 * time.Second)
				if job := worker.message(i); !job.settled {
					worker.accept(job)
				}
				if i == 10 && !slices.ContainsFunc(far.node.Links(), func(l dataplane.Link) bool { return l.Overloaded }) {
					t.Error("the backlog is two minutes old, and the receiver is not overloaded")
				}
			}
			worker.wantNumbers(t, 0, len(sent))
			if !settled {
				s.wantAccepted(sent...)
			}
		})
	}
}

// Qpid JMS gives more credit only when it has done most of its prefetch.
func TestAWorkerThatAnswersWithoutTakingKeepsItsBacklog(t *testing.T) {
	runLayouts(t, "", func(t *testing.T, near, far *router) {
		worker := far.recv("jobs", asQueue)
		worker.credit(40)
		pass(time.Second)
		s := near.send("jobs")
		sent := s.putNumbers(50, false)
		for i := range 40 {
			pass(10 * time.Second)
			worker.accept(worker.message(i))
		}
		worker.accepts()
		s.wantAccepted(sent...)
	})
}

// Proton's default worker does its whole prefetch before it writes anything.
func TestAWorkerThatIsLongSilentKeepsItsPreSettledBacklog(t *testing.T) {
	runLayouts(t, "", func(t *testing.T, near, far *router) {
		worker := far.recv("jobs", asQueue)
		worker.credit(10)
		pass(time.Second)
		near.send("jobs").putNumbers(25, true)
		for range 2 {
			pass(40 * time.Second)
			worker.credit(10)
		}
		pass(time.Second)
		worker.wantNumbers(t, 0, 25)
	})
}

func TestASecondRouterWithoutARouteDoesNotKeepABacklog(t *testing.T) {
	simulated(t, func(t *testing.T) {
		far := start(t, dataplane.Options{RouteWait: 10 * time.Second})
		s := start(t, dataplane.Options{}, "jobs --> "+far.url+"/mistyped").send("jobs")
		sent := s.putNumbers(20, false)
		pass(time.Minute)
		if got := s.countOutcomes(sent); got["released"]+got["rejected amqp:not-found"] != len(sent) {
			t.Errorf("got the outcomes %v, want %d failures", got, len(sent))
		}
	})
}

func TestAJobMayOutlastTheTimeoutUntilItsWorkerCountsAsHung(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{})
		worker := &steadyWorker{manualClient: r.recv("jobs", asQueue)}
		s := r.send("jobs")
		sent := s.putNumbers(6, false)
		worker.step(4 * time.Minute)
		worker.step(11 * time.Minute)
		worker.credit(1)
		pass(32 * time.Minute)
		s.wantOutcomes(sent, "accepted:2")
		pass(2 * time.Minute)
		s.wantOutcomes(sent, "accepted:2 released:3")
	})
}

func TestACopyDoesNotStayWhereItIsNotWanted(t *testing.T) {
	split := []string{"pay --> route:stable ; pick=any ; balance=round-robin", "pay --> route:canary ; pick=any ; balance=round-robin"}
	runSimulated(t, "its split has an idle route", func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, split...)
		r.accepting("stable")
		r.recv("canary", asQueue).credit(1)
		s := r.send("pay")
		sent := s.putNumbers(20, false)
		pass(31 * time.Second)
		s.wantOutcomes(sent, "accepted:19")
	})
	runSimulated(t, "an edit has removed its route", func(t *testing.T) {
		r := startWithTable(t, dataplane.Options{}, "pay --> route:canary")
		worker := &steadyWorker{manualClient: r.recv("canary", asQueue)}
		s := r.send("pay")
		sent := s.putNumbers(20, false)
		worker.step(20 * time.Second)
		r.edited(r.table.Add("other", "route:stable"))
		r.accepting("canary.tap")
		r.mergeLines("pay --> route:canary.tap ; optional")
		worker.step(20 * time.Second)
		s.wantOutcomes(sent, "accepted:2")
		r.edited(r.table.Replace("pay", "route:stable"))
		worker.step(20 * time.Second) // The name stable has no receiver, so the copies stay.
		s.wantOutcomes(sent, "accepted:3")
		worker.step(11 * time.Second)
		s.wantOutcomes(sent, "accepted:4 released:16")
	})
}

func TestAnOldBacklogMovesToANewWorker(t *testing.T) {
	for _, place := range []int{0, 1, 2} {
		runSimulated(t, fmt.Sprint("at member ", place), func(t *testing.T) {
			c := startCluster(t, 3, dataplane.Options{})
			slow := &steadyWorker{manualClient: c[1].recv("jobs", asQueue)}
			c.awaitAgreement()
			s := c[0].send("jobs")
			sent := s.putNumbers(90, false)
			for range 10 {
				slow.step(5 * time.Second)
			}
			fast := c[place].recv("jobs", asQueue).accepts()
			for range 5 {
				slow.step(5 * time.Second)
			}
			s.wantOutcomes(sent, "accepted:90")
			if fast.arrived() < 70 {
				t.Errorf("the new worker got %d jobs", fast.arrived())
			}
		})
	}
}

// A worker that is busy with a job may not read its socket.
func TestALargeJobWaitsForABusyWorker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startStreaming(t, dataplane.Options{})
		worker := r.recv("jobs", asQueue)
		worker.credit(1)
		s := r.send("jobs")
		first := s.put(text("", "small"), false)
		job := worker.message(0)
		second := pauseMidway(s, worker)
		pass(4 * time.Minute)
		worker.accept(job)
		worker.conn.Do(func() { worker.link.Session().SetWindow(1000) })
		worker.accept(worker.message(1))
		s.wantAccepted(first, second.dispatch)
	})
}

func TestAJobCountsAsLongWhileTheNextIsHalfSent(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startStreaming(t, dataplane.Options{})
		worker := r.recv("jobs", asQueue)
		worker.credit(1)
		s := r.send("jobs")
		s.put(text("", "small"), false)
		job := worker.message(0)
		pauseMidway(s, worker)
		pass(4 * time.Minute)
		worker.accept(job)
		worker.conn.Do(func() { worker.link.Session().SetWindow(1000) })
		job = worker.message(1)
		waiting := s.put(text("", "third"), false)
		pass(8 * time.Minute) // over ten timeouts, but not three times the longest job
		worker.accept(job)
		worker.accepts()
		s.wantAccepted(waiting)
	})
}

func TestALargePulledJobWaitsUntilAnEditDisplacesIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{}, "WORK --> route:hung")
		hung := r.recv("hung", asQueue)
		hung.conn.Do(func() {
			hung.stalls = true
			hung.link.Session().SetWindow(2)
		})
		hung.credit(1)
		next := r.accepting("jobs")
		queue := startQueueBroker(t, &wire.Message{Data: [][]byte{make([]byte, 20*mib)}})
		r.pull(dataplane.Source{URL: queue.url, To: "WORK"})
		hung.awaitBytes(1)
		pass(time.Hour)
		if s := r.source(); s.Retries > 0 || hung.arrived() > 0 {
			t.Fatalf("the job is not half sent any more: %+v", s)
		}
		r.edited(r.table.Replace("WORK", "route:jobs"))
		pass(time.Minute)
		if got := [2]int{queue.state().accepted, next.arrived()}; got != [2]int{1, 1} {
			t.Errorf("%d jobs have left the queue, and the next worker got %d", got[0], got[1])
		}
	})
}
