package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// workScene is a cluster whose first member pulls jobs to WORK, and has a dead letter.
type workScene struct {
	cluster
	queue  *queueBroker
	far    *router // the member for the receivers
	failed *manualClient
}

// runWorkScenes runs a test with its receivers at the source's member, and again at another.
func runWorkScenes(t *testing.T, name string, routes []string, test func(*testing.T, workScene)) {
	for far, where := range []string{"here", "at a member"} {
		runSimulated(t, name+"/"+where, func(t *testing.T) {
			s := workScene{cluster: startCluster(t, 2, dataplane.Options{}), queue: startQueueBroker(t)}
			s.far = s.cluster[far]
			for _, r := range s.cluster {
				r.mergeLines(routes...)
			}
			s.failed = s.cluster[0].withDeadLetter()
			test(t, s)
		})
	}
}

// setRoutes replaces the routes of WORK at every member.
func (s workScene) setRoutes(addresses ...string) {
	for _, r := range s.cluster {
		r.edited(r.table.ReplaceAll("WORK", addresses))
	}
}

// begin queues jobs and starts the source.
func (s workScene) begin(jobs ...*wire.Message) {
	s.awaitAgreement()
	s.queue.put(jobs...)
	s.cluster[0].pull(dataplane.Source{URL: s.queue.url, To: "WORK"})
}

// wantResult checks how many jobs have left the queue, and how many of those are dead letters.
func (s workScene) wantResult(left, letters int) {
	s.queue.t.Helper()
	if got := [2]int{s.queue.state().accepted, s.failed.arrived()}; got != [2]int{left, letters} {
		s.queue.t.Errorf("%d jobs have left the queue, %d as dead letters, want %d and %d; the source: %+v",
			got[0], got[1], left, letters, s.cluster[0].source())
	}
}

// texts returns the bodies of the messages that have arrived.
func (h *manualClient) texts() (all []string) {
	for i := range h.arrived() {
		all = append(all, h.message(i).text())
	}
	return all
}

func (h *manualClient) wantNumbers(t *testing.T, from, to int) {
	t.Helper()
	var want []string
	for i := from; i < to; i++ {
		want = append(want, fmt.Sprint(i))
	}
	if got := h.texts(); !slices.Equal(got, want) {
		t.Errorf("the receiver got %v, want %v", got, want)
	}
}

var (
	onePool   = []string{"WORK --> route:jobs"}
	withAudit = []string{"WORK --> route:jobs", "WORK --> route:audit"}
)

func TestASlowWorkerGetsTheQueuesOrder(t *testing.T) {
	runWorkScenes(t, "despite an unrelated edit", onePool, func(t *testing.T, s workScene) {
		h := shiftWorker{credit: 1, each: 40 * time.Second}.attach(s.far)
		s.begin(numberedTexts("", 7)...)
		pass(time.Minute)
		for _, r := range s.cluster {
			r.addRoute("UNRELATED", "null")
		}
		pass(4 * time.Minute)
		h.wantNumbers(t, 0, 7)
		if retries := s.cluster[0].source().Retries; retries != 0 {
			t.Errorf("the source has made %d retries, want none", retries)
		}
	})
}

func TestWaitingJobsFollowAnEdit(t *testing.T) {
	for name, options := range map[string][]attachOption{"a hung worker": {asQueue}, "a hung receiver of copies": nil} {
		runWorkScenes(t, "away from "+name, []string{"WORK --> route:hung"}, func(t *testing.T, s workScene) {
			s.far.recv("hung", options...).credit(10)
			next := shiftWorker{credit: 1}.attach(s.far)
			s.begin(numberedTexts("", 30)...)
			pass(time.Minute)
			s.setRoutes("route:hung", "null") // The first edit still leads there.
			pass(time.Second)
			s.setRoutes("route:jobs")
			pass(2 * time.Second)
			if got := slices.Sorted(slices.Values(next.texts())); len(got) != 20 || got[0] != "10" {
				t.Errorf("the new worker got %v, want the jobs from 10 to 29", got)
			}
			s.wantResult(20, 0)
		})
	}
	runWorkScenes(t, "that deletes a hung audit's route", withAudit, func(t *testing.T, s workScene) {
		s.far.recv("audit").credit(10)
		h := shiftWorker{credit: 1}.attach(s.far)
		s.begin(numberedTexts("", 30)...)
		pass(6 * time.Minute)
		s.wantResult(0, 0)
		s.setRoutes("route:jobs")
		pass(2 * time.Second)
		h.wantNumbers(t, 0, 30)
		s.wantResult(30, 0)
	})
}

