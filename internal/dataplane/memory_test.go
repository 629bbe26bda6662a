package dataplane_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/journal"
)

// occupy has another protocol hold some sixteenths of the budget, until free is called.
func (r *router) occupy(sixteenths int64) (free func()) {
	budget := r.node.Budget()
	account, bytes := budget.Account("test"), budget.Limit()/16*sixteenths
	account.Add(bytes)
	return func() { account.Add(-bytes) }
}

// wantMessagePasses checks that a small message of a new client gets through.
func (r *router) wantMessagePasses() {
	r.t.Helper()
	if s := r.send("free"); s.outcome(s.put(body("", 100), false)) != "accepted" {
		r.t.Error("another client is not served")
	}
}

func TestAPausedSessionGoesOnWhenOthersFreeMemory(t *testing.T) {
	if rerunSimulated(t, TestAPausedSessionGoesOnWhenOthersFreeMemory) {
		return
	}
	r := start(t, dataplane.Options{Memory: 256 << 20, DeliveryTimeout: time.Minute}, "free --> null")
	r.recv("A")
	s := r.send("")
	s.outcome(s.put(body("free", 1), false))
	free := r.occupy(12)
	s.put(body("A", 60_000), false) // more than the smallest share
	r.until("its window is closed", func() bool { return s.try(body("free", 1), true) == nil && s.credits() > 0 })
	r.wantMessagePasses()
	free()
	if got := s.outcome(s.put(body("free", 1), false)); got != "accepted" {
		t.Errorf("got %s, want accepted", got)
	}
}

func TestPartialMessagesFinishInAFullBudget(t *testing.T) {
	if rerunSimulated(t, TestPartialMessagesFinishInAFullBudget) {
		return
	}
	r := start(t, dataplane.Options{Memory: 64 << 20}, "free --> null")
	r.occupy(16)
	for _, size := range []int{900_000, 3 * mib} {
		s := r.send("free")
		x := s.begin(body("", size), false, 100_000)
		r.until("it has begun", func() bool { return r.node.Kept()["memory"] > 0 })
		x.rest()
		if got := s.outcome(x.dispatch); got != "accepted" {
			t.Errorf("%d bytes: got %s", size, got)
		}
	}
}

func TestAPartialMessageThatNeverEndsLosesItsLinkInAFullBudget(t *testing.T) {
	if rerunSimulated(t, TestAPartialMessageThatNeverEndsLosesItsLinkInAFullBudget) {
		return
	}
	r := start(t, dataplane.Options{Memory: 64 << 20, DeliveryTimeout: 100 * time.Millisecond}, "free --> null")
	r.occupy(13)
	s := r.send("free")
	s.begin(body("", 900_000), false, 100_000)
	s.until("the link is closed", func() bool { return s.detached != nil })
	r.until("no memory is counted", func() bool { return r.node.Kept()["memory"] == 0 })
}

func TestTheHardLimitFallsWhenMemoryIsShort(t *testing.T) {
	if rerunSimulated(t, TestTheHardLimitFallsWhenMemoryIsShort) {
		return
	}
	r := start(t, dataplane.Options{Memory: 256 << 20, DeliveryTimeout: time.Hour}, "A --> null")
	r.rows(row{"A", "route:TAP", optional})
	r.recv("TAP")
	s := r.send("A")
	for range 50 {
		s.outcome(s.put(body("", 10_000), false))
	}
	r.occupy(10)
	r.until("the tap keeps a fair share", func() bool { return r.queuedLater() == 7 })
}

func TestPreSettledMessagesWaitForAPausedReceiverBeyondTheHardLimit(t *testing.T) {
	if rerunSimulated(t, TestPreSettledMessagesWaitForAPausedReceiverBeyondTheHardLimit) {
		return
	}
	r := start(t, dataplane.Options{SoftQueue: 10, HardQueue: 20, DeliveryTimeout: time.Hour})
	var senders []*manualClient
	to := r.recv("A", func(o *engine.AttachOptions) { o.SenderMode = engine.SenderSettled })
	for range 5 {
		senders = append(senders, r.send(""))
	}
	for round := 1; round <= 4; round++ {
		for _, s := range senders {
			for range 10 {
				s.put(body("A", 1), true)
			}
		}
		r.until("all are queued", func() bool { return r.queuedLater() == 50*round })
	}
	to.credit(200)
	to.message(199)
}

func TestDropsAreLoggedOnceInAWhile(t *testing.T) {
	if rerunSimulated(t, TestDropsAreLoggedOnceInAWhile) {
		return
	}
	var log journal.Journal
	r := start(t, dataplane.Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
	s := r.send("")
	s.put(body("nowhere", 1), true)
	r.until("the drop is logged", func() bool { return strings.Count(log.String(), "were dropped: they have no route") == 1 })
	s.put(body("nowhere", 1), true)
	r.until("another is dropped", func() bool { return r.counter("droppedRefused") == 2 })
	pass(tick)
	s.outcome(s.put(body("nowhere", 1), false))
	if got := strings.Count(log.String(), "level=WARN"); got != 1 {
		t.Errorf("%d warnings", got)
	}
}

func TestASenderThatTheNextRouterPausesHoldsUpNoOther(t *testing.T) {
	const stuck, free = "A", "free9" // Their hashes lead to the same shard.
	for name, to := range map[string][2]string{"messages without an address": {}, "messages with an address": {stuck, free}} {
		runSimulated(t, name, func(t *testing.T) {
			next := start(t, dataplane.Options{Memory: 256 << 20, DeliveryTimeout: time.Hour}, free+" --> null")
			first := start(t, patient, "* --> "+next.url)
			next.recv(stuck)
			next.occupy(12)
			slow, other := first.send(stuck), first.send(free)
			before := next.node.Budget().Used()
			slow.put(body(to[0], 70_000), false)
			slow.put(body(to[0], 70_000), false)
			next.until("it holds more than the smallest share", func() bool { return next.node.Budget().Used() > before+60_000 })
			for range 3 {
				if got := other.outcome(other.put(body(to[1], 1), false)); got != "accepted" {
					t.Fatalf("got %s, want accepted", got)
				}
			}
		})
	}
}

func TestAStreamFinishesWhileItsSessionsOtherMessagesWaitBehindIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := startStreaming(t, dataplane.Options{Memory: 256 * mib}, "free --> route:q")
		to := r.accepting("q")
		s := r.send("q")
		other := s.sibling()
		x := s.begin(large("", 3*mib), false, 2*mib)
		to.awaitBytes(mib)
		behind := &dispatch{}
		behind.out.Context = behind
		payload := encoded(t, body("", 500_000))
		s.until("credit", func() bool { return other.Send(&behind.out, false, 0, nil, payload) != engine.Refused })
		pass(tick)
		r.occupy(13)
		pass(time.Second)
		x.rest()
		s.wantAccepted(x.dispatch, behind)
	})
}
