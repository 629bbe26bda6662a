package dataplane_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

const keyCount = 7

var hashGroup = []string{"WORK --> route:a ; pick=any ; balance=hash", "WORK --> route:b ; pick=any ; balance=hash"}

func keyedJobs(n int) []*wire.Message {
	jobs := numberedTexts("", n)
	for i, m := range jobs {
		m.Properties = &wire.Properties{GroupID: fmt.Sprint("key", i%keyCount)}
	}
	return jobs
}

// steppedWorker has a credit of 10, and does one job at each step.
type steppedWorker struct {
	*manualClient
	next int
}

func (r *router) steppedWorker(name string) *steppedWorker {
	w := &steppedWorker{manualClient: r.recv(name, asQueue)}
	w.credit(10)
	return w
}

func (w *steppedWorker) step() (job int, ok bool) {
	if w == nil || w.next == w.arrived() {
		return 0, false
	}
	a := w.message(w.next)
	w.next++
	w.accept(a)
	w.conn.Do(func() { w.link.Grant(w.link.Credit() + 1) })
	job, _ = strconv.Atoi(a.text())
	return job, true
}

func TestAKeyKeepsItsOrderWhileWorkersRestart(t *testing.T) {
	for name, stop := range map[string]func(*steppedWorker){
		"detach": func(w *steppedWorker) { w.close() },
		"kill":   func(w *steppedWorker) { w.cut() },
		"release": func(w *steppedWorker) {
			w.conn.Do(func() { w.link.Grant(0) })
			pass(time.Millisecond)
			for ; w.next < w.arrived(); w.next++ {
				w.answer(w.message(w.next), isReleased)
			}
			pass(200 * time.Millisecond)
			w.close()
		},
	} {
		runWorkScenes(t, name, hashGroup, func(t *testing.T, s workScene) {
			workers := []*steppedWorker{s.far.steppedWorker("a"), s.cluster[0].steppedWorker("b")}
			s.begin(keyedJobs(400)...)
			latest := map[int]int{}
			for step := range 1000 {
				pass(20 * time.Millisecond)
				for _, w := range workers {
					if job, ok := w.step(); ok && job < latest[job%keyCount] {
						t.Fatalf("job %d is done after %d", job, latest[job%keyCount])
					} else if ok {
						latest[job%keyCount] = job
					}
				}
				pass(0)
				switch step {
				case 20, 90, 150:
					stop(workers[0])
					workers[0] = nil
				case 50, 91, 155:
					workers[0] = s.far.steppedWorker("a")
				}
			}
			s.wantResult(400, 0)
		})
	}
}

func TestAFailingJobHoldsUpItsKeyOnlyThreeTimes(t *testing.T) {
	runWorkScenes(t, "and is a dead letter in the end", hashGroup, func(t *testing.T, s workScene) {
		for _, name := range []string{"a", "b"} {
			s.far.recv(name, asQueue).answerBy(1, failing(isModified, isAnyOf("0")))
		}
		s.begin(keyedJobs(100)...)
		pass(2 * time.Second)
		s.wantResult(99, 0)
		pass(time.Minute)
		s.wantResult(100, 1)
	})
}

func TestTheKeysOfAWorkerThatStaysAwayMove(t *testing.T) {
	runWorkScenes(t, "in their order", hashGroup, func(t *testing.T, s workScene) {
		leaving := s.far.steppedWorker("a")
		s.begin(keyedJobs(50)...)
		leaving.message(9)
		next := s.far.recv("b", asQueue).accepts()
		pass(time.Second)
		leaving.close()
		pass(time.Second)
		s.wantResult(50, 0)
		wantOrderOfKeys(t, next.texts())
	})
}

func wantOrderOfKeys(t *testing.T, jobs []string) {
	t.Helper()
	latest := map[int]int{}
	for _, text := range jobs {
		job, _ := strconv.Atoi(text)
		if job < latest[job%keyCount] {
			t.Fatalf("job %d comes after %d", job, latest[job%keyCount])
		}
		latest[job%keyCount] = job
	}
}

func TestKeysLeaveADrainedNameWhenAnotherWorkerReturns(t *testing.T) {
	routes := []string{"WORK --> route:workers ; pick=any ; balance=hash", "WORK --> route:b ; pick=any ; balance=hash"}
	withWorkersAt(t, routes, func(t *testing.T, near, far *router, drain func(bool)) {
		paused := far.recv("workers", asQueue).accepts()
		leaving := near.steppedWorker("b")
		drain(true)
		b := startQueueBroker(t, keyedJobs(50)...)
		near.pull(dataplane.Source{URL: b.url, To: "WORK"})
		leaving.message(9)
		leaving.close() // Its jobs return while the drained name has the only worker.
		pass(time.Second)
		next := near.recv("b", asQueue).accepts()
		pass(2 * time.Second)
		if paused.arrived() != 0 || next.arrived() != 50 {
			t.Fatalf("the drained name has %d jobs, and the other %d, want 0 and 50", paused.arrived(), next.arrived())
		}
		wantOrderOfKeys(t, next.texts())
	})
}