func TestAHungWorkersWaitingJobsGoToAnother(t *testing.T) {
	for name, c := range map[string]struct {
		routes []string
		hungAt string
	}{
		"of its pool": {onePool, "jobs"},
		"in a split":  {[]string{"WORK --> route:jobs ; pick=any ; balance=weighted", "WORK --> route:hung ; pick=any ; balance=weighted"}, "hung"},
	} {
		runWorkScenes(t, name, c.routes, func(t *testing.T, s workScene) {
			s.far.recv(c.hungAt, asQueue).credit(1)
			shiftWorker{credit: 1}.attach(s.far)
			s.begin(numberedTexts("", 10)...)
			pass(4 * time.Minute)
			s.wantResult(9, 0)
		})
	}
}

func TestAWaitingJobStillExpires(t *testing.T) {
	runWorkScenes(t, "behind a slow worker", onePool, func(t *testing.T, s workScene) {
		h := s.far.recv("jobs", asQueue)
		h.credit(1)
		jobs := numberedTexts("", 2)
		jobs[1].Header = &wire.Header{TTL: 45_000, HasTTL: true}
		s.begin(jobs...)
		pass(44 * time.Second)
		s.wantResult(0, 0)
		pass(2 * time.Second)
		s.wantResult(1, 1)
		h.wantNumbers(t, 0, 1)
	})
}

func TestWaitingJobsEndWithTheirSourcesLink(t *testing.T) {
	runWorkScenes(t, "and are done once", onePool, func(t *testing.T, s workScene) {
		h := s.far.recv("jobs", asQueue)
		s.begin(numberedTexts("", 3)...)
		pass(time.Minute)
		s.queue.disconnect()
		pass(time.Minute)
		h.accepts()
		pass(time.Second)
		h.wantNumbers(t, 0, 3)
	})
}

func TestASecondRouteDoesNotShortenAJob(t *testing.T) {
	runWorkScenes(t, "of a direct sender", withAudit, func(t *testing.T, s workScene) {
		s.far.accepting("audit")
		shiftWorker{credit: 1, each: 330 * time.Second}.attach(s.far)
		s.awaitAgreement()
		sender := s.cluster[0].send("WORK")
		sent := sender.putAll(1)
		pass(331 * time.Second)
		sender.wantAccepted(sent...)
		s.wantResult(0, 0)
	})
}

func TestAJobThatWasNeverSentKeepsItsDeliveryCount(t *testing.T) {
	runWorkScenes(t, "beside an audit", withAudit, func(t *testing.T, s workScene) {
		s.far.accepting("audit")
		leaving := s.far.recv("jobs", asQueue)
		s.begin(numberedTexts("", 1)...)
		pass(time.Second)
		leaving.close()
		pass(time.Second)
		if header := (shiftWorker{credit: 1}).attach(s.far).message(0).message.Header; header != nil && header.DeliveryCount != 0 {
			t.Errorf("the job has the delivery count %d, want 0", header.DeliveryCount)
		}
	})
}

