package dataplane_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// shift is some competing consumers of "jobs", and the senders that keep them busy. Each has a
// member, which a single router ignores.
type shift struct {
	workers []shiftWorker
	senders []shiftSender
	target  string // the senders' target, if it is not "jobs"
	options dataplane.Options
}

// shiftWorker does one job at a time, and then gives the credit back.
type shiftWorker struct {
	member   int
	credit   uint32
	each     time.Duration
	selector string
	rejects  bool
}

// shiftSender numbers its jobs from 0, in the property n.
type shiftSender struct {
	member, jobs int
	pause        time.Duration // between two jobs
}

// shiftResult is what became of the jobs.
type shiftResult struct {
	shares   []int // the jobs of each worker
	outcomes map[string]int
	took     time.Duration
	failed   uint64 // the copies that any route counts as failures
}

func workersAt(member, n int, credit uint32, each time.Duration) []shiftWorker {
	return slices.Repeat([]shiftWorker{{member: member, credit: credit, each: each}}, n)
}

func (w shiftWorker) attach(r *router) *manualClient {
	options := []attachOption{asQueue}
	if w.selector != "" {
		options = append(options, selecting(w.selector))
	}
	h := r.recv("jobs", options...)
	w.serve(h)
	h.credit(w.credit)
	return h
}

// serve has a receiver do the jobs that arrive from now on.
func (w shiftWorker) serve(h *manualClient) {
	answer := isAccepted
	if w.rejects {
		answer = isRejected
	}
	var freeAt time.Time
	h.conn.Do(func() {
		h.auto = func(a *arrival) {
			freeAt = time.Now().Add(max(time.Until(freeAt), 0) + w.each)
			time.AfterFunc(time.Until(freeAt), func() {
				h.conn.Do(func() {
					a.incoming.Settle(answer)
					h.link.Grant(h.link.Credit() + 1)
				})
			})
		}
	})
}

// play runs the shift at one router, or at a cluster of several.
func (s shift) play(t *testing.T, routers int) (result shiftResult) {
	simulated(t, func(t *testing.T) {
		const route = "work --> route:jobs"
		var c cluster
		if routers == 1 {
			c = cluster{start(t, s.options, route)}
		} else {
			c = startCluster(t, routers, s.options, route)
		}
		var workers, senders []*manualClient
		for _, w := range s.workers {
			workers = append(workers, w.attach(c[w.member%routers]))
		}
		pass(time.Millisecond) // The jobs come before any tick has announced credit.
		for _, x := range s.senders {
			senders = append(senders, c[x.member%routers].send(cmp.Or(s.target, "jobs")))
		}
		began := time.Now()
		var sending sync.WaitGroup
		for i, x := range s.senders {
			sending.Go(func() {
				for n := range x.jobs {
					senders[i].put(withNumber("", n), false)
					time.Sleep(x.pause)
				}
			})
		}
		sending.Wait()
		result.outcomes = map[string]int{}
		for _, h := range senders {
			for _, x := range h.sent {
				result.outcomes[h.outcome(x)]++
			}
		}
		result.took = time.Since(began)
		for _, r := range c {
			for _, route := range r.node.ActiveRoutes() {
				result.failed += route.Failed
			}
		}
		for _, h := range workers {
			result.shares = append(result.shares, h.arrived())
		}
	})
	return result
}

// mustShare checks that each worker has got its share, give or take slack, and that all jobs were accepted.
func (r shiftResult) mustShare(t *testing.T, slack int, want ...int) {
	t.Helper()
	isNear := func(got, want int) bool { return max(got-want, want-got) <= slack }
	if !slices.EqualFunc(r.shares, want, isNear) || len(r.outcomes) != 1 || r.outcomes["accepted"] == 0 {
		t.Errorf("the workers got %v with the outcomes %v, want %v ± %d", r.shares, r.outcomes, want, slack)
	}
}

func TestIdleWorkersTakeTurnsAtWhicheverMember(t *testing.T) {
	s := shift{senders: []shiftSender{{0, 60, 10 * time.Millisecond}}}
	s.workers = slices.Concat(workersAt(0, 1, 1000, 0), workersAt(1, 2, 1000, 0), workersAt(2, 1, 1000, 0))
	s.play(t, 3).mustShare(t, 0, 15, 15, 15, 15)
	s.options.PreferLocal = true
	s.play(t, 3).mustShare(t, 0, 60, 0, 0, 0)

	large := shift{senders: []shiftSender{{0, 240, time.Millisecond}}}
	large.workers = slices.Concat(workersAt(0, 35, 1000, 0), workersAt(1, 20, 1000, 0), workersAt(2, 5, 1000, 0))
	large.play(t, 3).mustShare(t, 0, slices.Repeat([]int{4}, 60)...)
}

func TestNoJobTimesOutBesideAnIdleWorker(t *testing.T) {
	for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {1, 2}} {
		s := shift{senders: []shiftSender{{0, 120, 0}}}
		s.workers = slices.Concat(workersAt(at[0], 1, 1, 50*time.Millisecond), workersAt(at[1], 1, 1, 800*time.Millisecond))
		got := s.play(t, max(at[0], at[1])+1)
		if got.outcomes["accepted"] != 120 || got.took > 9*time.Second || got.failed != 0 {
			t.Errorf("with the workers at %v: %+v", at, got)
		}
	}
}

