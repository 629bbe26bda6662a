package dataplane_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// These tests cross each kind of edit with each kind of sender, at one router. The pool a is the hop
// at which the jobs wait, and b is the new one. Both are brokers, so that the outbox keeps its copies.

// keepers are the senders whose waiting messages the router keeps in different ways.
var keepers = []*senderKind{targetedSender, anonymousSender, storeSender, sourceSender, outboxSender}

// blockages are the ways in which a hop takes nothing. Each returns a function that ends that.
var blockages = []struct {
	name  string
	begin func(s *scene, pool string) (end func())
}{
	{"down", (*scene).startBehindClosedPort},
	{"full", (*scene).startFullBroker},
}

// redialled allows for the pause before a hop is dialled again.
const redialled = 10 * time.Second

func TestAWaitingJobFollowsAnEdit(t *testing.T) {
	all := func(string, int) bool { return true }
	isEarly := func(_ string, job int) bool { return job < 2 }
	edits := []struct {
		name          string
		before, after []string
		moves         func(address string, job int) bool
		discards      bool
	}{
		{"own-route", []string{"orders.* --> @a"}, []string{"orders.* --> @b"}, all, false},
		{
			"outer-route", []string{"orders.* --> route:east", "east --> @a", "west --> @b"},
			[]string{"orders.* --> route:west", "east --> @a", "west --> @b"}, all, false,
		},
		{
			"inner-route", []string{"orders.* --> route:east", "east --> @a"},
			[]string{"orders.* --> route:east", "east --> @b"}, all, false,
		},
		{"null", []string{"orders.* --> @a"}, []string{"orders.* --> null"}, all, true},
		{
			"outer-null", []string{"orders.* --> route:east", "east --> @a"},
			[]string{"orders.* --> null", "east --> @a"}, all, true,
		},
		{
			"route-before-fallback", []string{"orders.* --> @a ; fallback"},
			[]string{"orders.* --> @a ; fallback", "orders.eu --> @b"},
			func(address string, _ int) bool { return address == jobAddress }, false,
		},
		{
			"selector-before-fallback", []string{"orders.* --> @a ; fallback"},
			[]string{"orders.* --> @a ; fallback", `orders.* --> @b ; selector="n < 2"`}, isEarly, false,
		},
		{
			"new-selectors", []string{"orders.* --> @a"},
			[]string{`orders.* --> @a ; selector="n >= 2"`, `orders.* --> @b ; selector="n < 2"`}, isEarly, false,
		},
	}
	for i, sender := range keepers {
		for j, edit := range edits {
			for k, blockage := range blockages {
				for l, addresses := range [][]string{{jobAddress}, {jobAddress, "orders.us"}} {
					name := fmt.Sprintf("%s/%s/%s/%d-addresses", sender.name, edit.name, blockage.name, len(addresses))
					runCrossed(t, name, i+j+2*k+4*l, func(t *testing.T) {
						s := newScene(t, sameRouter, sender, dataplane.Options{})
						unblock := blockage.begin(s, "a")
						s.startBroker("b", brokerScript{})
						s.load(edit.before...)

						addressOf := func(job int) string { return addresses[job%len(addresses)] }
						want := allAccepted(len(waitingJobs), nil)
						want.orderKey = addressOf
						var staying []int
						for _, job := range waitingJobs {
							s.sendTo(addressOf(job), job)
							switch {
							case !edit.moves(addressOf(job), job):
								staying = append(staying, job)
								want.told[job] = nothing
							case !edit.discards:
								want.done["b"] = append(want.done["b"], job)
							}
						}
						pass(absence)
						s.load(edit.after...)
						s.wantFate(want, atOnce)

						unblock()
						want.done["a"] = staying
						want.told = slices.Repeat([]string{"accepted"}, len(waitingJobs))
						s.wantFate(want, redialled)
					})
				}
			}
		}
	}
}

// steadyJobs is how many jobs sendSteadily sends.
const steadyJobs = 40