func TestAPrefetchedJobKeepsItsDeliveryCount(t *testing.T) {
	for name, c := range map[string]struct {
		leave func(*manualClient)
		want  []uint32
	}{
		"at an orderly close": {(*manualClient).close, []uint32{0, 0}},
		"behind a crash":      {(*manualClient).cut, []uint32{1, 0}},
	} {
		runWorkScenes(t, name, onePool, func(t *testing.T, s workScene) {
			leaving := s.far.recv("jobs", asQueue)
			leaving.credit(2)
			s.begin(numberedTexts("", 2)...)
			leaving.message(1)
			c.leave(leaving)
			pass(time.Second)
			next := shiftWorker{credit: 2}.attach(s.far)
			got := make([]uint32, 2)
			for i := range got {
				if header := next.message(i).message.Header; header != nil {
					got[i] = header.DeliveryCount
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("the jobs have the delivery counts %v, want %v", got, c.want)
			}
		})
	}
}

func TestEachNameBehindAWildcardGetsItsJob(t *testing.T) {
	routes := []string{"WORK --> route:q/mail", "WORK --> route:q/bill", "q/* --> route:a-$1 ; pick=first", "q/* --> route:b-$1 ; pick=first"}
	runWorkScenes(t, "although one has done it", routes, func(t *testing.T, s workScene) {
		mail := s.far.recv("a-mail", asQueue).accepts()
		leaving := s.far.recv("a-bill", asQueue)
		s.begin(numberedTexts("", 3)...)
		pass(time.Second)
		leaving.close()
		pass(time.Second)
		bill := s.far.recv("a-bill", asQueue).accepts()
		pass(time.Second)
		mail.wantNumbers(t, 0, 3)
		bill.wantNumbers(t, 0, 3)
	})
}

func TestALargeJobIsNotStreamedAtAMember(t *testing.T) {
	runWorkScenes(t, "so it can follow an edit", []string{"WORK --> route:hung"}, func(t *testing.T, s workScene) {
		s.far.recv("hung", asQueue)
		next := shiftWorker{credit: 1}.attach(s.far)
		s.begin(body("", 8<<20))
		pass(time.Minute)
		s.setRoutes("route:jobs")
		pass(2 * time.Second)
		if got := [2]int{next.arrived(), int(s.far.counter("streamed"))}; got != [2]int{1, 0} {
			t.Errorf("%d jobs have arrived, and %d were streamed, want 1 and 0", got[0], got[1])
		}
	})
}

func TestOnlyRepeatedReleasesCount(t *testing.T) {
	runWorkScenes(t, "the tenth makes a dead letter", onePool, func(t *testing.T, s workScene) {
		h := s.far.recv("jobs", asQueue).answerBy(100, failing(isReleased, isAnyOf("0")))
		s.begin(numberedTexts("", 1)...)
		pass(500 * time.Millisecond)
		s.queue.put(text("", "later"))
		pass(time.Minute)
		s.wantResult(2, 1)
		if got := h.arrived() - 1; got != 11 {
			t.Errorf("the worker got the job %d times, want 11", got)
		}
	})
	runWorkScenes(t, "workers that overlap and stop make none", onePool, func(t *testing.T, s workScene) {
		old := s.far.recv("jobs", asQueue)
		old.credit(5)
		s.begin(numberedTexts("", 5)...)
		for range 15 {
			old.message(4)
			next := s.far.recv("jobs", asQueue)
			next.credit(5)
			old.releaseAll(false)
			pass(200 * time.Millisecond)
			old.close()
			old = next
		}
		s.wantResult(0, 0)
	})
}

func TestAJobThatWasOnlyQueuedGoesToTheReplacement(t *testing.T) {
	for name, c := range map[string]struct {
		target    string
		isSettled bool
	}{
		"of an anonymous sender": {"", false}, "of a sender with a target": {"WORK", false}, "that is pre-settled": {"WORK", true},
	} {
		runWorkScenes(t, name, withAudit, func(t *testing.T, s workScene) {
			if c.isSettled {
				s.far = s.cluster[0] // At another member, such a job may be dropped.
			}
			audit := s.far.recv("audit")
			audit.credit(10)
			old := s.far.recv("jobs", asQueue)
			s.awaitAgreement()
			sender := s.cluster[0].send(c.target)
			var sent []*dispatch
			for _, m := range numberedTexts("WORK", 10) {
				sent = append(sent, sender.put(m, c.isSettled))
			}
			pass(100 * time.Millisecond)
			next := s.cluster[0].recv("jobs", asQueue)
			next.credit(10)
			pass(100 * time.Millisecond)
			old.close()
			pass(100 * time.Millisecond)
			next.wantNumbers(t, 0, 10) // The audit has not answered yet.
			if !c.isSettled {
				for i := range sent {
					next.accept(next.message(i))
					audit.accept(audit.message(i))
				}
				sender.wantAccepted(sent...)
			}
		})
	}
}