func TestABacklogMovesToAWorkerThatAttachesLater(t *testing.T) {
	for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {1, 2}} {
		for _, each := range []time.Duration{800 * time.Millisecond, 2500 * time.Millisecond} {
			runSimulated(t, fmt.Sprint(at, each), func(t *testing.T) {
				c := startCluster(t, 3, dataplane.Options{}, "work --> route:jobs", "work --> route:audit")
				audit := c[2].accepting("audit")
				slow := shiftWorker{credit: 1, each: each}.attach(c[at[0]])
				pass(time.Second)
				s := c[0].send("work")
				sent := s.putAll(80)
				pass(2 * time.Second)
				quick := shiftWorker{credit: 1, each: 50 * time.Millisecond}.attach(c[at[1]])
				s.wantAccepted(sent...)
				if quick.arrived() < 65 || quick.arrived()+slow.arrived() != 80 || audit.arrived() != 80 {
					t.Errorf("the workers got %d and %d, and the audit %d", slow.arrived(), quick.arrived(), audit.arrived())
				}
			})
		}
	}
}

func TestABacklogDoesNotMoveToABusierWorkerWithALargePrefetch(t *testing.T) {
	for _, at := range [][2]int{{0, 0}, {0, 1}, {1, 0}} {
		s := shift{senders: []shiftSender{{0, 80, 0}}}
		s.workers = slices.Concat(workersAt(at[0], 1, 1, 200*time.Millisecond), workersAt(at[1], 1, 1000, time.Second/2))
		if got := s.play(t, max(at[0], at[1])+1); got.shares[0] < 24 || got.outcomes["accepted"] != 80 {
			t.Errorf("with the workers at %v: %+v", at, got)
		}
	}
}

func TestPreSettledJobsStayWithALocalWorkerThatHasCredit(t *testing.T) {
	if rerunSimulated(t, TestPreSettledJobsStayWithALocalWorkerThatHasCredit) {
		return
	}
	c := startCluster(t, 2, patient)
	near := c[0].recv("jobs", asQueue).accepts()
	c[1].recv("jobs", asQueue).credit(10)
	pass(time.Millisecond)
	in, payload := c[0].node.NewInlet(dataplane.InletOptions{}), encoded(t, body("jobs", 1))
	for range 100 {
		in.Send(payload, nil)
	}
	in.Flush()
	pass(time.Millisecond)
	if got := near.arrived(); got != 100 {
		t.Errorf("the local worker got %d of 100", got)
	}
}

// randomShift has more jobs than its workers can do as they come. Even at one router, a worker may end
// with a full prefetch more than an equal one. The shift is long, so that this hardly changes a share.
func randomShift(random *rand.Rand) shift {
	oneOf := func(values ...int) int { return values[random.IntN(len(values))] }
	s := shift{target: []string{"jobs", "work"}[random.IntN(2)]}
	credit := uint32(oneOf(1, 10, 1000))
	hasSelectors := random.IntN(3) == 0
	for member := range 3 {
		s.workers = append(s.workers, workersAt(member, oneOf(0, 1, 1, 2, 3, 8), credit, 40*time.Millisecond)...)
	}
	s.workers = append(s.workers, workersAt(random.IntN(3), oneOf(1, 1, 1, 35), credit, 40*time.Millisecond)...)
	for i := range s.workers {
		w := &s.workers[i]
		if random.IntN(4) == 0 {
			w.each *= 4
		}
		if hasSelectors && i > 0 {
			w.selector = []string{"", "n >= 0", "n >= 5", "n < 0"}[random.IntN(4)]
		}
		w.rejects = random.IntN(8) == 0
	}
	senders := 1 + random.IntN(3)
	pause := time.Duration(oneOf(0, 25)*senders) * time.Millisecond / time.Duration(len(s.workers))
	for range senders {
		s.senders = append(s.senders, shiftSender{random.IntN(3), 36 * len(s.workers) / senders, pause})
	}
	return s
}

// One router is the naive model of a cluster.
func TestAClusterSharesJobsAsOneRouterDoes(t *testing.T) {
	for seed := range uint64(shiftSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := randomShift(rand.New(rand.NewPCG(seed, 2)))
			alone, spread := s.play(t, 1), s.play(t, 3)
			want := map[string]int{}
			isAlike := spread.took <= alone.took*5/4
			for i, w := range s.workers {
				got, model := spread.shares[i], alone.shares[i]
				isAlike = isAlike && max(got-model, model-got) <= 2+model/5
				if got > 0 {
					want[map[bool]string{false: "accepted", true: "rejected x:no"}[w.rejects]] += got
				}
			}
			if !isAlike || !maps.Equal(spread.outcomes, want) {
				t.Errorf("%v\none router: %v\na cluster:  %v", s, alone, spread)
			}
		})
	}
}

func TestChoosingAmongMembersAllocatesNothing(t *testing.T) {
	c := startCluster(t, 3, patient)
	const burst = 20 // Under the race detector, pools lose some of their buffers with each flush.
	taken := make(chan struct{}, burst)
	for _, r := range c {
		h := r.recv("jobs", asQueue)
		h.conn.Do(func() { h.taken = taken })
		h.credit(1 << 20)
	}
	c.awaitAgreement()
	in, payload := c[0].node.NewInlet(dataplane.InletOptions{}), encoded(t, body("jobs", 100))
	done := func(dataplane.Outcome) {}
	n := testing.AllocsPerRun(40, func() {
		for range burst {
			in.Send(payload, done)
		}
		in.Flush()
		for range burst {
			<-taken
		}
	})
	if crossed := c[1].counter("received") + c[2].counter("received"); n > burst*allocationsAllowed || crossed == 0 {
		t.Errorf("%v allocations for %d messages, and %d have crossed", n, burst, crossed)
	}
}