// sendSteadily sends a job every 20 ms, and loads a table between two ticks. It returns the jobs.
func (s *scene) sendSteadily(routes ...string) (jobs []int) {
	for job := range steadyJobs {
		if job == steadyJobs/2 {
			if told := s.fate().told; !slices.Contains(told, nothing) {
				s.t.Fatalf("no job waits for the edit: %v", told)
			}
			s.load(routes...)
		}
		s.send(job)
		jobs = append(jobs, job)
		pass(20 * time.Millisecond)
	}
	return jobs
}

// deletesRouteBesideReceiver deletes the route to a hop that is down, while the address also has a
// receiver. The hop must still get the jobs that wait for it.
func deletesRouteBesideReceiver(meanwhile func(*scene)) func(*scene) {
	return func(s *scene) {
		comeUp := s.startBehindClosedPort("a")
		s.names["audit"] = jobAddress
		s.startWorker("audit")
		s.load("orders.eu --> @a")
		s.send(waitingJobs...)
		pass(absence)
		s.load()
		meanwhile(s)
		pass(absence)
		comeUp()
		s.wantFate(allAccepted(len(waitingJobs), map[string][]int{"a": waitingJobs, "audit": waitingJobs}), redialled)
	}
}

func TestAnEditKeepsTheOrderAndLosesNoJob(t *testing.T) {
	const byKey = " ; pick=any ; balance=hash"
	cases := []struct {
		name string
		play func(*scene)
	}{
		{"dead-hop-replaced-at-steady-rate", func(s *scene) {
			s.startBehindClosedPort("a")
			s.startBroker("b", brokerScript{})
			s.load("orders.eu --> @a")
			jobs := s.sendSteadily("orders.eu --> @b")
			s.wantFate(allAccepted(len(jobs), map[string][]int{"b": jobs}), atOnce)
		}},
		{"standby-added-at-steady-rate", func(s *scene) {
			s.startBehindClosedPort("a")
			s.startBroker("b", brokerScript{})
			s.load("orders.eu --> @a")
			jobs := s.sendSteadily("orders.eu --> @a"+inOrder, "orders.eu --> @b"+inOrder)
			s.wantFate(allAccepted(len(jobs), map[string][]int{"b": jobs}), atOnce)
		}},
		{"hash-route-deleted-at-steady-rate", func(s *scene) {
			s.startFullBroker("a")
			s.startBroker("b", brokerScript{})
			s.load("orders.eu --> @a"+byKey, "orders.eu --> @b"+byKey)
			jobs := s.sendSteadily("orders.eu --> @b" + byKey)
			want := allAccepted(len(jobs), map[string][]int{"b": jobs})
			want.orderKey = keyOfJob
			s.wantFate(want, atOnce)
		}},
		{"route-deleted-and-added-again", func(s *scene) {
			comeUp := s.startBehindClosedPort("a")
			s.load("orders.eu --> @a")
			s.send(waitingJobs...)
			pass(absence)
			s.load()
			pass(time.Second)
			s.load("orders.eu --> @a")
			comeUp()
			s.wantFate(allAccepted(len(waitingJobs), map[string][]int{"a": waitingJobs}), redialled)
		}},
		{"slow-worker-replaced", func(s *scene) {
			if s.kind == outboxSender {
				s.t.Skip("the outbox keeps no copy for an attached receiver")
			}
			s.startSlowWorker("a")
			s.startWorker("b")
			s.load("orders.eu --> @a")
			s.send(sixJobs...)
			pass(absence)
			s.load("orders.eu --> @b")
			want := allAccepted(len(sixJobs), map[string][]int{"b": sixJobs[slowPrefetch:]})
			copy(want.told, slices.Repeat([]string{nothing}, slowPrefetch))
			s.wantFate(want, atOnce)
			s.wantFate(allAccepted(len(sixJobs), map[string][]int{"a": sixJobs[:slowPrefetch], "b": sixJobs[slowPrefetch:]}), slowBatch)
		}},
		{"route-deleted-beside-receiver", deletesRouteBesideReceiver(func(*scene) {})},
		{"route-deleted-as-stranger-attaches", deletesRouteBesideReceiver(func(s *scene) { s.startWorker("stranger") })},
	}
	for _, sender := range keepers {
		for _, c := range cases {
			runCrossed(t, sender.name+"/"+c.name, 0, func(t *testing.T) {
				c.play(newScene(t, sameRouter, sender, dataplane.Options{}))
			})
		}
	}
}
